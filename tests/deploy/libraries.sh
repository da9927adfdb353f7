# shellcheck shell=sh disable=SC2154  # The script that includes this file sets top.
# What oldest/run.sh and newest/run.sh share: they install libraries below $top, and build with those instead of this machine's.

# conda PREFIX PACKAGE...
conda() {
        prefix=$1
        shift
        command -v micromamba >/dev/null || { echo "test-${top##*/}: micromamba is not in PATH" >&2; exit 1; }
        micromamba create --quiet --yes --root-prefix "$PWD/build/conda" --prefix "$top/$prefix" --override-channels \
                --channel conda-forge "$@" >/dev/null
}

# describe DIR: writes pkg-config files for the headers and libraries in DIR/include and DIR/lib.
describe() {
        mkdir -p "$1/pkgconfig"
        while IFS=: read -r name libs cflags; do
                printf 'Name: %s\nDescription:\nVersion: 0\nLibs: %s\nCflags: -isystem %s %s\n' "$name" \
                        "-L$1/lib -Wl,-rpath,$1/lib,--allow-shlib-undefined $libs" "$1/include" "$cflags" >"$1/pkgconfig/$name.pc"
        done <<EOT
libevent:-levent
libevent_pthreads:-levent_pthreads
libsystemd:-lsystemd
jansson:-ljansson
openssl:-lssl -lcrypto
libcurl:-lcurl
mysqlclient:-lmariadb:-isystem $1/include/mariadb
cmocka:-lcmocka
EOT
}

# install_once KEY: runs the script's install_libraries in an empty $top, unless it has run with this key and these scripts.
install_once() {
        pin=$({ echo "$1"; cat "tests/deploy/${top##*/}/run.sh" tests/deploy/libraries.sh; } | sha256sum)
        if [ "$(cat "$top/.pin" 2>/dev/null || true)" != "$pin" ]; then
                echo "test-${top##*/}: installing the libraries in ${top#"$PWD"/}"
                rm -rf "$top"
                install_libraries
                echo "$pin" >"$top/.pin"
        fi
}

# make_with DIR OUTPUT ARGUMENT...: runs make with the libraries that were described in DIR, and builds in $top/OUTPUT.
make_with() {
        directory=$1 output=${top#"$PWD"/}/$2
        shift 2
        PKG_CONFIG_LIBDIR=$directory/pkgconfig make --no-print-directory -j"${JOBS:-$(nproc)}" BUILD="$output" WERROR=-Werror "$@"
}
