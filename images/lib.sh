# shellcheck shell=bash
# Functions of the scripts in this folder: messages, prerequisites, and the build of the release.
#
# To be sourced. It only defines functions and variables, and expects `set -euo pipefail`.

REPO_DIR="$(cd -P "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)"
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

# require COMMAND...: runs a command that prints a line for each missing prerequisite. Ends the script if there is any.
require() {
    local missing
    missing="$("$@")"
    [[ -z "$missing" ]] || die 2 "prerequisites are missing:"$'\n'"$missing"
}

# print_missing NAME ADVICE
print_missing() {
    printf '  %s: %s\n' "$1" "$2"
}

has_program() {
    command -v "$1" >/dev/null
}

# print_missing_rust TARGET
print_missing_rust() {
    local libraries
    if ! has_program cargo || ! libraries="$(cd "$REPO_DIR" && rustc --print target-libdir --target "$1")"; then
        print_missing "cargo and rustc" "install Rust with rustup"
    elif [[ ! -d "$libraries" ]]; then
        print_missing "Rust's target $1" "run rustup target add $1"
    fi
}

# Prints what the build for Linux lacks. Cargo would report a missing static library only at the link, its last step.
print_missing_compilers() {
    local linker=cc
    local advice="install libc6-dev (Debian, Ubuntu) or glibc-static (Fedora, RHEL)"
    print_missing_rust "$MACHINE-unknown-linux-gnu"
    has_program cc || print_missing "the C compiler cc" "install gcc"

    if [[ "$MACHINE" != "$(uname -m)" ]]; then
        linker="$MACHINE-linux-gnu-gcc"
        advice="install crossbuild-essential-$(image_architecture) (Debian 13), or build with the Dockerfile"
        has_program "$linker" || print_missing "the cross compiler $linker" "$advice"
    fi

    if has_program "$linker" && ! links_statically "$linker"; then
        print_missing "a static glibc for $linker" "$advice"
    fi
}

# links_statically COMPILER
links_statically() (
    folder="$(mktemp -d)"
    trap 'rm -rf "$folder"' EXIT
    "$1" -static -o "$folder/program" -x c - -lm <<<'int main(void) { return 0; }' >&2
)

# release_build SYSTEM ARGUMENT...: runs `cargo build` with the options of the release for linux or darwin, and prints the
# folder of its programs. It runs in the checkout, where cargo finds the toolchain and .cargo/config.toml.
release_build() {
    local target flags cargo folder
    case "$1" in
        linux)
            require print_missing_compilers
            target="$MACHINE-unknown-linux-gnu"
            cargo=cargo
            # The binary is static, so that it runs in an image without a libc.
            flags="-C target-feature=+crt-static$(path_remap_flags)"
            [[ "$MACHINE" == "$(uname -m)" ]] || flags+=" -C linker=$MACHINE-linux-gnu-gcc"
            ;;
        darwin)
            target="$MACHINE-apple-darwin"
            require print_missing_rust "$target"
            cargo="$REPO_DIR/images/macos-cargo.sh"
            flags="$(path_remap_flags)"
            ;;
        *) die 64 "the release is built only for linux and darwin; found $1" ;;
    esac

    folder="$(target_folder)"
    # With --workspace, all programs select the same features of the dependencies, so kraftlet is compiled once for them.
    (cd "$REPO_DIR" && RUSTFLAGS="$flags" "$cargo" build --locked --release --workspace --target "$target" \
        --target-dir "$folder" "${@:2}") || return
    printf '%s\n' "$folder/$target/release"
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
