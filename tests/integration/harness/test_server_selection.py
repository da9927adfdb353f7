"""VAULT, BAO and DB select the servers; the make targets and provision.py work with the selection."""

import json
import os
import re
import subprocess
import sys

import pytest

from daemons import policy_text
from servers import TOP, bao_program, write_private

import configs

PLAIN_ENV = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}


def run(*command, cwd=TOP, **env):
    return subprocess.run(command, cwd=cwd, env={**PLAIN_ENV, **env}, capture_output=True, text=True, check=False, timeout=120)


def check_selection(**env):
    return run(sys.executable, "-B", "compose/local/programs.py", **{"BAO": bao_program(), **env})


@pytest.mark.parametrize(("variable", "value", "message"), [
    ("VAULT", "valut", "VAULT=valut is not a program"),
    ("VAULT", "/bin/true", "neither HashiCorp Vault nor OpenBao"),
    ("BAO", "/nonexistent", "BAO=/nonexistent is not a program"),
    ("DB", "postgres", "DB=postgres is not a program"),
    ("DB", "/usr/sbin/mariadbd", "is not Oracle's MySQL server"),
])
def test_wrong_selection_is_reported_in_one_line(variable, value, message):
    result = check_selection(**{variable: value})
    assert result.returncode == 1
    assert message in result.stderr and result.stderr.count("\n") == 1


@pytest.mark.vault
@pytest.mark.parametrize("variable", ["VAULT", "BAO"])
def test_either_variable_takes_a_program_or_its_prefix(variable, tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin" / "vault").symlink_to(bao_program())
    for path in (tmp_path, tmp_path / "bin" / "vault"):
        result = check_selection(**{variable: str(path)})
        assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(("variable", "value"), [("VAULT", "vault"), ("DB", "mysql")])
@pytest.mark.quick
def test_missing_micromamba_is_explained(variable, value, tmp_path):
    """In an empty tree, where no pinned build is installed, and with a PATH that holds only what the script needs."""
    for directory in ("tests", "tests/lib", "systemd", "bin"):
        (tmp_path / directory).mkdir()
    (tmp_path / "tests" / "lib" / "deps.sh").symlink_to(os.path.join(TOP, "tests", "lib", "deps.sh"))
    (tmp_path / "systemd" / "build-deps.sh").symlink_to("/bin/true")
    for program in ("cat", "dirname"):
        (tmp_path / "bin" / program).symlink_to(f"/usr/bin/{program}")
    result = run("tests/lib/deps.sh", "demo", cwd=tmp_path, PATH=str(tmp_path / "bin"), BAO=bao_program(), **{variable: value})
    assert result.returncode == 1
    assert "Install micromamba" in result.stderr and f"{variable}=PATH" in result.stderr


def test_dry_run_of_the_demo_starts_nothing():
    """The demo would reject this port if it ran."""
    result = run("make", "-n", "demo", DEMO_PORT="invalid")
    assert (result.returncode, result.stderr) == (0, "")
    assert "compose/local/demo.py" in result.stdout


def test_help_names_every_target():
    declared = re.findall(r"^\.PHONY:(.*)", run("make", "-pn", "help").stdout, re.M)
    internal = {"binaries", "browser", "deps-demo", "fuzz-targets", "lint-flags", "sanitized-example", "static-bin", "test-programs"}
    targets = set(" ".join(declared).split()) - internal
    assert "demo" in targets
    assert not targets - set(re.findall(r"[\w-]+", run("make", "help").stdout))


@pytest.mark.mysql
@pytest.mark.quick
def test_provision_script_detects_the_database(stand, tmp_path):
    database, names = stand.mariadb, stand.names
    write_private(tmp_path / "policy.hcl", policy_text(names))
    result = run(sys.executable, "-B", "compose/vault/provision.py", "--address", stand.bao.address, "--ca-cert", stand.bao.ca_file,
                 "--token-file", os.path.join(stand.bao.keys, "root-token"), "--prefix", names.prefix,
                 "--connection", database.connection, "--dbinfo", json.dumps(stand.dbinfo()), "--schema", "app/schema.sql",
                 "--policy", tmp_path / "policy.hcl",
                 "--sql-command", f"{database.client_program} --defaults-file={database.client_config}")
    assert result.returncode == 0, result.stderr
    lease = stand.vault.read(names.creds_path)
    find_user = f"SELECT 1 FROM mysql.user WHERE User = '{lease['data']['username']}'"
    assert database.sql(find_user)
    stand.vault.write("sys/leases/revoke", {"lease_id": lease["lease_id"], "sync": True})
    assert not database.sql(find_user)


def test_reference_agent_gets_no_cloud_login_and_no_default_address():
    safe = [name for name in configs.names() if configs.is_safe_to_start(name)]
    assert "login-aws.hcl" not in safe and "login-type-as-key.hcl" in safe
    for name in safe:
        text = "".join(configs.confined(name, "/scratch", "http://127.0.0.1:1").values())
        assert set(re.findall(r'"(https?://[^"]*)"', text)) == {"http://127.0.0.1:1"}, name
