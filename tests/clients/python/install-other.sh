#!/bin/sh
# Installs what test_python_other_setups.py needs in build/python-other: a uWSGI that disables threads by default, pip's build of
# SQLAlchemy 1.4, further drivers, and MariaDB's plugin for ed25519. PyNaCl must stay absent, or PyMySQL would support that plugin.
set -eu
pin=$(sha256sum <"$0")
cd "$(dirname "$0")/../../.."
prefix=$PWD/build/python-other

mkdir -p build
exec 9>"$prefix.lock"
flock 9
[ "$(cat "$prefix/.pin" 2>/dev/null || true)" != "$pin" ] || exit 0

command -v micromamba >/dev/null || { echo "$0: micromamba is not in PATH; install it (https://mamba.readthedocs.io)" >&2; exit 1; }
rm -rf "$prefix"
micromamba create --quiet --yes --no-pyc --root-prefix "$PWD/build/conda" --prefix "$prefix" --override-channels --channel conda-forge \
        python=3.11 pip >/dev/null || { echo "$0: micromamba could not install Python 3.11" >&2; exit 1; }
# uWSGI links the static library by its path, but conda-forge's Python has only the shared one.
ln -s "$prefix/lib/libpython3.11.so" "$("$prefix/bin/python" -c 'import sysconfig; print(sysconfig.get_config_var("LIBPL"))')/libpython3.11.a"
# uWSGI and MariaDB's connector are compiled for this prefix, so pip must not reuse them from its cache. This uWSGI is not valid C23.
CC=gcc CFLAGS="-O0 -std=gnu17" LDFLAGS="-L$prefix/lib -Wl,-rpath,$prefix/lib" UWSGI_PROFILE=pyonly \
        UWSGI_PROFILE_OVERRIDE="xml=false;yaml=false;json=false;ssl=false;pcre=false;routing=false" \
        "$prefix/bin/python" -m pip install --quiet --disable-pip-version-check --no-input --no-deps --no-cache-dir uwsgi==2.0.26 \
        sqlalchemy==1.4.54 greenlet==3.5.6 pymysql==1.2.4 mariadb==1.1.15 packaging==26.4 \
        pg8000==1.31.8 scramp==1.5.0 asn1crypto==1.5.1 python-dateutil==2.9.0.post0 six==1.17.0

# Installing this package would start a service.
cd "$prefix"
apt-get -qq download mariadb-server || { apt-get -qq update && apt-get -qq download mariadb-server; }
dpkg-deb --fsys-tarfile mariadb-server_*.deb | tar -xO --wildcards '*/auth_ed25519.so' >auth_ed25519.so
rm mariadb-server_*.deb

# The pin is written last, so an interrupted installation is repeated.
echo "$pin" >.pin
