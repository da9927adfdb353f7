"""template blocks on real servers: each case of tests/data/templates, and what a run of the agent alone shows."""

import glob
import json
import os
import re
import signal
import subprocess
import time

import pytest

from stand import TOP
from servers import OpenBao, is_vault, new_database, wait_until
from daemons import bin_dir

import cases  # noqa: E402  (its folder is known only now)
from template_run import Run


@pytest.fixture(scope="module")
def servers(scratch):
    """A pair with the mounts that the cases name."""
    mariadb, bao = new_database(scratch, "mariadb-cases"), OpenBao(scratch, "openbao-cases")
    mariadb.start()
    bao.start()
    cases.provision(bao.vault(), mariadb)
    yield bao, mariadb
    bao.stop()
    mariadb.stop()


@pytest.fixture(scope="module")
def results(scratch, servers):
    """All cases are run at once; each test looks at its own."""
    return cases.run_all(cases.names(), scratch, servers[0].vault())


@pytest.mark.quick
@pytest.mark.parametrize("name", cases.names())
def test_template_case(results, name):
    assert not results[name], "\n".join(results[name])


# --- a run that goes on ---


@pytest.fixture
def run(scratch, servers):
    """run(config, requests, before, uid): started, after the line of shell `before` in its folder out/."""
    runs = []

    def make(config, requests=(), before=":", uid=None):
        runs.append(Run(scratch, servers[0].vault(), 'on_hup = "reload"\n' + config, requests, uid))
        folder = runs[-1].folder
        if uid:
            subprocess.run(["chown", "-R", str(uid), folder], check=True)
        subprocess.run(["sh", "-ec", before], cwd=os.path.join(folder, "out"), check=True)
        return runs[-1].start()
    yield make
    for one in runs:
        if one.process.poll() is None:
            assert one.stop() == 0, one.log()


def template(name, contents, more=""):
    text = contents.replace('"', '\\"')
    return f'template {{\n contents = "{text}"\n destination = "@DIR@/out/{name}"\n {more}\n}}\n'


ONCE = "exit_after_auth = true\n"
USER = '{{ with secret "database/creds/app" }}{{ .Data.username }}{{ end }}'


def test_a_restart_keeps_the_database_user_of_a_template(run, servers):
    agent = run(template("user", USER))
    first = agent.wait_for("user")
    for life, number in enumerate((signal.SIGTERM, signal.SIGKILL, signal.SIGTERM), 1):
        wait_until("the agent to be ready", lambda life=life: agent.log().count("ready:") == life)
        agent.stop(number)
        agent.start()
    wait_until("the agent to be ready", lambda: agent.log().count("ready:") == 4)
    assert agent.read("user") == first
    assert first in {row[0] for row in servers[1].sql("SELECT User FROM mysql.user")}


def test_a_changed_secret_runs_the_command_of_its_template_alone(run, servers):
    vault = servers[0].vault()
    blocks = "".join(template(name, '{{ with secret "kv1/run/%s" }}{{ .Data.v }}{{ end }}' % name,
                              f'command = "echo {name} >>@DIR@/ran"') for name in ("a", "b"))
    agent = run(blocks + 'template_config {\n static_secret_render_interval = "1s"\n}\n',
                [["POST", f"kv1/run/{name}", {"v": "1"}] for name in ("a", "b")])
    ran = os.path.join(agent.folder, "ran")
    wait_until("both commands", lambda: os.path.exists(ran) and open(ran, encoding="utf-8").read() == "a\nb\n")
    vault.write("kv1/run/b", {"v": "2"})
    wait_until("the new value", lambda: agent.read("b") == "2")
    wait_until("its command", lambda: open(ran, encoding="utf-8").read() == "a\nb\nb\n")


def test_a_command_that_fails_is_tried_again_and_nothing_is_fetched_for_it(run, servers):
    agent = run(template("user", USER, 'command = "test -e @DIR@/allowed && echo done >@DIR@/out/ran"'))
    first = agent.wait_for("user")
    wait_until("the failure", lambda: "the command of template" in agent.log())
    cases.write(os.path.join(agent.folder, "allowed"), "")
    assert agent.wait_for("ran") == "done\n"
    assert agent.read("user") == first


