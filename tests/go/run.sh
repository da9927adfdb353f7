#!/bin/sh
# make test-go: the linters and unit tests of the Go modules, then a program outside the checkout on real servers. Arguments go to
# pytest. Ends in "N passed, N failed, N skipped".
set -u
cd "$(dirname "$0")/../.." || exit 1

exec tests/tools/pytest.sh go tests/go "$@"
