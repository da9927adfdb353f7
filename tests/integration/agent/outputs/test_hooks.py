"""Hooks of secrets and certificates: on_change and on_failure, on real programs."""

import json
import os
import re
import shutil
import signal

import pytest

from lease_support import block, relaunch, reload, run_leasekeeperd, status_of, version_of, wait_for_log, wait_for_other_version
from load import Handshakes
from servers import TOP, Process, free_port, wait_until
from secret_search import agents_token, helper_of, memory, saved_secret_id

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
NGINX = os.path.join(TOP, "build", "nginx", "usr", "sbin", "nginx")


def lines(path):
    try:
        with open(path, encoding="utf-8") as f:
            return f.read().splitlines()
    except FileNotFoundError:
        return []


def shell(kind, text, *args, timeout=""):
    """Return: a hook that runs a line of shell."""
    words = ", ".join(f'"{word}"' for word in ("/bin/sh", "-c", text, *args))
    return f"{kind} {{ exec = [{words}] {timeout} }}"


# nginx

def recipe(agent, language):
    """Return: the blocks of one language in the section nginx of docs/RECIPES.md, with the agent's own paths."""
    with open(os.path.join(TOP, "docs", "RECIPES.md"), encoding="utf-8") as f:
        section = re.search(r"^## nginx$(.*?)(?=^## |\Z)", f.read(), re.M | re.S).group(1)
    return [text.replace("/run/leasekeeper/out", agent.out).replace("/run/nginx.pid", f"{agent.run_dir}/nginx.pid")
            for text in re.findall(rf"^```{language}\n(.*?)^```", section, re.M | re.S)]


def start_nginx(stand):
    """nginx as the agent's user: its signal needs no privilege then. Return: (process, port)."""
    agent, port = stand.agent, free_port()
    config = os.path.join(agent.run_dir, "nginx.conf")
    agent._own(config, f"""
pid {agent.run_dir}/nginx.pid;
daemon off;
worker_processes 2;
events {{ }}
http {{
  access_log off;
  client_body_temp_path b; proxy_temp_path p; fastcgi_temp_path f; uwsgi_temp_path u; scgi_temp_path s;
  server {{
    listen 127.0.0.1:{port} ssl;
    {"".join(recipe(agent, "nginx"))}
    return 200 "ok";
  }}
}}
""")
    command = [*agent.ids.prefix(agent.uid), agent.scratch.program(NGINX, agent.uid), "-e", "stderr", "-p", agent.run_dir + "/",
               "-c", config]
    return Process("nginx", command, os.path.join(agent.scratch.root, f"{agent.name}-nginx.log")), port


def test_nginx_is_reloaded_under_load(stand):
    """Each certificate is served soon after it is published, and no handshake fails because of it."""
    stand.provision(**CALM)
    agent = stand.make_agent(mint_burst=20)
    block_shown, signal_shown = recipe(agent, "hcl")
    written = next(line for line in block_shown.splitlines() if line.startswith("  file "))
    agent.config.tls_extra = f"{written}\n{signal_shown}\n  mint_burst = 20"
    agent.start()  # its first hook fails: nginx is not there yet
    nginx, port = start_nginx(stand)
    clients = [Handshakes(port, stand.pair.root_ca) for _ in range(4)]
    try:
        nginx.wait_for("nginx", lambda: lines(f"{agent.run_dir}/nginx.pid"))
        wait_until("the hook to succeed", lambda: agent.ask("GET", "/agent/v1/health").json()["status"] == "ok", 60)
        for client in clients:
            client.start()
        for count in range(2, 6):
            before = version_of(stand, "tls")
            assert agent.ask("POST", "/agent/v1/rotate/tls").status == 202
            wait_for_other_version(stand, before, "tls")
            wait_until(f"{count} certificates on the wire", lambda n=count: all(len(c.serials) >= n for c in clients), 60)
        wait_until("a hundred handshakes", lambda: sum(c.done for c in clients) > 100, 60)
        for client in clients:
            client.ended.set()
            client.join()
        assert [f for c in clients for f in c.failures] == []
    finally:
        nginx.stop(signal.SIGQUIT)


