#!/bin/sh
# Tests the checker of histories, and builds it as build/history/checker. Its one dependency is pinned by go.sum.
set -eu
cd "$(dirname "$0")/../../.."

go=$PWD/tests/lib/install/go.sh
out=$PWD/build/history
mkdir -p "$out"
cd tests/integration/history/checker
"$go" vet .
"$go" test .
"$go" build -o "$out/checker" .
