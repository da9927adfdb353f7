# shellcheck shell=sh
# Adapts installed units to a system without /bin/kill, such as a minimal Debian. No single ExecReload= suits every system: a drop-in
# may forbid shells, the prefix "+" gives the unit's environment to root, and the prefix "-" hides a failed reload.

# units_adapt_reload DIRECTORY UNIT...
units_adapt_reload() (
        [ ! -e /bin/kill ] || exit 0
        directory=$1
        shift
        for unit; do
                [ -f "$directory/$unit" ] || continue
                sed -i "s,^ExecReload=/bin/kill -HUP .*,ExecReload=/bin/sh -c 'kill -HUP \$\$MAINPID'," "$directory/$unit" || exit
        done
)
