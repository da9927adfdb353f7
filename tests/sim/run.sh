#!/bin/sh
# run.sh [NAME...]: builds and runs the named simulations (test_weeks, for example), or all of them. Ends in "N passed, N failed, N skipped".
set -eu
cd "$(dirname "$0")/../.."

[ $# -gt 0 ] || set -- 'test_%'
exec make --no-print-directory unit ONLY="$(printf 'sim/%s ' "$@")"
