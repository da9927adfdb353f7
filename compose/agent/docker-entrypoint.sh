#!/bin/bash
# The image's entry point. Options and the daemon's subcommands go to leasekeeperd. As in HashiCorp's image, any other first
# word is a program to run, such as `vault agent` or `sh -c`, and VAULT_LOCAL_CONFIG becomes a configuration file.
# This is bash because the other shells drop environment variables with names such as a.b, which templates can read.
set -e

if [ -n "${VAULT_LOCAL_CONFIG:-}" ]; then
        printf '%s\n' "$VAULT_LOCAL_CONFIG" >/vault/config/local.json
fi

# Other containers may be running the old copy, and need a complete one after a power failure.
copy_client() {
        client_copy=$(mktemp "$1/.leasekeeper.XXXXXX") && install -m 0755 /usr/bin/leasekeeper "$client_copy" &&
                sync "$client_copy" && mv -fT "$client_copy" "$1/leasekeeper"
}

# A new image is checked beside the running one, and must not replace the application's client before the upgrade.
only_inspects() {
        [[ ${1:-} =~ ^(policy|version)$ ]] && return
        for word; do
                [[ $word =~ ^--?(check(=.*)?|version|help|h)$ ]] && [[ $1 =~ ^(-.*|agent|proxy|leasekeeperd|vault|bao)$ ]] && return
        done
        return 1
}

# An application that reads files needs no client, so a failure does not stop the agent.
if [ -n "${LEASEKEEPER_CLIENT_DIR:-}" ] && ! only_inspects "$@" && ! copy_client "$LEASEKEEPER_CLIENT_DIR"; then
        rm -f "$client_copy"
        echo "warning: cannot copy leasekeeper to $LEASEKEEPER_CLIENT_DIR; mount a volume there that uid $UID can write" >&2
fi

case ${1:-} in
'' | -* | policy) exec /usr/sbin/leasekeeperd "$@" ;;
agent | proxy | server | token | version) exec vault "$@" ;;
*) exec "$@" ;;
esac
