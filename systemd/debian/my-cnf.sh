# shellcheck shell=sh
# notesd needs MariaDB's client library, whose package mariadb-common points /etc/mysql/my.cnf at MariaDB's settings. An installed MySQL
# would then next start on all addresses, with another data directory. apt unpacks notesd before it configures mariadb-common, so the
# preinst notes the selected file, and the postinst selects it again. A choice that had changed earlier is left alone.

MY_CNF_NOTE=${DPKG_ROOT:-}/var/lib/leasekeeper-my-cnf
MARIADB_CNF=/etc/mysql/mariadb.cnf

my_cnf_selected() {
        LC_ALL=C update-alternatives --query my.cnf 2>/dev/null | sed -n 's/^Value: //p'
}

my_cnf_note() {
        selected=$(my_cnf_selected)
        case $selected in
        "" | none | */my.cnf.fallback | "$MARIADB_CNF") ;;
        *) echo "$selected" >"$MY_CNF_NOTE" ;;
        esac
}

# If MariaDB's server has been installed meanwhile, it needs its own file.
my_cnf_restore() {
        [ -f "$MY_CNF_NOTE" ] || return 0
        if [ "$(my_cnf_selected)" = "$MARIADB_CNF" ] && [ ! -e "${DPKG_ROOT:-}/usr/sbin/mariadbd" ]; then
                # This fails if the file's package has been removed, and the file is then no longer needed.
                update-alternatives --set my.cnf "$(cat "$MY_CNF_NOTE")" || true
        fi
        rm "$MY_CNF_NOTE"
}
