#!/bin/sh
# Runs the cmocka programs named on the command line, several at once, as many of them wait, and adds up what they say.
# Ends in "N passed, N failed".
set -u
cd "$(dirname "$0")/../.." || exit 1

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT

printf '%s\0' "$@" | xargs -0 -n 1 -P $((4 * $(nproc))) tests/tools/cmocka.sh "$folder/counts"

# What left no count did not come to its end.
awk -v programs=$# '{ passed += $1; failed += $2 }
        END { failed += programs - NR; printf "%d passed, %d failed\n", passed, failed; exit failed > 0 }' "$folder/counts"