def test_a_command_of_two_templates_that_fails_is_owed_to_both(run):
    command = 'command = "test -e @DIR@/allowed && echo done >@DIR@/out/ran"'
    second = template("b", "y", command)
    agent = run(template("a", "x", command) + second)
    wait_until("the failure", lambda: "the command of template" in agent.log())
    cases.write(os.path.join(agent.folder, "allowed"), "")
    agent.reload('on_hup = "reload"\n' + second)
    assert agent.wait_for("ran") == "done\n"


def test_a_forbidden_path_delays_no_command_of_a_neighbour(run):
    """Each reload begins the wait for all files anew: a command that waited for this one would never run."""
    agent = run(template("a", "x", 'command = "echo >out/ran"') + template("b", '{{ secret "kv/data/forbidden/x" }}'))
    wait_until("the refusal", lambda: "reading failed" in agent.log())
    wait_until("the command", lambda: agent.read("ran") or agent.process.send_signal(signal.SIGHUP), 30, 1)


def test_a_command_that_was_owed_runs_after_a_restart(run):
    agent = run(template("a", "x", 'command = "test -e @DIR@/allowed && echo done >@DIR@/out/ran"')
                + template("b", "y", 'on_change { exec = ["/bin/sh", "-c", "test -e @DIR@/allowed && echo done >@DIR@/out/told"] }'))
    wait_until("both failures", lambda: "the command of template" in agent.log() and 'on_change "' in agent.log())
    assert glob.glob(os.path.join(agent.folder, "run/state-*/outputs.jsonl"))
    agent.stop(signal.SIGKILL)
    cases.write(os.path.join(agent.folder, "allowed"), "")
    agent.start()
    assert agent.wait_for("ran") == agent.wait_for("told") == "done\n"
    wait_until("the state to forget them", lambda: not glob.glob(os.path.join(agent.folder, "run/state-*/outputs.jsonl")))


def test_a_restart_keeps_the_user_of_a_program_whose_command_fails(run):
    revoking = "the policy forbids sys/leases/revoke"  # that of the cases does: the first try is told
    agent = run('secret "db" {\n path = "database/creds/app"\n grace = "1s"\n}\n'
                + template("user", USER, 'command = "test ! -e @DIR@/broken && echo done >@DIR@/out/ran"'))
    agent.wait_for("ran")
    cases.write(os.path.join(agent.folder, "broken"), "")
    agent.process.send_signal(signal.SIGUSR1)
    wait_until("the failure", lambda: "the command of template" in agent.log())
    agent.stop()
    agent.start()
    wait_until("the failure again", lambda: agent.log().count("the command of template") > 1)
    time.sleep(3)  # three times its grace
    assert revoking not in agent.log()
    os.unlink(os.path.join(agent.folder, "broken"))
    wait_until("the first user to be let go", lambda: revoking in agent.log(), 60)


def test_the_metrics_tell_of_a_hook_that_fails(run):
    agent = run(template("a", "x", 'on_change { exec = ["/bin/false"] }') + 'listener "unix" { address = "@DIR@/s" }\n')
    wait_until("the failure", lambda: 'on_change "' in agent.log())
    told = subprocess.run(["curl", "-sS", "--unix-socket", agent.folder + "/s", "http://localhost/agent/v1/metrics"],
                          capture_output=True, text=True, check=True).stdout
    assert f'leasekeeper_hook_up{{name="{agent.folder}/out/a",kind="on_change",index="0"}} 0' in told


def test_a_reload_takes_templates_in_and_leaves_others_alone(run, servers):
    agent = run(template("user", USER))
    first = agent.wait_for("user")
    agent.reload('on_hup = "reload"\n' + template("user", USER) + template("second", "{{ env \"HOME\" }}" + USER))
    assert agent.wait_for("second").endswith(first)
    assert agent.read("user") == first
    assert agent.log().count("(dynamic, first)") == 1


def test_a_reload_applies_a_shorter_render_interval_to_secrets_already_read(run, servers):
    blocks = template("value", '{{ with secret "kv1/run/interval" }}{{ .Data.v }}{{ end }}')
    agent = run(blocks + 'template_config { static_secret_render_interval = "1h" }\n', [["POST", "kv1/run/interval", {"v": "1"}]])
    assert agent.wait_for("value") == "1"
    agent.reload('on_hup = "reload"\n' + blocks + 'template_config { static_secret_render_interval = "1s" }\n')
    for value in ("2", "3"):  # A single read during the reload could deliver the first value, but not the second.
        servers[0].vault().write("kv1/run/interval", {"v": value})
        wait_until("the new value", lambda value=value: agent.read("value") == value)


