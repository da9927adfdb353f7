"""leasekeeper wait succeeds once a change has reached the programs, and otherwise names what is unfinished."""

import signal
import socket
import socketserver
import subprocess
import threading
import time

import pytest

from cli import command, in_pipe, on_terminal
from daemons import base_env
from program_site import STARTING, open_site, template
from scene import certificate, forever, secret
from servers import free_port, wait_until

USER, KEY = ("-env", "V=db.username"), ("-env", "V=api.key")


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        yield site


def until_exists(name):
    return f"until [ -e {name} ]; do sleep 0.1; done"


@pytest.mark.quick
def test_rotation_is_unfinished_until_the_program_has_restarted(site):
    site.start(site.db(), site.api())
    site.program(*USER, script=f"trap '{until_exists(site.agent.dir / 'stop')}; exit' TERM")
    site.wait("-strict")
    site.succeed("rotate", "db")
    assert "/exec-sh-" in site.wait_for_failure("still uses an older version", "db")
    assert site.unfinished("api") == ""

    (site.agent.dir / "stop").touch()
    site.wait("-strict")
    assert set(site.stand.users()) == {site.wait_for_starts(2)[1]}
    assert site.alarm() == ""


@pytest.mark.parametrize("loss", ["revocation", "rename"])
def test_program_whose_lease_ended_first_is_still_awaited(site, loss):
    site.start(site.db('verify = "1s"'))
    site.program(*USER, script=f"trap '{until_exists(site.agent.dir / 'stop')}; exit' TERM")
    site.wait()
    before = site.agent.versions()["db"]
    if loss == "revocation":
        site.stand.vault.write(f"sys/leases/revoke-prefix/{site.names.creds_path}", {"sync": True})
    else:
        site.reload(site.db(name="renamed"))
        site.reload(site.db())
    wait_until("another version", lambda: site.agent.versions()["db"] not in (0, before))
    site.wait_for_failure("/exec-sh-", "db")
    site.wait_for_failure(" still uses an older version" if loss == "revocation" else " has not reported that", "db")
    (site.agent.dir / "stop").touch()
    site.wait()
    assert site.wait_for_starts(2)[1] in site.stand.users()


def test_only_strict_waits_for_the_revocation(site):
    site.start(site.db('file "@/db.json" {}', grace="10m"))
    site.succeed("rotate")
    site.wait()
    assert "db: a replaced lease is not revoked: its grace period has not ended" in site.unfinished("-strict")
    assert len(site.stand.users()) == 2


def test_only_strict_waits_for_a_job(site):
    site.start(site.api())
    job = site.program("-keep", *KEY)
    site.write(key="second")
    site.succeed("rotate")
    site.wait()
    assert "api: " in site.wait_for_failure("still uses an older version", "-strict")
    job.stop()
    site.wait("-strict")


def test_unused_field_and_signal_finish_without_a_restart(site):
    site.start(site.api())
    site.program(*KEY)
    site.program("-on-change", "signal:HUP", "-env", "V=api.other", name="signalled",
                 script=f"trap 'echo hup >>{site.agent.dir}/signalled' HUP")
    site.write(key="first", other="second")
    site.succeed("rotate")
    site.wait("-strict")
    assert site.wait_for_starts(2, "signalled") == ["first", "hup"]
    assert site.seen() == ["first"]


@pytest.mark.parametrize("is_certificate", [False, True], ids=["user", "certificate"])
def test_signalled_program_keeps_the_grace_period_of_its_lease(site, is_certificate):
    site.stand.vault.call("PATCH", f"{site.names.pki_mount}/roles/notes", {"generate_lease": True, "no_store": False},
                          {"Content-Type": "application/merge-patch+json"})
    site.start(certificate("db", site.names.issue_path, 'grace = "10m"') if is_certificate else site.db(grace="10m"), site.api())
    site.program("-on-change", "signal:HUP", "-restart-delay", "0", "-env", "K=api.key",
                 "-env", "V=db.serial_number" if is_certificate else "V=db.username")
    site.succeed("rotate", "db")
    # The acknowledgement of the KV value follows the signal for the lease, so one of the lease would have arrived by then.
    site.write(key="second")
    site.succeed("rotate", "api")
    site.wait("api")
    assert "db: a replaced lease is not revoked: its grace period has not ended" in site.unfinished("-strict")


