#!/bin/sh
# Runs the integration and browser tests against the real servers. Arguments go to pytest. Ends in "N passed, N failed".
set -u
cd "$(dirname "$0")/../.." || exit 1

# The whole set runs in several workers for each core, because most tests wait for most of their time. What somebody picks runs in one
# process, where a debugger works too. What is marked `slow` runs where it is picked, and by make faults.
where=tests/integration workers="-n ${WORKERS:-$((4 * $(nproc)))} --dist loadgroup" marks='not slow'
for word in "$@"; do
        case $word in
        tests/integration/*) where='' workers='' marks='' ;;
        -k* | -s | --pdb) workers='' marks='' ;;
        --faults*) marks='' ;;
        esac
done

# Fills the cache of compiled tests once, instead of in every worker. The real run reports any error.
[ -z "$workers" ] || /usr/bin/python3 -B -m pytest -p no:cacheprovider --collect-only tests/integration >/dev/null 2>&1
# shellcheck disable=SC2086  # a list of words
exec tests/tools/pytest.sh pytest $workers $where -m "$marks" "$@"
