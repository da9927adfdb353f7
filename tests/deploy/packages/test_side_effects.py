"""Installing and removing Leasekeeper changes only what is its own, and never waits without limit."""

import pytest

from box import INSTALL, Unchanged, wait_until

MYSQL_CNF, MARIADB_CNF = "/etc/mysql/mysql.cnf", "/etc/mysql/mariadb.cnf"
# Oracle's and Percona's packages register their file like this.
ADD_MYSQL = f"echo '[mysqld]' >{MYSQL_CNF} && update-alternatives --install /etc/mysql/my.cnf my.cnf {MYSQL_CNF} 200"
BOUNDED_INSTALL = "timeout 100 dpkg -i"


def start_agent(deployment, packages):
    deployment.box.install(packages)
    deployment.provision()
    deployment.configure()
    deployment.box.sh("systemctl start leasekeeperd")
    return deployment.box


def test_installation_ends_while_the_agent_is_not_ready(own_box, debs):
    box = start_agent(own_box, debs)
    own_box.start()
    working = own_box.agent_config()
    box.sh("cat >/etc/leasekeeper/agent.hcl", working + f'secret "absent" {{ path = "{own_box.stand.names.kv1_path}-absent" }}\n')
    box.sh("systemctl --no-block restart leasekeeperd")
    wait_until("the agent to wait for its secret", lambda: box.show("leasekeeperd", "SubState")["SubState"] == "start")
    messages = box.install(debs, BOUNDED_INSTALL)
    assert "an agent is not ready after its restart" in messages and "notesd is not ready after its restart" in messages

    box.sh("systemctl stop notesd leasekeeperd")
    assert "the agent is not ready after its start" in box.install([debs.agent], BOUNDED_INSTALL)

    box.sh("systemctl stop leasekeeperd && cat >/etc/leasekeeper/agent.hcl", working)
    assert "not ready" not in box.install(debs, BOUNDED_INSTALL)
    assert box.is_active("leasekeeperd") and not box.is_active("notesd")


@pytest.mark.ci
def test_purge_in_another_root_leaves_the_host_alone(own_box, debs):
    box = start_agent(own_box, debs)
    own_box.start()
    root = "/var/tmp/other"
    box.sh(f"mkdir -p {root}/run/leasekeeper {root}/var/lib/dpkg {root}/etc && "
           f"cd /etc && cp -a passwd group shadow gshadow login.defs leasekeeper credstore.encrypted {root}/etc/")
    host = "find /etc/leasekeeper /etc/credstore.encrypted /run/leasekeeper/state/tokens.json; cat /etc/passwd /etc/group"
    before, pids = box.sh(host), [box.pid("leasekeeperd"), box.pid("notesd")]
    dpkg = f"dpkg --root={root} --force-script-chrootless --force-depends"
    box.install(debs, f"{dpkg} -i")
    box.sh(f"{dpkg} -P leasekeeper leasekeeper-agent")
    assert box.sh(host) == before and [box.pid("leasekeeperd"), box.pid("notesd")] == pids
    assert box.sh(f"cd {root} && find etc run -name '*leasekeeper*' && ! grep -e leasekeeper -e notes etc/passwd etc/group") == ""


@pytest.mark.ci
def test_purge_leaves_the_agent_that_replaced_the_package(own_box, debs):
    box = start_agent(own_box, [debs.agent])
    units = "/usr/local/lib/systemd/system"
    box.sh(f"mkdir -p {units} && cp /usr/sbin/leasekeeperd /usr/local/sbin/ && cp /usr/bin/leasekeeper /usr/local/bin/ && "
           "cd /lib/systemd/system && cp leasekeeperd.socket /var/tmp/ && "
           "sed s,/usr/,/usr/local/, leasekeeperd.service >/var/tmp/unit")
    box.sh("dpkg -r leasekeeper-agent")
    assert not box.is_active("leasekeeperd")
    box.sh("test ! -e /run/leasekeeper")
    box.sh(f"mv /var/tmp/unit {units}/leasekeeperd.service && mv /var/tmp/leasekeeperd.socket {units}/ && "
           "systemctl daemon-reload && systemctl enable --now leasekeeperd")
    with Unchanged(own_box):
        assert "/usr/local/sbin/leasekeeperd is also installed" in box.sh("dpkg -P leasekeeper-agent")
        box.sh("systemctl is-enabled leasekeeperd && systemctl restart leasekeeperd")
    box.sh("test -s /etc/credstore.encrypted/leasekeeper.secret-id")


