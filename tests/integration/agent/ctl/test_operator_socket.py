"""An agent without a UNIX listener: its operators' socket, how leasekeeper finds it, and the messages about common mistakes."""

import json
import os
import re
import shutil
import signal
import subprocess
import uuid
from pathlib import Path

import pytest
from daemons import Agent, Login, base_env, bin_dir, token_file
from servers import Process, free_port, openssl, wait_until
from stand import provision

pytestmark = pytest.mark.vault

# Replaces every directory that leasekeeper searches, and keeps the scratch directory ($1) at its path.
ISOLATE = """top=$1 root=$2; shift 2
mount -n --bind "$top" "$root$top"
for d in /run /dev/shm; do case $top in "$d"/*) last=$d ;; *) mount -n --bind "$root$d" "$d" ;; esac; done
mount -n --rbind "$root$last" "$last"
for d in /home/vault /home/openbao /vault; do [ ! -d "$d" ] || mount -n -t tmpfs none "$d"; done
exec "$@"
"""


def template(name, contents):
    return f'template {{\n destination = "@/{name}"\n contents = {json.dumps(contents)}\n}}\n'


class Host:
    """Agents and commands that share a private /run and /dev/shm, so that they never find another test's agent."""

    def __init__(self, scratch, bao):
        self.scratch, self.bao, self.vault, self.kv = scratch, bao, bao.vault(), f"kv{uuid.uuid4().hex[:8]}"
        self.root = Path(scratch.folder(self.kv, os.geteuid(), 0o755))
        for path in ("run", "dev/shm", scratch.top[1:]):
            (self.root / path).mkdir(parents=True)
        (self.root / "dev/shm").chmod(0o1777)
        self.enter = ["unshare", "-m", "--propagation", "private", "sh", "-ec", ISOLATE, "sh", scratch.top, str(self.root)]
        provision.mount(self.vault, self.kv, "kv", {"version": "2"})
        wait_until("the mount's upgrade", lambda: self.vault.raw("GET", f"{self.kv}/config")[0] == 200)
        for name in "abc":
            self.write(name, f"first-{name}")
        self.permit("")
        self.token = self.vault.write("auth/token/create", {"policies": [self.kv], "ttl": "1h"})["auth"]["client_token"]

    def permit(self, rule):
        rules = "".join(f'path "{self.kv}/data/{name}" {{ capabilities = ["read"] }}\n' for name in ("a", "b", "c", "absent"))
        self.vault.write(f"sys/policies/acl/{self.kv}", {"policy": rules + rule})

    def write(self, name, value):
        self.vault.write(f"{self.kv}/data/{name}", {"data": {"value": value}})

    def value(self, path):
        return f'{{{{ (secret "{self.kv}/{path}").Data.data.value }}}}'

    def agent(self, text="", isolated=False, user=None):
        agent = Agent(self.scratch, self.bao.address, self.bao.ca_file, mode="agent", login=token_file(self.token), user=user)
        agent.before = self.enter if isolated else []
        agent.socket = str(agent.state / "operator.sock")
        return agent.configure(text or template("out", self.value("a")), state_dir=not isolated)

    def find(self, *words, user=None):
        program = self.scratch.program(os.path.join(bin_dir(), "leasekeeper"), user or 0)
        return run(*self.enter, *(self.scratch.ids.prefix(user) if user else []), program, *words)

    def found_pid(self, user=None):
        done = self.find("status", "-json", user=user)
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)["pid"]


def run(*words):
    return subprocess.run(words, capture_output=True, text=True, check=False, timeout=60, env=base_env())


def ctl(agent, *words):
    return run(os.path.join(bin_dir(), "leasekeeper"), "-socket", agent.socket, *words)


@pytest.fixture
def host(scratch, pair):
    return Host(scratch, pair.bao)


