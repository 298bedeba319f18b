# shellcheck shell=bash
# Functions of the scripts in this folder: messages, builds, and starting the programs of e2e/src/bin.
#
# To be sourced. It only defines functions and variables, and expects `set -euo pipefail`.

E2E_DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
# shellcheck disable=SC2034  # read by the scripts that source this file
REPO_DIR="$(dirname "$E2E_DIR")"
# The cache for all runs and checkouts; see e2e/src/cache.rs.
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
    retry cargo fetch --locked || die 1 "cargo could not fetch crates"
    # Also builds kraftlet, which the program needs; see Programs::build in e2e/src/testbed/programs.rs.
    # There are no examples. The option selects the features of the tests, so that they reuse this build.
    cargo build --locked --workspace --examples --bin kraftlet --bin "$1" \
        || die 2 "kraftlet or $1 of e2e/src/bin does not build"
    exec "$CARGO_TARGET_DIR/debug/$1" "${@:2}"
}

# Builds the release binary and sets RELEASE_BINARY. The binary is static, so that it runs in an image without a libc.
build_release() {
    release_build --bin kraftlet || return
    # shellcheck disable=SC2034  # read by the scripts that source this file
    RELEASE_BINARY="$RELEASE_FOLDER/kraftlet"
}

# Builds the benchmark of webhook and signer with the same options.
build_fleet() {
    release_build -p kraftlet-e2e --bin fleet
}

# release_build ARGUMENT...: runs `cargo build` with the options of the release, and sets RELEASE_FOLDER. It runs in the
# checkout, where cargo finds the toolchain and .cargo/config.toml.
release_build() {
    local target="$MACHINE-unknown-linux-gnu" flags folder
    flags="-C target-feature=+crt-static$(path_remap_flags)"
    [[ "$MACHINE" == "$(uname -m)" ]] || flags+=" -C linker=$MACHINE-linux-gnu-gcc"
    folder="$(target_folder)"
    RELEASE_FOLDER="$folder/$target/release"
    (cd "$REPO_DIR" && RUSTFLAGS="$flags" cargo build --quiet --locked --release --target "$target" --target-dir "$folder" "$@")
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
