#!/bin/sh
# make compat: the corpus (compat.py) and the scenarios (scenarios.py). Ends in "N passed, N failed".
#   run.sh                        both
#   run.sh NAME...                only these cases of the corpus
#   run.sh OPTION... [NAME...]    only scenarios: --scenarios, --quick, --ours; --help describes them
set -eu
cd "$(dirname "$0")/../../.."

case ${1:-} in
-*) exec tests/lib/launch.py tests/integration/compat/scenarios.py "$@" ;;
?*) exec tests/lib/launch.py tests/integration/compat/compat.py "$@" ;;
esac

# A script that crashes prints no count, and counts as one failure.
{
        tests/lib/launch.py tests/integration/compat/compat.py || true
        tests/lib/launch.py tests/integration/compat/scenarios.py || true
} | awk '/^[0-9]+ passed, [0-9]+ failed/ { passed += $1; failed += $3; skipped += $5; scripts++; next } { print; fflush() }
        END { failed += 2 - scripts; printf "%d passed, %d failed%s\n", passed, failed, skipped ? ", " skipped " skipped" : ""
              exit failed > 0 }'
