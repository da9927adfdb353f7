#!/bin/sh
# make test-java: javac with all warnings as errors, Checkstyle, then the library on real servers. Arguments go to pytest.
# Tests marked `slow` run only with -m slow. Ends in "N passed, N failed, N skipped".
set -u
cd "$(dirname "$0")/../.." || exit 1

# shellcheck disable=SC2086  # a list of words
if ! tests/java/build.sh checkstyle:check ${MAVEN_ARGS:-}; then
        echo "0 passed, 1 failed"
        exit 1
fi
exec tests/tools/pytest.sh java tests/java -m 'not slow' "$@"
