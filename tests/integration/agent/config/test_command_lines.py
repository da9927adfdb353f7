"""Wrong command lines: each program names what is wrong, ends with 2 and has done nothing. No server is needed."""

import os
import socket
import subprocess

import pytest
from daemons import base_env, bin_dir

WRONG = {
    "leasekeeperd": [
        ([], "-config PATH is missing"),
        (["-config"], "a value is missing after -config"),
        (["-config=a.hcl", "b.hcl"], "unexpected argument b.hcl"),
        (["-config", "a.hcl", "-log-level", "loud"], "-log-level takes error, warn, info, debug or trace, not loud"),
        (["-config", "a.hcl", "--log-format=xml"], "-log-format takes standard or json, not xml"),
        (["-config", "a.hcl", "-check=all"], "-check takes no value, =syntax or =live, not =all"),
        (["-config", "a.hcl", "-check-token-file=sink"], "-check-token-file needs -check=live"),
        (["-config", "a.hcl", "-exit-after-auth=yes"], "-exit-after-auth takes =true or =false, not =yes"),
        (["-conf", "a.hcl"], "unknown option -conf"),
        (["agent", "-config", "a.hcl", "-log-rotate-bytes=1M"], "-log-rotate-bytes takes a number of bytes, not 1M"),
        (["-configs", "a.hcl"], "unknown option -configs"),
        (["policy", "-config", "a.hcl", "-check"], "policy takes only -config PATH"),
    ],
    "leasekeeper": [
        ([], "no command given"),
        (["frobnicate"], "unknown command frobnicate"),
        (["-sockets"], "unknown option -sockets"),
        (["-socket"], "-socket requires a PATH"),
        (["-socket=/" + "a" * 107, "status"], "the socket path is longer than 107 bytes"),
        (["stauts"], 'did you mean "status"?'),
        (["-socket", "/a", "status", "-socket", "/b"], "-socket is given twice"),
        (["status", "db", "-json"], "-json cannot be combined with the name of a secret"),
        (["get"], "get requires the name of a secret"),
        (["get", "db", "user", "password"], "unexpected argument password"),
        (["watch"], "watch requires the name of a secret"),
        (["rotate", "-now"], "unknown option -now"),
        (["reload", "db"], "unexpected argument db"),
        (["health", "db"], "unexpected argument db"),
        (["explain", "-user"], "-user requires a value"),
        (["explain", "-user", "root", "-pid", "1"], "-user cannot be combined with -pid"),
        (["exec", "-env-all", "db"], "exec requires -- followed by a program"),
        (["exec", "-start-timeout", "0"], "-start-timeout takes a duration above 0"),
        (["exec", "-start-timeout", "soon"], "-start-timeout takes a duration above 0"),
        (["-json", "status"], "unknown option -json before the command; see leasekeeper --help"),
        (["help", "rotaet"], 'did you mean "rotate"?'),
    ],
    "notesd": [
        (["--listen"], "--listen"),
        (["--frobnicate"], "--frobnicate"),
        (["--db-wait", "soon"], "--db-wait"),
    ],
}
CASES = [(program, words, says) for program, cases in WRONG.items() for words, says in cases]


def run(program, *words):
    return subprocess.run([os.path.join(bin_dir(), program), *words], capture_output=True, text=True, check=False, cwd="/",
                          env=base_env(), timeout=30)


@pytest.mark.parametrize("program,words,says", CASES, ids=[" ".join([p, *w])[:50] for p, w, _ in CASES])
def test_a_wrong_command_line_is_named(program, words, says):
    ran = run(program, *words)
    assert (ran.returncode, ran.stdout) == (2, "")
    assert ran.stderr.startswith(f"{program}: ") and says in ran.stderr


@pytest.mark.parametrize("line", ["rotate db -now", "rotate db -socket=/none", "reload now", "relogin -force=no", "health -s",
                                  "status db -json", "get", "exec -env-all db true"])
def test_usage_error_names_the_help_of_its_command_and_sends_nothing(tmp_path_factory, line):
    path, words = str(tmp_path_factory.mktemp("cli") / "sock"), line.split()
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as listener:
        listener.bind(path)
        listener.listen()
        ran = run("leasekeeper", "-socket", path, *words)
        assert ran.returncode == 2 and ran.stderr.endswith(f"; see leasekeeper help {words[0]}\n")
        with pytest.raises(BlockingIOError):
            listener.accept()


@pytest.mark.parametrize("words", (["status"], ["get", "db"], ["watch", "db"], ["explain", "db"], ["rotate"], ["reload"], ["health"]))
def test_without_an_agent_each_command_says_so(words):
    ran = run("leasekeeper", "--socket=/none/such", *words)
    assert (ran.returncode, ran.stdout) == (1, "")
    assert ran.stderr.startswith("leasekeeper: /none/such: nothing is listening on this socket")


@pytest.mark.parametrize("program", WRONG)
def test_help_and_version_are_all_that_is_done(program):
    assert run(program, "--help").stdout
    assert run(program, "--version").stdout.startswith(f"{program} ")
