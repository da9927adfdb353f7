"""leasekeeperd@.service under a real systemd: several identities on one host, beside the plain unit."""

from box import Unchanged, earlier_version, wait_until
from instance import Instance
from box import exposure, listing

# Each template's command records which agents' tokens, configurations and secret IDs it can read.
PROBE = """#!/bin/sh
for path in $(cat /etc/private-paths); do
        if [ -r "$path" ]; then echo "$path"; fi
done >"$RUNTIME_DIRECTORY/readable.new"
mv "$RUNTIME_DIRECTORY/readable.new" "$RUNTIME_DIRECTORY/readable"
"""


def assert_commands_read_only_their_own_files(deployment, instances):
    box = deployment.box
    agents = [("/etc/leasekeeper", "/run/leasekeeper", "/run/credentials/leasekeeperd.service/secret-id")]
    agents += [(instance.etc, instance.run, instance.secret_id) for instance in instances]
    private = {run: [box.sh(f"ls {run}/state*/tokens.json").strip(), f"{etc}/role-id", secret_id] for etc, run, secret_id in agents}
    box.put("/etc/private-paths", "\n".join(path for paths in private.values() for path in paths))
    box.put("/usr/bin/probe", PROBE, "0755")
    for etc, run, _ in agents:
        template = f'template {{\n contents = "x"\n destination = "{run}/probe"\n command = "/usr/bin/probe"\n}}\n'
        box.sh(f"cat >>{etc}/agent.hcl", template)
        box.sh(f"leasekeeper -socket {run}/agent.sock reload")
        wait_until("the command", lambda run=run: box.try_sh(f"test -e {run}/readable").returncode == 0)
        assert box.sh(f"cat {run}/readable").split() == private[run]


def test_instances_from_installation_to_purge(own_box, debs, packages):
    """One test covers all steps, because booting a machine and installing the package costs more than any of them."""
    plain, box = own_box, own_box.box
    files_before, _ = listing(plain)
    box.install([earlier_version(debs.agent, packages)])
    plain.provision()
    plain.configure()
    web, batch = Instance(plain, "web"), Instance(plain, "batch-jobs")
    box.sh(f"timeout 120 systemctl enable --now leasekeeperd {web.unit} {batch.unit}")
    for instance in (web, batch):
        instance.assert_serves_its_own_lease()
        assert box.sh(f"stat -c '%a %U %G' {instance.run}/agent.sock").split() == ["660", instance.user, "notes"]

    # The sandbox and the tmpfs are those of the plain unit.
    assert exposure(plain, f"{web.unit}.service") == exposure(plain, "leasekeeperd.service")
    assert box.sh(f"systemd-analyze verify --man=no {web.unit}.service {web.unit}.socket run-leasekeeper.d.mount 2>&1") == ""
    assert ("noswap" in box.sh(f"findmnt -no OPTIONS -T {web.run}")) == box.is_active("run-leasekeeper.mount")
    assert_commands_read_only_their_own_files(plain, [web, batch])

    # A restart keeps the leases and the socket, and leaves the other agents alone.
    units = ["leasekeeperd", web.unit, batch.unit]
    with Unchanged(plain), Unchanged(web), Unchanged(batch):
        pids, socket = [box.pid(unit) for unit in units], box.show(f"{web.unit}.socket", "InvocationID")
        box.sh(f"systemctl restart {web.unit}")
        assert [box.pid(unit) == pid for unit, pid in zip(units, pids, strict=True)] == [True, False, True]
        assert box.show(f"{web.unit}.socket", "InvocationID") == socket

        # An upgrade restarts the running instance, and does not start the stopped one.
        box.sh(f"systemctl stop {batch.unit}")
        pid = box.pid(web.unit)
        box.install([debs.agent])
        wait_until("the restart", lambda: box.pid(web.unit) not in (0, pid) and box.is_active(web.unit))
        assert not box.is_active(batch.unit)
        box.sh(f"systemctl start {batch.unit}")
    for instance in (web, batch):
        instance.assert_serves_its_own_lease()

    box.sh(f"systemctl enable {web.unit}.socket && dpkg -r leasekeeper-agent")
    assert box.try_sh("pgrep -a leasekeeper").stdout == ""
    assert box.sh("systemctl list-units --no-legend '*leasekeeper*.socket' '*leasekeeper*.service' '*leasekeeper*.mount'") == ""
    box.sh(f"test ! -e /run/leasekeeper.d && test -e {web.etc}/agent.hcl")

    box.sh("dpkg -P leasekeeper-agent")
    box.sh("rm -r /etc/systemd/system/leasekeeperd@*.socket.d")  # the operator's own
    assert [path for path in listing(plain)[0] - files_before if "leasekeeper" in path] == []


def test_upgrade_does_not_hang_on_an_instance_that_never_becomes_ready(own_box, debs):
    box = own_box.box
    box.install([debs.agent])
    own_box.provision()
    own_box.configure()
    web = Instance(own_box, "web")
    box.sh(f"sed -i s,/creds/,/creds/denied-, {web.etc}/agent.hcl && systemctl start --no-block {web.unit}")
    wait_until("the instance to wait", lambda: "waiting for" in box.show(web.unit, "StatusText")["StatusText"])
    pid = box.pid(web.unit)
    assert "an agent is not ready" in box.install([debs.agent], "timeout 300 dpkg -i")
    assert box.pid(web.unit) not in (0, pid)
    assert box.show(web.unit, "ActiveState")["ActiveState"] == "activating"
