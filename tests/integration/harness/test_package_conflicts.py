"""No target removes a package or repoints MySQL's my.cnf. apt's real solver runs in simulation, on a private package database."""

import re
import subprocess
from pathlib import Path

import pytest

from servers import TOP, bao_program

# Every requested package exists, and these have the conflicts of Debian 12. The file `changes` gets what a real run would have done.
APT_GET = r"""
[ "$1" = install ] || exit 0
for word in mariadb-common "$@"; do
    case $word in -* | install) continue ;; esac
    printf 'Package: %s\nVersion: 1\nArchitecture: all\nFilename: x.deb\nSize: 1\n' "$word"
    case $word in
    mariadb-server-core) echo 'Conflicts: mysql-server-core' ;;
    mariadb-client-core) echo 'Conflicts: mysql-client-core' ;;
    default-libmysqlclient-dev) printf 'Conflicts: libmysqlclient-dev\nDepends: mariadb-common\n' ;;
    libcurl4-openssl-dev) echo 'Conflicts: libcurl4-gnutls-dev' ;;
    esac
    echo
done >"$HOME/Packages"
case $* in *--simulate*) ;; *) exec >>"$HOME/changes" ;; esac
exec /usr/bin/apt-get --simulate --with-source "$HOME/Packages" "$@"
"""
ALTERNATIVES = 'exec /usr/bin/update-alternatives --altdir "$HOME/links" --admindir "$HOME/alternatives" --log /dev/null "$@"'
MYSQL = ["mysql-server-core", "mysql-client-core", "libmysqlclient-dev"]


@pytest.fixture
def prepare_demo(tmp_path):
    for directory in ("bin", "etc/apt/apt.conf.d", "etc/apt/sources.list.d", "etc/apt/preferences.d",
                      "var/lib/apt/lists", "var/cache/apt", "links", "alternatives"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "apt.conf").write_text(f'Dir "{tmp_path}/"; Dir::State::status "{tmp_path}/status";')
    (tmp_path / "changes").touch()

    def run(installed, *settings, uid=0, target="deps-demo"):
        for name, text in {"apt-get": APT_GET, "id": f"echo {uid}", "flock": "", "mysql": "", "mysqld": "echo mysqld Ver 8.4",
                           "update-alternatives": ALTERNATIVES}.items():
            (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / "bin" / name).chmod(0o755)
        (tmp_path / "status").write_text(
            "".join(f"Package: {name}\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n\n" for name in installed))
        env = {"PATH": f"{tmp_path}/bin:/usr/bin:/bin", "HOME": tmp_path, "APT_CONFIG": tmp_path / "apt.conf",
               "DPKG_ADMINDIR": tmp_path, "VAULT": bao_program()}
        result = subprocess.run(["make", target, *settings], cwd=TOP, env=env, capture_output=True, text=True, check=False)
        changes = (tmp_path / "changes").read_text()
        assert "Remv" not in changes
        return result, changes
    return run


def test_fresh_host_installs_unattended(prepare_demo):
    result, changes = prepare_demo([])
    assert result.returncode == 0 and "Inst mariadb-server-core" in changes, result.stderr


def test_printed_command_cannot_remove_a_package(prepare_demo):
    result, changes = prepare_demo([], uid=1000)
    assert "sudo apt-get install -y --no-remove " in result.stderr and not changes


@pytest.mark.parametrize("python", ["/usr/bin/python3", "/nonexistent/python3"])
def test_make_test_prints_one_command_for_all_packages(prepare_demo, python):
    result, changes = prepare_demo([], f"PYTHON={python}", uid=1000, target="test")
    (command,) = re.findall(r"please run: (.*)", result.stderr)
    assert {"python3", "gcc", "mariadb-server-core", "python3-pytest"} <= set(command.split())
    assert result.returncode != 0 and not changes and not result.stdout


