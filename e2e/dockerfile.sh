#!/usr/bin/env bash
# usage: e2e/dockerfile.sh FOLDER [--quick]
#
# Tests the Dockerfile of the root folder. Docker without buildx, Docker with buildx and Podman each build a small
# stand-in for kraftlet's crate. Without --quick, Docker then builds kraftlet. Needs root, debootstrap, Rust and Maven.
#
# The engines are Debian's. They are installed in a root file system in FOLDER, which a later run uses again, and they run
# in namespaces without a network. So no image is pulled. The stand-in for both base images is the Dockerfile's release
# of Debian with gcc and Maven, this machine's Rust, and the downloads of the build. If these change, delete FOLDER.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

BASE_IMAGE=localhost/stand-in
SEARCH_PATH=/usr/local/bin:/usr/sbin:/usr/bin
VERSION="$(sed -n 's/^ARG VERSION=//p' "$REPO_DIR/Dockerfile")"
IMAGE="docker.io/library/kraftlet:$VERSION"

main() {
    [[ "${1--}" != -* && "${2---quick}" == --quick ]] || die 64 "usage: e2e/dockerfile.sh FOLDER [--quick]"
    [[ "$(id -u)" == 0 ]] || die 2 "debootstrap and the engines need root; run as root"
    ROOT="$(realpath -m "$1")/root"

    [[ -x "$ROOT/usr/bin/podman" ]] || create_root
    copy_sources
    isolated --net "$E2E_DIR/dockerfile.sh" --enter "$ROOT" "${@:2}"
}

# Runs a command whose mounts and processes end with it.
isolated() {
    unshare --mount --pid --kill-child "$@"
}

create_root() {
    local suite
    suite="$(sed -n 's/^ARG RUST_IMAGE=.*-//p' "$REPO_DIR/Dockerfile")"
    mkdir -p "$ROOT"
    [[ -x "$ROOT/usr/bin/gcc" ]] || retry isolated debootstrap --variant=minbase "$suite" "$ROOT"
    cp -L /etc/hosts "$ROOT/etc/"

    # With this policy, a package starts no service.
    printf '#!/bin/sh\nexit 101\n' >"$ROOT/usr/sbin/policy-rc.d"
    chmod +x "$ROOT/usr/sbin/policy-rc.d"

    install_in_root gcc libc6-dev maven
    copy_rust_and_downloads
    tar -C "$ROOT" --exclude ./var/cache/apt -cf "$ROOT.tar" .
    mv "$ROOT.tar" "$ROOT/base.tar"

    install_in_root docker.io docker-cli docker-buildx podman
}

install_in_root() {
    retry isolated --root "$ROOT" --mount-proc /usr/bin/env -i "PATH=$SEARCH_PATH" DEBIAN_FRONTEND=noninteractive \
        apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
}

copy_rust_and_downloads() {
    cp -a "$(rust_sysroot)"/{bin,lib} "$ROOT/usr/local/"

    (cd "$REPO_DIR" && retry cargo fetch --locked)
    mkdir -p "$ROOT/root/.cargo/registry"
    cp -a "${CARGO_HOME:-$HOME/.cargo}"/registry/{cache,index} "$ROOT/root/.cargo/registry/"

    MAVEN_OPTS="${MAVEN_OPTS-} -Dmaven.repo.local=$ROOT/root/.m2/repository" \
        retry "$REPO_DIR/images/jmx-exporter.sh" "$ROOT/tmp"
    # These files name the mirror of each download. A Maven without that mirror would download it again.
    find "$ROOT/root/.m2" -name _remote.repositories -delete
}

# Writes the two contexts: /checkout, and /small with a crate that only prints the version.
copy_sources() {
    rm -rf "$ROOT/checkout" "$ROOT/small"
    mkdir -p "$ROOT/checkout" "$ROOT/small/src"
    tar -C "$REPO_DIR" --exclude .git --exclude target -c . | tar -C "$ROOT/checkout" -x

    cp -a "$ROOT/checkout"/{Dockerfile,.dockerignore,images,manifests} "$ROOT/small/"
    printf '[workspace]\n[package]\nname = "kraftlet"\nedition = "2024"\n' >"$ROOT/small/Cargo.toml"
    printf 'fn main() { println!("kraftlet %s") }\n' "$VERSION" >"$ROOT/small/src/main.rs"
    (cd "$REPO_DIR" && cargo generate-lockfile --offline --manifest-path "$ROOT/small/Cargo.toml")
}