# What programs use

@pytest.mark.quick
def test_what_a_program_uses_is_kept_while_its_hook_fails(stand):
    """The database user before lives on, longer than its grace; it goes once the program was told of the new one."""
    stand.provision(**CALM)
    agent = stand.make_agent(grace="1s")
    log, broken = f"{agent.out}/log", f"{agent.run_dir}/broken"
    agent.config.db_extra = (f'file "{agent.out}/db.json" {{ }}\n  ' +
                             shell("on_change", f"test ! -e {broken} && echo $LEASEKEEPER_NAME $LEASEKEEPER_VERSION >>{log}"))
    agent.start()
    first = version_of(stand)
    wait_until("the first hook", lambda: lines(log) == [f"db {first}"])
    user = stand.users()

    agent._own(broken, "")
    assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
    second = wait_for_other_version(stand, first)
    wait_until("the failing hook in health", lambda: agent.ask("GET", "/agent/v1/health").json()["status"] == "degraded")
    said = agent.ask("GET", "/agent/v1/health").json()["reasons"]
    assert len(said) == 1 and "exit code 1" in said[0], said
    assert 'leasekeeper_hook_up{name="db",kind="on_change",index="0"} 0' in agent.ask("GET", "/agent/v1/metrics").text
    with pytest.raises(Exception, match="to go"):
        wait_until("the user to go", lambda: not user <= stand.users(), 4)
    assert status_of(agent, "db")["held_by"] == ["(unnamed)", "(hook)"]
    mints = stand.mints()

    os.unlink(broken)
    wait_until("the hook to succeed", lambda: lines(log) == [f"db {first}", f"db {second}"], 70)
    wait_until("the user before to go", lambda: len(stand.users()) == 1 and not user & stand.users())
    assert stand.mints() == mints  # a failing hook fetches nothing