@pytest.mark.root
def test_state_stays_out_of_an_applications_runtime_directory_unless_it_is_there_already(host):
    def state_directories():
        return [path.parents[1].name for path in host.root.glob("run/*/state*/tokens.json")]

    for name in "app", "leasekeeper-unit":
        (host.root / "run" / name).mkdir()
    agent, both = host.agent(isolated=True), {"RUNTIME_DIRECTORY": "/run/app:/run/leasekeeper-unit"}
    agent.start({"RUNTIME_DIRECTORY": "/run/app"}).stop()
    agent.start(both).stop()
    assert state_directories() == ["app"]
    shutil.rmtree(next(host.root.glob("run/app/state*")))
    agent.start(both).stop()
    assert state_directories() == ["leasekeeper-unit"]


@pytest.mark.root
def test_one_agent_is_found_and_several_are_listed(host):
    assert "no operators' socket was found either. " in host.find("status").stderr
    assert "was found either; run this as root" in host.find("status", user=host.scratch.ids.app).stderr
    first = host.agent(isolated=True).start()
    assert host.found_pid() == first.process.pid
    assert host.find("status", user=host.scratch.ids.app).returncode == 1
    (host.root / "run/unit").mkdir()
    second = host.agent(isolated=True).start({"RUNTIME_DIRECTORY": "/run/unit"})
    done = host.find("rotate")
    listed = {int(pid): path for path, pid in re.findall(r"-socket (\S+) \(user root, PID (\d+)\)", done.stderr)}
    assert done.returncode == 1 and set(listed) == {first.process.pid, second.process.pid}
    assert host.find("-socket", listed[second.process.pid], "health").returncode == 0
    first.stop(signal.SIGKILL)
    (host.root / "run/link").symlink_to("unit")
    assert host.found_pid() == second.process.pid
    second.stop()
    assert not list(host.root.glob("run/unit/*/operator.sock"))
    first.start()
    assert host.found_pid() == first.process.pid


@pytest.mark.root
@pytest.mark.parametrize("shared", ["/run", "/run/app/shared"])
def test_agent_is_found_in_the_subdirectory_of_a_shared_state_dir(host, shared):
    directory = host.root / shared[1:]
    (directory / "lock").mkdir(parents=True)  # A real /run has this directory.
    agent = host.agent(f'state_dir = "{shared}"\n' + template("out", host.value("a")), isolated=True).start()
    assert (directory / "leasekeeper-state/operator.sock").exists() and host.found_pid() == agent.process.pid


@pytest.mark.root
def test_socket_is_named_only_beside_another_agent(host):
    (host.root / "run/link").symlink_to("leasekeeper")
    first = host.agent(isolated=True).start()
    assert host.find("health").stderr == ""
    (host.root / "run/unit").mkdir()
    second = host.agent(isolated=True)
    for number in (signal.SIGKILL, signal.SIGTERM):
        second.start({"RUNTIME_DIRECTORY": "/run/unit"}).stop(number)
        assert "using /run/leasekeeper/state-" in host.find("health").stderr
        assert host.found_pid() == first.process.pid
    shutil.rmtree(host.root / "run/unit")
    assert host.find("health").stderr == ""


@pytest.mark.root
def test_another_users_agent_in_a_shared_directory_is_only_listed(host):
    user = host.scratch.ids.agent
    agent = host.agent(isolated=True, user=user).start()
    assert host.found_pid(user) == agent.process.pid
    done = host.find("health")
    assert done.returncode == 1 and f"-socket /dev/shm/leasekeeper-{user}/" in done.stderr
    agent.stop()
    (host.root / "run/unit").mkdir()
    os.chown(host.root / "run/unit", user, user)
    agent.start({"RUNTIME_DIRECTORY": "/run/unit"})
    assert host.found_pid() == agent.process.pid


@pytest.mark.root
def test_default_socket_comes_first_even_if_its_agent_was_killed(host):
    host.agent(isolated=True).start()
    usual = host.agent(template("out", "x") + 'listener "unix" { address = "/run/leasekeeper/agent.sock" }', isolated=True).start()
    assert host.found_pid() == usual.process.pid and "operators' socket" not in usual.log()
    usual.stop(signal.SIGKILL)
    done = host.find("health")
    assert done.returncode == 1 and "nothing is listening" in done.stderr and "/operator.sock" in done.stderr