def test_a_file_that_is_read_is_followed(run):
    agent = run(template("copy", '[{{ file "@DIR@/source" }}]'), before="printf one >../source")
    assert agent.wait_for("copy") == "[one]"
    cases.write(os.path.join(agent.folder, "source"), "two")
    wait_until("the change", lambda: agent.read("copy") == "[two]")


def test_a_file_that_changes_during_its_first_reading_is_followed(run):
    """The template itself is the writer: nobody else could hit that moment."""
    text = ('{{ $x := file "@DIR@/source" }}'
            '{{ if eq $x "one" }}{{ "two" | writeToFile "@DIR@/source" "" "" "0600" }}{{ end }}[{{ $x }}]')
    agent = run(template("copy", text), before="printf one >../source")
    wait_until("the change", lambda: agent.wait_for("copy") == "[two]")


def test_backup_keeps_what_was_there(run, servers):
    agent = run(template("a", '{{ with secret "kv1/backup" }}{{ .Data.v }}{{ end }}', 'backup = true\n perms = "0600"')
                + 'template_config {\n static_secret_render_interval = "1s"\n}\n', [["POST", "kv1/backup", {"v": "1"}]])
    agent.wait_for("a")
    servers[0].vault().write("kv1/backup", {"v": "2"})
    assert agent.wait_for("a.bak") == "1"
    wait_until("the new value", lambda: agent.read("a") == "2")
    assert os.stat(os.path.join(agent.folder, "out", "a.bak")).st_mode & 0o777 == 0o600


def test_a_hook_runs_after_the_files_of_its_pass(run):
    agent = run(template("a", "x", 'on_change { exec = ["/bin/sh", "-c", "cat @DIR@/out/b >@DIR@/out/ran"] }') + template("b", USER))
    wait_until("the hook", lambda: agent.read("ran"))
    assert agent.read("ran") == agent.read("b")


def test_a_hook_of_a_secret_comes_after_a_template_that_waits(run, servers):
    vault = servers[0].vault()
    agent = run('secret "a" {\n path = "kv1/waits"\n refresh = "1s"\n'
                ' on_change { exec = ["/bin/sh", "-c", "cat @DIR@/out/a >>@DIR@/out/ran"] }\n}\n'
                + template("a", '{{ with secret "kv1/waits" }}{{ .Data.v }}{{ end }}', 'wait {\n min = "2s"\n}'),
                [["POST", "kv1/waits", {"v": "1"}]])
    wait_until("the first run", lambda: agent.read("ran") == "1")
    vault.write("kv1/waits", {"v": "2"})
    wait_until("the second run", lambda: agent.read("ran") not in ("1", None))
    assert agent.read("ran") == "12"


def test_pid_file_and_log_file(run):
    agent = run('pid_file = "@DIR@/pid"\nlog_file = "@DIR@/agent.log"\nlog_level = "debug"\n' + template("a", "x"))
    agent.wait_for("a")
    with open(os.path.join(agent.folder, "pid"), encoding="utf-8") as f:
        assert int(f.read()) == agent.process.pid
    os.rename(os.path.join(agent.folder, "agent.log"), os.path.join(agent.folder, "agent.log.1"))
    agent.process.send_signal(signal.SIGHUP)
    wait_until("another log file", lambda: os.path.exists(os.path.join(agent.folder, "agent.log")))
    agent.stop()
    assert not os.path.exists(os.path.join(agent.folder, "pid"))


def test_a_block_takes_the_paths_of_templates(run, servers):
    vault = servers[0].vault()
    for value in ("1", "2"):
        vault.write("kv/data/short", {"data": {"v": value}})
    agent = run("".join(f'secret "{name}" {{\n path = "{path}"\n file "@DIR@/out/{name}" {{ }}\n}}\n'
                        for name, path in (("short", "kv/short"), ("first", "kv/short?version=1"))))
    assert json.loads(agent.wait_for("short")) == {"v": "2"}
    assert json.loads(agent.wait_for("first")) == {"v": "1"}


def test_no_template_reads_the_state(run):
    agent = run(template("stolen", '{{ file "@DIR@/run/state/tokens.json" }}') + template("good", "x")
                + 'state_dir = "@DIR@/run/state"\ntemplate_config {\n exit_on_retry_failure = false\n}\n')
    agent.wait_for("good")
    wait_until("the refusal", lambda: "inside the agent's state_dir" in agent.log())
    assert agent.read("stolen") is None


