# shellcheck shell=bash
# Installs what the build of kraftlet needs: Rust and a C compiler. To be sourced after lib.sh. The test runner installs
# everything else; see e2e/src/machine.

# The release in rust-toolchain.toml. Other releases are not tested.
RUST_RELEASE="$(sed -n 's/^channel = "\(.*\)"/\1/p' "$REPO_DIR/rust-toolchain.toml")"

# Rust comes first, because apt cannot install it. If it is missing, nothing else is installed.
install_compilers() {
    find_rust
    command -v cc >/dev/null || "$E2E_DIR/install-packages.sh" gcc libc6-dev || die 2 "no C compiler found; install gcc"
}

# Adds the pinned Rust release to PATH, and installs it with rustup if needed.
find_rust() {
    if [[ -d "$HOME/.cargo/bin" ]]; then
        PATH="$HOME/.cargo/bin:$PATH"
    fi
    if command -v rustup >/dev/null; then
        if [[ $'\n'"$(rustup toolchain list)" != *$'\n'"$RUST_RELEASE-"* ]]; then
            log "installing Rust $RUST_RELEASE with rustup ..."
            retry rustup toolchain install "$RUST_RELEASE" --profile minimal --component rustfmt --component clippy \
                || die 1 "rustup could not install Rust $RUST_RELEASE"
        fi
        return
    fi
    if ! command -v cargo >/dev/null || [[ "$(cargo --version)" != "cargo $RUST_RELEASE "* ]]; then
        die 2 "Rust $RUST_RELEASE and rustup are missing; install rustup, then run this again"
    fi
}
