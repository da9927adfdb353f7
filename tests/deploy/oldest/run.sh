#!/bin/sh
# Builds in build/oldest/out with the oldest compiler and libraries of RHEL 9 and Ubuntu 22.04, then runs the unit tests (ONLY
# selects some).
#
# gcc 11, the headers and link libraries of glibc 2.34, OpenSSL 3.0 and libcurl come from conda-forge. The headers of libcurl are
# 7.76.1, but the library is 7.79.1: the oldest build for OpenSSL 3, and it lacks the same options. jansson 2.13 and libsystemd 247
# come from Debian 11. The other libraries, and glibc at run time, are this machine's.
set -eu
cd "$(dirname "$0")/../../.."

top=$PWD/build/oldest
deps=$top/deps
# shellcheck source=tests/deploy/libraries.sh
. tests/deploy/libraries.sh

# unpack_bullseye PACKAGE...: uses an apt configuration of its own, which leaves the system's alone.
unpack_bullseye() (
        # shellcheck disable=SC2016  # apt expands these
        site=$(apt-get indextargets --format '$(SITE) $(CODENAME)' 'Created-By: Packages' 'Origin: Debian' |
                awk '$2 !~ /-/ { print $1; exit }')
        mkdir -p "$top/apt/lists/partial" "$top/apt/archives/partial"
        cd "$top/apt"
        : >status
        echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $site bullseye main" >sources
        cat >apt.conf <<EOT
Dir::State "$PWD"; Dir::State::status "$PWD/status"; Dir::Cache "$PWD";
Dir::Etc::sourcelist "$PWD/sources"; Dir::Etc::sourceparts "/dev/null"; APT::Sandbox::User "$(id -un)";
EOT
        export APT_CONFIG="$PWD/apt.conf"
        apt-get update -qq
        apt-get download -qq "$@"
        for package in *.deb; do dpkg-deb -x "$package" "$top/bullseye"; done
)

# Links only the chosen headers and libraries into one directory, so that the compiler cannot find a newer one.
assemble() {
        host=/usr/lib/x86_64-linux-gnu old=$top/bullseye/usr
        mkdir -p "$deps/include" "$deps/lib"
        ln -s "$top/curl-headers/include/curl" "$top/tools/include/openssl" "$old"/include/* /usr/include/event2 \
                /usr/include/mariadb /usr/include/cmocka.h "$deps/include/"
        ln -s "$top"/tools/lib/libcurl.so* "$top"/tools/lib/libssl.so* "$top"/tools/lib/libcrypto.so* \
                "$old"/lib/*/libjansson.so* "$old"/lib/*/libsystemd.so* \
                $host/libevent.so $host/libevent_pthreads.so $host/libmariadb.so $host/libcmocka.so "$deps/lib/"
        describe "$deps"
}

install_libraries() {
        conda tools gcc_impl_linux-64=11 sysroot_linux-64=2.34 openssl=3.0 libcurl=7.79.1
        conda curl-headers --no-deps libcurl=7.76.1
        unpack_bullseye libjansson4 libjansson-dev libsystemd0 libsystemd-dev
        assemble
}

install_once pinned
make_with "$deps" out CC="$top/tools/bin/x86_64-conda-linux-gnu-gcc" binaries unit
