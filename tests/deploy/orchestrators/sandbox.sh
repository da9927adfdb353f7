#!/bin/sh
# sandbox.sh SCRATCH COMMAND...: prepares the new network, mount, PID and UTS namespaces that run.sh made, and runs the command.
# The network has no route out. The machine's sysctls are read-only, and what the servers write to /etc, /run and /var stays here.
set -eu

scratch=$1
shift
if [ "$PPID" -ne 1 ] || [ -n "$(ip -o address)" ]; then
        echo "sandbox.sh: not in new namespaces; use make test-kubernetes or make test-nomad" >&2
        exit 1
fi

# Only the sysctls below net belong to a namespace.
for directory in /proc/sys/*; do
        [ "$directory" = /proc/sys/net ] || mount --bind -o ro "$directory" "$directory"
done

hostname node1
ip link set lo up
ip link add node0 address 02:00:00:00:00:01 type bridge
ip address add 10.77.0.1/24 dev node0
ip link set node0 up
echo 1 >/proc/sys/net/ipv4/ip_forward

mkdir "$scratch/etc" "$scratch/etc.work" "$scratch/lib"
mount -t overlay -o "lowerdir=/etc,upperdir=$scratch/etc,workdir=$scratch/etc.work" overlay /etc
mount --bind "$scratch/lib" /var/lib
mount -t tmpfs -o mode=0755 tmpfs /run
mount -t tmpfs -o mode=0755 tmpfs /var/log
mkdir "$HOME"
rm -f /etc/hosts /etc/resolv.conf
printf '127.0.0.1 localhost\n10.77.0.1 node1\n' >/etc/hosts
echo 'nameserver 10.77.0.1' >/etc/resolv.conf

# A new sysfs shows this namespace's network interfaces, but hides the control groups, which have to be moved onto it.
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --move /run/cgroup /sys/fs/cgroup
mount --make-rshared /

exec "$@"