def examples_of(document):
    """Return: the blocks of HCL in a document."""
    with open(os.path.join(TOP, "docs", document), encoding="utf-8") as f:
        return re.findall(r"```hcl\n(.*?)```", f.read(), re.DOTALL)


def test_the_example_of_a_migration_runs_as_it_is(run, servers):
    before, after = examples_of("MIGRATING.md")
    theirs = run(before[before.index("template {"):].replace("/run/app", "@DIR@/out")
                 .replace("systemctl restart app", "echo ran >@DIR@/out/ran"))
    login = dict(line.split("=", 1) for line in theirs.wait_for("db.env").splitlines())
    theirs.wait_for("ran")
    ours = run(after.replace("/run/leasekeeper", "@DIR@").replace('group = "app"', "").replace('unit = "app.service"', "")
               .replace('action = "restart"', 'exec = ["/bin/cp", "@DIR@/out/db.env", "@DIR@/out/ran"]'))
    ours.wait_for("ran")
    assert len(login) == len(ours.read("db.env").splitlines()) == 2
    assert login["DB_USER"] in {row[0] for row in servers[1].sql("SELECT User FROM mysql.user")}


def test_the_way_back_and_forth_takes_the_same_file(run, servers):
    """Ours, the real `bao agent`, ours again: which finds its login in the state."""
    before = examples_of("MIGRATING.md")[0]
    agent = run(ONCE + before[before.index("template {"):].replace("/run/app", "@DIR@/out")
                .replace("systemctl restart app", "cat out/db.env >>out/ran")).ended()
    for agent.kind in ("bao", "leasekeeperd"):
        agent.start().ended()
    first, theirs, last = re.fullmatch(r"DB_USER=(\S+)\nDB_PASSWORD=\S+\n" * 3, agent.read("ran")).groups()
    assert first == last != theirs
    assert {first, theirs} <= {row[0] for row in servers[1].sql("SELECT User FROM mysql.user")}


def test_what_no_try_heals_ends_the_process_within_20_seconds(run):
    agent = run("exit_after_auth = true\n" + template("bad", '{{ parseInt "x" }}') + template("good", "x"))
    begun = time.monotonic()
    assert agent.process.wait(20) == 1
    assert time.monotonic() - begun < 20 and agent.read("good") == "x"


def test_health_waits_for_the_templates_that_are_required(run, servers):
    socket = 'listener "unix" {\n address = "@DIR@/agent.sock"\n}\n'
    late = '{{ with secret "kv1/late" }}{{ .Data.v }}{{ end }}'
    agent = run(socket + template("late", late) + template("db", USER))
    optional = run(socket + template("late", late, "required = false") + template("db", USER))

    def health(one):
        return subprocess.run([os.path.join(bin_dir(), "leasekeeper"), "-socket", os.path.join(one.folder, "agent.sock"), "health"],
                              capture_output=True, text=True, check=False, timeout=60)
    for one in (agent, optional):
        one.wait_for("db")
        wait_until("the failure to be told", lambda one=one: "reading failed" in one.log())
    assert health(agent).returncode != 0 and "kv1/late" in health(agent).stdout + health(agent).stderr
    assert "ready:" not in agent.log()
    wait_until("the other to be ready", lambda: "ready:" in optional.log())


def test_an_operator_rotates_what_only_a_template_names(run):
    agent = run('listener "unix" {\n address = "@DIR@/agent.sock"\n}\n' + template("user", USER)
                + template("tls", '{{ with pkiCert "pki/issue/web" "common_name=r.example.net" }}{{ .Cert }}{{ end }}'))
    files = {name: agent.wait_for(name) for name in ("user", "tls")}

    def ctl(*words):
        return subprocess.run([os.path.join(bin_dir(), "leasekeeper"), "-socket", os.path.join(agent.folder, "agent.sock"), *words],
                              capture_output=True, text=True, check=True, timeout=60).stdout
    secrets = {s["name"]: s for s in json.loads(ctl("status", "-json"))["secrets"]}
    assert "database/creds/app" in secrets and any(re.fullmatch(r"pki/issue/web#[0-9a-f]{8}", name) for name in secrets)
    for name in secrets:
        ctl("rotate", name)
    for name, before in files.items():
        wait_until(f"another {name}", lambda name=name, before=before: agent.read(name) != before)


