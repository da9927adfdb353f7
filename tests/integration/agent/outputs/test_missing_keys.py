"""A template that prints a missing key fails and keeps its file. With error_on_missing_key = false, it only gets a warning."""

import json
import signal

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

VALUE, PRIVATE_KEY = "Zq7-secret-value", "ann@example.test"
TYPO = "{{ toJSON .Data.pasword }}"
PASSWORD = "{{ toJSON .Data.password }}"
LENIENT, STRICT = "error_on_missing_key = false", "error_on_missing_key = true"
GIVES_UP = "template_config { exit_on_retry_failure = true }\n"


def template(name, body, keys=""):
    contents = json.dumps("# app\n{{ with secret `kv/app` }}" + body + "{{ end }}")
    return f'template {{\n destination = "@/{name}"\n perms = "0600"\n contents = {contents}\n {keys}\n}}\n'


class Site:
    def __init__(self, scratch, vault):
        self.vault, self.agent = vault, Agent(scratch, vault.address)
        vault.model.kv["kv/app"] = {"password": VALUE, PRIVATE_KEY: "hash"}

    def configure(self, *templates):
        return self.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + "".join(templates))

    def start(self, *templates):
        return self.configure(*templates).start()

    def store(self, **fields):
        self.vault.model.kv["kv/app"] = fields
        self.agent.process.send(signal.SIGUSR1)

    def wait_for(self, text):
        wait_until(f"the output {text}", lambda: self.agent.read("out") == f"# app\n{text}")

    def warnings(self):
        return [text for text in self.agent.status()["warnings"] if " a value" in text]

    def health(self):
        return self.agent.ask("GET", "health").json()["status"]

    def wait_for_failure(self):
        """Return the reason that health gives."""
        (reason,) = wait_until("degraded health", lambda: self.agent.ask("GET", "health").json()["reasons"])
        return reason


@pytest.fixture
def site(scratch):
    with FakeVault(tls=False) as vault:
        made = Site(scratch, vault)
        yield made
        made.agent.stop()


@pytest.mark.quick
def test_lost_key_keeps_the_file_until_the_key_is_back(site):
    agent = site.start(template("out", PASSWORD, 'command = "echo ran >>@/ran"'))
    agent.wait_file("ran")
    site.store(user="ann")
    named = f"{agent.dir}/out:2:37: .Data.password is missing in kv/app"
    reason, check = site.wait_for_failure(), agent.check("-check=live")
    assert named in reason and "{{ or " in reason and named in check.stdout and check.returncode == 1
    assert (agent.read("out"), agent.read("ran")) == (f'# app\n"{VALUE}"', "ran\n")
    site.store(password="back")
    site.wait_for('"back"')
    assert site.health() == "ok"


def test_typo_fails_until_the_template_is_corrected(site):
    agent = site.start(template("out", TYPO))
    assert "ready: degraded: " in agent.log() and ".Data.pasword is missing" in site.wait_for_failure()
    assert not (agent.dir / "out").exists()
    agent.edit("pasword", "password").process.send(signal.SIGHUP)
    site.wait_for(f'"{VALUE}"')
    agent.wait_log("ready: all required secrets are published")


def test_live_check_names_a_key_of_a_template_that_it_cannot_render(site):
    user = "{{ (secret `database/creds/db`).Data.username }}"
    assert site.configure(template("out", user + PASSWORD)).check("-check=live").returncode == 0
    check = site.configure(template("out", user + TYPO)).check("-check=live")
    assert check.returncode == 1 and ".Data.pasword is missing in kv/app" in check.stdout


def test_lost_key_does_not_end_an_agent_that_has_an_earlier_output(site):
    """The second template ends the agent, and the reason names the first template that counts."""
    fatal = template("fatal", "{{ if .Data.stop }}{{ parseInt `x` }}{{ end }}")
    agent = site.start(GIVES_UP, template("out", PASSWORD), fatal)
    for _ in ("while it runs", "after a restart"):
        site.store(user="ann")
        site.wait_for_failure()
        site.store(stop="yes")
        assert agent.wait() == 1 and "parseInt" in agent.log().rpartition(" error ")[2]
        site.vault.model.kv["kv/app"] = {"user": "ann"}
        for saved in agent.state.glob("secret-*"):
            saved.unlink()
        agent.start()
    assert agent.read("out") == f'# app\n"{VALUE}"'


