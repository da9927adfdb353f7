"""One command, from AGENT.md and the log, applies a changed SocketGroup= and restores a deleted socket."""

import pytest

from box import Unchanged, wait_until
from manual import code_of

SOCKET = "/run/leasekeeper/agent.sock"
MISSING = "that path does not exist here"


def log_of(box):
    return box.messages("_SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID leasekeeperd)")


@pytest.mark.parametrize("socket_unit", ["disable", "enable"])
def test_one_command_recreates_the_socket(own_box, debs, socket_unit):
    box, command = own_box.box, code_of("docs/AGENT.md", "systemctl stop leasekeeperd.socket").strip()
    box.install(debs)
    own_box.provision()
    own_box.configure()
    box.sh("cat >>/etc/leasekeeper/agent.hcl", 'on_hup = "reload"\n')
    own_box.start()
    box.sh(f"systemctl {socket_unit} leasekeeperd.socket")

    def repair(group):
        assert command in log_of(box)
        box.sh(command)
        assert box.sh(f"stat -c %G {SOCKET}").strip() == group and box.is_active("leasekeeperd.socket")
        assert box.sh(f"setpriv --reuid notes --regid {group} --clear-groups leasekeeper get db username")
        assert "socket passed by the service manager" in log_of(box) and command not in log_of(box)

    with Unchanged(own_box):
        box.sh(f"rm {SOCKET} && systemctl restart leasekeeperd")
        assert MISSING in log_of(box)
        repair("notes")

        box.sh(f"! systemctl restart leasekeeperd.socket && ! test -e {SOCKET}")
        box.sh("systemctl reload leasekeeperd")  # The agent checks its socket at a reload, and at each request for health.
        wait_until("the warning", lambda: "was deleted or replaced" in log_of(box))
        repair("notes")

        box.sh("groupadd web && usermod -aG web leasekeeper && sed -i '/socket_group/s/notes/web/' /etc/leasekeeper/agent.hcl")
        box.drop_in("leasekeeperd.socket", "[Socket]\nSocketGroup=web\n")
        box.sh("systemctl restart leasekeeperd")
        repair("web")
    own_box.app.add("after the repairs")