def test_refused_path_is_named_until_it_is_corrected(site):
    site.start(site.db())
    site.reload(site.db(), secret("api", f"{site.names.kv1_mount}/typo"))
    assert "api: no new version yet: " in site.wait_for_failure("permission denied")
    site.wait("db")
    site.reload(site.db(), site.api())
    site.wait()


def test_absent_optional_secret_delays_nothing(site):
    absent = f"{site.names.kv1_mount}/absent"
    site.start(site.api(), secret("optional", absent, "required = false"),
               template("out", f'{{{{ (secret "{absent}").Data.key }}}}', "required = false"))
    site.wait("-strict")


def test_optional_lease_counts_once_it_has_been_served(site):
    site.start(site.db("required = false", 'verify = "1s"'))
    site.wait()
    role = f"{site.names.database_mount}/roles/{site.names.database_role}"
    settings = site.stand.vault.read(role)["data"]
    site.stand.vault.raw("DELETE", role)
    site.stand.vault.write(f"sys/leases/revoke-force/{site.names.creds_path}")
    wait_until("the replacement to fail", lambda: site.agent.status()["secrets"][0]["state"] == "failing")
    assert "db: no new version yet: " in site.unfinished("db")
    site.stand.vault.write(role, settings)
    site.succeed("reload")
    site.wait()


def test_refused_reload_and_required_restart_stay_unfinished(site):
    site.start(site.api())
    site.wait()
    site.configure(site.api(), "typo = 1\n").process.send(signal.SIGHUP)
    assert "typo" in site.wait_for_failure("the configuration is not in effect: ", "api")
    site.reload(site.api(), f'listener "tcp" {{ address = "127.0.0.1:{free_port()}"  role = "metrics_only" }}\n')
    assert "restart required: " in site.unfinished("api")
    site.reload(site.api())
    site.wait()


def test_template_counts_until_its_command_succeeds(site):
    site.start(site.db(), template("out", site.key_template, 'command = "test ! -e @/broken && cp @/out @/copy"'))
    site.wait()
    (site.agent.dir / "broken").touch()
    site.write(key="second")
    out = str(site.agent.dir / "out")
    site.succeed("rotate", out)
    for name in (out, site.names.kv1_path):
        assert f"template:{out}: " in site.wait_for_failure("exit code 1", name)
    assert site.unfinished("db") == ""
    (site.agent.dir / "broken").unlink()
    site.wait(out)
    assert site.agent.read("copy") == "second"


def test_template_that_lacks_one_secret_blocks_the_other(site):
    site.start(site.db(), template("out", site.user_template))
    site.reload(site.db(), template("out", f'{site.user_template}{{{{ (secret "{site.names.kv1_mount}/typo").Data.key }}}}'))
    site.wait_for_failure(f"template:{site.agent.dir}/out: ", "db")
    site.reload(site.db(), template("out", site.user_template))
    site.wait()


def test_template_that_fails_since_a_restart_counts_for_every_name(site):
    """The agent cannot know which secrets the file of its previous run has. A file that it never wrote has none."""
    site.start(site.db(), site.api())
    setting = site.agent.dir / "setting"
    setting.write_text("1")
    site.reload(site.db(), site.api(), template("out", site.user_template + '{{ file "@/setting" | parseJSON }}' + site.key_template),
                template("new", site.user_template + '{{ parseJSON "{" }}', "required = false"))
    site.agent.wait_file("out")
    site.agent.stop()
    (site.agent.state / "outputs.jsonl").unlink()  # A template without leases has no record either.
    setting.write_text("{")
    site.agent.launch()
    wait_until("the agent to listen", site.agent.health)
    site.wait_for_failure(f"template:{site.agent.dir}/new: ")
    wait_until("the start to end", lambda: STARTING not in site.unfinished("api"), step=0.2)
    assert f"template:{site.agent.dir}/out: " in site.unfinished("api")

    setting.write_text("2")
    site.succeed("reload")
    site.wait("api")
    assert site.agent.read("out").endswith("2first")


