"""What passes through is not touched: numbers, strings and order go out as Vault sent them, on every way out."""

import json
import os
import random
import signal
import subprocess

import pytest

from lease_support import CALM, block, daemon_command, relaunch
from scene import forever, secret
from servers import wait_until

SECRETS = 150  # of random content
NUMBERS = ("0", "-0", "-0.0", "0.1", "1.10", "1e3", "1E+3", "5346.2346578", "12345678901234567890", "18446744073709551616",
           "-9223372036854775809", "1e999", "1e-999", "0.10000000000000001", "123456789012345678901234567890.123456789")
STRINGS = ('"a\\u0000b"', '"\\/"', '"/"', '"\\u00e9"', '"é"', '"\\ud83d\\ude00"', '"\U0001f600"', '"\\ud800"', '"\\u2028"',
           '"\\u003c\\u003e\\u0026"', '"\\"\\\\\\b\\f\\n\\r\\t"', '""', '" "', '"\u007f"', '"{\\"a\\":[1, 2]}"')


def exact(text):
    """Python's own reader, which keeps a number's text and the order of members here."""
    return json.loads(text, parse_int=lambda n: ("number", n), parse_float=lambda n: ("number", n),
                      object_pairs_hook=lambda pairs: ("object", pairs))


def member(pairs, name):
    return dict(pairs[1])[name]


class Maker:
    """JSON as others write it: any spelling, blanks between any two tokens."""

    def __init__(self, seed):
        self.random = random.Random(seed)

    def blank(self):
        return self.random.choice(("", "", "", " ", "\n", "\r\n\t"))

    def between(self, opening, items, closing):
        inner = f"{self.blank()},{self.blank()}".join(items)
        return opening + self.blank() + inner + self.blank() + closing

    def number(self):
        if self.random.random() < 0.5:
            return self.random.choice(NUMBERS)
        whole = str(self.random.randrange(10 ** self.random.randrange(1, 30)))
        return (self.random.choice(("", "-")) + whole + self.random.choice(("", ".5", ".250", f".{whole}")) +
                self.random.choice(("", "", "e5", "E-07", "e+300")))

    def string(self):
        return self.random.choice(STRINGS)

    def object(self, depth):
        names = [f'"k{i}{self.random.choice(("", "é", " ", "/"))}"' for i in self.random.sample(range(20), 4)]
        return self.between("{", [f"{name}{self.blank()}:{self.blank()}{self.value(depth + 1)}" for name in names], "}")

    def value(self, depth):
        kind = self.random.randrange(4 if depth > 4 else 6)
        if kind < 2:
            return self.number()
        if kind == 2:
            return self.string()
        if kind == 3:
            return self.random.choice(("true", "false", "null", "{}", "[]", "[ ]"))
        if kind == 4:
            return self.object(depth)
        return self.between("[", [self.value(depth + 1) for _ in range(self.random.randrange(4))], "]")


def test_random_content_reads_the_same_as_with_another_reader(scene):
    """The socket, the file, the state of the next life: each against Python's json on what Vault sent."""
    seed = random.SystemRandom().randrange(1 << 30)
    contents = {}
    for i in range(SECRETS):
        contents[f"s{i}"] = Maker(seed + i).object(0)
        scene.vault.script(f"kv/s{i}", forever({"body": f'{{"request_id":"r",\n"data" : {contents[f"s{i}"]}}}'}))
    files = {name: os.path.join(scene.agent.out, name + ".json") for name in ("s0", "s1", "s2")}
    scene.start(*(secret(name, f"kv/{name}", *([f'file "{files[name]}" {{ format = "json" }}'] if name in files else []))
                  for name in contents), vault=("rate_limit = 1000",))
    for again in range(2):
        for name, text in contents.items():
            answer = scene.read(name)
            assert answer.status == 200, f"seed {seed}, {name}: {answer.status} {answer.text}"
            assert "\n" not in answer.text, "an event of the stream has one line"
            assert member(exact(answer.text), "data") == exact(text), f"seed {seed}, {name}"
        if not again:
            scene.agent.stop(signal.SIGKILL)
            scene.vault.down()
            scene.relaunch()
    for name, path in files.items():
        with open(path, encoding="utf-8") as f:
            assert exact(f.read()) == exact(contents[name]), f"seed {seed}, {name}"


