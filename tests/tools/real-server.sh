#!/bin/sh
# real-server.sh vault|mysql [PYTEST_ARGUMENT...]: installs HashiCorp Vault or MySQL and runs the integration tests that have that
# marker. On MySQL, those that use a client library run once with each. The last line is "N passed, N failed, N skipped".
set -u
cd "$(dirname "$0")/../.." || exit 1

server=$1
shift
log=build/test-logs/$server
mkdir -p build/test-logs
: >"$log.counts"
targets="all sanitized-example"
if [ "$server" = vault ]; then
        [ "${VAULT:-openbao}" != openbao ] || export VAULT=vault
else
        [ "${DB:-mariadb}" != mariadb ] || export DB=mysql
        targets="$targets oracle"
fi

# shellcheck disable=SC2086  # a list of words
if ! tests/tools/deps.sh || ! MAKEFLAGS='' make --no-print-directory -j"$(nproc)" $targets; then
        echo "0 passed, 1 failed, 0 skipped"
        exit 1
fi

# run BIN_DIR PYTEST_ARGUMENT...
run() {
        echo "=== $server, programs from $1"
        programs=$PWD/$1
        shift
        BIN_DIR=$programs tests/integration/run.sh -m "$server" "$@" 2>&1 | tee "$log.log"
        tail -n 1 "$log.log" | grep -E '^[0-9]+ passed, [0-9]+ failed' >>"$log.counts" || echo "0 passed, 1 failed" >>"$log.counts"
}
run build "$@"
if [ "$server" = mysql ]; then
        for name in harness provisioning python_sqlalchemy server_selection; do
                set -- "$@" "--ignore=tests/integration/test_$name.py"
        done
        run build/oracle "$@"
fi

awk '{ passed += $1; failed += $3; skipped += $5 }
        END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit failed > 0 }' "$log.counts"