def test_socket_serves_no_secret(host):
    agent = host.agent()
    agent.configure(f'secret "a" {{ path = "{host.kv}/a"  allow {{ user = "@UID" }} }}\napi_proxy {{ use_auto_auth_token = true }}\n'
                    f'listener "tcp" {{ address = "127.0.0.1:{agent.metrics_port}"  tls_disable = true }}').start()
    for path in ("secrets", "secrets/a", "watch?name=a", f"/v1/{host.kv}/data/a"):
        assert "serves no secrets" in agent.ask("GET", path).text
    for command in ("status", "explain", "health", "rotate", "reload"):
        done = ctl(agent, command)
        assert done.returncode == 0 and "first-a" not in done.stdout, done.stderr
    assert agent.ask("POST", "relogin").status == 409  # A token file has no login.


@pytest.mark.parametrize("has_listener", [False, True])
def test_forced_relogin_ends_the_wait_before_the_first_login_in_compatibility_mode(host, has_listener):
    mount = f"auth/{host.kv}"
    host.vault.write(f"sys/{mount}", {"type": "userpass"})
    login = Login(f'method "userpass" {{ mount_path = "{mount}"  config {{ username = "app"  password_file_path = "@/pw" }} }}',
                  lambda: {"pw": "the-password"})
    agent = Agent(host.scratch, host.bao.address, host.bao.ca_file, mode="agent", login=login)
    text = template("out", host.value("a"))
    if has_listener:
        text += f'api_proxy {{ use_auto_auth_token = true }}\nlistener "unix" {{ address = "{agent.socket}"  tls_disable = true }}'
    else:
        agent.socket = str(agent.state / "operator.sock")
    agent.configure(text).launch().wait_log("leasekeeper relogin -force")
    assert ctl(agent, "relogin", "-force").returncode == 1
    agent.wait_log("next try in 900")
    assert "leasekeeper relogin -force" in ctl(agent, "status").stdout

    host.vault.write(f"{mount}/users/app", {"password": "the-password", "token_policies": host.kv})
    plain = ctl(agent, "relogin")
    assert plain.returncode == 1 and "leasekeeper relogin -force" in plain.stderr
    assert ctl(agent, "relogin", "-force").returncode == 0
    wait_until("the template", (agent.dir / "out").exists)
    assert "relogin" not in ctl(agent, "status").stdout


def test_agent_runs_without_the_socket(host):
    agent = host.agent()
    assert agent.run("-exit-after-auth") == 0 and "operators' socket" not in agent.log()
    Path(agent.socket).touch()
    agent.start()
    assert "cannot open the operators' socket" in agent.log() and agent.read("out") == "first-a"


def test_socket_returns_with_a_deleted_state_directory(host):
    agent = host.agent().start()
    shutil.move(agent.state, agent.dir / "gone")
    host.write("a", "second-a")
    agent.process.send(signal.SIGUSR1)
    wait_until("the socket to return", lambda: agent.health() == 200)


def test_explain_and_rotate_take_a_path_or_a_destination(host):
    agent = host.agent(template("two", host.value("a") + host.value("data/b"))
                       + f'secret "c" {{ path = "{host.kv}/c"  file "@/one" {{}} }}').start()
    for text, expected in {f"{host.kv}/a": "a", f"{host.kv}/data/a": "a", f"{host.kv}/b": "b", f"{host.kv}/c": "c",
                           f"{agent.dir}/two": "ab", f"{agent.dir}/one": "c"}.items():
        assert sorted(re.findall(r"; from \S+/(\w)$", ctl(agent, "explain", text).stdout, re.M)) == list(expected), text
    for command in ("explain", "rotate"):
        assert "no such secret" in ctl(agent, command, host.kv).stderr
    for name in "abc":
        host.write(name, f"second-{name}")
    done = ctl(agent, "rotate", f"{agent.dir}/two")
    assert len(done.stdout.splitlines()) == 2, done
    wait_until("both new values", lambda: agent.read("two") == "second-asecond-b")
    assert "first-c" in agent.read("one")
    ctl(agent, "rotate", f"{host.kv}/data/c")
    wait_until("the third value", lambda: "second-c" in agent.read("one"))


