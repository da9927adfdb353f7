"""The log and the leasekeeper command say what changed, who requested it, and which program started before its file was written."""

import json
import os
import signal
import subprocess

import pytest
from daemons import Agent, base_env, bin_dir, token_file
from scene import certificate, secret
from servers import Process, wait_until

pytestmark = pytest.mark.vault

# These values look like a serial number and a version, but they are secret.
SERIAL, NUMBER = "5e:c2:e7:5e:c2:e7", 918273645546372
DECOYS = {"serial_number": SERIAL, "version": NUMBER, "kv_secret_version": NUMBER, "metadata": {"version": NUMBER}}
LONG_WAIT = 'wait { min = "1h"  max = "1h" }'


class Site:
    """An agent on a real Vault, and programs under leasekeeper exec that append their variable A to the file "seen"."""

    def __init__(self, stand):
        self.stand, self.programs = stand.provision(), []
        policy = f"{stand.tag}-reports"
        stand.vault.write(f"sys/policies/acl/{policy}", {"policy": f'path "{stand.tag}-*" {{ capabilities = ["read", "update"] }}'})
        token = stand.vault.write("auth/token/create", {"policies": [policy, stand.names.policy]})["auth"]["client_token"]
        self.agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=token_file(token))
        self.client = [os.path.abspath(f"{bin_dir()}/leasekeeper"), "-socket", self.agent.socket]

    def put(self, name, **data):
        path = f"{self.stand.names.kv2_mount}/data/{name}"
        self.stand.vault.write(path, {"data": data})
        return path

    def change(self, name, **data):
        self.put(name, **data)
        self.ctl("rotate", name)

    def start(self, *blocks, ready=True):
        mark = secret("mark", self.stand.names.kv1_path)  # See lines().
        self.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + mark + "".join(blocks)).start(ready=ready)

    def ctl(self, *words):
        done = subprocess.run([*self.client, *words], env=base_env(), capture_output=True, text=True, check=False, timeout=60)
        assert done.returncode == 0, done.stderr
        return done.stdout + done.stderr

    def run(self, *options, before=":", after="exec sleep 600"):
        script = f'cd {self.agent.dir}; {before}; echo "$A" >>seen; {after}'
        starts = len(self.agent.read("seen").splitlines())
        self.programs.append(Process("exec", [*self.client, "exec", "-restart-delay", "0", *options, "--", "sh", "-c", script],
                                     self.agent.dir / f"exec{len(self.programs)}.log", base_env()))
        self.agent.wait_file("seen", starts + 1)
        return self.programs[-1]

    def status(self, name):
        return next(s for s in json.loads(self.ctl("status", "-json"))["secrets"] if s["name"] == name)

    def users(self):
        return {row[0] for row in self.stand.mariadb.sql(f"SELECT user FROM mysql.user WHERE user LIKE 'v-token-{self.stand.tag}-%'")}

    def reports(self):
        return self.ctl("status") + self.ctl("status", "-json") + self.ctl("explain") + self.agent.read("log")

    def lines(self, text):
        """Return the matching log lines. The log keeps its order, so a marker shows that the earlier lines have arrived."""
        marks = self.agent.log().count("rotation of mark")
        self.agent.ask("POST", "rotate/mark")
        wait_until("the marker in the log", lambda: self.agent.log().count("rotation of mark") > marks)
        return [line for line in self.agent.log().splitlines() if text in line]

    def warnings_after_ack(self, consumer):
        """Acknowledge db as leasekeeper exec does, but wait for the response."""
        version = self.agent.ask("GET", f"secrets/db?consumer={consumer}").json()["version"]
        assert self.agent.ask("POST", "secrets/db/ack", {"consumer": consumer, "version": version}).status == 204
        return self.lines("does not have yet")


@pytest.fixture
def site(stand):
    site = Site(stand)
    yield site
    for program in site.programs:
        program.stop(signal.SIGUSR1)  # Some of them survive SIGTERM.
    site.agent.stop()


