"""Fixtures for a machine with systemd on which a reader pastes the manual's commands as root."""

import re
import shlex
from pathlib import Path

import pytest

import plain_shell
from box import INSTALL, TOP, derive_image
from manual import check_step, empty_servers, tutorial_steps

DOC = "/usr/share/doc/leasekeeper"
# Getting started leaves this in the reader's shell. With any other value, leasekeeperd warns that it overrides the configuration.
TUTORIAL_EXPORT = "export VAULT_CACERT=/etc/leasekeeper/vault-ca.pem\n"


class Shell:
    """A root shell that is logged in to Vault. It continues after a failure, as a reader's does."""

    def __init__(self, box, exports):
        self._box, self._exports = box, exports

    def __call__(self, script, expected=None):
        """Return the output of a script, which must succeed, or else print the expected text."""
        done = self.attempt(script)
        if expected is not None:
            done.stderr = re.sub(rf"{plain_shell.MARK} .*\n", "", done.stderr)
        check_step(script, expected, done)
        assert "(warning)" not in done.stderr, f"{script}\n{done.stderr}"
        return done.stdout

    def attempt(self, script, setup=""):
        """Run a script that may fail, and return its CompletedProcess."""
        return self._box.try_paste(script, f"{self._exports}\n{setup}")

    def refused(self, script, command=""):
        """Run a script, in which Vault refuses the first `vault` command that contains `command`. The script must fail."""
        self._box.sh("rm -rf /run/refused")
        done = self.attempt(script, f"""vault() {{
            if [[ "$*" == *{shlex.quote(command)}* ]] && mkdir /run/refused 2>/dev/null; then
                VAULT_TOKEN=unknown command vault "$@"
            else
                command vault "$@"
            fi
        }}""")
        assert done.returncode != 0 and "Code: 403" in done.stderr, f"{script}\n{done.stdout}{done.stderr}"
        return done


@pytest.fixture
def image(image):
    """The usual image, with the programs that the pages ask for. Redis's own unit would take this machine's port 6379."""
    programs = "celery cron curl default-mysql-client gunicorn jq python3 python3-pymysql python3-redis redis-server uvicorn"
    return derive_image(image, f"apt-get update -qq; {INSTALL} {programs}; systemctl disable redis-server")


@pytest.fixture
def paste(own_box, scratch, pair, request):
    """Start an empty Vault, and return a Shell that is logged in to it."""
    box, name = own_box.box, "manual-" + re.sub(r"\W", "", request.node.name)[-12:]
    with empty_servers(scratch, pair.mariadb, name) as (server, variables, option_file):
        box.copy_in(server.program, "/usr/local/bin/vault")
        box.copy_in(server.ca_file, "/etc/vault-ca.pem")
        # Debian 13's client requires TLS by default, and the test server has none.
        box.sh("cat >~/.my.cnf", option_file + "skip-ssl\n")
        token = variables.pop("VAULT_TOKEN")
        exports = "export " + shlex.join(f"{k}={v}" for k, v in {**variables, "VAULT_CACERT": "/etc/vault-ca.pem"}.items())
        box.sh(f"({exports}; vault login -no-print -)", token)

        yield Shell(box, exports)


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