def test_nothing_written_is_nothing_or_content_as_the_mount_has_it(scene):
    """{"data": null} can be written to KV version 2, and looks there like what version 1 may hold."""
    content = {"data": None, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z", "deletion_time": "",
                                          "destroyed": False, "custom_metadata": None}}
    scene.model.kv["kv/odd"] = content
    scene.vault.script("kv2/data/odd", forever({"body": {"request_id": "r", "lease_id": "", "data": content}}))
    scene.start(secret("one", "kv/odd"), secret("two", "kv2/data/odd", "required = false"))
    assert scene.data("one")["data"] == content
    scene.wait_status("two", "an error", lambda s: "has no data" in (s["last_error"] or ""))
    assert scene.read("two").status == 503


def test_content_that_looks_like_a_static_roles_is_content(scene):
    """A `ttl` counts down where an engine rotates a password; in a KV secret it is what somebody wrote."""
    content = {"username": "u", "password": "p", "rotation_period": 3600, "ttl": 3000}
    scene.model.kv["kv/like"], scene.model.kv2["kv2/data/like"] = dict(content), dict(content)
    scene.start(secret("one", "kv/like", 'refresh = "1s"'), secret("two", "kv2/data/like", 'refresh = "1s"'))
    before = scene.versions()
    scene.model.kv["kv/like"]["ttl"] = scene.model.kv2["kv2/data/like"]["ttl"] = 60
    for name in ("one", "two"):
        scene.wait_other(name, before[name])
        assert scene.data(name)["data"]["ttl"] == 60


def test_clients_are_told_of_the_mount_what_vault_said(scene):
    """What `vault kv get kv2/creds/db` asks first: the path only looks like a database's."""
    scene.model.kv2["kv2/data/creds/db"] = {"a": "b"}
    scene.start(secret("db", "kv2/data/creds/db"))
    for _ in range(2):
        mount = scene.ask("GET", "/v1/sys/internal/ui/mounts/kv2/creds/db")
        assert mount.status == 200, mount.text
        assert (mount.json()["data"]["path"], mount.json()["data"]["options"]) == ("kv2/", {"version": "2"})
        scene.agent.stop()
        scene.relaunch()


SENT = ('{"rate":1.10,"d":1e3,"big":12345678901234567890,"huge":18446744073709551616,"nul":"a\\u0000b","z":0.1,"a":-0.0,'
        '"text":"<é/>"}')


def of_the_server(stand, path):
    """Return: the content that the server itself gives at a path, as text; KV version 2's too."""
    _, text = stand.vault.raw("GET", path)
    return member(exact(text), "data")


def put(stand, path, text):
    answer = subprocess.run(["curl", "-sS", "-o", "/dev/null", "-w", "%{http_code}", "--cacert", stand.vault.ca_file, "-X", "POST",
                             "-H", "@-", "--data-binary", text, f"{stand.vault.address}/v1/{path}"], check=True,
                            input=f"X-Vault-Token: {stand.vault.token}\n", capture_output=True, text=True).stdout
    assert answer in ("200", "204"), answer