@pytest.mark.parametrize("restarts", [False, True])
def test_pending_read_survives_a_restart_until_it_is_done(scene, restarts):
    """Only the first read fails, and the others wait for Vault. A read that changes nothing is done too."""
    def pending():
        return in_pipe(scene.agent.socket, "wait", "-timeout", "0").stderr.count(": no new version yet: ")

    names = ["a", "b", "c"]
    scene.model.kv |= {f"kv/{name}": {"key": "first"} for name in names}
    agent = scene.start(*(secret(name, f"kv/{name}") for name in names))
    scene.vault.down()
    scene.model.kv["kv/a"] = {"key": "second"}
    scene.rotate("a")
    scene.wait_log("a: reading failed")
    scene.rotate("b", "c")
    if restarts:
        agent.stop(signal.SIGKILL)
        scene.relaunch()
    assert pending() == 3

    scene.vault.up()
    assert in_pipe(agent.socket, "wait", "-timeout", "50s").returncode == 0
    assert scene.data("a")["data"] == {"key": "second"}
    agent.stop(signal.SIGKILL)
    scene.vault.down()
    scene.relaunch()
    assert pending() == 0


def test_running_hook_is_shown_only_on_a_terminal(site):
    site.start(site.api(f'on_change {{ exec = ["/bin/sh", "-c", "{until_exists("@/done")}"] }}'))
    site.write(key="second")
    site.succeed("rotate")
    site.wait_for_failure("secret:api: its command or hook has not finished")
    (site.agent.dir / "done").touch()
    site.agent.stop()
    site.agent.start()
    assert f"waiting: {STARTING}" in on_terminal(command(site.agent.socket, "wait"))
    site.wait()


def test_pending_version_waits_for_deliver_after(site):
    site.start(site.db())
    site.reload(site.db('deliver_after = "10m"'))
    site.succeed("rotate", "-no-wait")
    assert "revoked" not in site.wait_for_failure("db: no new version yet: it waits for deliver_after", "-strict")


def test_removed_secret_can_be_named_until_it_is_revoked(site):
    site.start(site.db('file "@/db.json" {}', grace="10m"), site.api())
    site.reload(site.api())
    site.wait("db")
    assert "db: a replaced lease is not revoked" in site.unfinished("-strict", "db")
    left = site.unfinished("-strict", site.names.creds_path)
    assert f"(it is from {site.names.creds_path})" in left and "no such secret" not in left


@pytest.mark.parametrize("restarts", ["always", "never"])
def test_exec_block_in_compatibility_mode(site, restarts):
    site.start(f"""env_template "V" {{ contents = "{site.key_template.replace('"', '`')}" }}
                   exec {{
                     command = ["sh", "-c", "echo $V >>@/seen; while sleep 0.1; do :; done"]
                     restart_on_secret_changes = "{restarts}"
                   }}""", mode="agent", listener="")
    site.wait("-strict")
    site.write(key="second")
    site.succeed("rotate")
    if restarts == "always":
        site.wait("-strict")
        assert site.wait_for_starts(2) == ["first", "second"]
    else:
        site.wait_for_failure('exec: the program keeps running with the old values; with restart_on_secret_changes = "never"')


def test_named_socket_is_awaited_until_the_timeout(scene):
    address = scene.agent.socket
    done = in_pipe(address, "wait", "-timeout", "1s")
    assert done.returncode == 1 and "nothing is listening" in done.stderr
    with subprocess.Popen(command(address, "wait"), env=base_env()) as waiting:
        scene.start(secret("db"))
        assert waiting.wait(90) == 0
    # Without its seven seconds, a consumer that has yet to reconnect would be missed.
    assert scene.agent.status()["uptime_s"] >= 7

    # These must not wait for their timeout, which exceeds that of in_pipe().
    done = in_pipe(address, "wait", "-timeout", "1h", "dp")
    assert (done.returncode, done.stderr) == (1, "leasekeeper: dp: no such secret, Vault path or destination\n")
    done = in_pipe(address, "wait", "-timeout", "soon")
    assert done.returncode == 2 and "-timeout takes a duration such as 2m or 0, not soon" in done.stderr