@pytest.mark.parametrize("uid", [0, 1000])
@pytest.mark.parametrize("target", ["demo", "test"])
def test_old_python_is_refused_before_any_installation(prepare_demo, tmp_path, uid, target):
    python = tmp_path / "python3"
    python.write_text("#!/usr/bin/python3\nimport sys\nsys.version_info = (3, 10, 12)\n"
                      "exec(sys.argv[2]) if sys.argv[1] == '-c' else print('Python 3.10.12')")
    python.chmod(0o755)
    result, changes = prepare_demo([], f"PYTHON={python}", uid=uid, target=target)
    assert result.returncode != 0 and not changes
    assert f"needs Python 3.11 or later, but {python} is Python 3.10.12" in result.stderr and "make up" in result.stderr
    assert re.search(r"docker run .*", result.stderr)[0] in Path(TOP, "README.md").read_text()


@pytest.mark.parametrize("uid", [0, 1000])
@pytest.mark.parametrize(("installed", "advice"), [
    (MYSQL, "make demo DB=/usr/sbin/mysqld"), (["mysql-client-core"], "make demo DB=mysql"), (["libcurl4-gnutls-dev"], "make up")])
def test_conflict_names_the_package_and_a_way_forward(prepare_demo, uid, installed, advice):
    result, changes = prepare_demo(installed, uid=uid)
    assert result.returncode != 0 and "Inst " not in changes
    assert installed[0] in result.stderr and advice in result.stderr


def test_demo_on_the_installed_mysql_needs_no_conflicting_package(prepare_demo, tmp_path):
    result, changes = prepare_demo(MYSQL, f"DB={tmp_path}/bin/mysqld")
    assert result.returncode == 0 and "Inst gcc" in changes, result.stderr


def alternatives(home, *words):
    subprocess.run(["sh", "-c", ALTERNATIVES, "-", *words], env={"HOME": home}, check=True, capture_output=True)


def offer_my_cnf(home, name, priority):
    (home / name).touch()
    alternatives(home, "--install", home / "my.cnf", "my.cnf", home / name, str(priority))


@pytest.mark.parametrize("uid", [0, 1000])
def test_mysqls_my_cnf_stops_the_installation_until_the_printed_command_is_run(prepare_demo, tmp_path, uid):
    offer_my_cnf(tmp_path, "mysql.cnf", 200)
    result, changes = prepare_demo([], uid=uid, target="deps-build")
    assert result.returncode != 0 and not changes and "sudo apt-get" not in result.stderr
    alternatives(tmp_path, *re.search(r"sudo update-alternatives (.*)", result.stderr)[1].split())
    result, changes = prepare_demo([], target="deps-build")
    assert result.returncode == 0 and "Inst mariadb-common" in changes, result.stderr


def test_mysqls_own_library_needs_no_mariadb_common(prepare_demo, tmp_path):
    offer_my_cnf(tmp_path, "mysql.cnf", 200)
    result, changes = prepare_demo(MYSQL, target="deps-build")
    assert result.returncode == 0 and "Inst gcc" in changes and "mariadb-common" not in changes, result.stderr


@pytest.mark.parametrize(("name", "priority"), [("my.cnf.fallback", 100), ("mariadb.cnf", 200), ("site.cnf", 900)])
def test_my_cnf_that_is_not_at_risk_allows_the_installation(prepare_demo, tmp_path, name, priority):
    offer_my_cnf(tmp_path, name, priority)
    result, changes = prepare_demo([], target="deps-build")
    assert result.returncode == 0 and "Inst mariadb-common" in changes, result.stderr


def test_administrators_own_my_cnf_allows_the_installation(prepare_demo, tmp_path):
    offer_my_cnf(tmp_path, "mysql.cnf", 200)
    (tmp_path / "my.cnf").unlink()
    (tmp_path / "my.cnf").write_text("[mysqld]\n")
    result, changes = prepare_demo([], target="deps-build")
    assert result.returncode == 0 and "Inst mariadb-common" in changes, result.stderr


def test_conflict_is_reported_before_my_cnf(prepare_demo, tmp_path):
    offer_my_cnf(tmp_path, "mysql.cnf", 200)
    result, changes = prepare_demo(["mysql-server-core"])
    assert not changes and "make demo DB=/usr/sbin/mysqld" in result.stderr