# enter_root ROOT [--quick]: continues in the root file system. runc does not work below a mere chroot.
enter_root() {
    [[ $$ == 1 ]] || die 64 "--enter is only for the namespaces that this script creates"
    mount --bind "$1" "$1"
    cd "$1"
    mount --rbind /dev dev
    mount --rbind /sys sys
    mount -t proc proc proc
    mount -t tmpfs tmpfs dev/shm
    mount -t tmpfs tmpfs run

    pivot_root . mnt
    /usr/bin/umount --lazy /mnt
    exec /usr/bin/env -i HOME=/root "PATH=$SEARCH_PATH" /checkout/e2e/dockerfile.sh --test "${@:2}"
}

test_builders() {
    [[ $$ == 1 ]] || die 64 "--test is only for the namespaces that this script creates"
    start_docker
    import_base docker
    DOCKER_BUILDKIT=0 verify_build "Docker without buildx" /small docker build
    verify_build "Docker with buildx" /small docker buildx build

    configure_podman
    import_base podman
    verify_build Podman /small podman build

    [[ "${1-}" == --quick ]] || DOCKER_BUILDKIT=0 verify_build "Docker without buildx" /checkout docker build
}

start_docker() {
    : >/dockerd.log
    dockerd --bridge none --iptables=false --cgroup-parent /kraftlet-dockerfile >>/dockerd.log 2>&1 &
    grep -q 'API listen on' < <(timeout 300 tail --pid $! --lines +1 --follow /dockerd.log) \
        || die 2 "dockerd did not start: $(tail /dockerd.log)"
}

# There is no systemd. By default Podman raises the limits, which root in a container may not do. Small ones are enough.
configure_podman() {
    cat >/etc/containers/containers.conf <<'TEXT'
[containers]
default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
TEXT
}

# import_base ENGINE
import_base() {
    "$1" image inspect "$BASE_IMAGE" >/dev/null 2>&1 \
        || "$1" import --change "ENV PATH=$SEARCH_PATH" --change "ENV CARGO_NET_OFFLINE=true" /base.tar "$BASE_IMAGE"
}

# verify_build NAME CONTEXT ENGINE ARGUMENT...: the network "host" is the empty namespace of this script.
verify_build() {
    local engine="$3"
    "${@:3}" --no-cache --network host --tag "$IMAGE" \
        --build-arg "RUST_IMAGE=$BASE_IMAGE" --build-arg "MAVEN_IMAGE=$BASE_IMAGE" "$2" 2>&1 | tee /build.log
    grep -q 'Compiling.* kraftlet' /build.log || die 2 "$1 shows no progress of the compilation"

    verify_version "$engine" run --rm --pull never --network host "$IMAGE"
    verify_plugin "$engine"
    "$engine" rmi "$IMAGE"
    log "passed: $1 builds $2; the image and the plugin run"
}

# verify_plugin ENGINE: runs the block of "Getting started" that copies the plugin out of the image.
verify_plugin() {
    rm -rf ~/.local/bin
    awk -v RS='```(sh)?' '/\ndocker cp /' "$REPO_DIR/docs/getting-started.md" | sed "s/^docker /$1 /" >/plugin.sh
    verify_version bash -ec '. /plugin.sh >&2; kubectl-kraftlet "$@"' plugin
}

verify_version() {
    local found
    found="$("$@" --version)"
    [[ "$found" == *"kraftlet $VERSION" ]] || die 2 "$* prints the version $found; want $VERSION"
}

case "${1-}" in
    --enter) enter_root "${@:2}" ;;
    --test) test_builders "${@:2}" ;;
    *) main "$@" ;;
esac
