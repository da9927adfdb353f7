#!/bin/sh
# build-deps.sh [PACKAGE...]: installs the Debian packages that the build needs, and the named ones.
exec "$(dirname "$0")/apt-install.sh" gcc make pkg-config libc6-dev libevent-dev libcurl4-openssl-dev libjansson-dev libssl-dev \
        libsystemd-dev default-libmysqlclient-dev "$@"
