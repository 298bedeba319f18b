#!/usr/bin/env bash
# Fuzzes all parsers of external input with libFuzzer (fuzz/).
set -euo pipefail
# shellcheck source=lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=install.sh
. "$E2E_DIR/install.sh"

FUZZ="$REPO_DIR/fuzz"
TARGET_FOLDER="${CARGO_TARGET_DIR:-$REPO_DIR/target}"
# Kept, so that each run continues with the corpus of the last one. Inputs that failed are in its folder `found`.
CORPUS="$CACHE_DIR/fuzz"

# Long enough to reach every part of a parser, and short enough for thousands of inputs each second.
MAX_INPUT_BYTES=4096
# A parser that allocates memory for an unchecked length exceeds this limit. libFuzzer and the corpus need much less.
MAX_MEMORY_KIB=$((2 * 1024 * 1024))

SECONDS_EACH=10
TARGETS=()

mapfile -t ALL < <(find "$FUZZ/fuzz_targets" -name '*.rs' -printf '%f\n' | sed 's/\.rs$//' | sort)

usage() {
    cat <<TEXT
usage: e2e/fuzz.sh [--seconds N | --build] [TARGET...]

Runs each target for N seconds, two at a time, and prints a line for each: the number of inputs, and the number of code
regions that they covered. The exit code is 1 if a target failed. The input that caused it is kept; after the fix, add it
to fuzz/seeds/TARGET.
  --seconds N  the time for each target (default $SECONDS_EACH)
  --build      only build the targets
  TARGET       the targets to run (default all): ${ALL[*]}
TEXT
}

read_arguments() {
    while (($# > 0)); do
        case "$1" in
            --seconds)
                [[ "${2-}" =~ ^[1-9][0-9]{0,5}$ ]] || die 64 "--seconds is \"${2-}\"; want a whole number from 1 to 999999"
                SECONDS_EACH="$2"
                shift
                ;;
            --build) SECONDS_EACH=0 ;;
            --help) usage && exit 0 ;;
            *)
                [[ " ${ALL[*]} " == *" $1 "* ]] || die 64 "unknown target \"$1\"; want one of: ${ALL[*]}"
                TARGETS+=("$1")
                ;;
        esac
        shift
    done
    ((${#TARGETS[@]} > 0)) || TARGETS=("${ALL[@]}")
}

build() {
    local args=() target
    for target in "${TARGETS[@]}"; do
        args+=(--bin "$target")
    done
    retry cargo fetch --quiet --locked --manifest-path "$FUZZ/Cargo.toml" \
        || die 1 "cargo could not fetch crates; if Cargo.toml has changed, run: cargo update -w --manifest-path fuzz/Cargo.toml"
    # Cargo reads .cargo/config.toml from the current folder.
    cd "$REPO_DIR"
    RUSTC_WRAPPER="$FUZZ/rustc-with-counters" CARGO_TARGET_DIR="$TARGET_FOLDER" \
        cargo build --quiet --locked --release --manifest-path "$FUZZ/Cargo.toml" "${args[@]}" \
        || die 2 "the build of the fuzz targets failed"
}

# The initial inputs of a target: test files of its format, and fuzz/seeds.
seeds_of() {
    local tests="$REPO_DIR/tests"
    case "$1" in
        chain) find "$tests/fixtures/chains" -type f ;;
        checkpoint | log_segment) find "$tests/golden" -name '*.checkpoint' ;;
        jks) find "$tests/fixtures/stores" -name '*.jks' ;;
        meta_properties) find "$tests/golden" -name meta.properties ;;
        pem) find "$tests/fixtures" -name '*.pem' -o -name '*.crt' -o -name '*.key' ;;
        properties) find "$tests/fixtures/attach" -name '*.properties' ;;
        status) printf '%s\n' "$tests/fixtures/status.json" ;;
    esac
    [[ ! -d "$FUZZ/seeds/$1" ]] || find "$FUZZ/seeds/$1" -type f
}

# Runs one target and prints its result. Fails if the target failed.
run_target() {
    local target="$1" log="$CORPUS/$1.log" seeds="$CORPUS/seeds/$1" code=0 index=0 file fuzzer
    rm -rf "$seeds"
    mkdir -p "$CORPUS/corpus/$target" "$CORPUS/found" "$seeds"
    while read -r file; do
        cp "$file" "$seeds/$((index += 1))"
    done < <(seeds_of "$target")
    (
        ulimit -v "$MAX_MEMORY_KIB"
        exec "$TARGET_FOLDER/release/$target" -max_total_time="$SECONDS_EACH" -max_len="$(max_length "$seeds")" -timeout=5 \
            -rss_limit_mb=512 -print_final_stats=1 -artifact_prefix="$CORPUS/found/$target-" \
            "$CORPUS/corpus/$target" "$seeds"
    ) >"$log" 2>&1 </dev/null &
    fuzzer=$!
    trap 'kill "$fuzzer" 2>/dev/null || true; exit 143' TERM
    wait "$fuzzer" || code=$?
    if ((code != 0)); then
        printf 'FAILED  %-16s see %s\n' "$target" "$log"
        grep -E 'panicked|ERROR|Test unit written|^memory' -A 1 "$log" | sed 's/^/        /' | head -n 12
        return 1
    fi
    printf 'ok      %-16s %s inputs, %s code regions covered\n' "$target" \
        "$(sed -n 's/^stat::number_of_executed_units: *//p' "$log")" "$(sed -n 's/.* cov: \([0-9]*\).*/\1/p' "$log" | tail -n 1)"
}

# The maximum input length: at least the size of the largest seed, so that libFuzzer truncates none.
max_length() {
    find "$1" -type f -printf '%s\n' | awk -v max="$MAX_INPUT_BYTES" '$1 > max { max = $1 } END { print max + 0 }'
}

# Runs two targets at a time.
main() {
    local target failed=0 running=()
    read_arguments "$@"
    install_compilers
    # libFuzzer is written in C++.
    command -v c++ >/dev/null || "$E2E_DIR/install-packages.sh" g++
    build
    ((SECONDS_EACH > 0)) || return 0
    trap 'kill "${running[@]}" 2>/dev/null || true; exit 130' INT TERM
    for target in "${TARGETS[@]}"; do
        run_target "$target" &
        running+=($!)
        if ((${#running[@]} == 2)); then
            wait "${running[0]}" || failed=$((failed + 1))
            running=("${running[1]}")
        fi
    done
    wait "${running[0]}" || failed=$((failed + 1))
    ((failed == 0)) || exit 1
}

main "$@"
