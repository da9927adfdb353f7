"""The installers restart only those agents whose configuration the new program accepts."""

import grp
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from agent_support import TOP

pytestmark = [pytest.mark.quick, pytest.mark.skipif(os.geteuid() != 0, reason="the installers need root")]
SYSTEMCTL = """#!/bin/sh
case "$1 $2" in
list-units*) for unit in *.service; do echo "$unit loaded active running Leasekeeper agent"; done ;;
"show --property=ExecStart") echo "{ path=/x ; argv[]=$(cat "$4") ; ignore_errors=no ; pid=7 ; code=(null) ; status=0/0 }" ;;
"show --property=WorkingDirectory") echo ;;
"show --property=MainPID") cat pid ;;
"show --property=AmbientCapabilities") cat "${0%/*}/caps" 2>/dev/null || echo cap_chown cap_fowner ;;
"show --property=User") cat "${0%/*}/user" 2>/dev/null || : ;;
"show --property=Group,SupplementaryGroups") cat "${0%/*}/groups" 2>/dev/null || : ;;
try-restart*) shift && echo "$@" >restarted ;;
*) exit 1 ;;
esac
"""


def write_program(path, text):
    path.write_text(text)
    path.chmod(0o755)


def upgrade(directory, pid):
    write_program(directory / "systemctl", SYSTEMCTL)
    (directory / "restarted").unlink(missing_ok=True)
    (directory / "pid").write_text(str(pid))
    script = f'. "{TOP}/systemd/static/restart.sh"; services_restart systemctl "$(services_running)"'
    done = subprocess.run(["sh", "-euc", script], cwd=directory, env={"PATH": f"{directory}:{os.environ['PATH']}"},
                          check=False, capture_output=True, text=True, timeout=60)
    assert done.returncode == int("keeps running" in done.stderr), done.stderr
    return done.stderr


def test_agent_whose_check_fails_keeps_running(scratch, tmp_path):
    good = Agent.as_vault(scratch, "http://127.0.0.1:1").configure(TEMPLATE + "ui = true")
    bad = Agent.as_vault(scratch, "http://127.0.0.1:1").configure(TEMPLATE + 'listener "unix" { address = "@/s" mode = "0600" }')
    commands = {"bad": f"{bad.link} agent -config {bad.config_file}", "good": f"{good.link} agent -config {good.config_file}",
                "variable": f"{good.program} -config $FILE", "wrapper": f"{tmp_path}/wrapper"}
    for name, command in commands.items():
        (tmp_path / f"{name}.service").write_text(command)
    write_program(tmp_path / "wrapper", "#!/bin/sh\nexit 1\n")
    messages = upgrade(tmp_path, os.getpid())
    assert (tmp_path / "restarted").read_text() == "good.service variable.service wrapper.service\n", messages
    assert 'unknown key "mode"' in messages and "bad.service keeps running" in messages and messages.count("not checked") == 2
    bad.edit(" mode", " socket_mode")
    assert "keeps running" not in upgrade(tmp_path, os.getpid())
    assert (tmp_path / "restarted").read_text().startswith("bad.service good.service")


@pytest.mark.parametrize("reader", ["", 'group = "daemon"', 'user = "daemon"'], ids=["no reader", "group", "user"])
def test_agent_that_would_close_a_file_keeps_running(scratch, tmp_path, reader):
    with tempfile.TemporaryDirectory(dir=scratch.top) as directory:
        os.chmod(directory, 0o755)
        output = Path(directory, "out")
        output.write_text("a secret")
        output.chmod(0o644)
        agent = Agent.as_vault(scratch, "http://127.0.0.1:1").configure(TEMPLATE.replace("@/out", str(output)))
        agent.edit("destination", f"{reader} destination")
        (tmp_path / "a.service").write_text(f"{agent.link} agent -config {agent.config_file}")
        messages = upgrade(tmp_path, os.getpid())
        assert not (tmp_path / "restarted").exists(), messages
        assert str(output) in messages and "other users lose access" in messages and "a.service keeps running" in messages
        if reader:  # A file that is already closed loses no reader.
            output.chmod(0o640)
            assert upgrade(tmp_path, os.getpid()) == ""
            output.chmod(0o644)
        agent.edit("destination", 'perms = "0640" destination')
        assert upgrade(tmp_path, os.getpid()) == "" and (tmp_path / "restarted").exists()


