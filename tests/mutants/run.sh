#!/bin/sh
# make mutants: see mutants.py. The arguments are the patches to try, relative to the top directory; the default is all.
set -eu
cd "$(dirname "$0")/../.."
exec "${PYTHON:-/usr/bin/python3}" -B tests/mutants/mutants.py "$@"
