#!/bin/sh
# build-deps.sh [PACKAGE...]: installs the Debian packages that the build needs, and the named ones.

# Debian's default is MariaDB's library, which conflicts with Oracle's. notesd builds with either.
client=default-libmysqlclient-dev
[ "$(dpkg-query -W -f='${db:Status-Status}' libmysqlclient-dev 2>/dev/null)" != installed ] || client=libmysqlclient-dev
exec "$(dirname "$0")/apt-install.sh" gcc make pkg-config libc6-dev libevent-dev libcurl4-openssl-dev libjansson-dev libssl-dev \
        libsystemd-dev "$client" "$@"
