# shellcheck shell=sh
# What an upgrade does to the running units. The Debian packages, the RPM, the tarball and make install all include this file.

# An installer may name its own command for restarting the units that it has held back.
RESUME_COMMAND=

services_running() {
        systemctl list-units --plain --full --no-legend --state=active,activating,reloading leasekeeperd.service 'leasekeeperd@*.service' |
                while read -r unit _; do echo "$unit"; done
}

# services_next_groups UNIT: prints ",GID" for each group that the unit gets at its next start. The running agent lacks any that
# were added since its own start.
services_next_groups() (
        set -f
        user=$(systemctl show --property=User --value "$1")
        for group in $(systemctl show --property=Group,SupplementaryGroups --value "$1") ${user:+$(id -G -- "$user" 2>/dev/null)}; do
                case $group in *[!0-9]*) group=$(getent group -- "$group" | cut -d: -f3) ;; esac
                printf %s "${group:+,$group}"
        done
)

# services_run_like UNIT PID COMMAND...: runs the command with the user, groups, capabilities and settings of the running agent,
# because that user may control the program or its configuration. Variables can hold secrets, so they go through a pipe.
services_run_like() (
        proc=/proc/$2
        caps=$(systemctl show --property=AmbientCapabilities --value "$1" | sed 's/ *cap_/,+/g; s/^,//')
        next_groups=$(services_next_groups "$1")
        shift 2
        while read -r name first others; do
                case $name in
                Uid:) uid=$first ;;
                Gid:) gid=$first ;;
                Groups:) groups=$(echo "${first:-$gid}${others:+ $others}" | tr ' ' ,) ;;
                esac
        done <"$proc/status" || return
        # The command must not notify systemd. It runs outside the unit's sandbox, so the agent must not choose its libraries either.
        omitted='NOTIFY_SOCKET|WATCHDOG_(PID|USEC)|LD_\w+|GCONV_PATH|OPENSSL_(CONF|CONF_INCLUDE|ENGINES|MODULES)'
        # A shell reserves names such as UID, so each variable is exported with a prefix, which env removes.
        # shellcheck disable=SC2016  # The inner shell expands these.
        {
                echo 'program=$(command -v "$1") || program=$1; shift'
                LC_ALL=C sed -Ezn -e "/^($omitted)=/d; s/'/'\"'\"'/g" \
                        -e "s/^([A-Za-z_]\w*)=.*/export 'lk_&'; names=\$names' \1=\${lk_\1}';/p" "$proc/environ" | tr -d '\0'
                echo 'exec env -S "-i $names" "$program" "$@"'
        } | env -i PATH="$PATH" setsid --wait timeout -s KILL 60 setpriv --no-new-privs --reuid="$uid" --regid="$gid" \
                --groups="$groups$next_groups" ${caps:+"--inh-caps=$caps" "--ambient-caps=$caps"} sh -s -- "$@"
)

# services_hold_back UNIT MESSAGES REMEDY: explains why the unit is not restarted.
services_hold_back() {
        cat >&2 <<END
$2
leasekeeper: $1 keeps running the previous version, but only until a reboot or a crash; $3, then run: ${RESUME_COMMAND:-systemctl restart $1}
END
}

# services_is_refused PID OUTPUT: succeeds if the output of a failed -check shows that the new agent would not start.
services_is_refused() {
        case $2 in
        *'Invalid: '* | *'correct it or unset it'*) ;;
        # If an argument is empty or contains a space, the check got other arguments than the agent does.
        *'see leasekeeperd --help'*) ! grep -Eqz '^$|[[:space:]]' "/proc/$1/cmdline" ;;
        *) return 1 ;;
        esac
}

# services_loses_directory UNIT PID: succeeds if a command of the unit uses RUNTIME_DIRECTORY, and the restart would add the
# directory of the state to that variable.
services_loses_directory() {
        systemctl show "$1" | grep -q '^Exec.*argv.*RUNTIME_DIRECTORY' &&
                systemctl show --property=RuntimeDirectory --value "$1" | grep -q '\.state' &&
                ! grep -qz '^RUNTIME_DIRECTORY=.*\.state' "/proc/$2/environ"
}

