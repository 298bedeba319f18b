# shellcheck shell=bash
# Functions of the scripts in this folder: messages, builds, and starting the programs of e2e/src/bin.
#
# To be sourced. It only defines functions and variables, and expects `set -euo pipefail`.

E2E_DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
# shellcheck disable=SC2034  # read by the scripts that source this file
REPO_DIR="$(dirname "$E2E_DIR")"
# The cache for all runs and checkouts; see e2e/src/testbed/cache.rs.
CACHE_DIR="${XDG_CACHE_HOME:-$HOME/.cache}/kraftlet"
# The processor that the release is built for.
MACHINE="${KRAFTLET_MACHINE:-$(uname -m)}"

# Prints a progress message to standard error. Standard output is for results.
log() {
    printf '%s\n' "$*" >&2
}

# die EXIT_CODE MESSAGE...: ends the script. Exit codes: 64 wrong usage, 1 a retry may succeed, 2 a change is needed first.
die() {
    local code="$1"
    shift
    log "error: $*"
    exit "$code"
}

# Runs a command that needs the network, with at most three attempts. A second attempt often succeeds; more than three do
# not help if a registry is down.
retry() {
    local attempt
    for attempt in 1 2 3; do
        ! "$@" || return 0
        log "attempt $attempt of 3 failed: $1 ${2-}"
    done
    return 1
}

# Sets CARGO_TARGET_DIR to a folder in the cache, so that a new clone compiles only kraftlet and not its dependencies.
#
# Cargo compares only file times, so it could use the output of one checkout for another. Therefore each folder is locked
# by one run, and kraftlet's own crates are compiled again if the folder was last used by another checkout.
lock_target_folder() {
    local folder number
    for number in "" -2 -3 -4; do
        folder="$CACHE_DIR/target$number"
        mkdir -p "$folder"
        # The kernel releases the lock when the last process of the run ends.
        exec 8>"$folder/run.lock"
        ! flock --nonblock 8 || break
    done
    # Waits only if all folders are locked.
    flock 8
    if [[ "$(cat "$folder/checkout" 2>/dev/null)" != "$REPO_DIR" ]]; then
        find "$folder" -path '*/.fingerprint/kraftlet*' -prune -exec rm -rf {} +
        printf '%s' "$REPO_DIR" >"$folder/checkout"
    fi
    export CARGO_TARGET_DIR="$folder"
}

# start_program NAME ARGUMENT...: builds a program of e2e/src/bin and replaces the script with it.
start_program() {
    [[ -n "${CARGO_TARGET_DIR-}" ]] || lock_target_folder
    cd "$REPO_DIR" || exit
    retry cargo fetch --quiet --locked || die 1 "cargo could not fetch crates"
    # Also builds kraftlet, which the program needs; see Programs::build in e2e/src/testbed/programs.rs.
    # There are no examples. The option selects the features of the tests, so that they reuse this build.
    cargo build --quiet --locked --workspace --examples --bin kraftlet --bin "$1" \
        || die 2 "kraftlet or $1 of e2e/src/bin does not build"
    exec "$CARGO_TARGET_DIR/debug/$1" "${@:2}"
}

# Prints the path of the jar of images/ssl-engine: KRAFTLET_ENGINE_JAR, or one that is rebuilt if its source has changed.
engine_jar() {
    local source="$REPO_DIR/images/ssl-engine" target="$CACHE_DIR/ssl-engine" hash
    local jar="${KRAFTLET_ENGINE_JAR:-$target/ssl-engine.jar}"
    if [[ -z "${KRAFTLET_ENGINE_JAR:-}" ]]; then
        hash="$(cd "$source" && find pom.xml src/main -type f -exec sha256sum {} + | sort | sha256sum)"
        if [[ ! -e "$jar" || "$(cat "$target/source.sha256" 2>/dev/null)" != "$hash" ]]; then
            log "building the SSL engine ..."
            mkdir -p "$target"
            retry mvn --quiet --batch-mode --no-transfer-progress "-Dbuild.folder=$CACHE_DIR/ssl-engine" \
                -f "$source/pom.xml" -Dmaven.test.skip=true clean package >"$target.log" 2>&1 || {
                tail -n 15 "$target.log" >&2
                die 2 "the build of the SSL engine failed; the full log is $target.log"
            }
            printf '%s' "$hash" >"$target/source.sha256"
        fi
    fi
    printf '%s' "$jar"
}

