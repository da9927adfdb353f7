"""The sidecar's procedures in docs/CONTAINERS.md, on both sites, and after Vault has refused a command.

The agent runs without a container here. tests/deploy/containers runs the same commands with Docker.
"""

import json
import pathlib
import re

import pytest

from manual import blocks_in, code_of, replace_all, section_of
from plain_shell import commands_of, failures
from servers import TOP
from sites import APPROLE_SITES, bystanders, follow, host, hosts, on_sites, prefix, refuse, site  # noqa: F401

pytestmark = [pytest.mark.vault, pytest.mark.slow]
PAGE = "docs/CONTAINERS.md"
WITHOUT_DOCKER = {"docker compose exec -T agent ": "", "docker compose run --rm -T agent ": "leasekeeperd "}


def blocks(heading):
    """The site has its mounts already."""
    text = re.sub(r".*# unless it is enabled\n", "", section_of(PAGE, heading))
    return blocks_in(replace_all(text, WITHOUT_DOCKER))


@pytest.fixture(autouse=True)
def json_format(host, monkeypatch):  # noqa: F811
    monkeypatch.setitem(host.reader.env, "VAULT_FORMAT", "json")


@pytest.fixture
def empty(host):  # noqa: F811
    """The host, without anything that the page creates."""
    config = host.config.read_text()
    yield host
    host.config.write_text(config)
    host.reload()
    host.sh("vault lease revoke -sync -force -prefix database/creds/myapp\nvault delete database/static-roles/myapp-static\n"
            "vault delete database/config/myapp")
    host.database.sql("DROP DATABASE IF EXISTS myapp; DROP DATABASE IF EXISTS vault_admin; DROP USER IF EXISTS myapp, vault_myapp")


def serve(host, path):  # noqa: F811
    """Make the agent serve this path as `sidecar`, because the site has a secret `db` of its own."""
    host.add(f'secret "sidecar" {{ path = "{path}"  grace = "1s"  mint_burst = 10  allow {{ user = "myapp" }} }}\n')
    host.reload()
    host.sh("leasekeeper wait sidecar")


def for_sidecar(script):
    return re.sub(r" db\b", " sidecar", script)


def test_the_database_role_after_a_refusal_and_a_second_run(empty, bystanders):  # noqa: F811
    (create,), (_, _, rotate) = blocks("The database role"), blocks("Creating the project")
    refuse(empty, create)
    empty.database.sql("DROP USER " + code_of(PAGE, "vault_myapp"))
    empty.sh(create)
    assert empty.run(create).returncode != 0  # The account keeps the password that Vault has.
    serve(empty, "database/creds/myapp")
    old = empty.get("sidecar")
    assert empty.accepts(old)
    empty.sh(for_sidecar(rotate))
    assert not empty.accepts(old) and empty.accepts(empty.get("sidecar"))
    bystanders.assert_untouched()


def test_a_static_role_replaces_the_dynamic_users(empty, follow, bystanders):  # noqa: F811
    create, rotate = blocks("A static role")
    empty.sh(*blocks("The database role"))
    dynamic = json.loads(empty.sh("vault read -format=json database/creds/myapp"))["data"]
    empty.sh(create)
    serve(empty, "database/static-creds/myapp-static")
    follow(code_of(PAGE, "vault lease revoke"))
    assert not empty.accepts(dynamic)

    old = empty.get("sidecar")
    follow(for_sidecar(rotate))
    assert not empty.accepts(old) and empty.accepts(empty.get("sidecar"))
    assert empty.accepts(empty.get("db"))
    bystanders.assert_untouched()


def test_a_static_role_does_not_take_over_an_existing_user_unasked(empty):
    (create, _), login = blocks("A static role"), {"username": "myapp", "password": "in-use"}
    empty.sh(*blocks("The database role"))
    refuse(empty, create)
    empty.database.sql(f"ALTER USER myapp IDENTIFIED BY '{login['password']}'")
    assert "CREATE USER" in empty.run(create).stderr and empty.accepts(login)
    empty.sh(create.splitlines()[-1])
    assert not empty.accepts(login)
    assert empty.accepts(json.loads(empty.sh("vault read -format=json database/static-creds/myapp-static"))["data"])


@on_sites(*APPROLE_SITES)
def test_the_projects_secret_id_is_neither_misplaced_nor_erased(host, bystanders):  # noqa: F811
    home, (_, authorize) = host.reader.home, commands_of(blocks("Creating the project")[0])
    (home / "sidecar.hcl").write_text(host.translate(pathlib.Path(TOP, "compose/sidecar/agent/agent.hcl").read_text()))
    authorize = "export APP_GID=0 VAULT_ADDR\n" + authorize.replace("/etc/leasekeeper/agent.hcl", "~/sidecar.hcl")

    (home / "agent").mkdir()  # The clone has such a directory too.
    assert failures(host.run(authorize).stderr) and not list((home / "agent").iterdir())

    def log_in():
        files = {name: (home / "myapp/agent" / name.replace("_", "-")).read_text() for name in ("role_id", "secret_id")}
        return host.vault.write(f"auth/{host.login_mount}/login", files)["auth"]["client_token"]

    (home / "myapp/agent").mkdir(parents=True)
    refuse(host, authorize)
    host.sh(authorize)
    assert log_in()
    refuse(host, authorize)
    request = {"token": log_in(), "paths": [f"{host.database_mount}/creds/myapp"]}
    assert host.vault.write("sys/capabilities", request)["data"]["capabilities"] == ["read"]
    bystanders.assert_untouched()
