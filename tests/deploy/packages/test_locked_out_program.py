"""Under the packaged unit, wait names a program that a change of the socket's group has locked out, until that is undone."""

from box import Unchanged, wait_until
from manual import code_of

SOCKET = "/run/leasekeeper/agent.sock"
WORKER = """[Service]
User=notes
RuntimeDirectory=worker
ExecStart=/usr/bin/leasekeeper exec -on-change restart -env V=db.username \
  -- sh -c 'printenv V >>/run/worker/users; exec sleep infinity'
"""


def test_wait_fails_until_the_sockets_group_is_restored(own_box, debs):
    box = own_box.box
    box.install(debs)
    own_box.provision()
    own_box.configure()
    box.sh("sed -i /socket_group/d /etc/leasekeeper/agent.hcl && groupadd web && systemctl start leasekeeperd")
    box.put("/etc/systemd/system/worker.service", WORKER)
    box.sh("systemctl daemon-reload && systemctl start worker")
    wait_until("the worker to start", lambda: box.try_sh("test -s /run/worker/users").returncode == 0)
    pid = box.pid("worker")

    def set_group(group):
        box.drop_in("leasekeeperd.socket", f"[Socket]\nSocketGroup={group}\n")
        box.sh(code_of("docs/AGENT.md", "systemctl stop leasekeeperd.socket"))
        assert box.sh(f"stat -c %G {SOCKET}").strip() == group

    def assert_locked_out():
        wait_until("the start to end", lambda: "just started" not in box.try_sh("leasekeeper wait -timeout 0").stderr)
        done = box.try_sh("leasekeeper wait -timeout 0")
        assert done.returncode == 1 and f"(process {pid}) has not reconnected since the agent restarted" in done.stderr
        box.sh("leasekeeper health -strict")

    with Unchanged(own_box):
        box.sh("systemctl restart leasekeeperd && leasekeeper wait")
        set_group("web")
        wait_until("the worker to be refused", lambda: "Permission denied" in box.messages("-u worker"))
        assert_locked_out()
        box.sh("systemctl restart leasekeeperd")
        assert_locked_out()
        set_group("notes")
        box.sh("leasekeeper wait")
    assert box.pid("worker") == pid

    box.sh("leasekeeper rotate db && leasekeeper wait -strict")
    wait_until("the worker to have the new user", lambda: box.sh("cat /run/worker/users").split()[1:] == list(own_box.stand.users()))