def test_long_list_is_cut(scene):
    scene.vault.script("database/creds/*", forever({"status": 403, "body": {"errors": ["permission denied"]}}))
    agent = scene.start(*(secret(f"s{i}") for i in range(30)), ready=False)
    wait_until("the agent to listen", agent.health)
    lines = in_pipe(agent.socket, "wait", "-timeout", "0").stderr.splitlines()
    assert (lines[0], len(lines)) == ("leasekeeper: unfinished after 0:", 22)
    assert lines[-1].startswith("leasekeeper:   and 1") and lines[-1].endswith(" more")


def test_every_unknown_name_is_reported(scene):
    agent = scene.start(secret("db"))
    unknown = [f"leasekeeper: {name}: no such secret, Vault path or destination" for name in ("dp", "kv/typo")]
    done = in_pipe(agent.socket, "wait", "-timeout", "0", "dp", "db", "kv/typo")
    assert done.returncode == 1 and all(line.partition(" ")[2] in done.stderr for line in unknown)
    done = in_pipe(agent.socket, "wait", "-timeout", "1h", "dp", "db", "kv/typo", "dp")
    assert (done.returncode, done.stderr.splitlines()) == (1, unknown)
    lines = in_pipe(agent.socket, "wait", "-timeout", "1h", *(f"s{i}" for i in range(30))).stderr.splitlines()
    assert (len(lines), lines[-1]) == (21, "leasekeeper: and 10 more")


def test_slow_lookups_of_paths_end_with_the_timeout(scene):
    class SlowRelay(socketserver.BaseRequestHandler):
        def handle(self):
            request = self.request.recv(65536)
            if b"/explain/" in request:
                time.sleep(0.7)
            elif is_stalled:
                time.sleep(2.5)
            with socket.socket(socket.AF_UNIX) as upstream:
                upstream.connect(agent.socket)
                upstream.sendall(request)
                while chunk := upstream.recv(65536):
                    self.request.sendall(chunk)

    paths = [f"kv/s{i}" for i in range(100)]
    scene.model.kv |= {path: {"key": "first"} for path in paths}
    agent = scene.start(*(secret(path.removeprefix("kv/"), path) for path in paths))
    slow, is_stalled = agent.socket + "2", False
    assert in_pipe(agent.socket, "wait", "-timeout", "50s", *paths).returncode == 0
    with socketserver.UnixStreamServer(slow, SlowRelay) as relay:
        threading.Thread(target=relay.serve_forever).start()
        try:
            late = in_pipe(slow, "wait", "-timeout", "1s", *paths)  # All lookups would outlast the 60 s of in_pipe().
            once = in_pipe(slow, "wait", "-timeout", "0", *paths[:3])
            is_stalled = True  # The status arrives well after the deadline.
            stalled = in_pipe(slow, "wait", "-timeout", "1s", paths[0])
        finally:
            relay.shutdown()
    assert late.returncode == 1 and late.stderr.startswith("leasekeeper: unfinished after 1s:\n")
    assert "of the names were not looked up in time" in late.stderr and "no such secret" not in late.stderr
    assert (once.returncode, once.stderr) == (stalled.returncode, stalled.stderr) == (0, "")


def test_only_a_library_with_a_lease_gets_the_hint_about_pools(site):
    site.start(site.db(grace="10m"), site.api())
    site.program(*USER, script=f"trap '{until_exists(site.agent.dir / 'stop')}; exit' TERM")

    def report(name, verb, **fields):
        version = site.agent.ask("GET", f"secrets/{name}?consumer=app").json()["version"]
        assert site.agent.ask("POST", f"secrets/{name}/{verb}", {"version": version, "consumer": "app", **fields}).status < 300

    with socket.socket(socket.AF_UNIX) as stream:
        stream.connect(site.agent.socket)
        stream.sendall(b"GET /agent/v1/watch?name=db&name=api&consumer=app HTTP/1.1\r\nHost: x\r\n\r\n")
        report("db", "ack")
        report("api", "ack")
        site.write(key="second")
        site.succeed("rotate")
        lines = site.unfinished().splitlines()
        assert sum("still uses an older version" in line for line in lines) == 3
        assert [line.partition("/")[2] for line in lines if "pool" in line and " db: " in line] == [
            "app still uses an older version; a pool does so until its new login works and all its old connections are returned"]
        assert "pool" not in site.unfinished("api")
        report("db", "reject", reason="unusable")
        assert "pool" not in site.wait_for_failure("has rejected the new version")
