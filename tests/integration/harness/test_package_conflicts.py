"""No target removes a package. apt's real solver runs in simulation, on a private package database."""

import subprocess

import pytest

from servers import TOP, bao_program

# Every requested package exists, and these have the conflicts of Debian 12. The file `changes` gets what a real run would have done.
APT_GET = r"""
[ "$1" = install ] || exit 0
for word; do
    case $word in -* | install) continue ;; esac
    printf 'Package: %s\nVersion: 1\nArchitecture: all\nFilename: x.deb\nSize: 1\n' "$word"
    case $word in
    mariadb-server-core) echo 'Conflicts: mysql-server-core' ;;
    mariadb-client-core) echo 'Conflicts: mysql-client-core' ;;
    default-libmysqlclient-dev) echo 'Conflicts: libmysqlclient-dev' ;;
    libcurl4-openssl-dev) echo 'Conflicts: libcurl4-gnutls-dev' ;;
    esac
    echo
done >"$HOME/Packages"
case $* in *--simulate*) ;; *) exec >>"$HOME/changes" ;; esac
exec /usr/bin/apt-get --simulate --with-source "$HOME/Packages" "$@"
"""
MYSQL = ["mysql-server-core", "mysql-client-core", "libmysqlclient-dev"]


@pytest.fixture
def prepare_demo(tmp_path):
    for directory in ("bin", "etc/apt/apt.conf.d", "etc/apt/sources.list.d", "etc/apt/preferences.d",
                      "var/lib/apt/lists", "var/cache/apt"):
        (tmp_path / directory).mkdir(parents=True)
    (tmp_path / "apt.conf").write_text(f'Dir "{tmp_path}/"; Dir::State::status "{tmp_path}/status";')
    (tmp_path / "changes").touch()

    def run(installed, *settings, uid=0):
        for name, text in {"apt-get": APT_GET, "id": f"echo {uid}", "flock": "", "mysql": "", "mysqld": "echo mysqld Ver 8.4"}.items():
            (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / "bin" / name).chmod(0o755)
        (tmp_path / "status").write_text(
            "".join(f"Package: {name}\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n\n" for name in installed))
        env = {"PATH": f"{tmp_path}/bin:/usr/bin:/bin", "HOME": tmp_path, "APT_CONFIG": tmp_path / "apt.conf",
               "DPKG_ADMINDIR": tmp_path, "VAULT": bao_program()}
        result = subprocess.run(["make", "deps-demo", *settings], cwd=TOP, env=env, capture_output=True, text=True, check=False)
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
