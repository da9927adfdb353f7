"""VAULT, BAO and DB select the servers; the make targets and provision.py work with the selection."""

import json
import os
import re
import shutil
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from daemons import bin_dir, policy_text
from servers import TOP, Scratch, bao_program, write_private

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
    for directory in ("tests", "tests/lib", "tests/lib/install", "systemd", "bin"):
        (tmp_path / directory).mkdir()
    (tmp_path / "tests" / "lib" / "install" / "deps.sh").symlink_to(os.path.join(TOP, "tests", "lib", "install", "deps.sh"))
    (tmp_path / "systemd" / "build-deps.sh").symlink_to("/bin/true")
    for program in ("cat", "dirname"):
        (tmp_path / "bin" / program).symlink_to(f"/usr/bin/{program}")
    result = run("tests/lib/install/deps.sh", "demo", cwd=tmp_path, PATH=str(tmp_path / "bin"), BAO=bao_program(), **{variable: value})
    assert result.returncode == 1
    assert "Install micromamba" in result.stderr and f"{variable}=PATH" in result.stderr


def script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


@pytest.fixture
def tree(tmp_path):
    """A tree in which the wheel is already installed, and whose bin/ holds only what deps.sh needs."""
    for directory in ("tests/lib/install", "systemd", "bin", "compose/local", "build/openbao"):
        (tmp_path / directory).mkdir(parents=True)
    for name in ("tests/lib/install/deps.sh", "tests/requirements.txt", "compose/local/programs.py"):
        shutil.copy(os.path.join(TOP, name), tmp_path / name)
    (tmp_path / "systemd/build-deps.sh").symlink_to("/bin/true")
    for program in ("cat", "cut", "dirname", "ln", "mkdir", "rm", "sha256sum"):
        (tmp_path / "bin" / program).symlink_to(f"/usr/bin/{program}")
    (tmp_path / "build/openbao/.pin").write_text(run("sha256sum", "tests/requirements.txt").stdout[:64])
    (tmp_path / "build/bao").symlink_to(bao_program())
    return tmp_path


def choose(tree, target="demo", **env):
    """Return the server that the make target would get, and what the user is told."""
    result = run("tests/lib/install/deps.sh", target, "choose", cwd=tree, PATH=str(tree / "bin"), **env)
    assert result.returncode == 0, result.stderr
    link = tree / f"build/{target}-server"
    return str(link.readlink().relative_to(tree)) if link.exists() else None, result.stdout


def test_the_demo_takes_the_wheel_last_and_says_so(tree):
    assert choose(tree, VAULT="openbao") == (None, "")
    (tree / "bin/vault").symlink_to(os.path.join(bin_dir(), "leasekeeperd"))
    shutil.copy(os.path.join(bin_dir(), "leasekeeperd"), tree / "bin/bao")
    server, told = choose(tree)
    assert server == "build/bao" and "a third party publishes" in told

    script(tree / "bin/micromamba", "exit 1")
    assert choose(tree)[0] == "build/bao"
    script(tree / "bin/micromamba", f"mkdir -p build/vault/bin && ln -s {bao_program()} build/vault/bin/vault")
    server, told = choose(tree)
    assert server == "build/vault/bin/vault" and "conda-forge" in told

    script(tree / "bin/bao", "echo OpenBao v2.3.1")
    assert choose(tree)[0] == "build/vault/bin/vault"
    (tree / "bin/vault").unlink()
    (tree / "bin/vault").symlink_to(bao_program())
    assert choose(tree)[0] == "bin/vault"


def test_make_test_takes_the_pinned_vault_or_announces_the_wheel(tree):
    for name in ("nginx", "stunnel4", "clients"):
        (tree / "build" / name).mkdir()
    shutil.copy(tree / "tests/requirements.txt", tree / "tests/requirements-clients.txt")
    shutil.copy(tree / "build/openbao/.pin", tree / "build/clients")
    (tree / "bin/vault").symlink_to(bao_program())
    assert choose(tree, "test", VAULT="openbao") == choose(tree, "test", BAO=bao_program()) == (None, "")
    assert choose(tree, "test")[0] == "build/bao"
    script(tree / "bin/micromamba", "exit 1")
    server, told = choose(tree, "test")
    assert server == "build/bao" and "a third party publishes" in told

    shutil.rmtree(tree / "build/openbao")
    script(tree / "bin/micromamba", f"mkdir -p build/vault/bin && ln -s {bao_program()} build/vault/bin/vault")
    assert choose(tree, "test")[0] == "build/vault/bin/vault"
    assert not (tree / "build/openbao").exists()


def test_unreadable_directory_in_path_is_passed_over(tmp_path):
    (tmp_path / "closed").mkdir(mode=0)
    script(tmp_path / "vault", "echo Vault v2.0.1")
    shutil.copy(os.path.join(TOP, "compose/local/programs.py"), tmp_path)
    unprivileged = ["/usr/bin/setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.geteuid() == 0 else []
    result = run(*unprivileged, sys.executable, "-B", tmp_path / "programs.py", "installed", PATH=f"{tmp_path}/closed:{tmp_path}")
    (tmp_path / "closed").rmdir()
    assert (result.stdout, result.stderr) == (f"{tmp_path}/vault\n", "")


@pytest.mark.root
def test_a_server_with_a_file_capability_runs_under_its_own_user():
    """HashiCorp's packages run `setcap cap_ipc_lock=+ep` on the program."""
    scratch = Scratch("leasekeeper-capability")
    try:
        with tempfile.TemporaryDirectory() as directory:
            os.chmod(directory, 0o755)
            program = shutil.copy("/bin/true", directory)
            os.setxattr(program, "security.capability", struct.pack("<5I", 0x02000001, 1 << 14, 0, 0, 0))
            uid = scratch.ids.openbao
            assert run(*scratch.ids.prefix(uid), program).returncode != 0
            assert run(*scratch.ids.prefix(uid), scratch.program(program, uid)).returncode == 0
    finally:
        scratch.remove()


@pytest.mark.parametrize("target", ["demo", "test"])
def test_without_apt_the_containers_are_suggested(tmp_path, target):
    for program in ("dirname", "id"):
        (tmp_path / program).symlink_to(f"/usr/bin/{program}")
    result = run("tests/lib/install/check-host.sh", target, sys.executable, PATH=str(tmp_path))
    assert result.returncode == 1
    assert re.search(r"docker run .*", result.stderr)[0] in Path(TOP, "README.md").read_text()
    assert "make up" in result.stderr and "apt-get install" not in result.stderr


def test_dry_run_of_the_demo_starts_nothing():
    """The demo would reject this port if it ran."""
    result = run("make", "-n", "demo", DEMO_PORT="invalid")
    assert (result.returncode, result.stderr) == (0, "")
    assert "compose/local/demo.py" in result.stdout


def test_help_names_every_target():
    declared = re.findall(r"^\.PHONY:(.*)", run("make", "-pn", "help").stdout, re.M)
    internal = {"binaries", "browser", "check-install-paths", "deps-demo", "fuzz-targets", "lint-flags", "sanitized-example",
                "static-bin", "test-programs"}
    targets = set(" ".join(declared).split()) - internal
    assert "demo" in targets
    text = run("make", "--no-print-directory", "help").stdout
    assert not targets - set(re.findall(r"[\w-]+", text))
    assert len(text.splitlines()) <= 50 and "tests/README.md" in text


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