@pytest.mark.parametrize(("option", "env", "error"), [("", {"VAULT_LOG_FORMAT": "text"}, "VAULT_LOG_FORMAT must be"),
                                                      ("-log-format=json", {"VAULT_LOG_LEVEL": "verbose"}, "VAULT_LOG_LEVEL must be"),
                                                      ("---log-level=info", {}, "unknown option ---log-level"),
                                                      ("-log-level=info", {"VAULT_LOG_LEVEL": "verbose"}, None)])
def test_agent_with_a_refused_option_or_variable_keeps_running(scratch, tmp_path, option, env, error):
    agent = Agent.as_vault(scratch, "http://127.0.0.1:1").configure(TEMPLATE)
    (tmp_path / "a.service").write_text(f"{agent.link} agent -config {agent.config_file} {option}")
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, env={"VAULT_ADDR": "http://127.0.0.1:1"} | env) as running:
        messages = upgrade(tmp_path, running.pid)
    assert (tmp_path / "restarted").exists() == (error is None), messages
    assert error in messages and "a.service keeps running" in messages if error else messages == ""


def test_agent_with_a_quoted_argument_is_restarted(tmp_path, scratch):
    agent = Agent.as_vault(scratch, "http://127.0.0.1:1").configure(TEMPLATE)
    (tmp_path / "a.service").write_text(f"{agent.link} agent -config {agent.config_file} -log-file /var/log/my agent")
    with subprocess.Popen(["cat", "-", "/var/log/my agent"], stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as running:
        assert "not checked" in upgrade(tmp_path, running.pid)
    assert (tmp_path / "restarted").exists()


@pytest.mark.parametrize("output", ['template { contents = "a"  destination = "@/out"  group = "GID"  REQUIRED }',
                                    'secret "a" { path = "kv/a"  file "@/out" { allow_disk = true  group = "GID" }  REQUIRED }'],
                         ids=["template", "file"])
def test_agent_that_could_not_write_a_required_file_keeps_running(scratch, tmp_path, output):
    agent = Agent(scratch, "https://127.0.0.1:1", user=scratch.ids.agent)
    group = grp.getgrnam("daemon")  # The user daemon has this group.
    (tmp_path / "a.service").write_text(f"{agent.program} -config {agent.config_file}")

    def is_restarted(required="", **unit):
        agent.configure(output.replace("GID", str(group.gr_gid)).replace("REQUIRED", required))
        for name in ("user", "groups", "caps"):
            (tmp_path / name).write_text(unit.get(name, ""))
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=agent.uid, group=agent.uid, extra_groups=[]) as running:
            messages = upgrade(tmp_path, running.pid)
        if (tmp_path / "restarted").exists():
            assert messages == "", messages
            return True
        assert "usermod -aG" in messages and "a.service keeps running" in messages, messages
        return False

    assert not is_restarted()
    assert not is_restarted(groups="no-such-group")
    assert is_restarted("required = false") and is_restarted(caps="cap_chown")
    # The running agent lacks a group that the operator has just added, but the next one gets it.
    assert is_restarted(groups="daemon") and is_restarted(groups=f"\n4242 {group.gr_gid}") and is_restarted(user="daemon")
    (agent.dir / "out").touch(0o640)
    assert not is_restarted()
    os.chown(agent.dir / "out", agent.uid, group.gr_gid)
    assert is_restarted()


def test_check_sees_the_variables_of_the_running_agent(scratch, tmp_path):
    agent = Agent.as_vault(scratch, "set by the unit").configure(TEMPLATE)
    (tmp_path / "a.service").write_text(f"{agent.link} agent -config {agent.config_file}")
    for env, is_restarted in (({}, False), ({"VAULT_TOKEN": "it's\n$x", "VAULT_ADDR": "http://127.0.0.1:1"}, True)):
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, env=env) as running:
            messages = upgrade(tmp_path, running.pid)
        assert (tmp_path / "restarted").exists() == is_restarted and "not checked" not in messages, messages


