#!/bin/sh
# Installs what the clusters need.
set -u
cd "$(dirname "$0")/../../.." || exit 1

die() {
        echo "test-cluster: $1" >&2
        exit 1
}

systemd/apt-install.sh galera-4 iproute2 rsync liblua5.3-0 libopentracing-c-wrapper0 || die "packages are missing"

# unpack PACKAGE PROGRAM: for packages that would start a server: they are unpacked, not installed.
unpack() {
        folder=build/cluster/$1
        if command -v "$2" >/dev/null || [ -n "$(find "$folder/usr" -name "$2" 2>/dev/null)" ]; then
                return
        fi
        rm -rf "$folder"
        mkdir -p "$folder"
        (cd "$folder" && apt-get -qq download "$1" && dpkg-deb -x "$1"_*.deb . && rm "$1"_*.deb) 2>/dev/null ||
                die "the package $1 cannot be fetched: apt-get update may help"
}
unpack mariadb-server wsrep_sst_rsync # by these scripts a Galera node gets the data of another
unpack haproxy haproxy
