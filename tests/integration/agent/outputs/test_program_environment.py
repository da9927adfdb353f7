"""Template commands and the exec program inherit the agent's environment and umask."""

import pytest
from daemons import Agent
from vault import FakeVault

USER = '{{ (secret `database/creds/db`).Data.username }}'
REPORT = '["/bin/sh", "-c", "env > @/environment; umask > @/tmp; mv @/tmp @/umask; exec sleep $STAY"]'
PROGRAMS = {
    "command": (f'template {{\n destination = "@/out"\n contents = "{USER}"\n command = {REPORT}\n}}\n', "0"),
    "exec": (f'env_template "DB_USER" {{ contents = "{USER}" }}\nexec {{ command = {REPORT} }}\n', "60"),
}
INHERITED = {"APP_PORT": "1", "LISTEN_PORT": "2", "LISTEN_ADDR": "3", "WATCHDOG_URL": "4", "LISTEN_FDS_EXTRA": "5"}
# These describe the agent's own process. The PIDs name another process, so the agent itself ignores them.
WITHHELD = {"LISTEN_PID": "1", "LISTEN_FDS": "1", "LISTEN_FDNAMES": "x", "WATCHDOG_PID": "1",
            "WATCHDOG_USEC": "60000000", "MAINPID": "1"}


@pytest.fixture(params=PROGRAMS)
def run_program(request, scratch):
    config, stay = PROGRAMS[request.param]
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address).configure(config)

        def run(umask="022", env=None):
            agent.prefix += ["/bin/sh", "-c", f'umask {umask}; exec "$@"', "sh"]
            agent.launch(env={"STAY": stay, **(env or {})}).wait_file("umask")
            return agent

        yield run
        agent.stop()


def test_only_the_service_managers_variables_are_withheld(run_program):
    lines = run_program(env=INHERITED | WITHHELD).read("environment").splitlines()
    environment = dict(line.split("=", 1) for line in lines if "=" in line)
    assert {name: environment.get(name) for name in INHERITED} == INHERITED
    assert not WITHHELD.keys() & environment.keys()


@pytest.mark.parametrize("umask", ["0077", "0002"])
def test_umask_is_inherited(run_program, umask):
    assert run_program(umask=umask).read("umask").strip() == umask


@pytest.mark.root
def test_program_with_its_own_user_does_not_get_the_headers_for_vault(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        program = 'exec {\n command = ["/usr/bin/env"]\n user = "64444"\n group = "64444"\n}\n'
        agent.configure(f'env_template "DB_USER" {{ contents = "{USER}" }}\n{program}')
        assert agent.run(env={"VAULT_HEADERS": '{"X-Gateway": "key"}', "AWS_SECRET_ACCESS_KEY": "its own"}) == 0
    assert "AWS_SECRET_ACCESS_KEY=its own" in agent.log() and "DB_USER=" in agent.log()
    assert "VAULT_HEADERS" not in agent.log()
