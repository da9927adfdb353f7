#!/bin/sh
# Unpacks the distribution's PostgreSQL and PgBouncer into build/postgresql. Installing them would start services, so only the
# libraries that they need are installed.
set -eu
cd "$(dirname "$0")/../../.."

dependencies() {
        LC_ALL=C apt-cache depends "$@" 2>/dev/null | sed -n 's/^ *Depends: \([a-z].*\)/\1/p' | sort -u
}

find_server() {
        server=$(dependencies postgresql | grep -x 'postgresql-[0-9]*') && [ -n "$(dependencies pgbouncer)" ]
}

# The package lists of a fresh machine may be empty.
if ! find_server && ! { apt-get update -qq && find_server; }; then
        echo "deps: apt does not know the packages postgresql and pgbouncer; run: sudo apt-get update" >&2
        exit 1
fi
set -- "$server" "postgresql-client-${server#postgresql-}" pgbouncer

# LLVM is only for the JIT compiler, which the tests switch off.
# shellcheck disable=SC2046  # a list of words
systemd/apt-install.sh tzdata libnss-wrapper $(dependencies "$@" | grep '^lib' | grep -v '^libllvm')

[ ! -d "build/postgresql/usr/lib/postgresql/${server#postgresql-}" ] || exit 0
echo "deps: unpacking $*"
mkdir -p build
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
(cd "$work" && { apt-get download "$@" || { apt-get update && apt-get download "$@"; }; } >/dev/null 2>&1) ||
        { echo "deps: cannot download $*" >&2; exit 1; }
rm -rf build/postgresql build/postgresql.new
for package in "$work"/*.deb; do
        dpkg-deb -x "$package" build/postgresql.new
done
rm -rf build/postgresql.new/usr/share/locale build/postgresql.new/usr/lib/postgresql/*/lib/bitcode
chmod 0755 build/postgresql.new
mv build/postgresql.new build/postgresql
