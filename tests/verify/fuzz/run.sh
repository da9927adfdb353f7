#!/bin/sh
# make fuzz: runs each target of tests/verify/fuzz for FUZZ_SECONDS (20) under the address and undefined-behaviour sanitizers, as many at
# once as there are cores. Each begins with its corpus in the tree; what else it finds of interest is kept in build/fuzz/corpus and used
# again. Then, for as long, connections of every kind against the real daemons (connections.py), from FUZZ_SEED or a new seed.
#
# FUZZ_TARGETS='fuzz_hcl ...' runs those alone. FUZZ_MERGE=1 then brings what was found into the tree: the fewest inputs that reach as much.
# Ends in "N passed, N failed".
set -u
cd "$(dirname "$0")/../../.." || exit 1

DIR=build/fuzz
export DIR FUZZ_SECONDS="${FUZZ_SECONDS:-20}" UBSAN_OPTIONS=print_stacktrace=1
targets=${FUZZ_TARGETS:-$(basename -s .c tests/verify/fuzz/fuzz_*.c)}
mkdir -p $DIR/counts build/test-logs
rm -f $DIR/counts/*

probe=$DIR/probe
echo 'int LLVMFuzzerTestOneInput(const void *d, unsigned long n); int LLVMFuzzerTestOneInput(const void *d, unsigned long n) { (void)d; (void)n; return 0; }' >$probe.c
if ! clang -fsanitize=fuzzer,address -o $probe $probe.c 2>$probe.log; then
        echo "  FAIL  clang cannot build a fuzz target: $(head -n 1 $probe.log)"
        echo "        Run make deps, or install clang and libclang-rt-dev. The compiler's output is in $probe.log."
        echo "0 passed, 1 failed"
        exit 1
fi
make --no-print-directory -j"$(nproc)" CC=clang SAN=fuzzer-no-link,address,undefined BUILD=$DIR fuzz-targets || exit 1

# shellcheck disable=SC2086  # a list of words
printf '%s\0' $targets | xargs -0 -n 1 -P "$(nproc)" tests/verify/fuzz/run-target.sh

# connections: the driver is not clang's; it needs the programs alone.
connections() {
        log=build/test-logs/fuzz_connections.log
        if make --no-print-directory all >"$log" 2>&1 && tests/lib/launch.py tests/lib/clients/connections.py >>"$log" 2>&1; then
                touch $DIR/counts/connections.passed
                echo "  ok    connections: $(tail -n 1 "$log")"
        else
                touch $DIR/counts/connections.failed
                echo "  FAIL  connections: see $log"
                tail -n 4 "$log" | sed 's/^/        /'
        fi
}
[ -n "${FUZZ_TARGETS:-}" ] || connections

failed=$(find $DIR/counts -name '*.failed' | wc -l)
echo "$(find $DIR/counts -name '*.passed' | wc -l) passed, $failed failed"
[ "$failed" -eq 0 ]
