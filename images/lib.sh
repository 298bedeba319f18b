# shellcheck shell=bash
# Functions of the scripts in this folder: messages, and the build of the release.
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

# release_build SYSTEM ARGUMENT...: runs `cargo build` with the options of the release for linux or darwin, and prints the
# folder of its programs. It runs in the checkout, where cargo finds the toolchain and .cargo/config.toml.
release_build() {
    local target flags cargo folder
    case "$1" in
        linux)
            target="$MACHINE-unknown-linux-gnu"
            cargo=cargo
            # The binary is static, so that it runs in an image without a libc.
            flags="-C target-feature=+crt-static$(path_remap_flags)"
            [[ "$MACHINE" == "$(uname -m)" ]] || flags+=" -C linker=$MACHINE-linux-gnu-gcc"
            ;;
        darwin)
            target="$MACHINE-apple-darwin"
            cargo="$REPO_DIR/images/macos-cargo.sh"
            flags="$(path_remap_flags)"
            ;;
        *) die 64 "the release is built only for linux and darwin; found $1" ;;
    esac
    folder="$(target_folder)"
    (cd "$REPO_DIR" && RUSTFLAGS="$flags" "$cargo" build --quiet --locked --release --target "$target" --target-dir "$folder" "${@:2}") \
        || return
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