@pytest.mark.parametrize("path", ["kv1/", "kv/", "kv/metadata/"])
def test_the_top_of_a_mount_is_listed(run, path):
    agent = run(template("a", '{{ secrets "%s" | contains "top" }}' % path),
                [["POST", "kv1/top", {"v": "1"}], ["POST", "kv/data/top", {"data": {"v": "1"}}]])
    assert agent.wait_for("a") == "true"


@pytest.mark.skipif(is_vault(), reason="namespaces need Vault Enterprise")
def test_no_spelling_of_a_path_gives_or_revokes_the_agents_token(run, servers):
    servers[0].vault().write("sys/namespaces/below", {})
    asks = [f'(print "{mount}/lookup-self")' for mount in ("auth//token", "kv1/../auth/token", "below/auth/token")]
    asks += ['"below/auth/token/renew-self" "increment=1h"']
    agent = run(ONCE + "".join(template(i, "{{ (secret %s).Data }}" % ask, "required = false") for i, ask in enumerate(asks))).ended()
    assert not agent.out() and "revoking that token" not in agent.log()
    assert len(set(re.findall(r"(\S+-self)(?:\S*: .*| )(?:returns|contains) a Vault token", agent.log()))) == len(asks), agent.log()


def test_a_template_that_renews_a_token_is_refused(run):
    agent = run(ONCE + template("a", '{{ secret "auth/token/renew" "token=x" }}', "required = false"))
    assert agent.process.wait(60) != 0 and "returns a Vault token" in agent.log()


def test_no_write_is_sent_without_an_argument_that_is_no_text(run):
    agent = run(ONCE + template("a", '{{ secret "kv1/binary" (print "a=" (base64Decode "/w==")) "b=1" }}')).ended(1)
    assert "not valid UTF-8" in agent.log()


def test_no_write_is_sent_without_arguments_that_are_too_long(run):
    agent = run(ONCE + template("a", '{{ secret "kv1/long" (printf "a=%0600000d" 1) (printf "b=%0600000d" 2) }}')).ended(1)
    assert "arguments are longer than 1 MiB" in agent.log()


def test_the_cert_of_a_bundle_holds_no_key(run):
    agent = run(template("a", '{{ (pkiCert "pki/issue/web" "common_name=a" "format=pem_bundle").Cert }}'))
    assert re.fullmatch(cases.SHAPES["cert"] + "\n", agent.wait_for("a"))


# --- what is at the destination before ---


@pytest.mark.root
def test_a_file_keeps_its_owner_beside_perms(run):
    agent = run(ONCE + template("a", "x", 'perms = "0600"') + template("open/a", "x", 'perms = "0600"')
                + template("b", "x", "uid = 7  gid = 8"), before="mkdir -m 1777 open; touch a open/a; chown 5:6 a open/a").ended()
    assert [agent.stat(name, "%u:%g %a") for name in ("a", "open/a", "b")] == ["5:6 600", "0:0 600", "7:8 644"]


@pytest.mark.root
def test_an_owner_that_cannot_be_kept_is_no_failure_unless_it_is_configured(run, scratch):
    agent = run(ONCE + template("a", "x", "backup = true") + template("b", "x", 'user = "5"'),
                before="printf old >a; chmod 644 a", uid=scratch.ids.agent).ended(1)
    assert [agent.read(name) for name in ("a", "a.bak", "b")] == ["x", "old", None]


def write_to(name):
    return '{{ "x" | writeToFile "@DIR@/out/%s" "" "" "0600" }}' % name


def test_links_of_our_own_count_as_their_files(run):
    agent = run(ONCE + template("a", "x" + write_to("b")) + template("c", "old"),
                before="umask 077; for f in a b c; do printf old >$f.real; ln -s $f.real $f; done").ended()
    assert [agent.stat(name, "%A") for name in "abc"] == ["-rw-------", "lrwxrwxrwx", "lrwxrwxrwx"]
    assert [agent.read(name) for name in ("a", "a.real", "b.real")] == ["x", "old", "x"]


@pytest.mark.root
def test_a_file_planted_behind_a_link_gives_no_owner(run):
    agent = run(ONCE + template("a", "x", 'perms = "0600"'),
                before="mkdir -m 1777 open; touch open/a; chown 5:6 open/a; ln -s open/a a").ended()
    assert agent.stat("a", "%u:%g %a") == "0:0 600"


