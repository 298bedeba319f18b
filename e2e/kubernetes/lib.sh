# shellcheck shell=bash
# The paths of the Kubernetes programs.
#
# To be sourced. It only defines functions and variables.

KUBERNETES_DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
# shellcheck source=../lib.sh
. "$KUBERNETES_DIR/../lib.sh"

KUBERNETES_VERSION="$(sed -n 's/^\tk8s.io\/kubernetes v//p' "$KUBERNETES_DIR/module/go.mod")"

# hash_of FOLDER: a hash of all files. The folder of the built programs is named after the hash of their Go module.
hash_of() {
    (cd "$1" && find . -type f | sort | xargs sha256sum | sha256sum | cut -c1-16)
}

# shellcheck disable=SC2034  # read by the scripts that source this file
KUBERNETES_BIN="$CACHE_DIR/kubernetes-$KUBERNETES_VERSION-$(hash_of "$KUBERNETES_DIR/module")"
