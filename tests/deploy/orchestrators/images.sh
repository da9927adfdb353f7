#!/bin/sh
# images.sh ARCHIVE: builds the agent's and notesd's images from their Dockerfiles and saves them, with a pause image for pods.
# Uses the Docker Engine that answers, or else starts one without a bridge, which shares its cache with make test-deploy.
set -eu
cd "$(dirname "$0")/../../.."

archive=$1
version=$(sed -n 's/^LEASEKEEPER_TAG=//p' compose/.env)
log=build/test-logs/images.log
mkdir -p build/deploy build/test-logs

stop_engine() {
        kill "$engine" || true
        wait "$engine" || true
        umount "$run"/exec/netns/* 2>/dev/null || true
        rm -rf "$run"
}

if ! docker info >/dev/null 2>&1; then
        exec 9>build/deploy/lock
        flock -n 9 || { echo "images.sh: make test-deploy is running in this tree; wait for it" >&2; exit 1; }
        run=$(mktemp -d /run/leasekeeper-images.XXXXXX)
        export DOCKER_HOST="unix://$run/docker.sock"
        dockerd --data-root "$PWD/build/deploy/docker" --exec-root "$run/exec" --pidfile "$run/pid" --host "$DOCKER_HOST" \
                --bridge none --iptables=false --ip-forward=false >build/test-logs/dockerd.log 2>&1 9>&- &
        engine=$!
        trap stop_engine EXIT
        trap 'exit 130' INT TERM
        timeout 60 sh -c 'until docker info; do sleep 0.2; done' >/dev/null 2>&1 ||
                { echo "images.sh: dockerd did not start; see build/test-logs/dockerd.log" >&2; exit 1; }
fi

base=${BASE_IMAGE:-leasekeeper-base:bookworm}
[ -n "${BASE_IMAGE:-}" ] || docker image inspect "$base" >/dev/null 2>&1 || /usr/bin/python3 -B compose/stack.py base-image

# build NAME DOCKERFILE
build() {
        echo "building leasekeeper/$1:$version"
        docker build --network host --build-arg "BASE_IMAGE=$base" --build-arg "VERSION=$version" -f "$2" -t "leasekeeper/$1:$version" . \
                >"$log" 2>&1 || { tail -n 20 "$log" >&2; exit 1; }
}

build agent compose/agent/Dockerfile
build app-mariadb compose/app/Dockerfile.mariadb
printf 'FROM leasekeeper/agent:%s\nENTRYPOINT ["sleep", "infinity"]\n' "$version" | docker build -t leasekeeper/pause:test - >"$log" 2>&1
docker save -o "$archive" "leasekeeper/agent:$version" "leasekeeper/app-mariadb:$version" leasekeeper/pause:test
