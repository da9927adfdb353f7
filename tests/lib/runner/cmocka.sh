#!/bin/bash
# cmocka.sh FILE PROGRAM: runs one cmocka program, prints its result in one piece, and appends "passed failed skipped" to FILE.
# With only PROGRAM, the output ends in "N passed, N failed, N skipped", and the exit code tells whether a test failed.
set -u

[ $# -gt 1 ] || exec "$(dirname "$0")/cmocka-all.sh" "$(realpath "$1")"

name=$(basename "$2")
out=$1.$name
export UNIT_SHARED_DIR=${1%/*} # The programs of one run share there what is expensive to create.
# The limit only ends a program that hangs. It leaves room for a sanitizer build on a busy machine.
TIMEFORMAT='%1R %3U %3S'
{ time CMOCKA_MESSAGE_OUTPUT=stdout timeout -k 10 "${UNIT_TIMEOUT:-600}" "$2" >"$out" 2>&1; } 2>"$out.time"
rc=$?
seconds=$(tail -n 1 "$out.time" | tr , . | LC_ALL=C awk '{ printf "%s s, %.1f s CPU", $1, $2 + $3 }')

# cmocka names a failed or skipped test twice: where it ends and in the summary.
tests_marked() {
        sed -n "s/^\[  $1 *\] \([a-zA-Z_0-9]*\)\$/\1/p" "$out" | sort -u
}
good=$(grep -ac '^\[       OK \]' "$out")
bad=$(tests_marked FAILED | wc -l)
mapfile -t skipped < <(tests_marked SKIPPED)
# A program that crashed or timed out names no test.
[ "$rc" -eq 0 ] || [ "$bad" -gt 0 ] || bad=1

exec 9>>"$1"
flock 9
echo "$good $bad ${#skipped[@]}" >&9
if [ "$bad" -gt 0 ]; then
        echo "  FAIL  $name (exit code $rc, $seconds)"
        sed 's/^/        /' "$out"
        # These lines have the form of pytest's, which run.py repeats at its end. A crash is attributed to the last test that started.
        tests=$(tests_marked FAILED)
        : "${tests:=$(sed -n 's/^\[ RUN *\] //p' "$out" | tail -n 1)}"
        for test in ${tests:-main}; do
                echo "FAILED $2::$test - $(grep -aE 'ERROR|LINE|SUMMARY' "$out" | head -n 6 | tr -s '\n ' ' ')"
        done
else
        echo "  ok    $name: $good ($seconds)"
fi
for test in "${skipped[@]}"; do
        echo "  skip  $name: $test"
done
