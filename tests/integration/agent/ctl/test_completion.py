"""Completion for bash offers what --help names, at the place where it counts, and nothing else."""

import os
import re
import subprocess

import pytest

from daemons import base_env, bin_dir
from stand import TOP

SCRIPT = os.path.join(TOP, "agent", "ctl", "completion.bash")


def complete(*words):
    """Return: what is offered for the last word."""
    script = ('. "$0"; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); "_$1"; '
              '[ ${#COMPREPLY[@]} -eq 0 ] || printf "%s\\n" "${COMPREPLY[@]}"')
    run = subprocess.run(["bash", "--norc", "-c", script, SCRIPT, *words], capture_output=True, text=True, check=True,
                         env={**base_env(), "PATH": f"{bin_dir()}:/usr/bin:/bin"}, timeout=30)
    assert not run.stderr
    return set(run.stdout.split("\n")) - {""}


def help_of(program, *words):
    return subprocess.run([os.path.join(bin_dir(), program), *words, "--help"], capture_output=True, text=True, check=True).stdout


def test_each_command_and_its_options():
    text = help_of("leasekeeper")
    commands = {}
    for line in text.splitlines():
        command, option = re.match(r"  ([a-z]+)(?: |$)", line), re.match(r"    (-[a-z-]+) ", line)
        if command:
            last = command.group(1)
            commands[last] = set(re.findall(r"[\[ ](-[a-z-]+)", line.split("  ", 2)[1]))
        elif option:
            commands[last].add(option.group(1))
    assert len(commands) >= 8 and commands["explain"] == {"-user", "-pid"}
    assert complete("leasekeeper", "") == set(commands) | {"-socket", "--help", "--version"}
    for command, options in commands.items():
        offered = complete("leasekeeper", "-socket", "/no/such", command, "-")
        assert offered - {"--"} == options - {"--"}, command


def test_help_has_the_synopses_of_the_manual_and_fits_80_columns():
    with open(os.path.join(TOP, "docs", "CLI.md"), encoding="utf-8") as page:
        manual = page.read()
    texts = [help_of("leasekeeper", command) for command in complete("leasekeeper", "help", "")]
    assert {text.splitlines()[0].removeprefix("usage: leasekeeper ") for text in texts} == set(
        re.findall(r"^- \*\*`([a-z][^`]*)`", manual, re.M))
    assert set(re.findall(r"^  (-\S+(?: \S+)?)", help_of("leasekeeper", "exec"), re.M)) == set(
        re.findall(r"^- \*\*`(-[a-z][^`]*)`", manual, re.M))
    assert max(len(line) for text in [*texts, help_of("leasekeeper")] for line in text.splitlines()) <= 80


def test_the_options_of_the_daemon():
    options = set(re.findall(r"(?:^  |, )(-[a-z-]+(?:=[a-z]+)?)\b", help_of("leasekeeperd"), re.M))
    assert complete("leasekeeperd", "") == options | {"agent", "policy", "token", "--help", "--version"}
    assert complete("leasekeeperd", "agent", "") == options | {"policy", "--help", "--version"}
    assert complete("leasekeeperd", "token", "revoke", "") == {"-self"}
    assert complete("leasekeeperd", "policy", "") == {"-config"}
    assert complete("leasekeeperd", "-log-level", "d") == {"debug"}
    assert complete("leasekeeperd", "-log-format", "=", "j") == {"json"}


@pytest.mark.quick
def test_the_names_of_secrets(stand):
    agent = stand.provision().start_agent()
    for words in (["get"], ["watch"], ["rotate"], ["explain"], ["exec", "-env-all"]):
        assert complete("leasekeeper", "-socket", agent.socket, *words, "d") == {"db", "dbinfo"}, words
        assert complete("leasekeeper", "-socket", "=", agent.socket, *words, "t") == {"tls"}, words


def test_socket_option_offers_files_in_any_position(tmp_path):
    path = tmp_path / "agent.sock"
    path.touch()
    for words in (["-socket"], ["-socket", "="], ["status", "-socket"], ["status", "--socket", "="]):
        assert complete("leasekeeper", *words, f"{tmp_path}/a") == {str(path)}, words