@pytest.mark.root
def test_a_planted_file_gives_no_owner_and_no_wider_mode_without_perms(run):
    names = ("open/wide", "open/narrow", "link", "open/ours", "closed")
    agent = run(ONCE + "".join(template(name, "x") for name in names) + template("open/named", "x", "uid = 5"),
                before="mkdir -m 1777 open; ln -s open/behind link; cd open; touch wide narrow behind ours named ../closed;"
                       "chown 5:6 * ../closed; chown 0 ours; chmod 660 * ../closed; chmod 777 wide; chmod 600 narrow").ended()
    assert [agent.stat(name, "%u:%g %a") for name in (*names, "open/named")] == [
        "0:0 644", "0:0 600", "0:0 640", "0:6 660", "5:6 660", "5:6 660"]


@pytest.mark.root
def test_nothing_is_written_through_a_link_of_somebody_else(run):
    agent = run(ONCE + template("a", write_to("theirs")) + template("b", write_to("folder/ours")),
                before='printf old >real; ln -s real theirs; ln -s "$PWD/real" ours; ln -s . folder;'
                       'chown -h 5 theirs folder; chmod 1777 .').ended(1)
    assert (agent.read("theirs"), agent.read("real")) == ("x", "old")


def test_templates_with_one_destination_all_write_their_other_files(run):
    agent = run(ONCE + template("a", "1" + write_to("b")) + template("a", "2" + write_to("c"))).ended()
    assert [agent.read(os.path.basename(path)) for path in agent.out()] == ["2", "x", "x"]


def test_no_device_is_replaced(run):
    """By links: where this fails the machine keeps its devices."""
    agent = run(ONCE + 'pid_file = "@DIR@/out/pid"\n' + template("null", "x", 'command = "printf x >out/ran"')
                + template("null", write_to("a")) + template("zero", "x"),
                before="ln -s /dev/null /dev/zero .; ln -s /dev/null pid").ended(1)
    assert {agent.stat(name, "%A") for name in ("null", "zero", "pid")} == {"lrwxrwxrwx"}
    assert agent.read("a") == agent.read("ran") == "x" and "zero is a device" in agent.log()


def test_a_file_block_refuses_a_device(run):
    agent = run(ONCE + 'secret "a" { path = "pki/cert/ca"  file "@DIR@/out/null" { } }', before="ln -s /dev/null .").ended(1)
    assert "is a device" in agent.log()


# --- the process ---


@pytest.mark.parametrize("key", ["required", "error_fatal"])
def test_exit_after_auth_tries_what_it_can_do_without(run, key):
    more = f"{key} = false\n"
    agent = run(ONCE + template("a", USER, more + 'command = "cp out/a out/ran"') + template("b", '{{ parseInt "x" }}', more)
                + template("c", '{{ secret "kv/data/forbidden/x" }}', more) + template("d", "x", more + 'command = "false"')).ended()
    assert agent.read("ran").startswith("v-")


def test_exit_after_auth_does_without_the_hook_of_an_optional_template(run):
    agent = run(ONCE + template("a", "x", 'required = false  on_change { exec = ["/bin/false"] }')).ended()
    assert '"/bin/false" failed' in agent.log()


def test_a_failing_command_counts_where_one_of_its_templates_is_required(run):
    run(ONCE + template("a", "x", 'required = false  command = "false"') + template("b", "x", 'command = "false"')).ended(1)


def test_exit_after_auth_gives_up_after_num_retries(run):
    agent = run(ONCE + template("a", '{{ secret "kv1/never" }}'),
                before="sed -i 's/^vault {/& retry { num_retries = -1 }/' ../agent.hcl").ended(1)
    assert "needs kv1/never" in agent.log()


def test_a_command_is_told_the_way_to_vault(run):
    agent = run(ONCE + template("a", "x", 'command = "echo $VAULT_ADDR $BAO_CACERT >out/ran"')).ended()
    assert agent.read("ran").split() == [agent.vault.address, agent.vault.ca_file]


def test_log_file_may_be_a_folder_and_log_keys_empty(run):
    agent = run(ONCE + 'log_file = "@DIR@/out/"  log_level = ""  log_format = ""\n' + template("a", "x")).ended()
    assert " rendered" in agent.read("leasekeeperd.log")


@pytest.mark.root
def test_pid_file_in_a_closed_folder(run, scratch):
    agent = run(ONCE + 'pid_file = "@DIR@/out/run/pid"\n' + template("a", "x"), uid=scratch.ids.agent,
                before=f"mkdir -m 755 run; touch run/pid; chown {scratch.ids.agent} run/pid").ended()
    assert int(agent.read("run/pid")) == agent.process.pid
