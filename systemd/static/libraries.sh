#!/bin/sh
# libraries.sh ARCH TRIPLET DIR COMPILER: prepares the libraries of the static build from Debian 12's packages. It needs no root, and
# leaves the host's apt state alone.
#
#   DIR/root      headers and static libraries, for the compiler's --sysroot
#   DIR/licenses  the copyright file of each linked library
#   DIR/apt       apt.conf and the package lists, with which .ci/release fetches the sources of the same versions
#   DIR/versions  one line per linked library: Debian's source package and its version. It is written last.
set -eu
arch=$1 triplet=$2 cc=$4
rm -rf "$3"
mkdir -p "$3"
top=$(realpath "$3")
root=$top/root work=$top/work lib=$top/root/usr/lib/$triplet
jobs=$(nproc)
unset MAKEFLAGS MAKELEVEL CC CFLAGS CPPFLAGS LDFLAGS
PATH=/usr/bin:/bin # The configure steps need Debian's Python, which has jinja2.

LINKED="libc6-dev libssl-dev libevent-dev libjansson-dev libcap-dev"
# These hold headers, licences, and the shared libraries that the configure steps link with.
SUPPORT="base-files linux-libc-dev libc6 libssl3 libcap2 libjansson4 libevent-core-2.1-7 libsystemd-dev libcrypt-dev libcrypt1
        libmount-dev"
# -O1 compiles faster than -O2, and the agent spends little time in these two libraries.
FLAGS="-O1 -fPIE -ffunction-sections -fdata-sections -fstack-protector-strong -fstack-clash-protection -D_FORTIFY_SOURCE=2"
case $arch in
amd64) FLAGS="$FLAGS -fcf-protection" ;;
arm64) FLAGS="$FLAGS -mbranch-protection=standard" ;;
esac

