# shellcheck shell=sh
# Restarts the running agents after an upgrade. The Debian package, the RPM and the tarball all include this file.

services_running() {
        systemctl list-units --plain --full --no-legend --state=active,activating,reloading leasekeeperd.service 'leasekeeperd@*.service' |
                while read -r unit _; do echo "$unit"; done
}

# services_check UNIT: runs the unit's command with -check, and fails if that reports errors. Only systemd can run a command with a
# wrapper, a variable or a quoted argument, so such a unit passes with a notice.
services_check() (
        unit=$1
        set -f
        # shellcheck disable=SC2046  # systemctl prints the arguments without quotes.
        set -- $(systemctl show --property=ExecStart --value "$unit" | sed -n '/[$]/!s/.* argv\[\]=\([^;]*\) ;.*/\1/p')
        directory=$(systemctl show --property=WorkingDirectory --value "$unit")
        status=2
        if [ "$(basename -- "$(readlink -f -- "${1:-/}")")" = leasekeeperd ] && cd "/${directory#*/}"; then
                output=$(env -i PATH="$PATH" "$@" -check 2>&1) && return
                status=$?
        fi
        if [ "$status" -eq 2 ]; then
                echo "leasekeeper: $unit has a custom command, so its configuration was not checked" >&2
                return
        fi
        cat >&2 <<END
$output
leasekeeper: $unit keeps running the previous version; correct the errors above, then run: systemctl restart $unit
END
        return 1
)

# services_restart SYSTEMCTL UNITS: restarts those of the units whose configuration the new version accepts.
services_restart() {
        invoke=$1 units=$2
        set --
        for unit in $units; do
                if services_check "$unit"; then set -- "$@" "$unit"; fi
        done
        # An agent waits without limit for its required secrets. The restart continues after the timeout.
        [ $# -eq 0 ] || timeout --foreground 30 "$invoke" try-restart "$@" >/dev/null ||
                echo "leasekeeper: an agent is not ready after its restart; see: systemctl status 'leasekeeperd*'" >&2
}
