#!/bin/sh
# make bench: the arguments go to bench.py, which describes them.
set -eu
cd "$(dirname "$0")/../.."

tests/bench/deps.sh
exec "${PYTHON:-/usr/bin/python3}" -B tests/bench/bench.py "$@"
