"""GETTING-STARTED.md, followed as root on a machine that has systemd and the package, but no checkout."""

import shlex

import pytest

from box import INSTALL, derive_image
from manual import check_step, empty_servers, getting_started, replace_all
from servers import free_port

DOC = "/usr/share/doc/leasekeeper"


@pytest.fixture
def image(image):
    """The usual image, with the programs that the page asks for."""
    return derive_image(image, f"apt-get update -qq; {INSTALL} curl default-mysql-client python3")


@pytest.mark.parametrize("route", ["steps", "shortcut"])
def test_getting_started_works_from_the_package(own_box, debs, scratch, pair, route):
    box = own_box.box
    box.install(debs)

    # The box shares this machine's network, so it uses free ports in place of the packaged ones.
    http, https, metrics = (free_port() for _ in range(3))
    box.sh(f"sed -i s/:8201/:{metrics}/ {DOC}/examples/agent.hcl")
    box.put("/etc/default/notesd", f'NOTESD_LISTEN="http://127.0.0.1:{http} https://127.0.0.1:{https}"\n')
    box.drop_in("notesd.socket", f"[Socket]\nListenStream=\nListenStream=127.0.0.1:{http}\nListenStream=127.0.0.1:{https}\n")
    page = replace_all(box.sh(f"cat {DOC}/GETTING-STARTED.md"), {":5000": f":{http}", ":5443": f":{https}"})

    with empty_servers(scratch, pair.mariadb, f"manual-{route}") as (server, variables, option_file):
        box.copy_in(server.program, "/usr/local/bin/vault")
        box.copy_in(server.ca_file, "/etc/vault-ca.pem")
        box.sh("cat >~/.my.cnf", option_file)
        exports = "export " + shlex.join(f"{k}={v}" for k, v in {**variables, "VAULT_CACERT": "/etc/vault-ca.pem"}.items())
        for script, expected in getting_started(page, route):
            check_step(script, expected, box.try_sh(f"cd && timeout 120 bash -euo pipefail -c {shlex.quote(exports + ';' + script)}"))
        assert box.is_active("leasekeeperd") and box.is_active("notesd")
