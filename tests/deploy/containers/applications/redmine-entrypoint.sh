#!/bin/sh
# Like the common Redmine image, this saves the credentials only at the first start, and migrates the database at every start.
set -eu

[ -e config/database.yml ] || cat >config/database.yml <<END
production: {adapter: mysql2, host: $REDMINE_DB_MYSQL, database: $REDMINE_DB_DATABASE,
             username: "$REDMINE_DB_USERNAME", password: "$REDMINE_DB_PASSWORD"}
END
rake db:migrate >/dev/null
exec "$@"
