"""Variables in the configuration of a running agent. tests/unit/agent/config/test_config_expand.c covers the syntax."""

import os
import subprocess

import provision
import pytest
import revocations
from agent_support import TEMPLATE
from daemons import Agent, approle
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.quick
needs_uts = pytest.mark.skipif(subprocess.run(["unshare", "--uts", "true"], check=False, capture_output=True).returncode != 0,
                               reason="needs a UTS namespace (CAP_SYS_ADMIN)")
LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'
SECRET = 'secret "db" { path = "database/creds/db" allow { user = "${env.WHO}" } }\n'
WHO = {"WHO": str(os.geteuid())}
# hostname(1) would refuse the invalid names.
SET_NAME = ["/usr/bin/python3", "-ISc",
            "import os, socket, sys; socket.sethostname(sys.argv[1]); os.execvp(sys.argv[2], sys.argv[2:])"]


def on_host(name):
    return ["unshare", "--uts", *SET_NAME, name]


def rename_host(agent, name):
    namespace = f"/proc/{agent.process.pid}/ns/uts"
    assert os.readlink(namespace) != os.readlink("/proc/self/ns/uts")
    subprocess.run(["nsenter", f"--uts={namespace}", *SET_NAME, name, "true"], check=True)


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent(scratch, vault.address).configure(LISTENER + SECRET)
    yield agent
    agent.stop()


def agent_on(stand):
    login = approle(lambda: provision.role_id(stand.vault, stand.names), lambda: provision.secret_id(stand.vault, stand.names))
    return Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=login)


def read(agent, name):
    answer = agent.ask("GET", f"secrets/{name}?consumer=test&after=0&wait=30s")
    assert answer.status == 200, answer.text
    return answer.json()


def leases(vault):
    return vault.model.counts["login"], vault.model.counts["mint"], vault.model.counts["lease_revoke"]


@pytest.mark.parametrize("words", [[], ["agent"], ["proxy"]], ids=["native", "agent", "proxy"])
@pytest.mark.parametrize("block", [SECRET, 'log_level = "${env.WHO}"\n',
                                   'listener "unix" { address = "@/b" socket_group = "${env.WHO}" }\n'],
                         ids=["allow", "setting", "restriction"])
def test_unset_variable_fails_every_command(agent, vault, words, block):
    agent.configure(block + LISTENER + TEMPLATE).words = words
    line = agent.config_file.read_text().partition("${env.WHO}")[0].count("\n") + 1
    error = f"{agent.config_file}:{line}: ${{env.WHO}} is not set"
    assert agent.run() == 1 and error in agent.log()
    for command in ([*words, "-check"], [*words, "-check=syntax"], [*words, "-check=live"], [*words, "-exit-after-auth"], ["policy"]):
        done = agent.command(*command, f"-config={agent.config_file}")
        assert done.returncode == 1 and error in done.stdout and "capabilities" not in done.stdout, done.stdout
    assert leases(vault) == (0, 0, 0)


def test_failed_start_keeps_the_saved_lease(agent, vault):
    before = read(agent.start(WHO), "db")["data"]
    assert agent.stop() == 0
    assert agent.run() == 1
    assert read(agent.start(WHO), "db")["data"] == before and leases(vault) == (1, 1, 0)


def test_reload_that_adds_a_variable(agent, vault):
    """The default state_dir must not depend on the values, because a reload cannot change it."""
    agent.configure(LISTENER + SECRET.replace("${env.WHO}", "@UID"), state_dir=False)
    before = read(agent.start({**WHO, "RUNTIME_DIRECTORY": agent.run_dir}), "db")["data"]
    agent.edit(f'user = "{os.geteuid()}"', 'user = "${env.UNSET}"')
    refused = agent.ask("POST", "reload")
    assert refused.status != 200 and "${env.UNSET} is not set" in refused.text
    assert read(agent, "db")["data"] == before
    assert agent.edit("UNSET", "WHO").ask("POST", "reload").status == 200
    assert read(agent, "db")["data"] == before and leases(vault) == (1, 1, 0)


def test_only_the_block_that_takes_effect_needs_its_variables(agent):
    directory = agent.dir / "conf.d"
    directory.mkdir()
    agent.config_file.rename(directory / "20-main.hcl")
    agent.config_file = directory
    (directory / "10-other.json").write_text('{"vault": {"address": "${env.UNSET}"}}')
    assert agent.check(env=WHO).returncode == 0
    (directory / "10-other.json").rename(directory / "30-other.json")
    done = agent.check(env=WHO)
    assert done.returncode == 1 and "30-other.json:1: ${env.UNSET} is not set" in done.stdout


def test_labels_that_become_equal_are_refused(agent):
    agent.configure(LISTENER + SECRET + SECRET.replace('"db"', '"${env.NAME}"'))
    assert agent.check(env={**WHO, "NAME": "other"}).returncode == 0
    assert agent.run(env={**WHO, "NAME": "db"}) == 1 and 'duplicate secret or certificate name "db"' in agent.log(), agent.log()


