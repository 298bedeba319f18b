#!/usr/bin/env bash
# A linker for macOS that runs on Linux: Rust's lld, with zig's stub of macOS's C library. The linker of zig 0.15 crashes on
# kraftlet. rustc derives the form of the arguments from the name of this file, and puts rust-lld on the PATH.
set -euo pipefail

arguments=()
for argument in "$@"; do
    case "$argument" in
        # The first two are other names of libSystem. The libc crate asks for the third, and nothing calls it.
        -lc | -lm | -liconv) ;;
        *) arguments+=("$argument") ;;
    esac
done
zig_libraries="$(zig env | sed -n 's/.*\.lib_dir = "\(.*\)",/\1/p')"
exec rust-lld -flavor darwin -L "$zig_libraries/libc/darwin" "${arguments[@]}"
