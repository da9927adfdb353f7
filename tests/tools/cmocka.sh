#!/bin/sh
# cmocka.sh FILE PROGRAM: runs one cmocka program, says in one piece how it went, and adds "passed failed" to FILE.
set -u

name=$(basename "$2")
out=$1.$name
CMOCKA_MESSAGE_OUTPUT=stdout timeout 300 "$2" >"$out" 2>&1
rc=$?
good=$(grep -c '^\[       OK \]' "$out")
bad=$(grep -c '^\[  FAILED  \] [a-zA-Z_0-9]*$' "$out")
# A failed test is named twice: where it fails and in the summary. A program that died names none.
bad=$(((bad + 1) / 2))
[ "$rc" -eq 0 ] || [ "$bad" -gt 0 ] || bad=1

exec 9>>"$1"
flock 9
echo "$good $bad" >&9
if [ "$bad" -gt 0 ]; then
        echo "  FAIL  $name (exit code $rc)"
        sed 's/^/        /' "$out"
        # In one line, as pytest tells a failure: .ci/run repeats those at its end.
        echo "FAILED $2 - $(grep -E 'ERROR|LINE|FAILED  \] [a-z]|SUMMARY' "$out" | head -n 6 | tr -s '\n ' ' ')"
else
        echo "  ok    $name: $good"
fi
