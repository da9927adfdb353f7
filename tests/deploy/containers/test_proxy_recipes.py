"""The two Compose recipes of docs/PROXY.md, with the bao command as the application.

A second Compose file adds what the page leaves to the reader: the application's image and a server.
"""

import re
from pathlib import Path

import pytest
import yaml

from box import TOP, run, wait_until
from compose_stack import Stack

SECTION = re.search(r"^### Two Compose containers\n(.*?)^#{2,3} ", Path(TOP, "docs/PROXY.md").read_text(), re.M | re.S)[1]
SHARED_SOCKET, SHARED_NETWORK = re.findall(r"^```yaml\n(.*?)^```", SECTION, re.M | re.S)
AGENT_UID = 64013


def quoted(start):
    """Return the setting that the section's text quotes."""
    return re.search(rf"`({start} [^`]+)`", SECTION)[1]


def agent_config(listener):
    return f"""
        vault {{ address = "https://vault:8200"  ca_cert = "/etc/leasekeeper/vault-ca.pem"  tls_server_name = "localhost" }}
        auto_auth {{ method "token_file" {{ config {{ token_file_path = "/etc/leasekeeper/token" }} }} }}
        {listener}
        proxy "app" {{
          {quoted("allow")}
          path "secret/data/app" {{ capabilities = ["read", "create", "update"] }}
        }}"""


class Project(Stack):
    def __init__(self, directory, images):
        super().__init__("proxy-recipe")
        self.directory, self.config = directory, directory / "agent"
        self.config.mkdir()
        self.config.chmod(0o755)
        services = {
            "vault": {"image": images["vault"], "entrypoint": [
                "bao", "server", "-dev-tls", "-dev-tls-cert-dir=/tmp", "-dev-listen-address=0.0.0.0:8200", "-dev-no-store-token",
                "-dev-root-token-id=root"], "environment": {"VAULT_CACERT": "/tmp/vault-ca.pem", "VAULT_TOKEN": "root"}},
            "app": {"image": images["vault"], "entrypoint": ["sleep", "1800"], "stop_signal": "SIGKILL"}}
        (directory / "test.yaml").write_text(yaml.safe_dump({"services": services, "networks": {"default": {"internal": True}}}))

    def compose(self, *words):
        program = ["docker", "compose"] if self.has_compose_two else ["docker-compose"]
        return run(*program, "-f", "recipe.yaml", "-f", "test.yaml", *words, cwd=self.directory, env=self.env)

    def put(self, name, text):
        (self.config / name).write_text(text)
        run("chown", str(AGENT_UID), str(self.config / name))
        (self.config / name).chmod(0o600)

    def start(self, recipe, listener):
        (self.directory / "recipe.yaml").write_text(recipe)
        self.compose("up", "-d", "vault")
        wait_until("the KV engine", lambda: self.try_exec("vault", "bao", "kv", "put", "secret/app", "key=first").returncode == 0)
        self.put("vault-ca.pem", self.exec("vault", "cat", "/tmp/vault-ca.pem"))
        self.put("agent.hcl", agent_config(listener))
        policy = self.compose("run", "--rm", "-T", "--entrypoint=leasekeeperd", "agent",
                              "policy", "-config=/etc/leasekeeper/agent.hcl")
        run("docker", "exec", "-i", self.name("vault"), "bao", "policy", "write", "agent", "-", input=policy)
        self.put("token", self.exec("vault", "bao", "token", "create", "-policy=agent", "-ttl=1h", "-field=token"))
        self.compose("up", "-d")
        self.wait_for_start(1)

    def wait_for_start(self, number):
        wait_until("the agent to be ready", lambda: self.log("agent").count("ready: ") == number)

    def read(self, service="app", user=None):
        done = self.try_exec(service, "bao", "kv", "get", "-field=key", "secret/app", user=user)
        return done.stderr if done.returncode else done.stdout.strip()

    def check_access_and_restart_agent(self):
        assert self.read() == "first"
        self.exec("app", "bao", "kv", "put", "secret/app", "key=second")
        assert self.read("vault") == "second"
        assert "Code: 403" in self.read(user="1001")
        # Compose would restart the containers that depend on the agent too, but a restart policy does not.
        run("docker", "restart", self.name("agent"))
        self.wait_for_start(2)


@pytest.fixture
def project(tmp_path, images):
    project = Project(tmp_path, images)
    yield project
    print(project.tails())
    project.compose("down", "--volumes")


def test_shared_socket_survives_a_restart_of_the_agent(project):
    project.start(SHARED_SOCKET, f'listener "unix" {{ {quoted("address")}  {quoted("socket_mode")}  {quoted("role")} }}')
    assert project.try_exec("app", "ls", "-A", "/run/leasekeeper", user="0").stdout == "agent.sock\n"
    assert project.exec("agent", "sh", "-c", "ls /run/leasekeeper/state*/tokens.json")
    project.check_access_and_restart_agent()
    assert project.read() == "second"


def test_shared_network_needs_the_application_restarted_with_the_agent(project):
    project.start(SHARED_NETWORK, 'listener "tcp" { address = "127.0.0.1:8100" }')
    project.check_access_and_restart_agent()
    assert "connection refused" in project.read()
    project.compose("restart", "app")
    assert project.read() == "second"
