#!/bin/sh
# Tests the checker of histories, and builds it as build/history/checker. Its one dependency is pinned by go.sum.
set -eu
cd "$(dirname "$0")/../../.."

command -v go >/dev/null || systemd/apt-install.sh golang-go
out=$PWD/build/history
mkdir -p "$out"
cd tests/integration/history/checker
export GOTOOLCHAIN=local GOFLAGS=-buildvcs=false
go vet .
go test .
go build -trimpath -o "$out/checker" .
