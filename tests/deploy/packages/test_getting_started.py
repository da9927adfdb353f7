"""The tutorials, followed as root on a machine that has systemd and an installation, but no checkout."""

import shlex
from pathlib import Path

import pytest

from box import INSTALL, TOP, derive_image, run
from manual import check_step, empty_servers, replace_all, tutorial_steps
from servers import free_port

DOC = "/usr/share/doc/leasekeeper"


@pytest.fixture
def image(image):
    """The usual image, with the programs that the page asks for."""
    return derive_image(image, f"apt-get update -qq; {INSTALL} curl default-mysql-client python3")


def follow(page, box, scratch, pair, name):
    with empty_servers(scratch, pair.mariadb, f"manual-{name}") as (server, variables, option_file):
        box.copy_in(server.program, "/usr/local/bin/vault")
        box.copy_in(server.ca_file, "/etc/vault-ca.pem")
        box.sh("cat >~/.my.cnf", option_file)
        token = variables.pop("VAULT_TOKEN")
        exports = "export " + shlex.join(f"{k}={v}" for k, v in {**variables, "VAULT_CACERT": "/etc/vault-ca.pem"}.items())
        box.sh(f"({exports}; vault login -no-print -)", token)
        for script, expected in tutorial_steps(page):
            done = box.try_sh(f"cd && timeout 120 bash -euo pipefail -c {shlex.quote(exports + ';' + script)}")
            check_step(script, expected, done)
            assert "(warning)" not in done.stderr, f"{script}\n{done.stderr}"


@pytest.mark.parametrize("way", ["deb", *(pytest.param(way, marks=pytest.mark.nightly) for way in ("tarball", "rpm", "source"))])
def test_getting_started_works_after_each_way_of_installing(own_box, debs, scratch, pair, tmp_path, way):
    box = own_box.box
    if way == "deb":
        box.install([debs.agent])
    elif way == "source":
        run("make", "-C", TOP, "install-agent", f"DESTDIR={tmp_path}")
        run("tar", "-C", str(tmp_path), "-cf", f"{tmp_path}/files.tar", "usr/local")
        box.copy_in(tmp_path / "files.tar", "/var/tmp/agent")
        box.sh("tar -C / -xf /var/tmp/agent && systemd-sysusers && systemd-tmpfiles --create && systemctl daemon-reload")
    else:
        run("make", "-C", TOP, "-j2", "rpm", "ARCH=amd64")
        box.copy_in(max(Path(TOP, "build/static/amd64").glob("*.rpm" if way == "rpm" else "*.tar.gz")), "/var/tmp/agent")
        box.sh(f"apt-get update -qq && {INSTALL} rpm && rpm -U --nodeps /var/tmp/agent" if way == "rpm" else
               "cd /var/tmp && tar -xzf agent && leasekeeper-*/install.sh")
    follow(Path(TOP, "docs/GETTING-STARTED.md").read_text(), box, scratch, pair, way)
    assert box.is_active("leasekeeperd")


def test_example_works_from_the_packages(own_box, debs, scratch, pair):
    box = own_box.box
    box.install(debs)

    # The box shares this machine's network, so it uses free ports in place of the packaged ones.
    http, https, metrics = (free_port() for _ in range(3))
    box.sh(f"sed -i s/:8201/:{metrics}/ {DOC}/examples/agent.hcl")
    box.put("/etc/default/notesd", f'NOTESD_LISTEN="http://127.0.0.1:{http} https://127.0.0.1:{https}"\n')
    box.drop_in("notesd.socket", f"[Socket]\nListenStream=\nListenStream=127.0.0.1:{http}\nListenStream=127.0.0.1:{https}\n")
    page = replace_all(box.sh(f"cat {DOC}/EXAMPLE.md"), {":5000": f":{http}", ":5443": f":{https}"})

    follow(page, box, scratch, pair, "example")
    assert box.is_active("leasekeeperd") and box.is_active("notesd")