def test_template_and_command_use_the_environment_themselves(agent):
    agent.configure(r'''template {
  destination = "@/${env.STAGE}"
  contents = "${env.UNSET} {{ env \"STAGE\" | regexReplaceAll \"(t)$\" \"${1}s\" }}"
  command = "echo ${STAGE} '${env.UNSET}' >@/command"
  on_change { exec = ["/bin/sh", "-c", "f=x; echo ${f} ${1} >@/hook", "sh", "${env.STAGE}"] }
}''').start({"STAGE": "test"})
    files = [agent.wait_file(name) for name in ("test", "command", "hook")]
    assert files == [["${env.UNSET} tests"], ["test ${env.UNSET}"], ["x test"]]


@needs_uts
@pytest.mark.parametrize(("name", "expected"), [
    ("Web_1.Example.ORG", '"kv/web_1.example.org/web_1"'), ("localhost2", '"kv/localhost2/localhost2"'), ("a" * 64, f'/{"a" * 64}"'),
    ("localhost", "${host.name} is localhost"), ("LocalHost.localdomain", "${host.short} is localhost"),
    *((name, "${host.name} needs a host name") for name in ("", "(none)", ".org", "a/b", "*", "caf\u00e9"))])
def test_host_name(agent, name, expected):
    def policy():
        return subprocess.run([*on_host(name), agent.program, "policy", "-config", agent.config_file], text=True, check=False,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={**os.environ, **WHO})

    assert policy().returncode == 0, "a configuration that does not use the name works on any host"
    agent.edit("database/creds/db", "kv/${host.name}/${host.short}")
    done = policy()
    assert expected in done.stdout and done.returncode == expected.startswith("$"), done.stdout


@pytest.mark.vault
def test_changed_role_acts_like_an_edit(stand):
    names = stand.provision().names
    stand.vault.write(f"{names.database_mount}/config/notes", {"allowed_roles": "*"})
    role = stand.vault.read(f"{names.database_mount}/roles/{names.database_role}")["data"]
    stand.vault.write(f"{names.database_mount}/roles/other", {key: role[key] for key in ("db_name", "creation_statements")})
    block = SECRET.replace('database/creds/db"', f'{names.database_mount}/creds/${{env.ROLE}}" grace = "1s"')
    agent = agent_on(stand).configure(LISTENER + block)
    policies = [agent.command("policy", f"-config={agent.config_file}", env={**WHO, "ROLE": name}).stdout
                for name in (names.database_role, "other")]
    stand.vault.write(f"sys/policies/acl/{names.policy}", {"policy": "".join(policies)})
    old = read(agent.start({**WHO, "ROLE": names.database_role}), "db")["data"]["username"]
    assert agent.stop() == 0 and stand.users() == {old}
    agent.start({**WHO, "ROLE": "other"})
    wait_until("a user of the new role", lambda: "-other-" in read(agent, "db")["data"]["username"])
    wait_until("the old role's user to be dropped", lambda: not stand.users())
    revocations.assert_user_was_revoked(stand.bao, old)
    assert agent.stop() == 0


@needs_uts
@pytest.mark.vault
def test_hosts_that_share_a_file_get_their_own_certificates(stand):
    def subject(agent):
        return subprocess.check_output(["openssl", "x509", "-noout", "-subject", "-nameopt", "RFC2253"], text=True,
                                       input=read(agent, "tls")["data"]["certificate"]).strip()

    stand.provision().vault.write(stand.names.sign_path.replace("/sign/", "/roles/"),
                                  {"allowed_domains": ["example.org"], "allow_subdomains": True, "key_type": "any", "max_ttl": "1h"})
    one, two = agent_on(stand), agent_on(stand)
    one.configure(f'''listener "unix" {{ address = "${{env.RUNTIME_DIRECTORY}}/agent.sock" }}
certificate "tls" {{
  path = "{stand.names.sign_path}"
  common_name = "${{host.short}}.example.org"
  allow {{ user = "@UID" }}
}}''', state_dir=False)
    two.config_file = one.config_file
    for agent, name in ((one, "Web1.lan"), (two, "web2")):
        agent.before, agent.env = on_host(name), {"RUNTIME_DIRECTORY": agent.run_dir}
        agent.start()
    assert [subject(one), subject(two)] == ["subject=CN=web1.example.org", "subject=CN=web2.example.org"]

    # A renamed host keeps its name through a reload, even for a new certificate, and gets the new name at a restart.
    version = one.versions()["tls"]
    rename_host(one, "web3")
    assert one.ask("POST", "reload").status == 200 and one.ask("POST", "rotate/tls").status == 202
    wait_until("a new certificate", lambda: one.versions()["tls"] > version)
    assert subject(one) == "subject=CN=web1.example.org"
    assert one.stop() == 0
    one.before = on_host("web3")
    one.start()
    wait_until("a certificate with the new name", lambda: subject(one) == "subject=CN=web3.example.org")
    assert [one.stop(), two.stop()] == [0, 0]
