# shellcheck shell=bash
# Functions of the scripts in this folder: retries, and building and starting the programs of e2e/src/bin.
#
# To be sourced. It only defines functions and variables, and expects `set -euo pipefail`.

E2E_DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
# shellcheck source=../images/lib.sh
. "$E2E_DIR/../images/lib.sh"
# The cache for all runs and checkouts; see e2e/src/cache.rs.
CACHE_DIR="${XDG_CACHE_HOME:-$HOME/.cache}/kraftlet"

# Runs a command that needs the network, with at most three attempts. A second attempt often succeeds; more than three do
# not help if a registry is down.
retry() {
    local attempt
    for attempt in 1 2 3; do
        ! "$@" || return 0
        log "attempt $attempt of 3 failed: $1 ${2-}"
    done
    return 1
}

as_root() {
    if [[ "$(id -u)" == 0 ]]; then "$@"; else sudo "$@"; fi
}

# sudo may ask for a password.
can_install_packages() {
    has_program apt-get && as_root true 2>/dev/null
}

# Sets CARGO_TARGET_DIR to a folder in the cache, so that a new clone compiles only kraftlet and not its dependencies.
#
# Cargo compares only file times, so it could use the output of one checkout for another. Therefore each folder is locked
# by one run, and kraftlet's own crates are compiled again if the folder was last used by another checkout.
lock_target_folder() {
    local folder number
    for number in "" -2 -3 -4; do
        folder="$CACHE_DIR/target$number"
        mkdir -p "$folder"
        # The kernel releases the lock when the last process of the run ends.
        exec 8>"$folder/run.lock"
        ! flock --nonblock 8 || break
    done
    # Waits only if all folders are locked.
    flock 8
    if [[ "$(cat "$folder/checkout" 2>/dev/null)" != "$REPO_DIR" ]]; then
        (cd "$folder" && find . -path '*/build/kraftlet*' -prune -exec rm -rf {} +)
        printf '%s' "$REPO_DIR" >"$folder/checkout"
    fi
    export CARGO_TARGET_DIR="$folder"
}

# start_program NAME ARGUMENT...: builds a program of e2e/src/bin and replaces the script with it.
start_program() {
    [[ -n "${CARGO_TARGET_DIR-}" ]] || lock_target_folder
    cd "$REPO_DIR" || exit
    retry cargo fetch --locked || die 1 "cargo could not fetch crates"
    # Also builds kraftlet, which the program needs; see copy_binary in e2e/src/testbed/programs.rs.
    # There are no examples. The option selects the features of the tests, so that they reuse this build.
    cargo build --locked --workspace --examples --bin kraftlet --bin "$1" \
        || die 2 "kraftlet or $1 of e2e/src/bin does not build"
    exec "$CARGO_TARGET_DIR/debug/$1" "${@:2}"
}
