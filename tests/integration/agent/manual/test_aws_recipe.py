"""The recipe "AWS keys" of docs/RECIPES.md, with botocore and Vault's AWS secrets engine.

Everything here runs in a network namespace of its own, and every AWS endpoint is set to a stand-in on loopback.
"""

import contextlib
import json
import os
import shutil
import subprocess

import pytest

import programs
import provision
import servers
from cli import in_pipe
from daemons import Agent, base_env, bin_dir, policy_of, token_file
from aws import ACCOUNT, private_network
from aws_iam import FakeIam
from manual import code_of, replace_all
from recipes import section
from servers import wait_until

pytestmark = [pytest.mark.root, pytest.mark.vault,
              pytest.mark.skipif(not programs.is_vault(), reason="OpenBao has no AWS secrets engine"),
              pytest.mark.skipif(not shutil.which("jq"), reason="jq is not installed")]

NO_METADATA = {"AWS_EC2_METADATA_DISABLED": "true"}
# For each line of its input, it sends a request with the same client, and prints who AWS took it for, or the error.
PROGRAM = """
import sys, botocore.session
client = botocore.session.get_session().create_client("sts", "us-east-1", endpoint_url=sys.argv[1])
for _ in sys.stdin:
    try:
        print(client.get_caller_identity()["Arn"].split("/")[1], flush=True)
    except Exception as error:
        print(repr(error), flush=True)
"""


@pytest.fixture(scope="module")
def aws():
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(private_network())
        except PermissionError:
            pytest.skip("needs a network namespace of its own")
        yield stack.enter_context(contextlib.closing(FakeIam()))


@pytest.fixture(scope="module")
def server(aws, scratch):
    server, process = servers.OpenBao(scratch, "aws-engine"), servers.Process
    try:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(servers, "Process", lambda name, command, log, env: process(name, command, log, {**env, **NO_METADATA}))
            server.start()
        yield server
    finally:
        server.stop()


class Host:
    """An agent with the recipe's block, and a home directory with its script and profile."""

    def __init__(self, scratch, server, aws, cleanup, mount, role, settings):
        self.aws, self.cleanup, self.vault = aws, cleanup, server.vault()
        self.path = f"{mount}/creds/{role}"
        provision.mount(self.vault, mount, "aws")
        self.vault.write(f"{mount}/config/root", {
            "access_key": aws.administrator.id, "secret_key": aws.administrator.secret, "region": "us-east-1", "max_retries": 0,
            "iam_endpoint": f"{aws.url}/iam", "sts_endpoint": aws.url, "sts_region": "us-east-1"})
        self.vault.write(f"{mount}/roles/{role}", settings)
        token = self.vault.write("auth/token/create", {"policies": [role], "period": "1h"})["auth"]["client_token"]
        self.agent = agent = Agent(scratch, server.address, server.ca_file, login=token_file(token))
        block, script, profile = section("AWS keys")
        block = replace_all(block, {"aws/creds/myapp": self.path, '"myapp"': '"@UID"',
                                    '"15s"': '"1s"', '"2m"': '"3s"  mint_burst = 10'})
        agent.configure('listener "unix" { address = "@/agent.sock" }\n' + block)
        self.vault.write(f"sys/policies/acl/{role}", {"policy": policy_of(agent.config_file)})
        self.script = agent.dir / "aws-keys"
        self.script.write_text(script)
        (agent.dir / ".aws").mkdir()
        command = f"{script.splitlines()[0].removeprefix('#!')} {self.script}"  # The directory may be mounted noexec.
        (agent.dir / ".aws/config").write_text(profile.replace("/usr/local/bin/aws-keys", command))
        self.env = {**base_env(), **NO_METADATA, "PATH": f"{bin_dir()}:/usr/bin:/bin", "HOME": os.fspath(agent.dir),
                    "LEASEKEEPER_SOCKET": agent.socket}
        agent.start()

    def program(self, **env):
        """Start a program that keeps running, and return a function that makes it send a request."""
        process = self.cleanup.enter_context(subprocess.Popen(["/usr/bin/python3", "-c", PROGRAM, self.aws.url], env=self.env | env,
                                                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))

        def request():
            print(file=process.stdin, flush=True)
            return process.stdout.readline().strip()
        return request

    def keys(self):
        return self.aws.keys[self.agent.ask("GET", "secrets/aws").json()["data"]["access_key"]]

    def rotate(self):
        done = in_pipe(self.agent.socket, "rotate", "aws")
        assert done.returncode == 0, done.stdout + done.stderr


@pytest.fixture
def new_host(scratch, server, aws):
    with contextlib.ExitStack() as cleanup:
        yield lambda *site: Host(scratch, server, aws, cleanup, *site)


def test_a_running_program_follows_the_keys_of_an_iam_user(new_host, aws):
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
    host = new_host("aws", "myapp", {"credential_type": "iam_user", "policy_document": json.dumps(policy)})
    bystander, first = host.vault.read(host.path)["data"]["access_key"], host.keys()
    request = host.program()
    with_variables = host.program(AWS_ACCESS_KEY_ID=first.id, AWS_SECRET_ACCESS_KEY=first.secret)
    assert request() == with_variables() == first.principal

    for _ in range(2):
        old = host.keys()
        host.rotate()
        new = host.keys()

        def is_revoked(old=old, new=new):
            assert request() == new.principal != old.principal
            return old.id not in aws.keys
        wait_until("the old keys to be revoked", is_revoked, step=0.5)
        assert request() == new.principal
    assert "InvalidClientTokenId" in with_variables()
    assert bystander in aws.keys

    host.agent.stop()
    assert "CredentialRetrievalError" in (error := request()) and host.agent.socket in error
    host.agent.start()
    assert request() == new.principal


def test_the_keys_of_an_assumed_role_last_until_their_own_expiry(new_host):
    role = {"credential_type": "assumed_role", "role_arns": [f"arn:aws:iam::{ACCOUNT}:role/uploader"]}
    host = new_host("cloud/production", "shop-backend-uploads", role)
    assert host.program()() == "uploader"
    expiry = code_of("docs/RECIPES.md", "Expiration: ")
    host.script.write_text(host.script.read_text().replace("Expiration: (now + 60 | todate)", expiry))
    request, old = host.program(), host.keys()
    assert request() == "uploader"

    host.rotate()
    assert host.keys() != old and host.program()() == "uploader"
    host.agent.stop()
    assert request() == "uploader"  # It has cached the first keys, and does not need the agent.
