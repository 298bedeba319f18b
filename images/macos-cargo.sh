#!/usr/bin/env bash
# Runs cargo on Linux with a C compiler and a linker for macOS. It needs zig, and Rust's target:
#
#     rustup target add aarch64-apple-darwin
#     KRAFTLET_MACHINE=aarch64 images/macos-cargo.sh check
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

command -v zig >/dev/null || die 2 "zig is missing; install zig 0.15, for example from conda-forge"
export CARGO_BUILD_TARGET="$MACHINE-apple-darwin"
# The oldest release that zig 0.15 supports.
export MACOSX_DEPLOYMENT_TARGET=13.0
export ZIG_TARGET="$MACHINE-macos.$MACOSX_DEPLOYMENT_TARGET"
export "CC_${MACHINE}_apple_darwin=$REPO_DIR/images/zig-cc.sh"
export "AR_${MACHINE}_apple_darwin=zig ar"
export "CARGO_TARGET_${MACHINE^^}_APPLE_DARWIN_LINKER=$REPO_DIR/images/macos-ld.sh"
exec cargo "$@"
