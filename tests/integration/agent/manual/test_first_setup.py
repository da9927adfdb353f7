"""The setup that Getting started leaves behind raises no alarm, and the recipes that build on it get their certificates."""

import pathlib
import re

import pytest

from manual import tutorial_steps
from recipes import block
from servers import TOP
from tutorial_reader import install_into, new_reader

pytestmark = pytest.mark.vault


@pytest.fixture(scope="module")
def reader(scratch, pair, tmp_path_factory):
    with new_reader(scratch, pair, install_into(tmp_path_factory.mktemp("prefix")), "manual-first") as reader:
        (reader.home / ".vault-token").write_text(reader.env.pop("VAULT_TOKEN"))
        reader.follow(tutorial_steps(pathlib.Path(TOP, "docs/GETTING-STARTED.md").read_text()))
        yield reader


@pytest.mark.parametrize("command", ["wait", "health -strict"])
def test_check_passes_silently(reader, command):
    done = reader.run(f"leasekeeper {command}")
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_certificate_causes_no_warning(reader):
    assert set(re.findall(r"^\S+ (\w+) +tls: ", reader.daemons["leasekeeperd"].log_text(), re.M)) == {"info"}


@pytest.mark.parametrize("recipe", ["nginx", "Mutual TLS"])
def test_role_accepts_the_certificate_of_a_recipe(reader, recipe):
    login = (reader.home / "etc/agent.hcl").read_text().partition("listener ")[0]
    certificate = reader.localize(re.search(r"^certificate .*", block(recipe, "hcl"), re.M | re.S)[0])
    (reader.home / "recipe.hcl").write_text(login + 'state_dir = "none"\n' + re.sub(r".*on_change.*", "", certificate))
    reader.follow([("leasekeeperd -config recipe.hcl -exit-after-auth", None)])
    assert "BEGIN CERTIFICATE" in pathlib.Path(re.search(r'file "(.*?)"', certificate)[1]).read_text()
