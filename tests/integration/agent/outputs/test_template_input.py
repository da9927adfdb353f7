"""Templates and configurations as input: the manual's examples, limits, function_denylist, pasted characters, terminal output."""

import json
import os
import pty
import re
import subprocess
from pathlib import Path

import pytest

from stand import TOP
from daemons import bin_dir
from one_shot import MIB, OneShot, is_sanitized
from servers import OpenBao, wait_until


@pytest.fixture(scope="module")
def vault(scratch):
    server = OpenBao(scratch, "openbao-input")
    server.start()
    client = server.vault()
    client.write("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    client.write("sys/mounts/kv1", {"type": "kv"})
    client.write("sys/mounts/pki", {"type": "pki"})
    client.write("pki/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "48h"})
    client.write("pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    wait_until("the KV mount", lambda: write_succeeds(client, "kv/data/app", {"data": {"user": "ann", "port": 5432}}))
    yield client
    server.stop()


def write_succeeds(client, path, body):
    """A new KV version 2 mount refuses writes until it has set itself up."""
    try:
        client.write(path, body)
    except Exception as error:
        if "pgrad" not in str(error):
            raise
        return False
    return True


@pytest.fixture
def agent(scratch, vault):
    return OneShot(scratch, vault)


def assert_refused(result, *words):
    assert result.code == 1, result.log[-2000:]
    for word in words:
        assert word in result.log, result.log[-2000:]


def assert_refused_in_time(result, *words):
    """The default cpu_limit is 0.7 s. The margin is wide, because a virtual machine may count a stall as CPU time."""
    assert_refused(result, *words)
    assert result.cpu_seconds < (15 if is_sanitized() else 5)


# --- docs/TEMPLATES.md ---

MANUAL = Path(TOP, "docs", "TEMPLATES.md").read_text()
EXAMPLES = re.findall(r"^\| `([^`]+)` \| (?:`([^`]+)` )?\|", MANUAL.split("## Functions")[1].split("## Unsupported")[0], re.M)


def code_block(language):
    return re.search(rf"```{language}\n(.*?)\n```", MANUAL, re.S)[1]


def test_the_manual_has_an_example_for_every_function():
    sources = Path(TOP, "agent", "template")
    functions = re.findall(r'\{"(\w+)", "[a-zA-Z*]*", (?:NULL|function_\w+)\}', (sources / "function.c").read_text())
    methods = re.findall(r'\{"(\w+)", "[a-z]*", scratch_\w+\}', (sources / "function_list.c").read_text())
    assert len(functions) > 70 and len(methods) > 5
    shown = {re.match(r"(?:range |\()?([\w.]+)", example)[1] for example, _ in EXAMPLES}
    assert shown == set(functions) - {"scratch"} | {f"scratch.{method}" for method in methods}


def test_the_manual_lists_every_sprig_function():
    sources = "".join(path.read_text() for path in Path(TOP, "agent", "template").glob("sprig_*.c"))
    rows = re.findall(r"^\| \w+ \| (`.*) \|$", MANUAL.split("### Sprig")[1].split("\n#")[0], re.M)
    assert sorted(re.findall(r"\w+", " ".join(rows))) == sorted(re.findall(r'\{"sprig_(\w+)"', sources)) != []


@pytest.mark.vault
@pytest.mark.quick
def test_the_examples_of_the_manual_render_as_shown(agent):
    (agent.dir / "motd").write_text("hello")
    cases = [(code_block("gotemplate"), code_block("text"))] + [("{{ " + text + " }}", shown) for text, shown in EXAMPLES]
    result = agent.render("\x1e".join(text for text, _ in cases))
    assert result.code == 0, result.log
    for (text, shown), rendered in zip(cases, agent.output.read_text().split("\x1e"), strict=True):
        pattern = ".*".join(re.escape(part) for part in shown.replace("\\n", "\n").split("..."))
        assert re.fullmatch(pattern, rendered, re.S), text
    assert (agent.dir / "copy").read_text() == "hello"


@pytest.mark.quick
def test_the_configuration_of_the_manual_works(agent, vault):
    """tests/deploy runs it unchanged, under systemd."""
    vault.write("kv/data/notes/hello", {"data": {"message": "Hello"}})
    block = code_block("hcl").replace("/run/leasekeeper/out", str(agent.dir)).replace('"myapp"', f'"{os.getegid()}"')
    block = re.sub(r'unit = .*"', f'exec = ["touch", "{agent.dir}/restarted"]', block)
    (agent.dir / "agent.hcl").write_text(agent.head + block)
    result = agent.run("-exit-after-auth")
    assert result.code == 0, result.log
    assert (agent.dir / "myapp.conf").read_text() == "greeting = Hello\n"
    assert (agent.dir / "restarted").exists()


# --- function_denylist ---


@pytest.mark.parametrize("keys", ['function_denylist = ["en*"]', 'function_denylist = ["*"]', 'function_denylist = "file,env"',
                                  'function_denylist = ["file, env"]', 'function_denylist = ["env"] function_blacklist = ["file"]'])
@pytest.mark.quick
def test_a_denied_function_fails(agent, keys):
    assert_refused(agent.render('{{ env "STAGE" }}', keys), "env: the function is disabled by function_denylist")
    assert not agent.output.exists()


def test_a_glob_does_not_deny_the_builtins_of_go(agent):
    assert agent.render('{{ printf "%v" (eq 1 1) }}', 'function_denylist = ["*"]').code == 0
    assert agent.output.read_text() == "true"


def test_a_denylist_entry_that_matches_nothing_is_a_warning(agent):
    result = agent.check("x", 'function_denylist = ["writetofile", "write*", "plugin,sprig_*", "x*"]')
    assert result.code == 0
    assert re.findall(r'"(\S+)" matches no template function', result.log) == ["writetofile", "x*"]


# --- large input that must work ---

PIECE = '{{ $p := printf "%2000s" "" }}{{ $x := "" }}'
LARGE = {
    "append": (PIECE + "{{ range loop 250 }}{{ $x = print $x $p }}{{ end }}{{ len $x }}", "500000"),
    "prepend": (PIECE + '{{ range loop 250 }}{{ $x = printf "%s%s" $p $x }}{{ end }}{{ len $x }}', "500000"),
    "scratch": (PIECE + '{{ scratch.Set "x" "" }}{{ range loop 250 }}{{ scratch.Set "x" (print (scratch.Get "x") $p) }}{{ end }}'
                '{{ len (scratch.Get "x") }}', "500000"),
    "nested": ('{{ define "d" }}' + PIECE + "{{ range loop 250 }}{{ $x = print $x $p }}{{ end }}{{ len $x }}{{ end }}"
               '{{ executeTemplate "d" }}', "500000"),
    "else-if": ("{{ $x := 9999 }}{{ if false }}" + "".join(f"{{{{ else if eq $x {i} }}}}{i}" for i in range(10000)) + "{{ end }}",
                "9999"),
    "else-with": ("{{ with 0 }}" + "{{ else with 0 }}" * 10000 + "{{ else with 7 }}{{ . }}{{ else }}no{{ end }}", "7"),
}


@pytest.mark.parametrize("name", LARGE)
def test_a_large_template_renders(agent, name):
    result = agent.render(LARGE[name][0])
    assert result.code == 0, result.log
    assert agent.output.read_text() == LARGE[name][1]


def test_a_file_of_30_mib_is_rendered(agent):
    content = b"0123456789abcde\n" * (30 * MIB // 16)
    (agent.dir / "big").write_bytes(content)
    result = agent.render('begin\n{{ file "big" }}end\n', cap_mib=None)
    assert result.code == 0, result.log
    assert agent.output.read_bytes() == b"begin\n" + content + b"end\n"
    agent.output.unlink()
    (agent.dir / "big").unlink()


# --- oversized input ---


def doubled(text, times, name="$x"):
    return f"{{{{ {name} := `{text}` }}}}{{{{ range loop {times} }}}}{{{{ {name} = print {name} {name} }}}}{{{{ end }}}}"


RUNAWAY = {
    "steps": ("{{ range loop 1000000000 }}{{ end }}", "takes too long"),
    "system calls": ('{{ range loop 1000000000 }}{{ $x := sockaddr "GetPrivateIP" }}{{ end }}', "ms of CPU time"),
    "one call of trim": (doubled("a", 20) + doubled("b", 20, "$y") + '{{ trim (print $y "a") $x }}', "trim: the template takes too"),
    "one call of printf": (doubled("%[", 22) + "{{ printf $x }}", "printf: the template takes too long"),
    "one call of eq": (doubled("a", 23) + '{{ eq (print $x "a")' + " $x" * 100000 + " }}", "eq: the template takes too long"),
    "interface pattern": ('{{ sockaddr "GetInterfaceIP `(' + ".?" * 100 + '){1000}`" }}', "too many groups and repetitions"),
}
OVERSIZED_VALUES = {
    "string": (doubled("a", 64), "48 MiB"),
    "output": ('{{ range loop 1000 }}{{ printf "%999999s" "" }}{{ end }}', "48 MiB"),
    "memory": ('{{ range loop 1000 }}{{ scratch.Set (print .) (printf "%999999s" "") }}{{ end }}', "128 MiB of memory"),
    "recursion": ('{{ define "r" }}{{ template "r" }}{{ end }}{{ template "r" }}', "nested deeper than 2500"),
    "nested lists": ('{{ range loop 100000 }}{{ scratch.MapSet "m" "k" (scratch.MapValues "m") }}{{ end }}'
                     '{{ toTOML (scratch.Get "m") }}', "nested deeper than 200"),
}


@pytest.mark.parametrize("name", RUNAWAY)
def test_a_runaway_template_is_refused_quickly(agent, name):
    assert_refused_in_time(agent.render(RUNAWAY[name][0]), RUNAWAY[name][1])
    assert not agent.output.exists()


@pytest.mark.parametrize("name", OVERSIZED_VALUES)
def test_an_oversized_value_is_refused_quickly(agent, name):
    """On a slow machine, a sanitized agent would reach the default cpu_limit first."""
    agent.configure(OVERSIZED_VALUES[name][0], top='template_config { cpu_limit = "20s" exit_on_retry_failure = true }')
    assert_refused_in_time(agent.run("-exit-after-auth", 256), OVERSIZED_VALUES[name][1])
    assert not agent.output.exists()


@pytest.mark.parametrize("flag", ["-check", "-exit-after-auth"])
def test_cpu_limit_replaces_the_default(agent, flag):
    agent.configure(RUNAWAY["one call of printf"][0], top='template_config { cpu_limit = "900ms" exit_on_retry_failure = true }')
    result = agent.run(flag)
    assert_refused(result, "more than 900 ms of CPU time", "raise cpu_limit")
    assert result.cpu_seconds > 0.85


def test_cpu_limit_has_a_maximum(agent):
    agent.configure("x", top='template_config { cpu_limit = "21s" }')
    assert_refused(agent.run("-check"), "at most 20s")


def test_check_applies_the_limits_of_an_execution(agent):
    assert_refused_in_time(agent.check(OVERSIZED_VALUES["output"][0]), "48 MiB")
    assert agent.check('{{ writeToFile "copy" "" "" "0600" "x" }}').code == 0
    assert not (agent.dir / "copy").exists()


def test_check_executes_with_the_environment(agent):
    text = '{{ if eq (env "STAGE") "prod" }}' + OVERSIZED_VALUES["output"][0] + "{{ end }}"
    assert_refused(agent.check(text), "48 MiB")
    agent.env["STAGE"] = "test"
    assert agent.check(text).code == 0


OVERSIZED_TEMPLATES = {
    "size": ("x" * (MIB + 1), "1 MiB"),
    "if": ("{{if 1}}" * 100000, "deeper than 200"),
    "block": ('{{block "a" .}}' * 60000, "deeper than 200"),
    "parentheses": ("{{" + "(" * 1000000, "deeper than 200"),
    "unknown functions": ("{{x}}\n" * 170000, "too many unknown functions"),
    "variables": ("".join(f"{{{{$v{i}:=1}}}}" for i in range(35000)) + "{{print" + " $v34999" * 60000 + " $no}}", "$no"),
    "definitions": ("".join(f'{{{{define "{i}"}}}}{{{{end}}}}' for i in range(40000)) + "{{", "not closed"),
}


@pytest.mark.parametrize("name", OVERSIZED_TEMPLATES)
def test_check_refuses_an_oversized_template_quickly(agent, name):
    assert_refused_in_time(agent.check(OVERSIZED_TEMPLATES[name][0]), OVERSIZED_TEMPLATES[name][1])


OVERSIZED_CONFIGS = {
    "size": ("#" * (MIB + 1), "1 MiB"),
    "lists": ("a = " + "[" * 1000000, "32"),
    "objects": ('{"a":' * 200000, "32"),
    "labels": ("a " * 500000, "labels"),
    "keys": ("".join(f"k{i}=1\n" for i in range(100000)), "too many"),
    "denylist": ('template { function_denylist = "' + "a*," * 300000 + '" }', "more than 1000 entries"),
}


@pytest.mark.parametrize("name", OVERSIZED_CONFIGS)
def test_check_refuses_an_oversized_configuration_quickly(agent, name):
    assert_refused_in_time(agent.check_config(OVERSIZED_CONFIGS[name][0].encode()), OVERSIZED_CONFIGS[name][1])


# --- files as people save them ---


@pytest.mark.parametrize(("text", "line", "cause"), [
    ('\npid_file = \u201cx\u201d\n', 2, "a curly quote (U+201C) in column 12"),
    ('pid_file = "x\u201d\n', 1, "a curly quote (U+201D) in column 14"),
    ('pid_file = "x\u201d log_file = "y"\n', 1, "a curly quote (U+201D) in column 14"),
    ('\ufeffpid_file\u00a0= "x"\n', 1, "a no-break space (U+00A0) in column 9"),
    ('pid_file = "\u00e9" \u200b\n', 1, "a zero-width space (U+200B) in column 16"),
    ('{\n"pid_\u200bfile": "x"}', 2, "a zero-width space (U+200B) in column 6"),
    ('{\u201cpid_file\u201d: "x"}', 1, "a curly quote (U+201C) in column 2"),
    ('on_hup = "reload\u00a0"', 1, "a no-break space (U+00A0) in column 17"),
    ("pid_file = <<EOT x\nEOT\n", 1, "text after <<EOT in column 18"),
    ("pid_file = <<EOT\nx\nEOT\u00a0\n", 3, "a no-break space (U+00A0) in column 4"),
    ('# note\rpid_file = "x"\r\n', 1, "a CR-only line end (carriage return without line feed) in column 7"),
    ("pid_file = <<EOT\rx\rEOT\r\n", 1, "a CR-only line end (carriage return without line feed) in column 17"),
])
def test_a_refused_configuration_names_the_cause_and_the_column(agent, text, line, cause):
    result = agent.check_config(text.encode())
    assert result.code == 1
    assert re.search(rf"agent\.hcl:{line}: .*{re.escape(cause)}", result.log), result.log


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32"])
def test_a_wide_encoding_is_refused(agent, encoding):
    assert_refused(agent.check_config(agent.head.encode(encoding)), "the file is not UTF-8 text")
    result = agent.render('user={{ env "USER" }}\n'.encode(encoding))
    assert result.code == 2 and 'template" is not UTF-8 text' in result.log, result.log
    assert not agent.output.exists()


def test_a_latin_1_byte_is_located(agent):
    assert_refused(agent.check_config(b"\n# caf\xe9\n"),
                   "agent.hcl:2: the file is not UTF-8 text (an invalid byte at line 2, column 6)")


@pytest.mark.parametrize(("text", "cause"), [
    ("{{ env \u201cA\u201d }}", "template:1:8: a curly quote (U+201C) in column 8"),
    ('\n{{ env "A\u201d }}', "template:2:10: a curly quote (U+201D) in column 10"),
    ('{{ envOrDefault "A\u201d "b" }}', "a curly quote (U+201D) in column 19"),
    ('{{\u00a0env "A" }}', "template:1:3: a no-break space (U+00A0) in column 3"),
    ('{{ env\u00a0"A" }}', "template:1:7: a no-break space (U+00A0) in column 7"),
    ("{{ .Da\u200bta }}", "template:1:7: a zero-width space (U+200B) in column 7"),
    ("{{\u2013 1 }}", "template:1:3: a typographic dash (U+2013) in column 3"),
])
@pytest.mark.quick
def test_a_refused_template_names_the_cause_and_the_column(agent, text, cause):
    assert_refused(agent.check(text), cause)


def test_pasted_characters_outside_the_syntax_are_rendered_unchanged(agent):
    assert agent.render('\u201ca\u201d\u00a0\r{{ "\u200b\u201d" }}\r').code == 0
    assert agent.output.read_bytes().decode() == "\u201ca\u201d\u00a0\r\u200b\u201d\r"


# --- control characters in the output of the command line ---

HOSTILE = "a\x1b]0;title\x07\x9b31m\x7f\nFORGED"


def on_terminal(command):
    reader, writer = pty.openpty()
    try:
        subprocess.run(command, stdout=writer, check=True, timeout=60)
        output = b""
        while not output.endswith(b"D\r\n") and not output.endswith(b"}\r\n"):
            output += os.read(reader, 65536)
        return output.decode().replace("\r\n", "\n")
    finally:
        os.close(reader)
        os.close(writer)


def test_the_command_line_escapes_control_characters(agent, vault):
    def command(*arguments):
        return [os.path.join(bin_dir(), "leasekeeper"), "-socket", str(agent.dir / "sock"), *arguments]

    def output(*arguments):
        return subprocess.run(command(*arguments), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout.decode()

    vault.write("kv1/pointer", {"to": HOSTILE, HOSTILE: "1"})
    agent.configure('{{ secret (print "kv1/" (secret "kv1/pointer").Data.to) }}', top=f"""
        listener "unix" {{ address = "{agent.dir}/sock" }}
        secret "s" {{ path = "kv1/pointer" allow {{ user = {os.geteuid()} }} }}""")
    agent.agent.launch()
    for arguments in (["status"], ["health"], ["explain"], ["get", "s", "absent"], ["status", "-json"]):
        text = wait_until(f"the name in {arguments}", lambda a=arguments: "FORGED" in (seen := output(*a)) and seen)
        assert not re.search(r"[\x00-\x09\x0b-\x1f\x7f-\x9f]|^FORGED", text, re.M), text
    assert r"a\x1b]0;title\x07\xc2\x9b31m\x7f\nFORGED" in output("get", "s", "absent")
    assert output("get", "s", "to") == HOSTILE
    assert on_terminal(command("get", "s", "to")) == r"a\x1b]0;title\x07\xc2\x9b31m\x7f" + "\nFORGED\n"
    shown = on_terminal(command("get", "s"))
    assert "\x9b" not in shown and json.loads(shown)["data"]["to"] == HOSTILE
