#!/usr/bin/env bash
# The test command of the README: installs the tools that the tests need, and starts the test runner (e2e/src/bin/e2e).
# `e2e/test.sh --help` lists its options.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=install.sh
. "$E2E_DIR/install.sh"

# Tools that only some tests need: strace kills `kraftlet init` at each system call, openssl creates certificates of other PKIs.
CASE_TOOLS=(strace shellcheck openssl)

# One test opens the agent's status page in a browser. Any Chromium is suitable.
BROWSERS=(chromium-headless-shell chromium google-chrome)

install_case_tools() {
    local tool missing=()
    for tool in "${CASE_TOOLS[@]}"; do
        command -v "$tool" >/dev/null || missing+=("$tool")
    done
    # Succeeds if one of them is found.
    command -v "${BROWSERS[@]}" >/dev/null || missing+=("${BROWSERS[0]}" fonts-inter)
    if [[ " $* " == *" --all "* ]]; then
        command -v aarch64-linux-gnu-gcc >/dev/null || missing+=(gcc-aarch64-linux-gnu libc6-dev-arm64-cross)
        for tool in qemu-aarch64:qemu-user mkfs.ext4:e2fsprogs kcat:kcat pip3:python3-pip; do
            command -v "${tool%:*}" >/dev/null || missing+=("${tool#*:}")
        done
    fi
    ((${#missing[@]} == 0)) || install_packages "${missing[@]}"
    # Installed here and not during a test, because apt cannot run twice at the same time.
    "$E2E_DIR/kubernetes/build.sh" packages
}

main() {
    case " $* " in
        *" --help "* | *" --list "* | *" --clean-cache "*) install_compilers ;;
        *)
            install_missing
            install_case_tools "$@"
            ;;
    esac
    start_program e2e "$@"
}

main "$@"