@pytest.mark.quick
def test_the_real_server_and_every_way_out(stand):
    """Both versions of KV: the socket, /v1, a file, the environment file, the command, the stream, and the next life."""
    stand.provision(**CALM)
    names = stand.names
    put(stand, names.kv1_path, SENT)
    put(stand, names.kv2_path, '{"data":%s}' % SENT)
    agent = stand.make_agent(secrets=block(stand, "one", names.kv1_path, 'file "@OUT@/one.json" { format = "json" }') +
                             block(stand, "two", names.kv2_path))
    agent.config.secrets = agent.config.secrets.replace("@OUT@", agent.out)
    agent.start()
    sent = {"one": of_the_server(stand, names.kv1_path), "two": member(of_the_server(stand, names.kv2_path), "data")}
    assert ("big", ("number", "12345678901234567890")) in sent["one"][1], "version 1 of KV keeps numbers"
    watch = stand.watch("one", "two")
    try:
        for name in sent:
            watch.wait_for_version(name, 1)
    finally:
        watch.stop()
    for again in range(2):
        for name, path in (("one", names.kv1_path), ("two", names.kv2_path)):
            answer = stand.app_peer.ask(agent.socket, "GET", f"/agent/v1/secrets/{name}")
            assert member(exact(answer.text), "data") == sent[name]
            whole = member(exact(stand.app_peer.ask(agent.socket, "GET", f"/v1/{path}").text), "data")
            assert (whole if name == "one" else member(whole, "data")) == sent[name]
        if not again:
            agent.stop(signal.SIGKILL)
            relaunch(agent)
    with open(os.path.join(agent.out, "one.json"), encoding="utf-8") as f:
        assert exact(f.read()) == sent["one"]
    for field, text in sent["one"][1]:
        got = subprocess.run([*daemon_command(agent, "leasekeeper", agent.ids.app), "-socket", agent.socket, "get", "one", field],
                             capture_output=True, check=True, cwd="/").stdout
        assert got == (text[1] if isinstance(text, tuple) else text).encode(), field


LOOK_ALIKES = (
    '{"data":{"a":1},"metadata":{}}',
    '{"data":{"a":1},"metadata":{"created_time":"2026-01-01T00:00:00Z","custom_metadata":null,"deletion_time":"","destroyed":false,'
    '"version":3}}',
    '{"data":"text","metadata":"text"}',
)


def test_what_a_mount_is_comes_from_the_mount(stand):
    """Version 1 of KV holding what looks like version 2; version 2 holding the same, and one that will be deleted later."""
    stand.provision(**CALM)
    names = stand.names
    mount, _, path = names.kv2_path.partition("/data/")
    stand.vault.write(f"{mount}/metadata/{path}", {"delete_version_after": "1h"})
    agent = stand.start_agent(secrets=block(stand, "one", names.kv1_path) + block(stand, "two", names.kv2_path))
    for text in LOOK_ALIKES:
        put(stand, names.kv1_path, text)
        put(stand, names.kv2_path, '{"data":%s}' % text)
        for name in ("one", "two", "dbinfo"):
            agent.ask("POST", f"/agent/v1/rotate/{name}")
        for name, path in (("one", names.kv1_path), ("two", names.kv2_path)):
            def given(where):
                return member(exact(stand.app_peer.ask(agent.socket, "GET", where).text), "data")
            wait_until(f"{name}: {text}", lambda: given(f"/agent/v1/secrets/{name}") == exact(text), step=0.1)
            def inside(whole, name=name):
                return whole if name == "one" else member(whole, "data")
            wait_until(f"/v1, {name}: {text}", lambda: inside(given(f"/v1/{path}")) == exact(text), step=0.1)
    assert member(member(given(f"/v1/{names.kv2_path}"), "metadata"), "deletion_time") != ""


def test_a_mount_that_is_hidden_is_read_by_its_answers_shape(scene):
    scene.vault.script("sys/internal/ui/mounts/*", forever({"status": 403, "body": {"errors": ["preflight"]}}))
    scene.model.kv2["kv2/data/a"] = {"a": "b"}
    scene.model.kv["kv/b"] = {"data": {"a": "b"}, "metadata": {}}
    scene.start(secret("two", "kv2/data/a"), secret("one", "kv/b"))
    assert scene.data("two")["data"] == {"a": "b"}
    assert scene.data("one")["data"] == {"data": {"a": "b"}, "metadata": {}}
    assert scene.count("sys/internal/ui/mounts/*") == 2 and scene.count("auth/token/lookup-self") == 1


def test_a_404_under_a_hidden_mount_names_the_likely_path(scene):
    scene.vault.script("sys/internal/ui/mounts/*", forever({"status": 403, "body": {"errors": ["preflight"]}}))
    scene.vault.script("kv2/a", forever({"status": 404, "body": {"errors": []}}))
    scene.start(secret("short", "kv2/a", "required = false"), secret("db"))
    wait_until("the hint", lambda: "the path is kv2/data/a" in scene.agent.process.log_text())