@pytest.mark.parametrize(("in_template", "in_block"), [("a", "data/a"), ("data/a", "a")])
def test_path_that_is_also_a_name_selects_the_block_too(host, in_template, in_block):
    """A secret that only a template reads is named after its path."""
    hook = 'on_change { exec = ["grep", "-q", "first", "@/block"] }'
    agent = host.agent(template("out", host.value(in_template))
                       + f'secret "c" {{\n path = "{host.kv}/{in_block}"\n file "@/block" {{}}\n {hook}\n}}').start()
    host.write("a", "second")
    ctl(agent, "rotate", f"{host.kv}/{in_template}")
    wait_until("both new values", lambda: "second" in agent.read("out") and "second" in agent.read("block"))
    wait_until("wait to name the block's hook",
               lambda: "secret:c: " in ctl(agent, "wait", "-timeout", "0", f"{host.kv}/{in_template}").stderr)


def test_path_that_is_also_a_name_spares_writes_and_pinned_versions(host):
    host.permit(f'path "{host.kv}/data/a" {{ capabilities = ["read", "update"] }}')
    write = f'{{{{ (secret "{host.kv}/data/a" "value=seed").Data.version }}}}'
    agent = host.agent(template("out", host.value("data/a") + host.value("data/a?version=1") + write)).start()
    for path, count in ((f"{host.kv}/data/a", 1), (f"{host.kv}/a", 3)):
        assert len(agent.ask("GET", f"/agent/v1/explain/{path.replace('/', '%2F')}").json()["secrets"]) == count


@pytest.mark.parametrize("call", ['secret "KV/denied?version=1"', 'secrets "KV/dir"', 'secrets "KV"'])
def test_403_names_the_rule_that_fixes_it(host, call):
    host.write("denied", "x")
    agent = host.agent(template("out", f"{{{{ with {call.replace('KV', host.kv)} }}}}{{{{ end }}}}done")).start(ready=False)
    agent.wait_log("(403)")
    host.permit(re.search(r"policy needs (path .*? })", agent.log())[1])
    assert agent.wait_file("out") == ["done"]


def test_403_does_not_suggest_a_write_to_kv(host):
    """The call may be a misspelt read, which such a rule would turn into an overwrite."""
    agent = host.agent(template("out", f'{{{{ with secret "{host.kv}/new" "key=x" }}}}{{{{ end }}}}done')).start(ready=False)
    agent.wait_log("write its rule by hand")
    assert "(403)" in agent.log() and "policy needs" not in agent.log()
    host.permit(f'path "{host.kv}/data/new" {{ capabilities = ["create", "update"] }}')
    assert agent.wait_file("out") == ["done"]


def test_404_names_the_path(host):
    agent = host.agent(template("out", host.value("absent"))).start(ready=False)
    agent.wait_log("(404)")
    assert f"{host.kv}/data/absent: there is nothing at this path" in agent.log()


def test_login_at_a_missing_mount_names_it(scratch, pair):
    agent = Agent(scratch, pair.bao.address, pair.bao.ca_file).configure(template("out", "x"))
    agent.edit('"approle" {', '"approle" { mount_path = "auth/none"')
    assert agent.run("-exit-after-auth") == 1 and "is enabled at auth/none" in agent.log()


def test_unknown_ca_names_ca_cert(scratch, pair):
    Agent(scratch, pair.bao.address).configure(template("out", "x")).start(ready=False).wait_log("in ca_cert")


def test_self_signed_certificate_names_ca_cert(scratch, tmp_path):
    key, certificate, address = str(tmp_path / "key"), str(tmp_path / "certificate"), f"127.0.0.1:{free_port()}"
    openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=vault", "-addext", "subjectAltName=IP:127.0.0.1",
            "-keyout", key, "-out", certificate)
    server = Process("openssl", ["openssl", "s_server", "-www", "-accept", address, "-key", key, "-cert", certificate],
                     str(tmp_path / "log"))
    try:
        server.wait_for("the server to listen", lambda: "ACCEPT" in server.log_text())
        Agent(scratch, f"https://{address}").configure(template("out", "x")).start(ready=False).wait_log("in ca_cert")
    finally:
        server.stop()