def test_a_restart_repeats_only_the_hook_that_was_cut_off(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    log, slow = f"{agent.out}/log", f"{agent.run_dir}/slow"
    agent.config.db_extra = shell("on_change", f"echo begun >>{log}; while test -e {slow}; do sleep 0.1; done; echo done >>{log}")
    agent.start()
    wait_until("the first hook", lambda: lines(log) == ["begun", "done"])
    wait_for_log(agent, '" succeeded')  # the agent may hear of it later than we
    agent.stop()
    relaunch(agent)

    agent._own(slow, "")
    before = version_of(stand)
    assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
    wait_for_other_version(stand, before)
    wait_until("the second hook", lambda: lines(log) == ["begun", "done", "begun"])
    agent.stop(signal.SIGKILL)
    relaunch(agent)
    wait_until("the second hook again", lambda: lines(log) == ["begun", "done", "begun", "begun"])
    os.unlink(slow)
    wait_until("its end", lambda: lines(log)[-1] == "done")
    wait_until("all to be well", lambda: agent.ask("GET", "/agent/v1/health").json()["status"] == "ok")
    assert lines(log) == ["begun", "done", "begun", "begun", "done"]


@pytest.mark.quick
def test_a_hook_comes_after_the_files_and_with_a_reload(stand):
    """It reads the version that it is told of. One that is added later waits for the next version."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    log = f"{agent.out}/log"
    agent.start()
    agent.config.db_extra = (f'file "{agent.out}/db.json" {{ }}\n  ' +
                             shell("on_change", f"env >>{log}.env; cp {agent.out}/db.json {log}"))
    assert reload(agent).status == 200
    before = version_of(stand)
    assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
    version = wait_for_other_version(stand, before)
    wait_until("the hook", lambda: lines(log))
    wait_until("what it read", lambda: stand.secret("db")["data"]["username"] in "".join(lines(log)))
    names = {line.split("=")[0] for line in lines(f"{log}.env")}
    assert names - {"PWD", "SHLVL", "_"} == {"PATH", "LEASEKEEPER_NAME", "LEASEKEEPER_VERSION"}
    assert f"LEASEKEEPER_VERSION={version}" in lines(f"{log}.env")


@pytest.mark.quick
def test_on_failure_runs_once_when_a_secret_begins_to_fail(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    log = f"{agent.out}/log"
    agent.config.secrets = block(stand, "gone", f"{stand.names.kv1_mount}/notes/nothing", "required = false",
                                 shell("on_failure", f"echo $LEASEKEEPER_NAME fails >>{log}"))
    agent.start()
    wait_until("the hook", lambda: lines(log) == ["gone fails"])


def test_exit_after_auth_waits_for_hooks(stand):
    """They have succeeded when it ends with 0; one that fails again and again ends it with 1."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    log = f"{agent.out}/log"
    for text, code in ((f"sleep 1; echo done >>{log}", 0), ("echo the reason; exit 3", 1)):
        agent.config.db_extra = shell("on_change", text)
        agent.write_config()
        agent.write_credentials()
        shutil.rmtree(agent.state, ignore_errors=True)
        ended, said = run_leasekeeperd(agent, "-exit-after-auth", seconds=40)
        assert ended == code, said
        assert lines(log) == ["done"]
    assert "exit code 3; the log has its output" in said and "output: the reason" in said


# The boundary

# Writes its own arguments, environment and descriptors, and those that another would get of it, to the file $0.
TELL = "cat /proc/$$/cmdline /proc/$$/environ | tr '\\0' '\\n' >$0; ls -l /proc/$$/fd >>$0; ls /proc/self/fd >$0.fds"


@pytest.mark.root
def test_no_secret_in_the_helper(stand):
    """What runs programs has neither token nor secrets in its memory, and gives none, nor a descriptor, to hooks and templates."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    hook, command = f"{agent.out}/hook", f"{agent.out}/command"
    agent.config.db_extra = shell("on_change", TELL.replace("\\", "\\\\"), hook)
    agent.config.top_extra = f"""template {{
  contents = <<EOT
{{{{ with secret "{stand.names.creds_path}" }}}}{{{{ .Data.password }}}}{{{{ end }}}}
EOT
  destination = "{agent.out}/password"
  perms = "0600"
  exec {{ command = ["/bin/sh", "-c", {json.dumps(TELL)}, "{command}"] }}
}}"""
    agent.start()
    wait_until("both programs", lambda: lines(f"{hook}.fds") and lines(f"{command}.fds"))
    data = stand.secret("db")["data"]
    secrets = {data["password"], data["username"], saved_secret_id(stand), *agents_token(stand)}
    seen = memory(helper_of(agent))
    assert b"leasekeeperd" in seen  # it was read
    assert not [s for s in secrets if s.encode() in seen]
    assert data["password"] in lines(f"{agent.out}/password")
    for told in (hook, command):
        text = "\n".join(lines(told))
        assert "/bin/sh" in text and "PATH=" in text and "/dev/null" in text
        assert not [s for s in secrets if s in text], told
        assert len(lines(f"{told}.fds")) == 4  # 0, 1, 2, and the folder that ls reads
    if "ASAN_OPTIONS" not in os.environ:  # its leak checker needs a process that may be traced
        assert os.stat(f"/proc/{helper_of(agent)}/mem").st_uid == 0


def test_a_killed_helper_is_told_and_secrets_are_served_on(stand):
    stand.provision(**CALM)
    agent = stand.start_agent()
    os.kill(helper_of(agent), signal.SIGKILL)
    wait_until("health to say it", lambda: any("helper" in r for r in agent.ask("GET", "/agent/v1/health").json()["reasons"]))
    assert stand.secret("db")["data"]["username"] in stand.users()
    assert agent.stop() == 0
    relaunch(agent)
    wait_until("all to be well", lambda: agent.ask("GET", "/agent/v1/health").json()["status"] == "ok")