# services_check UNIT: runs the unit's command with -check. It fails if that reports errors, a required file that cannot be written,
# or a file that the new version would close.
# Only systemd can run a command with a wrapper, a variable or a quoted argument, so such a unit passes with a notice.
services_check() (
        unit=$1 output=
        pid=$(systemctl show --property=MainPID --value "$unit")
        [ "$pid" != 0 ] || return 0 # There is no old process to keep.
        if services_loses_directory "$unit" "$pid"; then
                services_hold_back "$unit" "leasekeeper: a command in $unit uses RUNTIME_DIRECTORY, which will name two directories" \
                        "write the path in place of that variable, and run systemctl daemon-reload"
                return 1
        fi
        set -f
        # shellcheck disable=SC2046  # systemctl prints the arguments without quotes.
        set -- $(systemctl show --property=ExecStart --value "$unit" | sed -n '/[$]/!s/.* argv\[\]=\([^;]*\) ;.*/\1/p')
        directory=$(systemctl show --property=WorkingDirectory --value "$unit")
        if [ "$(basename -- "$(readlink -f -- "${1:-/}")")" = leasekeeperd ] && cd "/${directory#*/}" &&
                output=$(services_run_like "$unit" "$pid" "$@" -check 2>&1); then
                # Health would not show that a reader is locked out, and a rollback would not reopen the file, so the operator decides first.
                # An agent that cannot write a required file does not become ready, and blocks the units that are ordered after it.
                warnings=$(printf '%s\n' "$output" | grep -F -e 'other users lose access' -e 'is required, but cannot be written') ||
                        return 0
                services_hold_back "$unit" "$warnings" "follow the warnings above"
                return 1
        fi
        if ! services_is_refused "$pid" "$output"; then
                echo "leasekeeper: the configuration of $unit was not checked: ${output:-its command cannot be run with -check}" >&2
                return
        fi
        services_hold_back "$unit" "$output" "correct the errors above"
        return 1
)

# services_invoke SYSTEMCTL ACTION UNIT...: starts or restarts units, and stops waiting for them after a while, because an agent waits
# without limit for its required secrets. The job continues after the timeout.
services_invoke() {
        timeout 30 "$@" </dev/null >/dev/null
}

# services_restart SYSTEMCTL UNITS: restarts those of the units that pass services_check, and fails if any does not. After a
# successful installation, a tool such as needrestart would restart that unit anyway.
services_restart() {
        invoke=$1 units=$2 is_held_back=false
        set --
        for unit in $units; do
                if services_check "$unit"; then set -- "$@" "$unit"; else is_held_back=true; fi
        done
        [ $# -eq 0 ] || services_invoke "$invoke" try-restart "$@" ||
                echo "leasekeeper: an agent is not ready after its restart; see: systemctl status 'leasekeeperd*'" >&2
        ! $is_held_back
}

# Releases up to 1.4.0 had netlink socket units, which stay active when their files are gone, and then fail at a daemon-reload.
# A pattern matches only loaded units, so it is no error if there are none.
services_stop_netlink() {
        [ -d /run/systemd/system ] || return 0
        # systemctl would advise the daemon-reload that follows anyway.
        SYSTEMD_LOG_LEVEL=err systemctl stop 'leasekeeperd-netlink*.socket' && systemctl reset-failed 'leasekeeperd-netlink*.socket'
}

# services_remove_netlink UNIT_DIR: does what a package manager would do with those units. If systemd has loaded them from another
# directory, they belong to another installation, and keep running.
services_remove_netlink() {
        [ -e "$1/leasekeeperd-netlink.socket" ] || return 0
        # shellcheck disable=SC3013  # Every shell has -ef.
        if [ "$(systemctl show --property=FragmentPath --value leasekeeperd-netlink.socket 2>/dev/null)" -ef "$1/leasekeeperd-netlink.socket" ]; then
                services_stop_netlink || return
        fi
        for at in @ ''; do
                rm -f "$1/leasekeeperd$at.service.wants/leasekeeperd-netlink$at.socket" "$1/leasekeeperd-netlink$at.socket" || return
                rmdir "$1/leasekeeperd$at.service.wants" 2>/dev/null || :
        done
}
