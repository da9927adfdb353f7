"""A value that Vault generates but does not keep fails -check and degrades health, unless its replacement is intended."""

import json

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

KEY, RANDOM, PASSWORD = "transit/datakey/plaintext/k", "transit/random/8", "sys/policies/password/p/generate"
LOST = "generates a new value at each refresh"
PLAINTEXT = 'file "@/key" { format = "raw"  field = "plaintext" }'


def block(path, keys):
    return f'secret "s" {{ path = "{path}"\n allow {{ user = "@UID" }}\n {keys} }}\n'


def template(text):
    return f'template {{ destination = "@/out"\n contents = {json.dumps(text)} }}\n'


RANDOM_TEMPLATE = template(f"{{{{ (secret `{RANDOM}` `format=hex`).Data.random_bytes }}}}")
LOSING = {
    "data key": block(KEY, f"parameters {{ bits = 256 }}\n {PLAINTEXT}"),
    "random bytes": block(RANDOM, 'parameters { format = "hex" }'),
    "password": block(PASSWORD, ""),
    "template's data key": template(f"{{{{ (secret `{KEY}` `bits=256`).Data.plaintext }}}}"),
    "template's random bytes": RANDOM_TEMPLATE,
}
INTENDED = {
    "refresh": block(KEY, f'refresh = "5m"\n parameters {{ bits = 256 }}\n {PLAINTEXT}'),
    "ciphertext": block(KEY, 'parameters { bits = 256 }\n file "@/json" {}'),
    "template's ciphertext": template(f"{{{{ $k := (secret `{KEY}` `bits=256`).Data }}}}" + "{{ $k.plaintext }}{{ $k.ciphertext }}"),
    "template with a block": RANDOM_TEMPLATE + block(RANDOM, 'refresh = "5m"\n parameters { format = "hex" }'),
    "stored in KV": template(f"{{{{ $p := (secret `{PASSWORD}`).Data.password }}}}{{{{ secret `kv/data/p` (print `p=` $p) }}}}"),
    "KV path": block("kv/app/random", ""),
    "HMAC": block("transit/hmac/random", 'parameters { input = "YQ==" }'),
    "one-shot run": "exit_after_auth = true\n" + RANDOM_TEMPLATE,
}
LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'


@pytest.mark.quick
def test_check_fails_only_if_a_generated_value_would_be_lost(scratch):
    agent = Agent(scratch, "http://127.0.0.1:1")
    for name, text in {**LOSING, **INTENDED}.items():
        done = agent.configure(LISTENER + text).check()
        assert (done.returncode, LOST in done.stdout) == ((1, True) if name in LOSING else (0, False)), (name, done.stdout)
    agent.words = ["agent"]
    assert agent.configure(RANDOM_TEMPLATE).check().returncode == 0


def test_agent_still_writes_the_value_and_is_degraded_until_refresh_is_set(scratch):
    with FakeVault(tls=False) as vault:
        vault.model.mounts["transit/"] = ("transit", None)
        vault.model.ready[KEY] = {"data": {"plaintext": "a2V5", "ciphertext": "vault:v1:a"}}
        agent = Agent(scratch, vault.address).configure(LISTENER + LOSING["data key"]).start()
        try:
            health = agent.ask("GET", "health").json()
            assert agent.read("key") == "a2V5" and health["status"] == "degraded" and "generated value" in health["reasons"][0]
            assert agent.ask("POST", "reload").status == 200
            assert "generated" not in str(agent.status()["unfinished"])
            assert agent.configure(LISTENER + INTENDED["refresh"]).ask("POST", "reload").status == 200
            wait_until("health to be ok", lambda: agent.ask("GET", "health").json()["status"] == "ok")
        finally:
            agent.stop()
