#!/bin/sh
# Builds in build/newest/out with conda-forge's newest libcurl, OpenSSL, libevent, jansson and MariaDB Connector/C, then runs the
# unit tests of the code that calls them (ONLY selects others). The compiler, glibc and libsystemd are this machine's.
#
# libcurl may not be built for the newest OpenSSL yet. So a second build, in build/newest/out-openssl, has that OpenSSL, and runs
# the tests that need neither libcurl nor the database.
set -eu
cd "$(dirname "$0")/../../.."

top=$PWD/build/newest
# shellcheck source=tests/deploy/libraries.sh
. tests/deploy/libraries.sh

openssl_tests='unit/test_certificate_ssh unit/test_keypair unit/test_tls unit/test_http_transport'
tests="$openssl_tests unit/test_http_client% unit/test_old_libcurl unit/test_db_conn unit/test_json unit/test_loop"

install_libraries() {
        conda deps libcurl libevent jansson mariadb-connector-c
        ln -s "$top"/deps/lib/mariadb/libmariadb.so* "$top/deps/lib/"
        describe "$top/deps"
        conda openssl openssl
        for file in include/curl include/event2 'include/jansson*' include/mariadb 'lib/libcurl.*' 'lib/libevent*' \
                'lib/libjansson.*' 'lib/libmariadb.*'; do
                # shellcheck disable=SC2086  # These are patterns.
                ln -s "$top"/deps/$file "$top/openssl/${file%/*}/"
        done
        describe "$top/openssl"
}

# versions PREFIX
versions() {
        (cd "$top/$1/conda-meta" && printf '%s\n' *) |
                sed -En 's/^(libcurl|openssl|libevent|jansson|mariadb-connector-c)-([^-]+)-.*/test-newest: \1 \2/p'
}

# The libraries' headers and behaviour are under test, so the builds are not optimized.
build() {
        make_with "$@" OPT='-O0 -g0' FORTIFY=0
}

install_once "$(date -u +%F)"
versions deps
build "$top/deps" out binaries unit ONLY="${ONLY:-$tests}"

# Only the sources that include a header of OpenSSL are compiled again. No header of ours includes one.
versions openssl
rm -rf "$top/out-openssl"
cp -a "$top/out" "$top/out-openssl"
grep -rl --include='*.c' '^#include <openssl/' agent app common tests | sed "s|.*|$top/out-openssl/&|; s/c\$/o/" | xargs -d '\n' rm -f
build "$top/openssl" out-openssl binaries unit ONLY="$openssl_tests"
