#!/usr/bin/env bash
# install-packages.sh PACKAGE...: installs those of the packages that this Debian or Ubuntu has, and prints their names.
# Exits with 2 if the machine has no apt or the user may not use it, and with 1 if a download fails.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

APT_LOG="$CACHE_DIR/apt.log"

run_apt() {
    retry as_root env DEBIAN_FRONTEND=noninteractive apt-get "$@" >>"$APT_LOG" 2>&1 && return
    tail -n 15 "$APT_LOG" >&2
    die 1 "apt-get $* failed; the full log is $APT_LOG"
}

main() {
    local package offered=()
    if ! can_install_packages; then
        log "not installed, because that needs apt-get and root: $*"
        exit 2
    fi
    mkdir -p "$CACHE_DIR"
    log "updating apt's package lists ..."
    run_apt update
    for package in "$@"; do
        if [[ -n "$(apt-cache show "$package" 2>/dev/null)" ]]; then
            offered+=("$package")
        else
            log "not installed, because this distribution does not have it: $package"
        fi
    done
    ((${#offered[@]} > 0)) || return 0
    log "installing packages with apt: ${offered[*]} ..."
    run_apt install -y --no-install-recommends "${offered[@]}"
}

main "$@"
