"""The log, the status and -check=live name a missing key that a template prints. Health and exit statuses do not change."""

import json
import signal

import pytest
from daemons import Agent
from manual import code_of
from servers import wait_until
from vault import FakeVault

VALUE, PRIVATE_KEY = "Zq7-secret-value", "ann@example.test"
TYPO = "{{ toJSON .Data.pasword }}"


def template(name, body, keys=""):
    contents = json.dumps("# app\n{{ with secret `kv/app` }}" + body + "{{ end }}")
    return f'template {{\n destination = "@/{name}"\n perms = "0600"\n contents = {contents}\n {keys}\n}}\n'


class Site:
    def __init__(self, scratch, vault):
        self.vault, self.agent = vault, Agent(scratch, vault.address)
        vault.model.kv["kv/app"] = {"password": VALUE, PRIVATE_KEY: "hash"}

    def start(self, *templates):
        return self.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + "".join(templates)).start()

    def store(self, **fields):
        self.vault.model.kv["kv/app"] = fields
        self.agent.process.send(signal.SIGUSR1)

    def wait_for(self, text):
        wait_until(f"the output {text}", lambda: self.agent.read("out") == f"# app\n{text}")

    def warnings(self):
        return [text for text in self.agent.status()["warnings"] if " a value" in text]

    def health(self):
        return self.agent.ask("GET", "health").json()["status"]


@pytest.fixture
def site(scratch):
    with FakeVault(tls=False) as vault:
        made = Site(scratch, vault)
        yield made
        made.agent.stop()


@pytest.mark.quick
def test_typo_is_named_until_the_template_is_corrected(site):
    agent = site.start(template("out", TYPO))
    site.wait_for("null")
    named = f"{agent.dir}/out:2:37: .Data.pasword is missing in kv/app"
    (warning,) = site.warnings()
    check = agent.check("-check=live")
    assert named in warning and warning in agent.log() and named in check.stdout
    assert (site.health(), check.returncode) == ("ok", 0)
    agent.edit("pasword", "password").process.send(signal.SIGHUP)
    site.wait_for(f'"{VALUE}"')
    assert site.warnings() == [] and "missing" not in agent.check("-check=live").stdout


def test_lost_field_is_logged_once_and_named_until_it_is_back(site):
    agent = site.start(template("out", "{{ toJSON .Data.password }} {{ or .Data.n 0 }}"))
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
    for text in (agent.log(), json.dumps(agent.status()), agent.check("-check=live").stdout):
        assert "index .Data .Data.password is missing" in text and VALUE not in text and PRIVATE_KEY not in text


def test_status_names_twenty_outputs_and_the_log_names_all(site):
    agent = site.start(*(template(f"out{n}", TYPO) for n in range(22)))
    assert site.warnings()[20:] == ["more outputs lack a value; the log names them"]
    assert agent.log().count(".Data.pasword is missing") == 22


def test_error_on_missing_key_keeps_the_file_and_allows_the_manuals_optional_key(site):
    optional = code_of("docs/TEMPLATES.md", "{{ or (index").replace(".Data.data", ".Data").strip()
    site.start(template("out", "{{ .Data.password }} " + optional, "error_on_missing_key = true"))
    site.wait_for(f"{VALUE} 5432")
    assert (site.health(), site.warnings()) == ("ok", [])
    site.store(port="1")
    wait_until("degraded health", lambda: site.health() == "degraded")
    assert site.agent.read("out") == f"# app\n{VALUE} 5432"
    site.store(password="back", port="1")
    site.wait_for("back 1")
    assert site.health() == "ok"
