#!/bin/sh
# Installs the programs of the table in docs/RECIPES.md under build/programs. Debian's packages would start services, so they are
# unpacked, and only the libraries that they need are installed.
#
# "install.sh restarts" installs only what the benchmarks `restarts` and `relay` need, and "install.sh recovery" what that one needs.
set -eu
cd "$(dirname "$0")/../../.."
# The programs run under user IDs of their own, which must be able to read the files.
umask 022

die() {
        echo "programs: $1" >&2
        exit 1
}

# Each installation is repeated if its arguments change. The pin is written last, so that an interrupted one is repeated too.
is_pinned() {
        [ "$(cat "build/programs/$1/.pin" 2>/dev/null || true)" = "$2" ] && return
        echo "programs: installing $2"
        rm -rf "build/programs/$1"
        mkdir -p build/programs
        return 1
}

# from_debian NAME PACKAGE...: unpacks the packages into build/programs/NAME.
from_debian() {
        name=$1
        shift
        ! is_pinned "$name" "$*" || return 0
        mkdir "build/programs/$name"
        (cd "build/programs/$name" && { apt-get download "$@" || { apt-get update && apt-get download "$@"; }; } >/dev/null 2>&1) ||
                die "cannot download $*; run: sudo apt-get update"
        for package in "build/programs/$name"/*.deb; do
                dpkg-deb -x "$package" "build/programs/$name"
                rm "$package"
        done
        echo "$*" >"build/programs/$name/.pin"
}

# from_conda NAME SPEC...: installs conda-forge's packages in build/programs/NAME.
from_conda() {
        name=$1
        shift
        ! is_pinned "$name" "$*" || return 0
        command -v micromamba >/dev/null || die "micromamba is not in PATH; install it (https://mamba.readthedocs.io) to get $*"
        micromamba create --quiet --yes --root-prefix "$PWD/build/conda" --prefix "$PWD/build/programs/$name" \
                --override-channels --channel conda-forge "$@" >/dev/null || die "micromamba could not install $*"
        echo "$*" >"build/programs/$name/.pin"
}

# from_npm NAME PACKAGE@VERSION...: installs the packages in build/programs/NAME/node_modules.
from_npm() {
        name=$1
        shift
        ! is_pinned "$name" "$*" || return 0
        command -v npm >/dev/null || systemd/apt-install.sh npm
        npm install --silent --no-audit --no-fund --no-update-notifier --ignore-scripts --prefix "build/programs/$name" "$@" ||
                die "npm could not install $*"
        echo "$*" >"build/programs/$name/.pin"
}

# from_maven NAME: builds the application apps/NAME in build/programs/NAME.
from_maven() {
        source=tests/integration/programs/apps/$1
        pin="$1 $(cat "$source/pom.xml" "$source"/src/* | cksum)"
        ! is_pinned "$1" "$pin" || return 0
        command -v javac >/dev/null || systemd/apt-install.sh default-jdk-headless
        command -v mvn >/dev/null || systemd/apt-install.sh maven
        MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" mvn --batch-mode --quiet -f "$source/pom.xml" \
                -Dmaven.repo.local="$PWD/build/java/repository" -Doutput="$PWD/build/programs/$1" package ||
                die "Maven could not build $source"
        echo "$pin" >"build/programs/$1/.pin"
}

# gunicorn's package has no service.
systemd/apt-install.sh gunicorn python3-psycopg2
[ "${1:-}" != recovery ] || exit 0

command -v node >/dev/null || systemd/apt-install.sh nodejs

# The rows for Node.js run on the oldest release that the recipes support, and on the newest.
from_conda node_oldest nodejs=18.20.5
from_conda node_newest nodejs=26.10.0

# Further servers that leasekeeper exec restarts. Puma's package has no service.
systemd/apt-install.sh puma ruby-pg liblua5.3-0 libopentracing-c-wrapper0
from_debian haproxy haproxy
from_npm node_drivers pg@8.23.1 mysql2@3.27.0
from_maven spring
[ "${1:-}" != restarts ] || exit 0

# Readers of environment files. Debian 12's Node.js has no --env-file.
from_conda env_readers docker-compose=5.5.1 nodejs=24.16.0
from_npm dotenv dotenv@18.0.10

# Certificates. tests/lib/install/deps.sh provides nginx, MariaDB and Java.
systemd/apt-install.sh libapr1 libaprutil1 socat strace
from_debian apache apache2-bin
from_debian caddy caddy
from_debian node_exporter prometheus-node-exporter
from_debian tomcat tomcat10-common libtomcat10-java
from_conda traefik traefik=3.7.1
from_conda valkey valkey-server=9.1.0

# Database users
systemd/apt-install.sh libacl1 libapparmor1 libargon2-1 libsodium23 libxml2 tzdata
from_debian php php8.2-fpm php8.2-common php8.2-mysql php8.2-opcache
from_debian wordpress wordpress
from_debian mysqld_exporter prometheus-mysqld-exporter

# A server with a configuration file and a single-instance lock
systemd/apt-install.sh libboost-program-options1.74.0 libluajit-5.1-2 libp11-kit0 libpq5 libsqlite3-0
from_debian powerdns pdns-server pdns-backend-pgsql

# Programs that start after check-db
command -v psql >/dev/null || systemd/apt-install.sh postgresql-client
from_conda python_programs python=3.13 fastapi-core=0.136.3 uvicorn=0.54.0 grpcio=1.80.0 celery=5.6.3 kombu=5.6.2 redis-py=7.4.0 \
        psycopg2=2.9.11 pymysql=1.2.0
