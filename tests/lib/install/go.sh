#!/bin/sh
# go.sh ARGUMENT...: runs the pinned Go toolchain in the current directory. If the go in PATH is another release, it downloads that one.
# go.sh --exec PROGRAM ARGUMENT...: runs gofmt, staticcheck, actionlint, Biome or any other program with that toolchain in PATH.
# The first call of a linter installs it in build/go. GO_RELEASE selects another toolchain.
# The caches are in build/go too, unless GOCACHE and GOMODCACHE name others.
set -eu
top=$(cd "$(dirname "$0")/../../.." && pwd -P)

GO_PIN=1.27.5
# staticcheck can read only the packages of the Go releases that it knows, so it is built with the pinned one.
STATICCHECK_PIN=v0.8.2
CONDA_PINS="actionlint=1.7.12 biome=2.4.10"

die() {
        echo "go.sh: $*" >&2
        exit 1
}

install_staticcheck() {
        GOBIN=$prefix/bin go install "honnef.co/go/tools/cmd/staticcheck@$STATICCHECK_PIN"
}

install_conda_linters() {
        command -v micromamba >/dev/null || die "micromamba is not in PATH; install it (https://mamba.readthedocs.io) to get $CONDA_PINS"
        # shellcheck disable=SC2086  # a list of words
        micromamba create --quiet --yes --root-prefix "$top/build/conda" --prefix "$prefix" --override-channels \
                --channel conda-forge $CONDA_PINS >/dev/null || die "micromamba could not install $CONDA_PINS"
}

# provide NAME PINS FUNCTION: puts build/go/NAME/bin in PATH, and has the function install it if necessary.
provide() {
        prefix=$top/build/go/$1
        mkdir -p "$top/build/go"
        # Suites that run at the same time take turns. The pin is written last, so an interrupted installation is repeated.
        (
                flock 9
                [ "$(cat "$prefix/.pin" 2>/dev/null || true)" != "$2" ] || exit 0
                echo "go.sh: installing $2 in build/go" >&2
                rm -rf "$prefix"
                "$3"
                echo "$2" >"$prefix/.pin"
        ) 9>"$prefix.lock"
        PATH=$prefix/bin:$PATH
}

command -v go >/dev/null || die "go is not in PATH; install Go $GO_PIN"
unset GOROOT
export GOTOOLCHAIN="go${GO_RELEASE:-$GO_PIN}" GOWORK=off
export GOCACHE="${GOCACHE:-$top/build/go/cache}" GOMODCACHE="${GOMODCACHE:-$top/build/go/modules}"
export STATICCHECK_CACHE="${STATICCHECK_CACHE:-$GOCACHE/staticcheck}"
# -modcacherw lets make clean remove the modules, and -trimpath lets checkouts share a cache.
export GOFLAGS="-buildvcs=false -modcacherw -trimpath ${GOFLAGS:-}"
# Only the race detector needs cgo.
export CGO_ENABLED="${CGO_ENABLED:-0}" CC=gcc
# Less garbage collection makes the compiler faster.
export GOGC="${GOGC:-400}"

[ "${1:-}" = --exec ] || exec go "$@"
shift
PATH=$(go env GOROOT)/bin:$PATH
case $1 in
staticcheck) provide staticcheck "staticcheck $STATICCHECK_PIN for $GOTOOLCHAIN" install_staticcheck ;;
actionlint | biome) provide linters "$CONDA_PINS" install_conda_linters ;;
esac
exec "$@"
