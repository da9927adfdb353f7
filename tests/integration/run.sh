#!/bin/sh
# Runs the integration and browser tests against the real servers. Arguments go to pytest. Ends in "N passed, N failed".
set -u
cd "$(dirname "$0")/../.." || exit 1

# The whole set runs in several workers, each with servers of its own: it waits more than it works. What somebody picks runs
# in one process, where a debugger works too. What is marked `slow` runs where it is picked, and by make faults.
where=tests/integration workers="-n $(($(nproc) + 1)) --dist loadgroup" marks='not slow'
for word in "$@"; do
        case $word in
        tests/integration/*) where='' workers='' marks='' ;;
        -k* | -s | --pdb) workers='' marks='' ;;
        --faults*) marks='' ;;
        esac
done

if ! ls tests/integration/test_*.py >/dev/null 2>&1; then
        echo "0 passed, 0 failed"
        exit 0
fi
# shellcheck disable=SC2086  # a list of words
exec tests/tools/pytest.sh pytest $workers $where -m "$marks" "$@"
