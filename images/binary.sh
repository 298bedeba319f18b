#!/usr/bin/env bash
# images/binary.sh [linux|darwin]: builds the release binary on Linux, and prints its path. With KRAFTLET_MACHINE=aarch64 or
# x86_64, it is for that processor. The build for darwin (macOS) needs zig.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

folder="$(release_build "${1-linux}" --bin kraftlet)"
printf '%s\n' "$folder/kraftlet"