def template(path, field, more=""):
    contents = json.dumps(f'{{{{ (secret "{path}").Data.{field} }}}}')
    return f'template {{ destination = "@/out"  perms = "0600"  error_on_missing_key = true  contents = {contents}  {more} }}\n'


@pytest.mark.quick
def test_restart_names_only_the_changed_secret(site):
    site.start(*(secret(name, site.put(name, p="VALUE1")) for name in ("db", "mail")))
    both, one = site.run("-env", "A=db.p", "-env", "B=mail.p"), site.run("-env", "A=db.p", "-env", "B=db.p")
    site.change("db", p="VALUE2")
    site.agent.wait_file("seen", 4)
    site.change("mail", p="VALUE2")
    site.agent.wait_file("seen", 5)
    line = "leasekeeper: secrets have changed; restarting sh"
    death = ("leasekeeper: sh was terminated by the restart signal; "
             "if it finishes its work only on another signal, name that one in -restart-signal")
    assert both.log_text().splitlines() == [f"{line} (changed: db)", death, f"{line} (changed: mail)"]
    assert one.log_text().splitlines() == [line, death]
    assert "VALUE" not in site.reports()


def test_kv_version_is_reported_without_any_value(site):
    def check(version):
        assert site.status("two")["kv_secret_version"] == version
        assert f"  version in Vault: {version}\n" in site.ctl("explain", "two")
        assert "kv_secret_version" not in {*site.status("one"), *site.status("nested")}
        reports = site.reports()
        assert not [text for text in (SERIAL, str(NUMBER), "VALUE", "serial") if text in reports]

    kv1 = site.stand.names.kv1_mount
    site.stand.vault.write(f"{kv1}/one", DECOYS)
    metadata = {"version": NUMBER, "created_time": "2020-01-01T00:00:00Z", "deletion_time": "", "destroyed": False}
    site.stand.vault.write(f"{kv1}/data/nested", {"data": DECOYS, "metadata": metadata})  # It has the shape of KV version 2.
    site.put("two", p="VALUE1")
    site.start(secret("one", f"{kv1}/one"), secret("nested", f"{kv1}/data/nested"),
               secret("two", site.put("two", p="VALUE2", **DECOYS), 'refresh = "1s"'))
    site.agent.wait_log("; kv_secret_version 2\n")
    check(2)
    site.put("two", p="VALUE3", **DECOYS)
    site.agent.wait_log("; kv_secret_version 3\n")
    check(3)
    site.put("two", p="VALUE3", **DECOYS)  # The same content has a new version only in Vault.
    wait_until("the new metadata", lambda: site.status("two")["kv_secret_version"] == 4)
    site.agent.stop()
    site.agent.start()
    check(4)


@pytest.mark.parametrize("path", ["sign_path", "issue_path"])
def test_serial_number_identifies_the_served_certificate(site, path):
    def check():
        serial, data = site.status("tls")["serial_number"], site.agent.ask("GET", "secrets/tls").json()["data"]
        actual = subprocess.check_output(["openssl", "x509", "-noout", "-serial"], input=data["certificate"], text=True)
        assert int(actual.removeprefix("serial="), 16) == int(serial.replace(":", ""), 16)
        assert f"  serial number: {serial}\n" in site.ctl("explain", "tls")
        wait_until("the serial in the log", lambda: f"; serial_number {serial}\n" in site.agent.read("log"))
        assert data["private_key"].splitlines()[1] not in site.reports()
        return serial

    site.start(certificate("tls", getattr(site.stand.names, path)))
    first = check()
    site.ctl("rotate", "tls")
    second = check()
    site.agent.stop()
    site.agent.start()
    assert check() == second != first


def test_log_names_who_requested_a_rotation(site):
    site.start(secret("db", site.put("db", p="one")))
    assert site.agent.ask("POST", "rotate/pasted-password").status == 404
    site.ctl("rotate", "db")
    site.ctl("rotate")
    site.agent.wait_log(f"uid {os.geteuid()} requested a rotation of all secrets\n")
    assert f"uid {os.geteuid()} requested a rotation of db\n" in site.agent.log()
    assert "pasted-password" not in site.agent.log()