@pytest.mark.parametrize(("blocks", "flags", "earlier"), [
    (GIVES_UP + template("out", TYPO), [], ""),
    (GIVES_UP + template("out", TYPO, STRICT), [], "earlier"),
    (template("out", TYPO), ["-exit-after-auth"], "earlier"),
], ids=["no earlier output", "strict", "one-shot"])
def test_missing_key_ends_the_agent(site, blocks, flags, earlier):
    (site.agent.dir / "out").write_text(earlier)
    assert site.configure(blocks).run(*flags) == 1
    assert site.agent.read("out") == earlier and "pasword" in site.agent.log()


def test_one_shot_run_recovers_although_its_saved_secret_lacks_the_key(site):
    agent = site.configure(template("out", "{{ .Data.added }}"))
    assert agent.run("-exit-after-auth") == 1
    site.vault.model.kv["kv/app"] = {"added": "now"}
    assert agent.run("-exit-after-auth") == 0 and agent.read("out") == "# app\nnow"


def test_key_that_is_printed_to_dev_null_does_not_count(site):
    text = template("out", "{{ .Data.note }}{{ writeToFile `@/copy` `` `` `0600` .Data.password }}")
    agent = site.start(text.replace("@/out", "/dev/null"))
    assert (agent.read("copy"), site.health()) == (VALUE, "ok")


def test_lenient_template_is_named_until_it_is_corrected(site):
    agent = site.start(template("out", TYPO, LENIENT))
    site.wait_for("null")
    named = f"{agent.dir}/out:2:37: .Data.pasword is missing in kv/app"
    (warning,) = site.warnings()
    check = agent.check("-check=live")
    assert named in warning and warning in agent.log() and named in check.stdout
    assert (site.health(), check.returncode) == ("ok", 0)
    agent.edit("pasword", "password").process.send(signal.SIGHUP)
    site.wait_for(f'"{VALUE}"')
    assert site.warnings() == [] and "missing" not in agent.check("-check=live").stdout


def test_lenient_template_logs_a_lost_key_once(site):
    agent = site.start(template("out", "{{ toJSON .Data.password }} {{ or .Data.n 0 }}", LENIENT))
    assert site.warnings() == []
    for n in "12":
        site.store(n=n)
        site.wait_for(f"null {n}")
    assert len(site.warnings()) == agent.log().count(".Data.password is missing") == 1
    agent.stop()
    agent.start()
    assert len(site.warnings()) == 1
    site.store(password="back")
    site.wait_for('"back" 0')
    assert site.warnings() == []


def test_tests_and_defaults_raise_nothing(site):
    agent = site.start(template("out", "{{ if .Data.tls }}{{ .Data.tls }}{{ end }}{{ .Data.port | sprig_default 5432 }}"))
    site.wait_for("5432")
    assert site.warnings() == [] and "missing" not in agent.log() + agent.check("-check=live").stdout


def test_messages_show_no_value_and_no_key_of_the_secret(site):
    agent = site.start(template("out", TYPO + "{{ index .Data .Data.password }}"))
    for text in (agent.log(), site.wait_for_failure(), agent.check("-check=live").stdout):
        assert "index .Data .Data.password is missing" in text and VALUE not in text and PRIVATE_KEY not in text


def test_status_names_twenty_outputs_and_the_log_names_all(site):
    agent = site.start(*(template(f"out{n}", TYPO, LENIENT) for n in range(22)))
    assert site.warnings()[20:] == ["more outputs lack a value; the log names them"]
    assert agent.log().count(".Data.pasword is missing") == 22


def test_error_on_missing_key_keeps_the_file_and_allows_an_optional_key_through_index(site):
    optional = "{{ or (index .Data `port`) 5432 }}"
    site.start(template("out", "{{ .Data.password }} " + optional, STRICT))
    site.wait_for(f"{VALUE} 5432")
    assert (site.health(), site.warnings()) == ("ok", [])
    site.store(port="1")
    wait_until("degraded health", lambda: site.health() == "degraded")
    assert site.agent.read("out") == f"# app\n{VALUE} 5432"
    site.store(password="back", port="1")
    site.wait_for("back 1")
    assert site.health() == "ok"
