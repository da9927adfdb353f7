#!/bin/sh
# check-host.sh demo|test PYTHON...: stops that make target at once if it cannot work on this machine, and says what to run instead.
set -eu
cd "$(dirname "$0")/../../.."
target=$1 python=$2
shift

can_install() {
        [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null
}

if can_install && ! command -v "$python" >/dev/null; then
        systemd/apt-install.sh python3
fi
if command -v "$python" >/dev/null && ! "$@" -c 'import sys; sys.exit(sys.version_info < (3, 11))'; then
        echo "deps: make $target needs Python 3.11 or later, but $* is $("$@" --version 2>&1)." >&2
        echo "deps: To try Leasekeeper in containers instead, run: make up" >&2
        # shellcheck disable=SC2016  # The reader's shell expands it.
        echo 'deps: To test it in a container, run: docker run --rm -v "$PWD:/src:ro" debian:12 /src/tests/in-container.sh' >&2
        exit 1
fi
# Root installs the packages in several steps, beside the build. Everybody else needs one command for all of them.
can_install || tests/lib/install/deps.sh "$target" packages
