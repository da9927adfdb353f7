"""Uninstalling one prefix leaves the agent of another alone. The system's directories are private, and systemctl is a mock."""

import shutil
import subprocess
from pathlib import Path

import pytest
from agent_support import TOP

pytestmark = [pytest.mark.root, pytest.mark.quick]

SYSTEMCTL = """#!/bin/sh
case "$*" in
*ExecStart*leasekeeperd.service)
        sed -n 's,^ExecStart=\\([^ ]*\\) .*,ExecStart={ path=\\1 ; },p' /etc/systemd/system/leasekeeperd.service ;;
list-units*) echo 'leasekeeperd.service loaded active running' ;;
stop*leasekeeperd.service*) rm /run/running ;;
esac
"""
SITE = """
for directory in /run /etc/systemd /usr/local/lib /usr/lib/systemd /lib/systemd /etc/tmpfiles.d; do
        [ ! -d $directory ] || mount -n -t tmpfs none $directory
done
mkdir -p /run/systemd/system /run/leasekeeper/state /etc/systemd/system/multi-user.target.wants
cd /etc/systemd/system
echo "ExecStart=$RUNS/sbin/leasekeeperd -config /etc/leasekeeper/agent.hcl" >leasekeeperd.service
ln -s ../leasekeeperd.service multi-user.target.wants/
touch leasekeeperd.socket /run/running /run/leasekeeper/state/tokens.json
"$@" >&2
for file in leasekeeperd.service leasekeeperd.socket /run/running /run/leasekeeper/state/tokens.json multi-user.target.wants/*; do
        [ ! -e "$file" ] || echo "$file"
done
"""


def create(path, text=""):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755)


@pytest.mark.parametrize("installer", ["tarball", "make"])
@pytest.mark.parametrize(("runs", "remaining"), [("new", 5), ("old", 0), ("link", 0)])
def test_uninstall_removes_the_running_agent_only_if_it_is_its_own(tmp_path, installer, runs, remaining):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs a mount namespace")
    if not Path("/etc/systemd").is_dir():
        pytest.skip("needs /etc/systemd")
    for name, text in {"systemctl": SYSTEMCTL, "systemd-sysusers": "", "systemd-tmpfiles": "", "dpkg-query": "", "rpm": ""}.items():
        create(tmp_path / "mock" / name, text)
    for prefix in ("old", "new", "tarball"):
        create(tmp_path / prefix / "sbin/leasekeeperd")
    for name in ("bin/leasekeeper", "share/a", "lib/systemd/system/leasekeeperd.service", "lib/systemd/system/leasekeeperd.socket"):
        create(tmp_path / "tarball" / name)
    for script in Path(TOP, "systemd/static").glob("*.sh"):
        shutil.copy(script, tmp_path / "tarball")
    (tmp_path / "link").symlink_to("old")
    variables = [f"PREFIX={tmp_path}/old", "UNIT_DIR=/etc/systemd/system"]
    command = {"tarball": ["env", *variables, "sh", tmp_path / "tarball/install.sh", "uninstall"],
               "make": ["make", "-s", "-C", TOP, "uninstall", *variables]}[installer]

    done = subprocess.run(["unshare", "--mount", "sh", "-ec", SITE, "sh", *command], capture_output=True, text=True, check=False,
                          env={"PATH": f"{tmp_path}/mock:/usr/bin:/bin", "RUNS": f"{tmp_path}/{runs}"})
    assert done.returncode == 0, done.stderr
    assert len(done.stdout.splitlines()) == remaining, done.stdout
    assert not (tmp_path / "old/sbin/leasekeeperd").exists() and (tmp_path / "new/sbin/leasekeeperd").exists()
