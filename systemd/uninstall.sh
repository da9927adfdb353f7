#!/bin/sh
# uninstall.sh PREFIX UNIT_DIR: stops the daemons that "make uninstall" is about to remove, and deletes the agents' state.
set -eu
prefix=$1 unit_dir=$2
# shellcheck source=systemd/static/services.sh
. "$(dirname "$0")/static/services.sh"

# is_leaving DAEMON: the daemon's unit runs the program in PREFIX, and no package's unit will take its place.
is_leaving() {
        program=$(systemctl show -p ExecStart "$1.service" | sed -n 's/^ExecStart={ path=\([^ ]*\) .*/\1/p')
        [ "$(realpath -m "${program:-/}")" = "$(realpath -m "$prefix/sbin/$1")" ] || return 1
        for unit in "/usr/lib/systemd/system/$1.service" "/lib/systemd/system/$1.service"; do
                if [ -e "$unit" ] && [ "$(realpath "$unit")" != "$(realpath -m "$unit_dir/$1.service")" ]; then
                        echo "$1 is also installed as a package, so it keeps running; restart its units to run the package's version."
                        return 1
                fi
        done
}

has_systemd || exit 0
if is_leaving notesd; then systemctl stop notesd.socket notesd.service; fi
if is_leaving leasekeeperd; then services_stop; fi
