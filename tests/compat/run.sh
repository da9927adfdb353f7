#!/bin/sh
# make compat: the arguments go to compat.py, which describes them.
set -eu
cd "$(dirname "$0")/../.."

exec "${PYTHON:-/usr/bin/python3}" -B tests/compat/compat.py "$@"