@pytest.mark.slow
def test_denied_renewal_names_the_rule(host, stand):
    stand.provision(default_ttl="16s")
    host.permit(f'path "{stand.names.creds_path}" {{ capabilities = ["read"] }}\n'
                'path "sys/leases/renew" { capabilities = ["deny"] }')
    agent = host.agent(template("out", f'{{{{ (secret "{stand.names.creds_path}").Data.username }}}}')).start()
    agent.wait_log('policy needs path "sys/leases/renew" { capabilities = ["update"] }')


def consumers_only(host, agent, more=""):
    return (f'listener "unix" {{ address = "@/shared.sock"  role = "consumers_only"  {more} }}\n'
            f'secret "a" {{ path = "{host.kv}/a"  allow {{ user = "@UID" }} }}\n'
            f'secret "hidden" {{ path = "{host.kv}/b"  file "@/b" {{}} }}\n'
            f'operators {{ group = "{os.getegid()}" }}\n'), str(agent.dir / "shared.sock")


@pytest.mark.quick
@pytest.mark.parametrize("more", ["", "agent_api { enable_quit = true }"])
def test_nobody_is_an_operator_on_a_listener_for_consumers(host, more):
    agent = host.agent()
    text, shared = consumers_only(host, agent, more)
    agent.configure(text).start()
    # The agent has no other listener, so it opens the operators' socket.
    assert ctl(agent, "status").returncode == 0 and "hidden" in agent.ask("GET", "metrics").text
    agent.socket = shared
    for command in ("status", "explain", "rotate", "reload", "relogin", "relogin -force"):
        done = ctl(agent, *command.split())
        assert done.returncode == 1 and 'permission denied; this listener\'s role is "consumers_only"' in done.stderr
    assert "hidden" not in agent.ask("GET", "metrics").text
    assert ctl(agent, "health").returncode == 0 and "first-a" in ctl(agent, "get", "a").stdout


def test_a_listener_for_consumers_warns_if_its_directory_contains_the_state(host):
    agent, warning = host.agent(), "can read the Vault token"
    agent.configure(consumers_only(host, agent)[0])
    checked = agent.check()
    assert checked.returncode == 0 and warning in checked.stdout
    assert warning in agent.start().log()
    agent.stop()
    assert warning not in agent.edit('"consumers_only"', '"default"').check().stdout

    (agent.dir / "stat").mkdir()  # Its path is a prefix of the state's.
    checked = agent.edit('"default"', '"consumers_only"').edit("/shared.sock", "/stat/shared.sock").check()
    assert checked.returncode == 0 and warning not in checked.stdout


def test_a_listener_for_consumers_leaves_the_other_alone_and_changes_at_a_restart(host):
    agent = host.agent()
    text, shared = consumers_only(host, agent)
    agent.socket = str(agent.dir / "private.sock")
    agent.configure(text + 'listener "unix" { address = "@/private.sock" }').start()
    assert ctl(agent, "status").returncode == 0
    agent.edit('"consumers_only"', '"default"')
    done = ctl(agent, "reload")
    assert "restart" in done.stdout + done.stderr
    agent.socket = shared
    assert ctl(agent, "status").returncode == 1
    agent.stop()
    agent.start()
    assert ctl(agent, "status").returncode == 0


@pytest.mark.root
def test_an_unreadable_credential_is_not_called_stale(host):
    user = host.scratch.ids.agent
    agent = Agent(host.scratch, host.bao.address, host.bao.ca_file, user=user)
    agent.configure(f'secret "a" {{ path = "{host.kv}/a"  file "{agent.out}/a" {{}} }}')
    (agent.dir / "secret-id").chmod(0)
    agent.start(ready=False)
    agent.wait_log(f"secret-id: Permission denied; let the agent's user (uid {user}) read the file")
    assert "; put " not in agent.log() and "so put" not in agent.log()
