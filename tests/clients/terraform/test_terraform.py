"""The Terraform recipe of docs/PROXY.md, with OpenTofu and HashiCorp's Vault provider."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from daemons import base_env
from proxy_support import start
from servers import TOP, free_port

PINS = "opentofu=1.11.5 terraform-provider-vault=5.9.0"
RECIPE = re.search(r"^### Terraform\n.*?^```hcl\n(.*?)^```", Path(TOP, "docs/PROXY.md").read_text(), re.M | re.S)[1]
PROVIDERS = 'terraform {\n required_providers {\n vault = { source = "registry.terraform.io/hashicorp/vault" }\n }\n}\n'
RULES = """
    path "{kv1}/billing" {{ capabilities = ["read", "create", "update", "delete"] }}
    path "{kv2}/data/billing" {{ capabilities = ["read", "create", "update", "delete"] }}
    path "{kv2}/metadata/billing" {{ capabilities = ["read", "update"] }}
    path "{transit}/encrypt/billing" {{ capabilities = ["update"] }}
    path "{creds}" {{ capabilities = ["read"] }}"""


@pytest.fixture(scope="session")
def installation():
    prefix = Path(TOP, "build/opentofu")
    pin = prefix / ".pin"
    if not pin.exists() or pin.read_text() != PINS:
        assert shutil.which("micromamba"), f"micromamba is not in PATH; install it to get {PINS}"
        shutil.rmtree(prefix, ignore_errors=True)
        subprocess.run(["micromamba", "create", "--quiet", "--yes", "--root-prefix", f"{TOP}/build/conda", "--prefix", prefix,
                        "--override-channels", "--channel", "conda-forge", *PINS.split()], check=True)
        pin.write_text(PINS)
    return prefix


class Tofu:
    """A working directory of the user whom the proxy admits. With -plugin-dir, OpenTofu contacts no registry."""

    def __init__(self, stand, installation):
        self.stand, self.uid, address = stand, stand.ids.stranger, f"127.0.0.1:{free_port()}"
        start(stand, RULES, f'listener "tcp" {{ address = "{address}" }}')
        self.prefix = stand.scratch.installation(installation, self.uid)
        self.home = Path(stand.scratch.folder(f"{stand.tag}-tofu", self.uid, 0o700))
        assert "http://127.0.0.1:8100" in RECIPE
        self.recipe = RECIPE.replace("127.0.0.1:8100", address)
        self.write("")
        self.run("init", f"-plugin-dir={self.prefix}/plugins")

    def write(self, blocks):
        (self.home / "main.tf").write_text(PROVIDERS + self.recipe + blocks)
        (self.home / "main.tf").chmod(0o644)

    def run(self, command, *words, status=0):
        done = subprocess.run([*self.stand.ids.prefix(self.uid), f"{self.prefix}/bin/tofu", command, "-no-color", *words],
                              env={**base_env(), "HOME": str(self.home), "CHECKPOINT_DISABLE": "1", "TF_INPUT": "0"},
                              cwd=self.home, capture_output=True, text=True, check=False, timeout=120)
        assert done.returncode == status, done.stdout + done.stderr
        return " ".join(done.stderr.split()) if status else done.stdout

    def apply(self, blocks, status=0):
        self.write(blocks)
        return self.run("apply", "-auto-approve", status=status)


@pytest.fixture
def tofu(stand, installation):
    return Tofu(stand, installation)


def block(header, **arguments):
    return header + " {\n" + "".join(f"  {key} = {json.dumps(value)}\n" for key, value in arguments.items()) + "}\n"


def test_resources_are_created_updated_and_destroyed(stand, tofu):
    kv1, kv2 = stand.names.kv1_mount, stand.names.kv2_mount
    for data in ({"key": "first"}, {"key": "second"}):
        tofu.apply(block('resource "vault_generic_secret" "it"', path=f"{kv1}/billing", data_json=json.dumps(data))
                   + block('resource "vault_kv_secret_v2" "it"', mount=kv2, name="billing", data_json=json.dumps(data)))
        assert stand.vault.read(f"{kv1}/billing")["data"] == stand.vault.read(f"{kv2}/data/billing")["data"]["data"] == data
    tofu.run("plan", "-detailed-exitcode")
    stand.vault.call("DELETE", f"{kv1}/billing")
    assert "1 added, 0 changed" in tofu.run("apply", "-auto-approve")
    tofu.run("destroy", "-auto-approve")
    assert [stand.vault.raw("GET", path)[0] for path in (f"{kv1}/billing", f"{kv2}/data/billing")] == [404, 404]


def test_data_sources_read_kv_transit_and_a_lease(stand, tofu):
    stand.vault.write(f"{stand.names.kv2_mount}/data/billing", {"data": {"key": "value"}})
    tofu.apply(block('data "vault_kv_secret_v2" "it"', mount=stand.names.kv2_mount, name="billing")
               + block('data "vault_transit_encrypt" "it"', backend=stand.transit, key="billing", plaintext="hello")
               + block('data "vault_generic_secret" "it"', path=stand.names.creds_path))
    state = {each["type"]: each["values"] for each in json.loads(tofu.run("show", "-json"))["values"]["root_module"]["resources"]}
    assert state["vault_kv_secret_v2"]["data"] == {"key": "value"}
    assert state["vault_generic_secret"]["data"]["username"] in stand.users()
    decrypted = stand.vault.write(f"{stand.transit}/decrypt/billing", {"ciphertext": state["vault_transit_encrypt"]["ciphertext"]})
    assert decrypted["data"]["plaintext"] == "aGVsbG8="


def test_mounts_policies_and_logins_cannot_be_managed(tofu):
    errors = tofu.apply(block('resource "vault_mount" "it"', path="new", type="kv")
                        + block('resource "vault_policy" "it"', name="new", policy='path "new" { capabilities = ["read"] }')
                        + block('resource "vault_auth_backend" "it"', type="userpass"), status=1)
    assert errors.count("Code: 403") == 3, errors


def test_provider_needs_skip_child_token(stand, tofu):
    tofu.recipe = re.sub(r"skip_child_token.*", "", tofu.recipe)
    errors = tofu.apply(block('data "vault_generic_secret" "it"', path=stand.names.creds_path), status=1)
    assert "auth/token/create" in errors and "Code: 403" in errors, errors
