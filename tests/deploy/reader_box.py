"""Fixtures for a machine with systemd on which a reader pastes the manual's commands as root."""

import re
import shlex
from pathlib import Path

import pytest

from box import INSTALL, TOP, derive_image
from manual import check_step, empty_servers, tutorial_steps

DOC = "/usr/share/doc/leasekeeper"


@pytest.fixture
def image(image):
    """The usual image, with the programs that the pages ask for. Redis's own unit would take this machine's port 6379."""
    programs = "celery cron curl default-mysql-client gunicorn jq python3 python3-pymysql python3-redis redis-server uvicorn"
    return derive_image(image, f"apt-get update -qq; {INSTALL} {programs}; systemctl disable redis-server")


@pytest.fixture
def paste(own_box, scratch, pair, request):
    """Start an empty Vault, and return a function that runs a page's commands in a shell that is logged in to it."""
    box, name = own_box.box, "manual-" + re.sub(r"\W", "", request.node.name)[-12:]
    with empty_servers(scratch, pair.mariadb, name) as (server, variables, option_file):
        box.copy_in(server.program, "/usr/local/bin/vault")
        box.copy_in(server.ca_file, "/etc/vault-ca.pem")
        # Debian 13's client requires TLS by default, and the test server has none.
        box.sh("cat >~/.my.cnf", option_file + "skip-ssl\n")
        token = variables.pop("VAULT_TOKEN")
        exports = "export " + shlex.join(f"{k}={v}" for k, v in {**variables, "VAULT_CACERT": "/etc/vault-ca.pem"}.items())
        box.sh(f"({exports}; vault login -no-print -)", token)

        def run_step(script, expected=None):
            done = box.try_sh(f"cd && timeout 120 bash -euo pipefail -c {shlex.quote(exports + ';' + script)}")
            check_step(script, expected, done)
            assert "(warning)" not in done.stderr, f"{script}\n{done.stderr}"
            return done.stdout
        yield run_step


def reboot(box):
    """Reboot, and start nothing."""
    box.reboot()
    box.wait_up()


def follow_getting_started(paste):
    """Run the page, and return its last command."""
    steps = list(tutorial_steps(Path(TOP, "docs/GETTING-STARTED.md").read_text()))
    for step in steps:
        paste(*step)
    assert paste("leasekeeper health -strict 2>&1") == ""
    return steps[-1][0]
