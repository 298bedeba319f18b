# shellcheck shell=bash
# Installs what the build of kraftlet needs: Rust and a C compiler. To be sourced after lib.sh. The test runner installs
# everything else; see e2e/src/machine. Its build takes minutes, so what it could not install is named here first.

# The release in rust-toolchain.toml. Other releases are not tested.
RUST_RELEASE="$(sed -n 's/^channel = "\(.*\)"/\1/p' "$REPO_DIR/rust-toolchain.toml")"

# Rust comes first, because apt cannot install it. If it is missing, nothing else is installed.
install_compilers() {
    find_rust
    has_program cc || "$E2E_DIR/install-packages.sh" gcc libc6-dev || die 2 "no C compiler found; as root, run: apt-get install gcc libc6-dev"
}

# Ends the script if a program for the cases with Kafka is missing, and cannot be installed.
check_kafka_tools() {
    local missing=()
    has_program cc || missing+=(gcc libc6-dev)
    has_jdk || has_program micromamba || missing+=("$(jdk_package)")
    has_program mvn || missing+=(maven)
    has_program openssl || missing+=(openssl)

    if ((${#missing[@]} > 0)) && ! can_install_packages; then
        die 2 "programs are missing, and this user cannot install them; as root on Debian or Ubuntu, run: apt-get install ${missing[*]}"
    fi
}

# Whether there is a JDK 17 or newer where e2e/src/machine/jdk.rs looks for one.
has_jdk() {
    local javac
    for javac in javac /usr/lib/jvm/*/bin/javac "$CACHE_DIR"/jdk-*/environment/lib/jvm/bin/javac; do
        if [[ "$("$javac" -version 2>&1)" =~ javac\ ([0-9]+) ]] && ((BASH_REMATCH[1] >= 17)); then
            return 0
        fi
    done
    return 1
}

# The default JDK of Ubuntu 22.04 is too old, and Debian 12 has no JDK 21.
jdk_package() {
    if [[ -n "$(apt-cache show openjdk-21-jdk-headless 2>/dev/null)" ]]; then
        printf openjdk-21-jdk-headless
    else
        printf default-jdk-headless
    fi
}

# warn_about_pods ARGUMENT...: the other cases of the run work without root and micromamba.
warn_about_pods() {
    if [[ "$(id -u)" != 0 ]]; then
        log "warning: the cases in pods need root; to include them, run: sudo env \"HOME=\$HOME\" \"PATH=\$PATH\" $0 $*"
    fi
    has_program micromamba || log "warning: Kubernetes and Helm are installed with micromamba, which is not in PATH"
}

# Adds the pinned Rust release to PATH, and installs it with rustup if needed.
find_rust() {
    if [[ -d "$HOME/.cargo/bin" ]]; then
        PATH="$HOME/.cargo/bin:$PATH"
    fi
    if has_program rustup; then
        if [[ $'\n'"$(rustup toolchain list)" != *$'\n'"$RUST_RELEASE-"* ]]; then
            log "installing Rust $RUST_RELEASE with rustup ..."
            retry rustup toolchain install "$RUST_RELEASE" --profile minimal --component rustfmt --component clippy \
                || die 1 "rustup could not install Rust $RUST_RELEASE"
        fi
        return
    fi
    if ! has_program cargo || [[ "$(cargo --version)" != "cargo $RUST_RELEASE "* ]]; then
        die 2 "Rust $RUST_RELEASE and rustup are missing; install rustup, then run this again"
    fi
}
