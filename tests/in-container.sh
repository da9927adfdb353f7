#!/bin/sh
# in-container.sh [ARGUMENT...]: runs `make test`, or make with these arguments, as the command of a new Debian container.
# It works on a copy of the checkout, which can therefore be mounted read-only.
# --rm deletes the logs with the container, so it ends by printing what a reader needs from them.
set -eu
[ $# -gt 0 ] || set -- test

run() {
        mkdir /leasekeeper
        # The checkout may be private to its owner, but the tests run programs under other user IDs.
        tar -C "$(dirname "$0")/.." --exclude=./build --exclude=./.git --mode=a+rX -c . |
                tar -C /leasekeeper --no-same-owner --no-same-permissions -x
        cd /leasekeeper
        systemd/apt-install.sh make
        # A background job ignores these signals, and the tests send them.
        exec env --default-signal=INT,QUIT make "$@"
}

# Docker passes Ctrl-C only to process 1, and a shell handles it at once only in `wait`. The container ends with this shell.
trap 'exit 130' INT TERM
run "$@" &
status=0
wait $! || status=$?

if [ -d /leasekeeper/build/test-logs ]; then
        cd /leasekeeper
        tests/lib/runner/explain-logs.sh build/test-logs
        [ $status -eq 0 ] || cat <<END

The run failed. To keep all logs, repeat it with "--name leasekeeper-test" in place of --rm, and then run:
  docker cp leasekeeper-test:/leasekeeper/build/test-logs . && docker rm leasekeeper-test
END
fi
exit $status
