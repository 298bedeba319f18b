#!/usr/bin/env bash
# A C compiler for macOS that runs on Linux: zig, which has the headers of macOS's C library. ZIG_TARGET is the target in
# zig's notation.
set -euo pipefail

arguments=()
while (($# > 0)); do
    case "$1" in
        # zig rejects clang's names of the target.
        --target=* | -mmacosx-version-min=*) ;;
        -arch) shift ;;
        *) arguments+=("$1") ;;
    esac
    shift
done
# Without optimisation, zig would add checks that need a library of its own.
exec zig cc -target "$ZIG_TARGET" -fno-sanitize=undefined "${arguments[@]}"
