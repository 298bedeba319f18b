#!/usr/bin/env bash
# Builds the benchmark of webhook and signer with the options of the release, and prints its path.
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

folder="$(release_build linux --bin fleet)"
printf '%s\n' "$folder/fleet"
