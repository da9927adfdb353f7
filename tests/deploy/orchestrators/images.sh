#!/bin/sh
# images.sh ARCHIVE: builds the agent's and notesd's images from their Dockerfiles and saves them, with a pause image for pods
# and an image that stands in for a reader's own. It runs under ../with-engine.sh, and shares its cache with make test-deploy.
set -eu
cd "$(dirname "$0")/../../.."

archive=$1
version=$(sed -n 's/^LEASEKEEPER_TAG=//p' compose/.env)
log=build/test-logs/images.log
export DOCKER_HOST="${DEPLOY_DOCKER_HOST:?run this script under tests/deploy/with-engine.sh}"

base=${BASE_IMAGE:-leasekeeper-base:bookworm}
[ -n "${BASE_IMAGE:-}" ] || docker image inspect "$base" >/dev/null 2>&1 || /usr/bin/python3 -B compose/stack.py base-image

# build NAME DOCKERFILE
build() {
        echo "building localhost/leasekeeper/$1:$version"
        docker build --network host --build-arg "BASE_IMAGE=$base" --build-arg "VERSION=$version" -f "$2" \
                -t "localhost/leasekeeper/$1:$version" . >"$log" 2>&1 || { tail -n 20 "$log" >&2; exit 1; }
}

build agent compose/agent/Dockerfile
build app-mariadb compose/app/Dockerfile.mariadb
printf 'FROM localhost/leasekeeper/agent:%s\nENTRYPOINT ["sleep", "infinity"]\n' "$version" |
        docker build -t leasekeeper/pause:test - >"$log" 2>&1
docker build --network host --build-arg "BASE_IMAGE=$base" -t localhost/leasekeeper-test/reader:test tests/deploy/kubernetes/image \
        >"$log" 2>&1 || { tail -n 20 "$log" >&2; exit 1; }
docker save -o "$archive" "localhost/leasekeeper/agent:$version" "localhost/leasekeeper/app-mariadb:$version" leasekeeper/pause:test \
        localhost/leasekeeper-test/reader:test
