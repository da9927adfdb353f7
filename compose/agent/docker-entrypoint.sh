#!/bin/bash
# The image's entry point. Options and the daemon's subcommands go to leasekeeperd. As in HashiCorp's image, any other first
# word is a program to run, such as `vault agent` or `sh -c`, and VAULT_LOCAL_CONFIG becomes a configuration file.
# This is bash because the other shells drop environment variables with names such as a.b, which templates can read.
set -e

if [ -n "${VAULT_LOCAL_CONFIG:-}" ]; then
        printf '%s\n' "$VAULT_LOCAL_CONFIG" >/vault/config/local.json
fi

case ${1:-} in
'' | -* | policy) exec /usr/sbin/leasekeeperd "$@" ;;
agent | proxy | server | token | version) exec vault "$@" ;;
*) exec "$@" ;;
esac
