#!/bin/sh
# cmocka-all.sh PROGRAM...: runs cmocka programs, several at once because many of them wait, and adds up their results.
# Ends in "N passed, N failed, N skipped".
set -u
cd "$(dirname "$0")/../../.." || exit 1
unset CI # The agent saves no login in CI.

# These take longest, so they start first.
LONGEST='test_(db_hosts|db_pool|notes|runner|http_limits|http_transport|histories|versions)'

directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
: >"$directory/counts"

{
        printf '%s\n' "$@" | grep -E "/($LONGEST)\$"
        printf '%s\n' "$@" | grep -vE "/($LONGEST)\$"
} | xargs -d '\n' -n 1 -P $((4 * $(nproc))) tests/lib/runner/cmocka.sh "$directory/counts"

# A program without a line of counts did not finish.
awk -v programs=$# '{ passed += $1; failed += $2; skipped += $3 }
        END { failed += programs - NR; printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit failed > 0 }' \
        "$directory/counts"
