#!/usr/bin/env bash
# Builds the programs of a Kubernetes cluster from their Go modules, if they are not in the cache. With `packages` it only
# installs the packages of the distribution that the cluster needs. With `cert-manager` it builds cert-manager's controllers
# and prints the folder that contains them and their CRDs.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=../install.sh
. "$E2E_DIR/install.sh"

PACKAGES=(etcd-server containerd runc containernetworking-plugins iptables iproute2 busybox-static python3 openssl curl)

install_runtime() {
    local package missing=()
    for package in "${PACKAGES[@]}"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -c '^install ok' >/dev/null || missing+=("$package")
    done
    ((${#missing[@]} == 0)) || install_packages "${missing[@]}"
}

# Only the standard library is optimised, to shorten the build. One thread for each compiler, and garbage collection only near
# the memory limit, save another fifth of the CPU time.
go_build() {
    CGO_ENABLED=0 GOGC=off GOMEMLIMIT=2GiB GOMAXPROCS=1 \
        go build -p "$(nproc)" -buildvcs=false -trimpath "-gcflags=all=-N -l -dwarf=false" -gcflags=std=-dwarf=false "$@"
}

build_kubernetes() {
    local base=k8s.io/component-base/version k=k8s.io/kubernetes/cmd
    local version="v$KUBERNETES_VERSION"
    cd "$KUBERNETES_DIR/module"
    retry go mod download >&2 || die 1 "the Go modules of Kubernetes $version could not be fetched"
    go_build -ldflags "-s -w -X $base.gitVersion=$version -X $base.gitMajor=1 -X $base.gitMinor=$(cut -d. -f2 <<<"$version") -X $base.gitTreeState=archive -X $base.gitCommit=unknown" \
        -o "$1/" "$k/kube-apiserver" "$k/kubectl" "$k/kube-controller-manager" "$k/kube-scheduler" \
        "$k/kubelet" "$k/kube-proxy" helm.sh/helm/v3/cmd/helm ./cmd/coredns ./cmd/pause
}

build_cert_manager() {
    local module=github.com/cert-manager/cert-manager
    cd "$KUBERNETES_DIR/cert-manager"
    retry go mod download >&2 || die 1 "the Go modules of cert-manager could not be fetched"
    go_build -ldflags "-s -w" -o "$1/" .
    cp -r "$(go list -m -f '{{.Dir}}' "$module")/deploy/crds" "$1/crds"
    chmod -R u+w "$1/crds"
}

# build_once FOLDER COMMAND: if FOLDER does not exist, COMMAND builds FOLDER.unfinished, which is then renamed. A lock prevents
# that two runs build at the same time; the kernel releases it if a run is killed.
build_once() {
    mkdir -p "$CACHE_DIR"
    exec 9>"$1.lock"
    flock 9
    if [[ ! -d "$1" ]]; then
        command -v go >/dev/null || die 2 "no Go found; want go 1.26 or newer in PATH"
        rm -rf "$1.unfinished"
        mkdir "$1.unfinished"
        "$2" "$1.unfinished"
        mv "$1.unfinished" "$1"
    fi
    exec 9>&-
}

case "${1-}" in
    packages) install_runtime ;;
    "")
        install_runtime
        build_once "$KUBERNETES_BIN" build_kubernetes
        log "Kubernetes $KUBERNETES_VERSION is in $KUBERNETES_BIN"
        ;;
    cert-manager)
        folder="$CACHE_DIR/cert-manager-$(hash_of "$KUBERNETES_DIR/cert-manager")"
        build_once "$folder" build_cert_manager
        printf '%s' "$folder"
        ;;
    *) die 64 "usage: e2e/kubernetes/build.sh [packages|cert-manager]" ;;
esac