def test_agent_that_uses_variables_is_restarted(scratch, tmp_path):
    agent = Agent.as_vault(scratch, "http://127.0.0.1:1").configure(TEMPLATE.replace("@/out", "@/${env.STAGE}"))
    (tmp_path / "a.service").write_text(f"{agent.link} agent -config {agent.config_file}")
    for env, is_restarted in (({}, False), ({"STAGE": "test"}, True)):
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, env=env) as running:
            messages = upgrade(tmp_path, running.pid)
        assert (tmp_path / "restarted").exists() == is_restarted and "not checked" not in messages, messages
        assert ("${env.STAGE} is not set" in messages) != is_restarted


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_variables_reach_the_check_unchanged_and_not_as_arguments(tmp_path, shell):
    passed = {"STAGE": "hidden 'a' \"b\" $c `d` ${STAGE} \\e\nf=g \udcff", "empty": "", "PATH": "/hidden", "UID": "hidden",
              "OPTIND": "hidden", "IFS": "hidden", "names": "hidden", "program": "hidden", "lk_STAGE": "hidden"}
    omitted = dict.fromkeys(["NOTIFY_SOCKET", "WATCHDOG_PID", "WATCHDOG_USEC", "LD_LIBRARY_PATH", "OPENSSL_CONF",
                             "a-b", "1a", "a\nb"], "1")
    (tmp_path / "sh").symlink_to(shutil.which(shell))
    for name in ("env", "setsid", "timeout", "setpriv", "sed", "tr"):
        write_program(tmp_path / name, f'#!/bin/sh\necho "$@" >>{tmp_path}/arguments\nexec {shutil.which(name)} "$@"\n')
    write_program(tmp_path / "systemctl", SYSTEMCTL)
    with subprocess.Popen([shutil.which("cat")], stdin=subprocess.PIPE, env=passed | omitted) as running:
        script = f'. "{TOP}/systemd/static/restart.sh"; services_run_like a.service {running.pid} cat /proc/self/environ'
        seen = subprocess.check_output(["sh", "-euc", script], env={"PATH": f"{tmp_path}:{os.environ['PATH']}"}, timeout=60)
    assert dict(entry.split("=", 1) for entry in os.fsdecode(seen).split("\0")[:-1]) == passed
    arguments = (tmp_path / "arguments").read_text()
    assert "STAGE" in arguments and "hidden" not in arguments


def test_check_has_only_the_privileges_of_the_running_agent(tmp_path):
    with (tempfile.TemporaryDirectory() as home,
          subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=7, group=8, extra_groups=[9, 10]) as running):
        os.chown(home, 7, 8)
        write_program(Path(home, "leasekeeperd"), "#!/bin/sh\necho Invalid: $(id -u; id -G; grep CapEff /proc/$$/status)\nexit 1\n")
        (tmp_path / "a.service").write_text(f"{home}/leasekeeperd")
        assert "Invalid: 7 8 9 10 CapEff: 0000000000000009" in upgrade(tmp_path, running.pid)


@pytest.mark.root
@pytest.mark.parametrize("is_loaded", [True, False], ids=["loaded", "another installation is loaded"])
def test_netlink_units_of_1_4_0_are_stopped_only_if_they_are_ours(tmp_path, is_loaded):
    if subprocess.run(["unshare", "--mount", "true"], check=False, capture_output=True).returncode:
        pytest.skip("needs a mount namespace")
    ours, other = tmp_path / "leasekeeperd-netlink.socket", tmp_path / "other.socket"
    ours.touch()
    other.touch()
    loaded = ours if is_loaded else other
    write_program(tmp_path / "systemctl", f'#!/bin/sh\nif [ "$1" = show ]; then echo {loaded}; else echo "$@"; fi\n')
    script = (f'mount -t tmpfs none /run; mkdir -p /run/systemd/system; . "{TOP}/systemd/static/restart.sh"\n'
              f"services_remove_netlink {tmp_path}; services_remove_netlink {tmp_path}")
    calls = subprocess.check_output(["unshare", "--mount", "sh", "-euc", script], env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
                                    text=True, timeout=60).splitlines()
    assert calls == [f"{verb} leasekeeperd-netlink*.socket" for verb in ("stop", "reset-failed") if is_loaded]
    assert not ours.exists()
