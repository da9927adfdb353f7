#!/bin/sh
# make compat: the corpus (compat.py) and the scenarios (scenarios.py). Ends in "N passed, N failed".
#   run.sh                        both
#   run.sh NAME...                only these cases of the corpus
#   run.sh OPTION... [NAME...]    only scenarios: --scenarios, --quick, --ours; --help describes them
set -eu
cd "$(dirname "$0")/../.."
python=${PYTHON:-/usr/bin/python3}

case ${1:-} in
-*) exec "$python" -B tests/compat/scenarios.py "$@" ;;
?*) exec "$python" -B tests/compat/compat.py "$@" ;;
esac

# A script that crashes prints no count, and counts as one failure.
{
        "$python" -B tests/compat/compat.py || true
        "$python" -B tests/compat/scenarios.py || true
} | awk '/^[0-9]+ passed, [0-9]+ failed/ { passed += $1; failed += $3; skipped += $5; scripts++; next } { print; fflush() }
        END { failed += 2 - scripts; printf "%d passed, %d failed%s\n", passed, failed, skipped ? ", " skipped " skipped" : ""
              exit failed > 0 }'
