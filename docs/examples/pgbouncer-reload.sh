#!/bin/sh
# pgbouncer-reload.sh DATABASE FILE: makes PgBouncer use the credentials in FILE, and waits until its old connections have closed.
# The agent keeps the old database user until this script succeeds. See POSTGRESQL.md.
set -eu
file=$2
export PGDATABASE="$1" PGHOST=127.0.0.1 PGPORT=6432 PGUSER=leasekeeper PGPASSFILE=/etc/leasekeeper/pgpass
psql="psql -XAtqw -v ON_ERROR_STOP=1"

# RELOAD aborts a server login that is in progress. PgBouncer counts that as a failed login, and then disconnects clients whenever
# it has no server connection. An open transaction keeps one until a new login has succeeded. If no transaction can be started,
# for example because the old user is gone, reload without it.
timeout 10 sh -c "$psql -c BEGIN -c '\! $psql pgbouncer -c RELOAD && $psql -c BEGIN -c COMMIT' -c COMMIT" ||
        $psql pgbouncer -c RELOAD

# RELOAD can succeed although PgBouncer could not read the file.
user=$($psql -c "SELECT session_user")
if ! grep -qF "user='$user'" "$file"; then
        echo "PgBouncer has not loaded $file; see its log" >&2
        exit 1
fi
# psql quotes the name, which PgBouncer requires for one such as my-shop.
echo 'WAIT_CLOSE :"name"' | $psql -v name="$PGDATABASE" pgbouncer
