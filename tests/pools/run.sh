#!/bin/sh
# make test-pools: every pool library against the rules of docs/PROTOCOL.md, on real databases. Arguments go to pytest, and
# conftest.py adds --ci, --server and --time-limits. Ends in "N passed, N failed, N skipped".
set -u
cd "$(dirname "$0")/../.." || exit 1

# The tests mostly wait. Those that somebody picks run in one process, unless -n says otherwise.
workers=${WORKERS:-$((2 * $(nproc)))}
for word in "$@"; do
        case $word in
        -k* | -s | --pdb) workers=${WORKERS:-0} ;;
        esac
done
exec tests/tools/pytest.sh pools -n "$workers" --dist loadgroup tests/pools/test_conformance.py "$@"
