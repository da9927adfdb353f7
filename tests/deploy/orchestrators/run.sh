#!/bin/sh
# run.sh kubernetes|nomad COMMAND...: installs the orchestrator, builds the images, and runs the command inside sandbox.sh.
# Needs root. The servers' logs are in build/test-logs/SUITE/.
#
# KUBERNETES  a directory with kubelet, kubectl, the kube-* servers and etcd; the default is the pinned build
# NOMAD       a directory with the nomad program; the default is the pinned build
# VAULT       the secrets server, as for the other suites, except that the default is the pinned HashiCorp Vault
# IMAGES      an archive that images.sh wrote earlier, to skip the build
set -u
cd "$(dirname "$0")/../../.." || exit 1

suite=$1
shift
case $suite in
kubernetes) PROGRAMS=${KUBERNETES:-} PINS="kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16" ;;
nomad) PROGRAMS=${NOMAD:-} PINS="nomad=1.11.3" ;;
esac
work=$PWD/build/orchestrators
cgroup=leasekeeper-test

die() {
        echo "test-$suite: $1" >&2
        exit 1
}

install_orchestrator() {
        prefix=$work/$suite
        PROGRAMS=$prefix/bin
        [ "$(cat "$prefix/.pin" 2>/dev/null)" != "$PINS" ] || return 0
        command -v micromamba >/dev/null ||
                die "micromamba is not in PATH; install it, or set $(echo "$suite" | tr '[:lower:]' '[:upper:]')=DIR to your own programs"
        rm -rf "$prefix"
        # shellcheck disable=SC2086  # a list of words
        micromamba create --quiet --yes --root-prefix "$PWD/build/conda" --prefix "$prefix" --override-channels \
                --channel conda-forge $PINS >/dev/null || die "micromamba could not install $PINS"
        echo "$PINS" >"$prefix/.pin"
}

# Control groups are the only thing that outlives the sandbox. rmdir refuses one that is in use.
# shellcheck disable=SC2317  # called by the trap
clean_up() {
        for name in $cgroups; do
                find /sys/fs/cgroup/"$name" /sys/fs/cgroup/*/"$name" -depth -type d -exec rmdir {} + 2>/dev/null
        done
        rm -rf "$work/scratch"
}

[ "$(id -u)" -eq 0 ] || die "namespaces and containers need root; try: sudo make test-$suite"
mkdir -p "$work"
exec 9>"$work/lock"
flock -n 9 || die "test-kubernetes or test-nomad is already running in this tree"

packages="debootstrap dnsmasq-base iproute2 iptables python3-yaml tini"
[ "$suite" = nomad ] || packages="$packages containernetworking-plugins"
command -v dockerd >/dev/null || packages="$packages docker.io"
export VAULT="${VAULT:-vault}"
# shellcheck disable=SC2086  # a list of words
{ systemd/apt-install.sh $packages && tests/lib/install/deps.sh demo; } || die "packages are missing"
[ -n "$PROGRAMS" ] || install_orchestrator
if [ -z "${IMAGES:-}" ]; then
        IMAGES=$work/images.tar
        DOCKERD_OPTIONS="--bridge none --iptables=false --ip-forward=false" tests/deploy/with-engine.sh \
                tests/deploy/orchestrators/images.sh "$IMAGES" 9>&- || die "the images could not be built"
fi

cgroups=$cgroup
if [ "$suite" = nomad ]; then
        # Nomad's client always manages the control groups of these names, so two clients would disturb each other.
        cgroups="$cgroup nomad nomad.slice"
        [ -z "$(cat /sys/fs/cgroup/nomad.slice/*/*/cgroup.procs /sys/fs/cgroup/*/nomad/*/*/cgroup.procs 2>/dev/null)" ] ||
                die "a Nomad client is running tasks on this machine; use another machine"
fi
trap clean_up EXIT
trap 'exit 130' INT TERM
rm -rf "$work/scratch" "build/test-logs/$suite"
mkdir -p "$work/scratch" "build/test-logs/$suite"

# A clean environment keeps proxies and the addresses and tokens of real clusters out. When pytest exits, so does PID 1 of the
# sandbox, and the kernel ends every server and container.
env -i PATH="$(realpath "$PROGRAMS"):/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" HOME=/run/home CHECKPOINT_DISABLE=1 GOMAXPROCS=2 \
        VAULT="$VAULT" IMAGES="$(realpath "$IMAGES")" CGROUP=$cgroup LOGS="$PWD/build/test-logs/$suite" SLOW="${SLOW:-}" \
        unshare --net --mount --pid --uts --ipc --fork --kill-child --mount-proc \
        tini -- tests/deploy/orchestrators/sandbox.sh "$work/scratch" "$@" 9>&-
