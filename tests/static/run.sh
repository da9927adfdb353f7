#!/bin/sh
# make test-static: runs the static build and its tarball in bare roots. Arguments go to pytest. Ends in "N passed, N failed, N skipped".
set -eu
cd "$(dirname "$0")/../.."

if [ "$(id -u)" -ne 0 ]; then
        echo "test-static: chroot needs root; try: sudo make test-static" >&2
        exit 1
fi
systemd/apt-install.sh debootstrap
exec tests/tools/pytest.sh static tests/static "$@"
