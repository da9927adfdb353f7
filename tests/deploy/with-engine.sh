#!/bin/sh
# with-engine.sh COMMAND...: starts a Docker Engine, runs the command with it, and stops it. DOCKERD_OPTIONS go to dockerd.
# The tests replace images and start containers with wide privileges, so they use another engine only if DEPLOY_DOCKER_HOST names it.
set -u
cd "$(dirname "$0")/../.." || exit 1

mkdir -p build/test-logs build/deploy
engine='' run=''

die() {
        echo "test-deploy: $1" >&2
        exit 1
}

# Ends the engine that we started, by its number, and what it had running.
# shellcheck disable=SC2317  # called by the trap
clean_up() {
        if [ -n "$engine" ]; then
                kill "$engine" 2>/dev/null
                wait "$engine" 2>/dev/null
        fi
        [ -n "$run" ] || return
        # The engine leaves the network's name mounted.
        while read -r _ where _; do
                case $where in "$run"/*) umount "$where" ;; esac
        done </proc/mounts
        rm -rf "$run"
}
trap clean_up EXIT
trap 'exit 130' INT TERM

[ "$(id -u)" -eq 0 ] || die "systemd in a container and a Docker Engine of our own need root; try: sudo make test-deploy"
systemd/apt-install.sh debootstrap procps || die "packages are missing"

start_engine() {
        # Images are kept in build/ from run to run: one engine at a time may have them.
        exec 9>build/deploy/lock
        flock -n 9 || die "another test-deploy runs in this tree"
        if other=$(pgrep --oldest --exact --ns $$ --nslist net dockerd); then
                die "a Docker Engine is running (PID $other), and a second one would replace its firewall rules; stop it, or let \
the tests use it, for example with DEPLOY_DOCKER_HOST=unix:///var/run/docker.sock"
        fi
        command -v dockerd >/dev/null || systemd/apt-install.sh docker.io iptables || die "packages are missing"
        run=$(mktemp -d /run/leasekeeper-deploy.XXXXXX)
        export DOCKER_HOST="unix://$run/docker.sock"
        # shellcheck disable=SC2086  # a list of words
        dockerd --data-root "$PWD/build/deploy/docker" --exec-root "$run/exec" --pidfile "$run/pid" --host "$DOCKER_HOST" \
                ${DOCKERD_OPTIONS:-} >build/test-logs/dockerd.log 2>&1 9>&- &
        engine=$!
        tries=0
        until docker info >/dev/null 2>&1; do
                tries=$((tries + 1))
                if [ "$tries" -gt 1200 ] || ! kill -0 "$engine" 2>/dev/null; then
                        die "dockerd did not start: $(tail -n 1 build/test-logs/dockerd.log)"
                fi
                sleep 0.1
        done
}

# A context or a selected builder would take precedence over DOCKER_HOST.
unset DOCKER_CONTEXT
export BUILDX_BUILDER=default
if [ -n "${DEPLOY_DOCKER_HOST:-}" ]; then
        export DOCKER_HOST="$DEPLOY_DOCKER_HOST"
        docker info >/dev/null || die "no Docker Engine responds at $DOCKER_HOST; start it, or unset DEPLOY_DOCKER_HOST"
else
        unset DOCKER_TLS DOCKER_TLS_VERIFY
        start_engine
fi

DEPLOY_DOCKER_HOST=$DOCKER_HOST "$@" 9>&-
