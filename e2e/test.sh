#!/usr/bin/env bash
# The test command of the README: builds and starts the test runner (e2e/src/main.rs), which installs what its cases need.
# `e2e/test.sh --help` lists its options.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=install.sh
. "$E2E_DIR/install.sh"

if (($# == 0)); then
    check_kafka_tools
elif [[ " $* " =~ \ --(gate|functional|all)\  && " $* " != *" --list "* ]]; then
    check_kafka_tools
    warn_about_pods "$@"
fi
install_compilers
start_program e2e "$@"
