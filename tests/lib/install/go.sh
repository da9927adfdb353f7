#!/bin/sh
# go.sh ARGUMENT...: runs the pinned Go toolchain in the current directory. The first call installs it in build/go.
# go.sh --exec PROGRAM ARGUMENT...: runs gofmt, staticcheck or any other program with that toolchain in PATH.
# actionlint and Biome are installed with the toolchain, because a second environment would take as long again to resolve.
# The caches are in build/go too, unless GOCACHE and GOMODCACHE name others.
set -eu
top=$(cd "$(dirname "$0")/../../.." && pwd -P)

PINS="go-nocgo=1.26.3 staticcheck=2026.1 actionlint=1.7.12 biome=2.4.10"
prefix=$top/build/go/toolchain

mkdir -p "$top/build/go"
# Suites that run at the same time take turns. The pin is written last, so an interrupted installation is repeated.
(
        flock 9
        [ "$(cat "$prefix/.pin" 2>/dev/null || true)" != "$PINS" ] || exit 0
        command -v micromamba >/dev/null ||
                { echo "go.sh: micromamba is not in PATH; install it (https://mamba.readthedocs.io) to get $PINS" >&2; exit 1; }
        echo "go.sh: installing $PINS in build/go" >&2
        rm -rf "$prefix"
        # shellcheck disable=SC2086  # a list of words
        micromamba create --quiet --yes --root-prefix "$top/build/conda" --prefix "$prefix" --override-channels \
                --channel conda-forge $PINS >/dev/null || { echo "go.sh: micromamba could not install $PINS" >&2; exit 1; }
        echo "$PINS" >"$prefix/.pin"
) 9>"$top/build/go/lock"

unset GOROOT
export PATH="$prefix/bin:$PATH" GOTOOLCHAIN=local GOWORK=off
export GOCACHE="${GOCACHE:-$top/build/go/cache}" GOMODCACHE="${GOMODCACHE:-$top/build/go/modules}"
export STATICCHECK_CACHE="${STATICCHECK_CACHE:-$GOCACHE/staticcheck}"
# -modcacherw lets make clean remove the modules, and -trimpath lets checkouts share a cache.
export GOFLAGS="-buildvcs=false -modcacherw -trimpath ${GOFLAGS:-}"
# Only the race detector needs cgo. conda-forge's default compiler is its own, which is not installed.
export CGO_ENABLED="${CGO_ENABLED:-0}" CC=gcc
# Less garbage collection makes the compiler faster.
export GOGC="${GOGC:-400}"

if [ "${1:-}" = --exec ]; then
        shift
        exec "$@"
fi
exec go "$@"
