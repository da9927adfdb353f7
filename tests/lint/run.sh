#!/bin/sh
# make lint: the project's own rules (lint.py), the checks of suites that CI does not run (outside.py), the self-tests of both,
# and clang-tidy, ruff and mypy (linters.py). The arguments are the compiler flags. Ends in "N passed, N failed".
set -eu
cd "$(dirname "$0")/../.."
python=${PYTHON:-/usr/bin/python3}

"$python" -B tests/lint/test_fences.py
# A script that crashes prints no count, and counts as one failure.
{
        "$python" -B tests/lint/lint.py || true
        "$python" -B tests/lint/test_outside.py || true
        "$python" -B tests/lint/outside.py "$@" || true
        "$python" -B tests/lint/linters.py "$@" || true
} | awk '/^[0-9]+ passed, [0-9]+ failed$/ { passed += $1; failed += $3; scripts++; next } { print }
        END { failed += 4 - scripts; printf "%d passed, %d failed\n", passed, failed; exit failed > 0 }'