fetch() {
        mkdir -p "$top/apt/lists/partial" "$top/apt/archives/partial"
        # shellcheck disable=SC2016  # apt's own variables
        apt-get indextargets --no-release-info --format '$(REPO_URI) $(RELEASE) $(COMPONENT)' |
                grep -E ' bookworm(-updates|-security)? main$' | sort -u | while read -r source; do
                for type in deb deb-src; do
                        echo "$type [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $source"
                done
        done >"$top/apt/sources.list"
        if [ ! -s "$top/apt/sources.list" ]; then
                echo "apt has no source for Debian 12 (bookworm); run make static on Debian 12, or in a container of it"
                return 1
        fi
        cat >"$top/apt/apt.conf" <<END
Dir::State::lists "$top/apt/lists";
Dir::State::status "/dev/null";
Dir::Cache "$top/apt";
Dir::Etc::sourcelist "$top/apt/sources.list";
Dir::Etc::sourceparts "/dev/null";
APT::Architecture "$arch";
APT::Architectures "$arch";
APT::Sandbox::User "$(id -un)";
Acquire::Languages "none";
Acquire::Retries "3";
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
END
        # Unlike APT_CONFIG, -c is read after the host's settings, and so overrides them.
        apt="apt-get -q -c $top/apt/apt.conf"
        $apt update --error-on=any
        # shellcheck disable=SC2086  # lists of words
        $apt download $LINKED $SUPPORT
        for package in ./*.deb; do
                dpkg-deb -x "$package" "$root"
        done
        # An absolute link would lead to the host's library.
        find "$root" -type l -lname '/*' | while read -r link; do
                ln -sfnr "$root$(readlink "$link")" "$link"
        done
        for package in $LINKED; do
                # shellcheck disable=SC2016  # dpkg's own variables
                dpkg-deb -W --showformat '${source:Package} ${source:Version}\n' "$package"_*.deb
        done >versions
        $apt source --download-only curl systemd
        for name in curl systemd; do
                dpkg-source --no-copy -x "$name"_*.dsc "$name"
                echo "$name $(dpkg-parsechangelog -l "$name/debian/changelog" -S Version)" >>versions
                install -D -m 0644 "$name/debian/copyright" "$top/licenses/$name"
        done
        for pair in glibc:libc6 openssl:libssl3 libevent:libevent-core-2.1-7 jansson:libjansson4 libcap2:libcap2; do
                install -m 0644 "$root/usr/share/doc/${pair#*:}/copyright" "$top/licenses/${pair%:*}"
        done
        grep -ohE '/usr/share/common-licenses/[A-Za-z0-9.-]*[A-Za-z0-9]' "$top"/licenses/* | sort -u >cited
        while read -r path; do
                install -m 0644 "$root$path" "$top/licenses/"
        done <cited
}

# Debian's libcurl.a needs Kerberos, LDAP and a dozen other libraries. This one speaks only HTTP, and has no built-in path for
# CA certificates, because the agent finds the host's.
build_curl() {
        cd curl
        without=$(printf -- '--without-%s ' ca-bundle ca-path zlib brotli zstd libpsl libgsasl libidn2 librtmp nghttp2)
        disabled=$(printf -- '--disable-%s ' shared dependency-tracking manual alt-svc cookies doh hsts netrc ntlm tls-srp \
                dict file ftp gopher imap ldap mqtt pop3 rtsp smb smtp telnet tftp)
        # shellcheck disable=SC2086  # lists of words
        ./configure --host="$triplet" CC="$cc" CFLAGS="$FLAGS" --with-openssl --enable-threaded-resolver $without $disabled
        # Compiling through libtool would take twice as long.
        mkdir objects
        # shellcheck disable=SC2086  # lists of words
        (cd objects && find ../lib -name '*.c' -print0 |
                xargs -0 -n 10 -P "$jobs" $cc $FLAGS -DHAVE_CONFIG_H -DBUILDING_LIBCURL -DCURL_STATICLIB -I../include -I../lib -c)
        "$triplet-ar" rcs "$lib/libcurl.a" objects/*.o
        install -D -m 0644 -t "$root/usr/include/curl" include/curl/*.h
}

# Debian 12 has no libsystemd.a.
build_systemd() {
        cat >cross.ini <<END
[binaries]
c = ['$(echo "$cc" | sed "s/ /', '/g")']
ar = '$triplet-ar'
pkgconfig = 'pkg-config'
[host_machine]
system = 'linux'
cpu_family = '${triplet%%-*}'
cpu = '${triplet%%-*}'
endian = 'little'
END
        # The configure step insists on libmount, which libsystemd does not use.
        sed -i '/^Requires/d' "$lib/pkgconfig/mount.pc"
        disabled=$(printf -- '-D%s=false ' tests translations man html efi gnu-efi bpf-framework gcrypt openssl xz lz4 zstd selinux)
        # shellcheck disable=SC2086  # a list of words
        meson setup --cross-file cross.ini --buildtype=plain -Dc_args="$FLAGS" -Dmode=release -Dstatic-libsystemd=pic \
                -Dversion-tag="$(sed -n 's/^systemd //p' versions)" $disabled systemd-build systemd
        cd systemd-build
        ninja version.h
        # The agent uses only sd-bus, sd-daemon and sd-login, which need none of these parts.
        ninja -t query libsystemd.a | grep '\.o$' | grep -vE '_sd-(device|hwdb|journal|netlink|network|path|resolve)_' >objects
        xargs ninja -j"$jobs" <objects
        # Internal names such as log_setup clash with ours, so only the public ones stay global.
        xargs "$triplet-ld" -r -o libsystemd.o <objects
        "$triplet-objcopy" --wildcard --keep-global-symbol='sd_*' libsystemd.o
        "$triplet-ar" rcs "$lib/libsystemd.a" libsystemd.o
}

mkdir "$work"
cd "$work"
export PKG_CONFIG_LIBDIR="$lib/pkgconfig" PKG_CONFIG_SYSROOT_DIR="$root" PKG_CONFIG_PATH=
for step in fetch build_curl build_systemd; do
        echo "static: $step ($arch), which can take minutes; the log is $3/$step.log"
        # In a condition, the shell would ignore -e for the whole step.
        set +e
        (set -e && $step) >"$top/$step.log" 2>&1
        status=$?
        set -e
        if [ $status -ne 0 ]; then
                tail -n 20 "$top/$step.log" >&2
                echo "static: $step failed; the whole log is $top/$step.log" >&2
                exit 1
        fi
done
sort versions >"$top/versions"
rm -rf "$work"
