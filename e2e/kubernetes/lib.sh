# shellcheck shell=bash
# The paths of the Kubernetes programs.
#
# To be sourced. It only defines functions and variables.

KUBERNETES_DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
# shellcheck source=../lib.sh
. "$KUBERNETES_DIR/../lib.sh"

KUBERNETES_VERSION="$(sed -n 's/^\tk8s.io\/kubernetes v//p' "$KUBERNETES_DIR/module/go.mod")"

# hash_of FOLDER: the cache key of the programs of a Go module. It covers build.sh, which has their list and the compiler flags.
hash_of() {
    (cd "$1" && find . -type f | sort | xargs sha256sum ../build.sh | sha256sum | cut -c1-16)
}

# shellcheck disable=SC2034  # read by the scripts that source this file
KUBERNETES_BIN="$CACHE_DIR/kubernetes-$KUBERNETES_VERSION-$(hash_of "$KUBERNETES_DIR/module")"
