"""Template commands and the exec program inherit the agent's environment and umask."""

import pwd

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


def run_exec_block(scratch, script, more="", redirect="", env=None):
    """Return what the program has printed. The agent's input is redirected as in a shell."""
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        agent.configure(f'env_template "DB_USER" {{ contents = "{USER}" }}\n'
                        f'exec {{\n command = ["/bin/sh", "-c", "{script}"]\n{more}\n}}\n')
        (agent.dir / "input").write_text("piped")
        agent.prefix += ["/bin/sh", "-c", f'exec "$@" {redirect.format(agent=agent)}', "sh"]
        assert agent.run(env=env) == 0
    return agent.log()


@pytest.mark.root
@pytest.mark.parametrize("has_entry", [True, False])
def test_program_with_its_own_user_gets_that_home(scratch, has_entry):
    nobody = pwd.getpwnam("nobody")
    owner = 'user = "nobody"' if has_entry else 'user = "64444"\n group = "64444"'
    log = run_exec_block(scratch, "echo [$HOME $USER $LOGNAME]", owner, env={"HOME": "/root", "USER": "root", "LOGNAME": "root"})
    assert (f"[{nobody.pw_dir} nobody nobody]" if has_entry else "[/root root root]") in log


@pytest.mark.parametrize(("source", "expected"), [("{agent.dir}/input", "[piped]"), ("{agent.config_file}", "[]"),
                                                  ("{agent.conf}/secret-id", "[]")])
def test_program_reads_the_agents_input_unless_that_is_private(scratch, source, expected):
    assert expected in run_exec_block(scratch, "echo [$(cat)]", redirect=f"<{source}")


def test_helper_that_ignores_the_stop_signal_of_its_group_gets_sigterm(scratch):
    """A shell starts a background job with SIGQUIT ignored."""
    script = "(trap 'echo >@/stopped; exit' TERM; echo >@/started; while sleep 0.1; do :; done) & exec sleep 600"
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        agent.configure(f'env_template "DB_USER" {{ contents = "{USER}" }}\n'
                        f'exec {{\n command = ["{script}"]\n restart_stop_signal = "SIGQUIT"\n kill_after = "5s"\n}}\n')
        agent.launch().wait_file("started")
        agent.stop()
    assert agent.read("stopped") == "\n" and "did not exit in time" not in agent.log()
