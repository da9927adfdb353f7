"""The shell that runs the manual's blocks continues after a failure, as a reader's does, and still reports it."""

import subprocess

import pytest

import plain_shell

pytestmark = pytest.mark.quick


def run(script, setup=""):
    return subprocess.run(plain_shell.arguments(script, setup), capture_output=True, text=True, check=False, timeout=60)


@pytest.mark.parametrize("command", [
    "false", "false; true", "false && echo no", "false | cat", "true | false", "false | cat && true", "x=$(false)", ': "$(false)"',
    "x=$(false | cat)", "(false; true)", "(false | cat)", "for i in 1 2; do false; true; done", "refused", "refused | cat",
    "refused 2>/dev/null",
])
def test_failure_is_reported_and_the_next_command_runs(command):
    done = run(f"{command}\necho next", "refused() { (exit 2); }")
    assert done.returncode != 0 and done.stdout == "next\n"
    assert plain_shell.failures(done.stderr) == [command]


@pytest.mark.parametrize("command", [
    "false || true", "if false; then :; fi", "yes | head -n 1 >/dev/null", "echo a | while read -r line; do :; done", "# a comment",
    "true &&\n    true", "true \\\n    false", "cat >/dev/null <<'EOF'\nfalse\n\n# text\nEOF", "sleep 0 &\nwait $!",
])
def test_ordinary_command_passes(command):
    done = run(f"{command}\necho next")
    assert (done.returncode, done.stdout, done.stderr) == (0, "next\n", "")


def test_pipeline_has_the_status_of_its_last_command():
    assert run("false | cat && echo continued").stdout == "continued\n"


def test_shell_exits_with_the_first_failure():
    assert run("sh -c 'exit 3'\nsh -c 'exit 4'\ntrue").returncode == 3


def test_exec_replaces_the_shell():
    first, second = run("echo $$\nexec sh -c 'echo $$'").stdout.split()
    assert first == second
