#!/usr/bin/env bash
# Builds kraftlet's image without a container daemon. Builds it twice, to verify that the build is reproducible.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

usage() {
    cat <<'TEXT'
usage: images/build.sh OUT.tar [NAME:TAG [--push]]
       images/build.sh --load

Writes an image archive for `ctr images import` or `docker load`, and the list of its components OUT.tar.sbom.json
(CycloneDX). The image contains the release binary, a copy of its jar of the SSL engine, and the Prometheus JMX exporter,
which Maven fetches. The variables KRAFTLET and KRAFTLET_ENGINE_JAR name other files; without the first, the binary is
built. The default name is that in manifests/install: docker.io/library/kraftlet with the version. --push uploads the
image with crane. With KRAFTLET_MACHINE=aarch64 or x86_64, it is for that processor; this needs a cross compiler.

--load writes target/kraftlet.tar, and loads it into the cluster of kubectl's current context: kind, k3d or minikube.
TEXT
}

# Prints the names, versions and licences of all linked components as CycloneDX 1.5. Includes the C and Rust standard
# libraries, and excludes procedural macros, which are not linked.
print_sbom() {
    cd "$REPO_DIR"
    # --workspace selects the features of the build. The first tree is that of kraftlet.
    cargo tree --locked --workspace --edges normal,no-proc-macro --target "$MACHINE-unknown-linux-gnu" \
        --prefix none --format '{p}|{l}' |
        sed '/^$/,$d' |
        python3 images/sbom.py "$(getconf GNU_LIBC_VERSION)|LGPL-2.1-or-later" \
            "libgcc $(gcc -dumpfullversion)|GPL-3.0-or-later WITH GCC-exception-3.1" \
            "jmx_prometheus_javaagent $EXPORTER_VERSION|Apache-2.0" \
            "rust-std $(rustc --version | cut -d ' ' -f 2)|MIT OR Apache-2.0"
}

check_sbom() {
    local name
    for name in aws-lc-sys glibc libgcc rust-std rustls ssl-engine tokio; do
        grep -q "\"name\": \"$name\"" "$1" || die 2 "$1 does not list $name"
    done
    for name in kraftlet-e2e proc-macro2 serde_derive syn; do
        ! grep -q "\"name\": \"$name\"" "$1" || die 2 "$1 lists $name, which is not linked"
    done
}

main() {
    local out="${1-}" name version first second
    case "$out" in
        --help) usage && return 0 ;;
        --load) out=target/kraftlet.tar && choose_loader ;;
        "" | -*) usage >&2 && exit 64 ;;
    esac
    [[ "${3---push}" == --push && "${2-}" != -* ]] || die 64 "want OUT.tar [NAME:TAG [--push]]; found $*"
    [[ "$(uname -s)" == Linux ]] || die 2 "this script runs only on Linux; build with the Dockerfile"
    ARCHITECTURE="$(image_architecture)"
    require print_missing_prerequisites "$@"

    version="$(sed -n 's/^version = "\(.*\)"/\1/p' "$REPO_DIR/Cargo.toml" | head -n 1)"
    name="${2-docker.io/library/kraftlet:$version}"
    CONTEXT="$(mktemp -d)"
    trap 'rm -rf "$CONTEXT"' EXIT
    EXPORTER_VERSION="$("$REPO_DIR/images/jmx-exporter.sh" "$CONTEXT")"
    if [[ -z "${KRAFTLET-}" ]]; then
        KRAFTLET="$("$REPO_DIR/images/binary.sh")"
    fi
    check_build_paths
    cp "$KRAFTLET" "$CONTEXT/kraftlet"
    cp "${KRAFTLET_ENGINE_JAR:-$REPO_DIR/images/ssl-engine/ssl-engine.jar}" "$CONTEXT/ssl-engine.jar"

    mkdir -p "$(dirname "$out")"
    first="$(build_archive "$out.again" "$name" "$version")"
    second="$(build_archive "$out" "$name" "$version")"
    rm "$out.again"
    [[ "$first" == "$second" ]] || die 2 "the build is not reproducible: $first, $second"

    (print_sbom) >"$out.sbom.json"
    check_sbom "$out.sbom.json"
    log "$name: ${first% *} bytes, ${first#* }"

    [[ -z "${3-}" ]] || crane push "$out" "$name"
    [[ "$1" != --load ]] || "${LOADER[@]}" "$out"
}

# Takes the arguments of the script.
print_missing_prerequisites() {
    if [[ -z "${KRAFTLET-}" ]]; then
        print_missing_compilers
    else
        # The list of components needs cargo in any case.
        print_missing_rust "$(uname -m)-unknown-linux-gnu"
    fi

    has_program gcc || print_missing gcc "install gcc"
    has_program mvn || print_missing mvn "install Maven, which fetches the JMX exporter"
    python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))' 2>/dev/null \
        || print_missing python3 "install Python 3.15 or newer"

    if [[ "${3-}" == --push ]] && ! has_program crane; then
        print_missing crane "install it; it is part of go-containerregistry"
    fi
    if [[ "$1" == --load ]] && ! has_program "${LOADER[0]}"; then
        print_missing "${LOADER[0]}" "install it; it loads the image into the cluster of kubectl's current context"
    fi
}

# Sets LOADER to the command that loads an archive. It runs before the build, which takes minutes.
choose_loader() {
    local context
    has_program kubectl || die 2 "kubectl is missing; install it, because --load uses its current context"
    context="$(kubectl config current-context)" || die 2 "kubectl has no current context; run kind create cluster first"
    case "$context" in
        kind-*) LOADER=(kind load image-archive --name "${context#kind-}") ;;
        k3d-*) LOADER=(k3d image import --cluster "${context#k3d-}") ;;
        minikube) LOADER=(minikube image load) ;;
        *) die 2 "the current context is $context; want one of kind, k3d or minikube, or use --push" ;;
    esac
}

# Rejects a binary that contains paths of the build machine, because its build is not reproducible. /.cargo/registry/ matches
# binaries from other machines too.
check_build_paths() {
    local path
    for path in "$(realpath "$REPO_DIR")/src/" "$(target_folder)/" "${CARGO_HOME:-$HOME/.cargo}/registry/" \
        "$(rust_sysroot)/lib/rustlib/" /.cargo/registry/; do
        ! grep -q -a -F -e "$path" "$KRAFTLET" || die 2 "$KRAFTLET contains the path $path"
    done
}

build_archive() {
    python3 "$REPO_DIR/images/archive.py" "$1" "$2" --architecture "$ARCHITECTURE" \
        --dockerfile "$REPO_DIR/images/Dockerfile" --build-arg "VERSION=$3" --context "$CONTEXT"
}

main "$@"
