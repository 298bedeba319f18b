#!/usr/bin/env bash
# Builds programs from their Go modules if they are not in the cache, and prints their folder. `kubernetes` is the release that
# conda-forge does not have; `cert-manager` is its controllers with their CRDs; `network-policies` enforces NetworkPolicies;
# `flux` and `argo-cd` are the controllers of these tools with their CRDs. `flux-apply` makes one attempt to apply manifests as a
# Flux Kustomization does, and `argo-sync` as Argo CD does. `vet PROGRAM` runs `go vet`.
set -euo pipefail
# shellcheck source=../lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/../lib.sh"

KUBERNETES_DIR="$E2E_DIR/kubernetes"

# Only the standard library is optimised, to shorten the build. One thread for each compiler, and garbage collection only near
# the memory limit, save another fifth of the CPU time.
run_go() {
    CGO_ENABLED=0 GOGC=off GOMEMLIMIT=2GiB GOMAXPROCS=1 \
        go "$1" -p "$(nproc)" -buildvcs=false -trimpath "-gcflags=all=-N -l -dwarf=false" -gcflags=std=-dwarf=false "${@:2}"
}

build_kubernetes() {
    local base=k8s.io/component-base/version k=k8s.io/kubernetes/cmd version
    version="$(sed -n 's/^.*k8s.io\/kubernetes v/v/p' go.mod)"
    retry go mod download >&2 || die 1 "the Go modules of Kubernetes $version could not be fetched"
    run_go build -ldflags "-s -w -X $base.gitVersion=$version -X $base.gitMajor=1 -X $base.gitMinor=$(cut -d. -f2 <<<"$version") -X $base.gitTreeState=archive -X $base.gitCommit=unknown" \
        -o "$1/" "$k/kube-apiserver" "$k/kubectl" "$k/kube-controller-manager" "$k/kube-scheduler" \
        "$k/kubelet" "$k/kube-proxy"
}

build_cert_manager() {
    local module=github.com/cert-manager/cert-manager
    retry go mod download >&2 || die 1 "the Go modules of cert-manager could not be fetched"
    run_go build -ldflags "-s -w" -o "$1/" .
    cp -r "$(go list -m -f '{{.Dir}}' "$module")/deploy/crds" "$1/crds"
    chmod -R u+w "$1/crds"
}

build_flux() {
    local module
    for module in github.com/fluxcd/{source,helm}-controller; do
        retry run_go build -ldflags "-s -w" -o "$1/" "$module" || die 1 "$module could not be built"
        install -D -m 644 -t "$1/crds" "$(go list -m -f '{{.Dir}}' "$module")"/config/crd/bases/*.yaml
    done
}

# The name with which the binary is started selects its program.
build_argo_cd() {
    local module=github.com/argoproj/argo-cd/v3 source
    retry run_go build -ldflags "-s -w" -o "$1/argocd" "$module/cmd" || die 1 "$module could not be built"
    ln -s argocd "$1/argocd-application-controller"
    ln -s argocd "$1/argocd-repo-server"
    source="$(go list -m -f '{{.Dir}}' "$module")"
    install -t "$1" "$source/hack/git-verify-wrapper.sh"
    install -D -m 644 -t "$1/crds" "$source"/manifests/crds/*-crd.yaml
}

build_program() {
    retry go mod download >&2 || die 1 "the Go modules of $(basename "$PWD") could not be fetched"
    run_go build -ldflags "-s -w" -o "$1/" .
}

# With the flags of the build, it compiles nothing again. Its entry of the cache is empty, and records that these files have passed.
vet_program() {
    retry go mod download >&2 || die 1 "the Go modules of $(basename "$PWD") could not be fetched"
    run_go vet .
}

# build_once NAME MODULE COMMAND: runs COMMAND in the folder MODULE, with a new folder that then becomes the entry of the cache.
# A lock prevents that two runs build at the same time; the kernel releases it if a run is killed.
build_once() {
    local entry
    cd "$KUBERNETES_DIR/$2"
    # The key covers this script, which has the list of programs and the compiler flags.
    entry="$CACHE_DIR/$1-built-$(find . -type f | sort | xargs sha256sum ../build.sh | sha256sum | cut -c1-16)"
    mkdir -p "$CACHE_DIR"
    exec 9>"$entry.lock"
    flock 9
    if [[ ! -d "$entry" ]]; then
        command -v go >/dev/null || die 2 "no Go found; want Go 1.27 or newer in PATH"
        rm -rf "$entry.unfinished"
        mkdir "$entry.unfinished"
        "$3" "$entry.unfinished"
        mv "$entry.unfinished" "$entry"
    fi
    printf '%s' "$entry"
}

case "${1-}" in
    kubernetes) build_once kubernetes module build_kubernetes ;;
    cert-manager) build_once cert-manager cert-manager build_cert_manager ;;
    flux) build_once flux gitops build_flux ;;
    argo-cd) build_once argo-cd gitops build_argo_cd ;;
    network-policies | flux-apply | argo-sync) build_once "$1" "$1" build_program ;;
    vet) build_once "$2-vet" "$2" vet_program ;;
    *) die 64 "usage: e2e/kubernetes/build.sh kubernetes|cert-manager|flux|argo-cd|network-policies|flux-apply|argo-sync|vet PROGRAM" ;;
esac
