#!/bin/sh
# afl.sh [SECONDS]: AFL++ on whole connections to the HTTP sides of notesd and leasekeeperd, side by side, for so long (600). The same
# targets as libFuzzer's, without sanitizers: the server runs in the process and is used for many inputs. Ends in "N passed, N failed".
set -eu
cd "$(dirname "$0")/../../.."

systemd/apt-install.sh afl++ clang
DIR=build/afl
export AFL_QUIET=1 AFL_NO_UI=1 AFL_SKIP_CPUFREQ=1 AFL_NO_AFFINITY=1 AFL_I_DONT_CARE_ABOUT_MISSING_CRASHES=1
make --no-print-directory -j"$(nproc)" CC=afl-clang-fast SAN=fuzzer-no-link OPT=-O2 BUILD=$DIR \
        $DIR/tests/verify/fuzz/fuzz_app_http $DIR/tests/verify/fuzz/fuzz_agent_http

run() {
        rm -rf "$DIR/out/$1"
        mkdir -p "$DIR/out"
        afl-fuzz -V "${SECONDS_EACH}" -t 2000 -m none -x tests/verify/fuzz/words.dict -i "tests/verify/fuzz/corpus/$1" -o "$DIR/out/$1" \
                -- "$DIR/tests/verify/fuzz/$1" >"$DIR/out/$1.log" 2>&1 || true
}

SECONDS_EACH=${1:-600}
run fuzz_app_http &
run fuzz_agent_http
wait

passed=0 failed=0
for name in fuzz_app_http fuzz_agent_http; do
        stats=$DIR/out/$name/default/fuzzer_stats
        found=$(find "$DIR/out/$name/default" -path '*/crashes/id:*' -o -path '*/hangs/id:*' 2>/dev/null | wc -l)
        runs=$(sed -n 's/^execs_done *: *//p' "$stats" 2>/dev/null || true)
        if [ "$found" -eq 0 ] && [ "${runs:-0}" -gt 0 ]; then
                passed=$((passed + 1))
                echo "  ok    $name: $runs inputs, $(sed -n 's/^corpus_count *: *//p' "$stats") kept"
        else
                failed=$((failed + 1))
                echo "  FAIL  $name: ${runs:-no} inputs, $found crashes and hangs; see $DIR/out/$name.log and $DIR/out/$name/default"
        fi
done
echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