def test_stopping_agent_does_not_log_the_name_in_a_rotation_request(site):
    # The agent waits for its program, which ignores SIGTERM and exits once its file is deleted.
    running = site.agent.dir / "running"
    command = ["sh", "-c", f"trap '' TERM; echo yes >{running}; while [ -e {running} ]; do sleep 0.1; done"]
    site.start('env_template "A" { contents = "one" }\n', f'exec {{ command = {json.dumps(command)}  kill_after = "5m" }}\n')
    site.agent.wait_file("running")
    site.agent.process.send(signal.SIGTERM)
    site.agent.wait_log("shutting down on a signal")
    status = site.agent.ask("POST", "rotate/pasted-password").status
    running.unlink()
    assert (status, site.agent.wait()) == (503, 0)
    assert "pasted-password" not in site.agent.log()


def test_start_before_a_broken_template_is_reported_once_and_not_delayed(site):
    path = site.put("db", p="one", extra="one")
    site.start(secret("db", path), template(path, "data.extra"))
    site.run("-env", "A=db.p")
    assert not site.warnings_after_ack("exec-job")
    site.change("db", p="two")
    assert site.agent.wait_file("seen", 2) == ["one", "two"]
    site.agent.wait_log(f"has started with version {site.status('db')['version']}, which {site.agent.dir}/out does not have yet")
    (warning,) = site.warnings_after_ack("exec-job")
    assert " warn " in warning and "db: exec-sh-" in warning

    site.programs.pop().stop()
    site.change("db", p="three", extra="three")
    wait_until("the repaired file", lambda: site.agent.read("out") == "three")
    assert site.warnings_after_ack("exec-job") == [warning]
    site.change("db", p="four")
    assert site.warnings_after_ack("library") == [warning]
    assert len(site.warnings_after_ack("exec-job")) == 2


def test_waiting_template_causes_a_warning_only_if_it_is_behind(site):
    path = site.put("db", p="one")
    site.start(secret("db", path), template(path, "data.p"))
    site.agent.stop()
    site.start(secret("db", path), template(path, "data.p", LONG_WAIT), ready=False)
    site.run("-env", "A=db.p")
    assert not site.warnings_after_ack("exec-job")
    site.ctl("reload")
    assert not site.warnings_after_ack("exec-job")
    site.change("db", p="two")
    assert site.agent.wait_file("seen", 2) == ["one", "two"]
    site.agent.wait_log("does not have yet")
    assert site.agent.read("out") == "one"


def test_template_of_another_secret_causes_no_warning_or_delay(site):
    site.start(secret("db", site.put("db", p="one")), template(site.put("other", p="one"), "data.missing"), ready=False)
    site.run("-env", "A=db.p")
    site.change("db", p="two")
    assert site.agent.wait_file("seen", 2) == ["one", "two"]
    assert not site.warnings_after_ack("exec-job")


def test_program_starts_and_replaces_a_revoked_user_beside_a_broken_template(site):
    path = site.stand.names.creds_path
    site.start(secret("db", path, 'grace = "10m"'), template(path, "missing"), ready=False)
    site.run("-env", "A=db.username")
    site.stand.vault.write(f"sys/leases/revoke-prefix/{path}", {"sync": True})
    site.ctl("rotate", "db")
    assert {site.agent.wait_file("seen", 2)[1]} == site.users()


def test_program_that_survives_sigterm_holds_no_replaced_lease(site):
    site.start(secret("db", site.stand.names.creds_path, 'grace = "1s"'))
    program = site.run("-env", "A=db.username", before="trap 'echo >told' TERM", after="while :; do sleep 0.1; done")
    (user,) = site.users()
    program.popen.terminate()
    site.agent.wait_file("told")
    site.ctl("rotate", "db")
    program.wait_for("the old user to be dropped", lambda: user not in site.users())
