"""The installers restart only those agents whose configuration the new program accepts."""

import os
import subprocess

import pytest
from compat_agent import TEMPLATE, CompatAgent
from plain_agent import TOP

pytestmark = pytest.mark.quick
SYSTEMCTL = """#!/bin/sh
case "$1 $2" in
list-units*) for unit in *.service; do echo "$unit loaded active running Leasekeeper agent"; done ;;
"show --property=ExecStart") echo "{ path=/x ; argv[]=$(cat "$4") ; ignore_errors=no ; pid=7 ; code=(null) ; status=0/0 }" ;;
"show --property=WorkingDirectory") echo ;;
try-restart*) shift && echo "$@" >restarted ;;
*) exit 1 ;;
esac
"""


def test_agent_whose_check_fails_keeps_running(scratch, tmp_path):
    good = CompatAgent(scratch, "http://127.0.0.1:1").configure(TEMPLATE + "ui = true")
    bad = CompatAgent(scratch, "http://127.0.0.1:1").configure(TEMPLATE + 'listener "unix" { address = "@/s" mode = "0600" }')
    commands = {"bad": f"{bad.link} agent -config {bad.config}", "good": f"{good.link} agent -config {good.config}",
                "variable": f"{good.program} -config $FILE", "wrapper": f"{tmp_path}/wrapper"}
    for name, command in commands.items():
        (tmp_path / f"{name}.service").write_text(command)
    for name, text in (("systemctl", SYSTEMCTL), ("wrapper", "#!/bin/sh\nexit 1\n")):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)

    def upgrade():
        script = f'. "{TOP}/systemd/static/restart.sh"; services_restart systemctl "$(services_running)"'
        return subprocess.run(["sh", "-euc", script], cwd=tmp_path, env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
                              check=True, capture_output=True, text=True, timeout=60).stderr

    messages = upgrade()
    assert (tmp_path / "restarted").read_text() == "good.service variable.service wrapper.service\n", messages
    assert 'unknown key "mode"' in messages and "bad.service keeps running" in messages and messages.count("not checked") == 2
    bad.edit(" mode", " socket_mode")
    assert "keeps running" not in upgrade() and (tmp_path / "restarted").read_text().startswith("bad.service good.service")