# Builds the release binary and sets RELEASE_BINARY. The binary is static, so that it runs in an image without a libc.
#
# Linker options make the file and its resident memory smaller: packed relocations (RELR, which needs glibc 2.36),
# images/layout.ld, and folding of identical code and constants (AWS-LC has two tables of 48 kB twice). The last two need
# Rust's lld, which is the default only on x86-64.
build_release() {
    release_build --bin kraftlet -- -C link-arg=-Wl,--no-eh-frame-hdr,-T,images/layout.ld,--ignore-data-address-equality || return
    # shellcheck disable=SC2034  # read by the scripts that source this file
    RELEASE_BINARY="$RELEASE_FOLDER/kraftlet"
}

# Builds the benchmark of webhook and signer with the same options, but with unwinding tables: with RUST_BACKTRACE set,
# anyhow walks the stack for each error, and without the tables that aborts the process.
build_fleet() {
    release_build -p kraftlet-e2e --bin fleet
}

# release_build ARGUMENT...: runs `cargo rustc` with the options of the release, and sets RELEASE_FOLDER. It runs in the
# checkout, where cargo finds the toolchain and .cargo/config.toml.
release_build() {
    local target="$MACHINE-unknown-linux-gnu" flags="-C target-feature=+crt-static" glibc folder
    [[ "$MACHINE" == "$(uname -m)" ]] || flags+=" -C linker=$MACHINE-linux-gnu-gcc"
    glibc="$(getconf GNU_LIBC_VERSION)"
    if [[ "$(printf '%s\n' "glibc 2.36" "$glibc" | sort -V | head -n 1)" == "glibc 2.36" ]]; then
        flags+=" -C link-arg=-Wl,-z,pack-relative-relocs"
    fi
    [[ "$MACHINE" == x86_64 ]] || flags+=" -C link-arg=-fuse-ld=lld -C link-arg=-B$(rust_sysroot)/lib/rustlib/$(uname -m)-unknown-linux-gnu/bin/gcc-ld"
    flags+=" -C link-arg=-Wl,--icf=all$(path_remap_flags)"
    folder="$(target_folder)"
    RELEASE_FOLDER="$folder/$target/release"
    (cd "$REPO_DIR" && RUSTFLAGS="$flags" cargo rustc --quiet --locked --release --target "$target" --target-dir "$folder" "$@")
}

# Prints flags that remove local paths from panic messages, so that the build is reproducible: the paths of crates, of
# generated files in the target folder, and of the standard library if its source is installed. If several prefixes match
# a path, the last one applies. Paths of kraftlet's own sources are relative, and AWS-LC remaps the paths of its C sources.
path_remap_flags() {
    local commit
    commit="$(cd "$REPO_DIR" && rustc --version --verbose | sed -n 's/^commit-hash: //p')"
    printf ' --remap-path-prefix=%s' "${CARGO_HOME:-$HOME/.cargo}=cargo" \
        "$(rust_sysroot)/lib/rustlib/src/rust=/rustc/$commit" "$(target_folder)=target"
}

target_folder() {
    realpath -m "${CARGO_TARGET_DIR:-$REPO_DIR/target}"
}

rust_sysroot() {
    (cd "$REPO_DIR" && rustc --print sysroot)
}

# The processor architecture in the notation of container images.
image_architecture() {
    case "$MACHINE" in
        x86_64) printf amd64 ;;
        aarch64) printf arm64 ;;
        *) die 2 "images are built only for x86_64 and aarch64; found $MACHINE" ;;
    esac
}
