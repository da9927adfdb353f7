# shellcheck shell=sh
# What install.sh, the RPM and make uninstall do to the running system. It matches the Debian package's maintainer scripts.

TMPFILES_LINK=/etc/tmpfiles.d/leasekeeper.conf

has_systemd() {
        [ -d /run/systemd/system ]
}

# services_install PREFIX: creates the users and directories, and restarts the agents that are running. The sockets and mounts are
# left alone, so that clients wait instead of failing, and the state survives.
services_install() {
        if command -v systemd-sysusers >/dev/null; then
                systemd-sysusers "$1/lib/sysusers.d/leasekeeper.conf" || return
                if command -v systemd-tmpfiles >/dev/null; then
                        systemd-tmpfiles --create "$1/lib/tmpfiles.d/leasekeeper.conf" || return
                        # Each boot must create the runtime directory too, or the socket loses its group. systemd searches no other prefix.
                        if [ "$1" != /usr ] && [ "$1" != /usr/local ] && [ ! -e $TMPFILES_LINK ]; then
                                mkdir -p /etc/tmpfiles.d && ln -sf "$1/lib/tmpfiles.d/leasekeeper.conf" $TMPFILES_LINK || return
                        fi
                fi
        fi
        if has_systemd; then
                systemctl daemon-reload || return
                services_restart systemctl "$(services_running)"
        fi
}

# Only for a first installation, so that an upgrade respects `systemctl disable`. The agent starts once it has a configuration.
services_enable() {
        if command -v systemctl >/dev/null; then
                systemctl --quiet enable leasekeeperd.service run-leasekeeper.mount
        fi
}

# Stops the agents and deletes their state, which holds the token.
services_stop() {
        if has_systemd; then
                systemctl stop 'leasekeeperd*.socket' 'leasekeeperd*.service' || return
                for directory in /run/leasekeeper /run/leasekeeper.d; do
                        # A program that has a file open keeps the tmpfs busy, so it is emptied first.
                        [ ! -d $directory ] || find $directory -mindepth 1 -delete
                        if mountpoint -q $directory; then umount -l $directory; fi
                        rm -rf $directory
                done
        fi
}

# Runs before the files are removed. It keeps the configuration and the users.
services_remove() {
        services_stop || return
        rm -f /etc/systemd/system/*.wants/leasekeeperd*.service /etc/systemd/system/*.wants/leasekeeperd*.socket \
                /etc/systemd/system/*.wants/run-leasekeeper*.mount
        rmdir /etc/systemd/system/leasekeeperd*.wants 2>/dev/null || :
}

# Runs after the files have been removed.
services_forget() {
        if [ -h $TMPFILES_LINK ] && [ ! -e $TMPFILES_LINK ]; then
                rm $TMPFILES_LINK
        fi
        if has_systemd; then
                systemctl daemon-reload
        fi
}
