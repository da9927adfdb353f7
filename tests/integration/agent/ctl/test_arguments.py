"""Where options may be placed, several names, and the help. test_command_lines.py has the usage errors."""

import os
import subprocess

import pytest

from cli import in_pipe
from daemons import base_env, bin_dir
from scene import forever, secret


def output(socket, *words):
    """Only the environment names this socket, so the command line may name another."""
    return subprocess.run([os.path.join(bin_dir(), "leasekeeper"), *words], stdout=subprocess.PIPE, text=True, check=True,
                          env={**base_env(), "LEASEKEEPER_SOCKET": socket}, timeout=60).stdout


@pytest.mark.quick
def test_options_may_follow_operands_but_fields_and_programs_are_literal(scene):
    fields = {name: f"value of {name}" for name in ("key", "-x", "--", "-socket", "-socket=/none")}
    scene.vault.script("kv/notes/dbinfo", forever({"status": 200, "body": {"data": fields}}))
    socket = scene.start(secret("help", "kv/notes/dbinfo")).socket
    for name, value in fields.items():
        assert output(socket, "get", "help", name) == value
    for line in ("get help key -socket @", "get --socket=@ help key", "get help -socket @ -- key",
                 "-socket /none -socket @ get help key", "exec -env X=help.key -socket @ -- printenv X"):
        assert output("/none", *line.replace("@", socket).split()).strip() == fields["key"], line
    assert "may read it" in output(socket, "explain", "help", "-user", str(os.geteuid()))
    assert output(socket, "exec", "-env", "X=help.key", "--", "echo", "-socket", "--help", "--") == "-socket --help --\n"


def test_rotate_takes_several_names_and_continues_after_a_failure(scene):
    socket = scene.start(*map(secret, "abc")).socket
    before = scene.versions()

    def rotated():
        return {name for name, version in scene.versions().items() if version != before[name]}

    assert in_pipe(socket, "rotate", "a", "b").returncode == 0
    assert rotated() == {"a", "b"}
    done = in_pipe(socket, "rotate", "unknown", "c")
    assert done.returncode == 1 and "unknown: no such secret" in done.stderr
    assert rotated() == {"a", "b", "c"}


def test_help_and_version_need_no_usable_socket():
    socket = "/" + "a" * 200
    assert output(socket, "version") == output(socket, "--version")
    assert output(socket, "help", "rotate") == output(socket, "rotate", "db", "-h")
    assert "Example:\n  leasekeeper rotate " in output(socket, "help", "rotate")
    assert "  rotate " in output(socket, "help") and "-no-wait" not in output(socket, "help")
    assert "-no-wait" in output(socket, "--help") and "LEASEKEEPER_SOCKET" in output(socket, "--help")


@pytest.mark.parametrize("option", ["-h", "--help", "--version"])
def test_option_of_a_program_without_the_separator_is_a_usage_error(option):
    done = in_pipe("/none", "exec", "-env-all", "db", "mysqldump", option, "db")
    assert (done.returncode, done.stdout) == (2, "")
    assert "put -- before the program" in done.stderr
    before_the_program = output("/none", "exec", "-env-all", "db", "-socket", "/none", "-keep", option, "mysqldump")
    assert before_the_program == output("/none", "exec", option)
