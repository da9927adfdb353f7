"""When a template's writes are sent, and how often."""

import itertools
import json
import signal

import pytest
from daemons import Agent, token_file
from scene import forever
from servers import wait_until
from vault import FakeVault

NUMBERS = itertools.count()
SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
EVERY_SECOND = 'template_config { static_secret_render_interval = "1s" }\n'


def template(name, text):
    return f'template {{ contents = {json.dumps(text)}  destination = "@/{name}"  perms = "0600" }}\n'


class Site:
    """An agent on the real server. In a template, KV stands for a mount of version 2."""

    def __init__(self, scratch, bao):
        self.vault, self.kv = bao.vault(), f"writes{next(NUMBERS)}"
        self.vault.write(f"sys/mounts/{self.kv}", {"type": "kv-v2"})
        self.vault.write(f"sys/policies/acl/{self.kv}", {"policy": 'path "*" { capabilities = ["create", "read", "update"] }'})
        token = self.vault.write("auth/token/create", {"policies": [self.kv], "ttl": "1h"})["auth"]["client_token"]
        self.agent = Agent(scratch, bao.address, bao.ca_file, login=token_file(token))
        self.put("clock", "0")

    def put(self, name, value):
        """A new mount refuses requests for a moment."""
        wait_until("a write", lambda: self.vault.raw("POST", f"{self.kv}/data/{name}", {"data": {"p": value}})[0] < 300)

    def history(self, name):
        count = self.vault.read(f"{self.kv}/metadata/{name}")["data"]["current_version"]
        return [self.vault.read(f"{self.kv}/data/{name}?version={n + 1}")["data"]["data"]["p"] for n in range(count)]

    def start(self, text, settings=""):
        clock = template("clock", "{{ (secret `KV/clock`).Data.data.p }}")
        return self.agent.configure((SOCKET + settings + template("out", text) + clock).replace("KV/", f"{self.kv}/")).start()

    def wait_for_refreshes(self):
        """Three refreshes of another secret leave time for at least one of every secret."""
        for _ in range(3):
            value = str(next(NUMBERS) + 1)
            self.put("clock", value)
            wait_until("a refresh", lambda value=value: self.agent.read("clock") == value)


@pytest.fixture
def site(scratch, pair):
    made = Site(scratch, pair.bao)
    yield made
    made.agent.stop()


SEED = "{{ with secret `KV/data/app` }}{{ .Data.data.p }}{{ else }}{{ $_ := secret `KV/app` `p=default` }}{{ end }}"


@pytest.mark.quick
def test_default_does_not_overwrite_a_stored_value(site):
    site.put("app", "stored")
    assert site.start(SEED).read("out") == "stored"
    assert site.history("app") == ["stored"]


def test_default_is_stored_and_read_if_there_is_no_value(site):
    assert site.start(SEED).read("out") == "default"
    assert site.history("app") == ["default"]


def test_each_of_two_absent_secrets_gets_its_default(site):
    site.start("{{ $a := secret `KV/a` }}{{ $b := secret `KV/b` }}"
               "{{ if not $a }}{{ secret `KV/a` `p=one` }}{{ end }}{{ if not $b }}{{ secret `KV/b` `p=two` }}{{ end }}done")
    assert (site.history("a"), site.history("b")) == (["one"], ["two"])


def test_copy_never_holds_a_placeholder_and_follows_its_source(site):
    site.put("app", "one")
    site.start("{{ $_ := secret `KV/copy` (print `p=` (secret `KV/app`).Data.data.p) }}done", EVERY_SECOND)
    site.put("app", "two")
    wait_until("the second copy", lambda: len(site.history("copy")) > 1)
    assert site.history("copy") == ["one", "two"]


def test_write_is_not_repeated_by_a_refresh_a_signal_or_a_restart(site):
    agent = site.start("{{ $_ := secret `KV/app` `p=initial` }}done", EVERY_SECOND)
    site.put("app", "changed")
    agent.process.send(signal.SIGHUP)
    site.wait_for_refreshes()
    agent.stop()
    (agent.dir / "out").unlink()
    agent.start()
    site.wait_for_refreshes()
    assert (site.history("app"), agent.read("out")) == (["initial", "changed"], "done")


def test_template_that_counts_follows_its_own_write_once(site):
    site.put("app", "1")
    agent = site.start("{{ with secret `KV/app` }}{{ $n := .Data.data.p | parseInt | add 1 }}"
                       "{{ $_ := secret `KV/app` (print `p=` $n) }}{{ $n }}{{ end }}")
    wait_until("the second write", lambda: agent.read("out") == "3")
    assert agent.ask("GET", "health").status == 200 and agent.stop() == 0
    assert site.history("app") == ["1", "2", "3"]


def test_held_write_waits_out_a_failing_read_while_other_engines_are_asked(scratch):
    with FakeVault(tls=False) as vault:
        vault.script("kv/app", forever({"status": 500}), method="GET")
        vault.script("kv/app", forever({"status": 204}), method="PUT")
        text = ("{{ with secret `kv/app` }}{{ else }}{{ $_ := secret `kv/app` `p=default` }}{{ end }}"
                "{{ $_ := secret `pki/issue/web` `common_name=a.example.org` }}")
        agent = Agent(scratch, vault.address).configure(SOCKET + template("out", text)).launch()
        try:
            vault.wait_for("pki/issue/web")
            vault.wait_for("kv/app", 2)
            assert {request.method for request in vault.requests("kv/app")} == {"GET"}
            vault.script("kv/app", forever({"status": 404}), method="GET")
            wait_until("the write", lambda: any(request.method != "GET" for request in vault.requests("kv/app")))
        finally:
            agent.stop()


def test_pkicert_without_a_certificate_keeps_the_file_and_is_not_repeated(scratch):
    with FakeVault(tls=False) as vault:
        vault.model.ready["ssh/issue/user"] = {"data": {"signed_key": "ssh-ed25519-cert-v01@openssh.com AAAA"}}
        agent = Agent(scratch, vault.address).configure(template("out", "{{ (pkiCert `ssh/issue/user` `key_type=ec`).Cert }}"))
        (agent.dir / "out").write_text("a working certificate")
        assert agent.run("-exit-after-auth") == 1 and "use secret instead of pkiCert" in agent.log()
        assert (agent.read("out"), len(vault.requests("ssh/issue/user"))) == ("a working certificate", 1)