def test_removal_leaves_the_running_agent_of_another_installation(own_box, debs):
    box = start_agent(own_box, [debs.agent])
    units = "/usr/local/lib/systemd/system"
    box.sh(f"mkdir -p {units} && cp /usr/sbin/leasekeeperd /usr/local/sbin/ && cp /usr/bin/leasekeeper /usr/local/bin/ && "
           f"cd /lib/systemd/system && cp leasekeeperd.socket run-leasekeeper*.mount {units}/ && "
           f"sed s,/usr/,/usr/local/, leasekeeperd.service >{units}/leasekeeperd.service")
    box.sh("systemctl daemon-reload && systemctl restart leasekeeperd")
    pid = box.pid("leasekeeperd")
    with Unchanged(own_box):
        assert "/usr/local/sbin/leasekeeperd is also installed" in box.sh("dpkg -r leasekeeper-agent")
        assert box.pid("leasekeeperd") == pid
        box.sh("systemctl restart leasekeeperd")


def test_purge_spares_a_mounted_directory_and_a_unit_with_a_similar_name(own_box, debs):
    box = start_agent(own_box, [debs.agent])
    box.sh("mkdir -p /srv/app /run/leasekeeper.d/app && echo mine >/srv/app/data && mount --bind /srv/app /run/leasekeeper.d/app")
    box.sh("systemd-run --service-type=exec sh -c 'cd /run/leasekeeper.d/app && touch /run/busy && sleep infinity'")
    wait_until("the mount to be busy", lambda: box.try_sh("test -e /run/busy").returncode == 0)
    box.sh("systemd-run --unit=leasekeeperd-exporter --socket-property=ListenStream=/run/exporter.sock sleep infinity")
    # An operator's copy of the packaged unit is not another installation.
    box.sh("cp /lib/systemd/system/leasekeeperd.service /etc/systemd/system/ && systemctl daemon-reload")
    box.sh("dpkg -P leasekeeper-agent")
    assert box.sh("cat /srv/app/data") == "mine\n" and box.is_active("leasekeeperd-exporter.socket")
    box.sh("! pgrep -x leasekeeperd && test ! -e /etc/leasekeeper && test ! -e /run/leasekeeper")


@pytest.mark.parametrize(("setup", "expected"), [
    pytest.param(f"dpkg -P libmariadb3 mariadb-common && {ADD_MYSQL}", MYSQL_CNF, id="mysql", marks=pytest.mark.ci),
    pytest.param("dpkg -P libmariadb3 mariadb-common", MARIADB_CNF, id="no-server"),
    pytest.param(f"{ADD_MYSQL} && update-alternatives --install /etc/mysql/my.cnf my.cnf {MARIADB_CNF} 500", MARIADB_CNF,
                 id="changed-earlier"),
])
def test_notesd_keeps_the_my_cnf_of_another_server(own_box, debs, setup, expected):
    box = own_box.box
    box.sh(setup)
    box.install(debs, f"apt-get update -qq && {INSTALL}")
    assert box.sh("realpath /etc/mysql/my.cnf").strip() == expected
    assert ("Status: manual" in box.sh("update-alternatives --query my.cnf")) == (expected == MYSQL_CNF)
    assert box.sh("find /var/lib -maxdepth 1 -name 'leasekeeper*'") == ""
