"""The API proxy under loads that reach its limits: connections, file descriptors, bodies and memory."""

import collections
import contextlib
import http.client
import json
import os
import re
import resource
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from daemons import UnixConnection, ask
from oracle import no_sanitizer
from ports import free_port
from scene import forever, secret
from servers import wait_until

MIB = 1 << 20
measures_memory = no_sanitizer("a sanitizer takes memory of its own")


@pytest.fixture(autouse=True)
def _descriptors():
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def start(scene, *blocks, env=None):
    scene.start(f"""proxy "all" {{
        allow {{ user = "{os.geteuid()}" }}
        path "kv/*" {{ capabilities = ["read", "update"] }}
        path "kv/cached/*" {{ capabilities = ["read"]  cache = "1h" }}
    }}\n""", *blocks, env=env)
    scene.vault.script("kv/sink", forever({"status": 204}))
    assert call(scene, "sink", "{}").status == 204


def call(scene, path, body=None):
    return ask(UnixConnection(scene.agent.socket, 120), "GET" if body is None else "POST", f"/v1/kv/{path}", body)


def serve(scene, path, text, status=200):
    scene.vault.script(f"kv/{path}", forever({"status": status, "body": text}))
    return text


def document(size):
    return json.dumps({"data": {"a": os.urandom(size // 2).hex()}})


def peak_mib(scene):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{scene.agent.process.pid}/status").read_text())[1]) / 1024


def keep_open(scene, stack, path):
    connection = stack.enter_context(contextlib.closing(UnixConnection(scene.agent.socket, 60)))
    with contextlib.suppress(BrokenPipeError):
        connection.request("GET", path)
    return int(connection.sock.recv(4096).split()[1])


def test_thousand_consumers_are_served_beyond_the_soft_descriptor_limit(scene):
    scene.agent.before = ["prlimit", "--nofile=1024:4096"]
    start(scene, secret("db"))
    with contextlib.ExitStack() as stack:
        statuses = [keep_open(scene, stack, f"/agent/v1/watch?name=db&consumer=c{i}") for i in range(1001)]
        assert statuses == [200] * 1000 + [429]
        assert call(scene, "sink", "{}").status == 204


def test_hard_descriptor_limit_lowers_the_limits(scene):
    scene.agent.before = ["prlimit", "--nofile=300:300"]
    start(scene)
    assert "max_connections is lowered to 40 and max_requests to 10" in scene.agent.process.log_text()
    with contextlib.ExitStack() as stack:
        assert {keep_open(scene, stack, "/v1/kv/sink") for _ in range(200)} == {204, 503}
    assert "no connection can be accepted" not in scene.agent.process.log_text()
    wait_until("a free connection", lambda: call(scene, "sink").status == 204, 60)


@pytest.mark.parametrize(("limits", "size"), [("", 8 * MIB), (f"limits {{ max_body_bytes = {32 * MIB} }}\n", 32 * MIB)],
                         ids=["default", "highest"])
def test_largest_body_passes_and_a_larger_one_gets_413(scene, limits, size):
    start(scene, limits)
    body, response = os.urandom(size // 2).hex(), serve(scene, "big", document(size))
    assert [call(scene, "big", form).text == response for form in (body, iter([body.encode()]))] == [True] * 2
    assert [request.body in (body, body.encode()) for request in scene.vault.requests("kv/big")] == [True] * 2
    assert [call(scene, "big", form).status for form in (body + "x", iter([body.encode()] * 2))] == [413] * 2


def test_unread_response_takes_little_kernel_memory_among_many_connections(scene):
    port = free_port()
    start(scene, f'listener "tcp" {{ address = "127.0.0.1:{port}" }}\n')
    text = serve(scene, "file", document(MIB))
    with contextlib.ExitStack() as stack:
        assert {keep_open(scene, stack, "/v1/kv/sink") for _ in range(16)} == {204}
        connection = stack.enter_context(contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)))
        connection.request("GET", "/v1/kv/file")
        response = connection.getresponse()
        assert call(scene, "sink").status == 204  # The agent has now written all that the kernel takes at once.
        queued = re.search(rf":{port:04X} \S+ 01 (\w+):", Path("/proc/net/tcp").read_text())[1]
        assert int(queued, 16) < 16384
        assert response.read().decode() == text


@pytest.mark.slow
def test_response_that_times_out_waiting_for_room_gets_503_and_loses_its_lease(scene):
    # The timeout must expire before the client that does not read is disconnected, which takes 5 s.
    start(scene, f"limits {{ max_body_bytes = 65536  max_buffer_bytes = {2 * MIB} }}\n", env={"VAULT_CLIENT_TIMEOUT": "3s"})
    text = serve(scene, "file", document(MIB - 1000))
    serve(scene, "leased", '{"request_id":"1","lease_id":"kv/leased/1",' + text[1:])
    with contextlib.ExitStack() as stack:
        assert keep_open(scene, stack, "/v1/kv/file") == 200
        response = call(scene, "leased", "{}")
    assert response.status == 503 and "raise max_buffer_bytes" in response.text
    wait_until("the revocation", lambda: scene.vault.requests("sys/leases/revoke*"))
    assert len(scene.vault.requests("kv/leased")) == 1
    assert call(scene, "file").text == text
    scene.stop()


def test_limits_are_checked_and_need_a_restart(scene):
    start(scene, "")
    for limits, status, text in [("max_body_bytes = 33554433", 400, "from 65536 to 33554432"), ("max_requests = 0", 400, "from 1"),
                                 ("max_buffer_bytes = 8388608", 400, "raise it to 20971520"),
                                 ("max_body_bytes = 65536", 200, "the limits block has changed"),
                                 ("max_requests = 256", 200, "the limits block has changed"), ("", 200, "[]")]:
        scene.agent.blocks[-1] = f"limits {{ {limits} }}\n"
        scene.agent.write_config()
        response = scene.ask("POST", "/agent/v1/reload")
        assert response.status == status and text in response.text
        assert call(scene, "sink", "x" * 70_000).status == 204


def test_escaped_token_is_found_wherever_the_search_window_ends(scene):
    start(scene)
    (token,) = scene.model.tokens
    escaped = "".join(f"\\u{ord(c):04x}" for c in token)
    for offset in [0, *range((128 << 10) - 64, 128 << 10, 8), MIB]:
        serve(scene, "token", '{"data":{"a":"' + "x" * offset + escaped + '"}}')
        response = call(scene, "token")
        assert response.status == 403 and "data.a" in response.text
    for text in (escaped[:-1], "\\", "\\q", "\\ud800\\uzzzz"):
        assert serve(scene, "token", text) == call(scene, "token").text


@measures_memory
@pytest.mark.parametrize("status", [200, 400])
def test_response_with_many_values_is_not_parsed_into_a_tree(scene, status):
    start(scene)
    before = peak_mib(scene)
    serve(scene, "tree", '{"request_id":"\\u0026","lease_id":"","data":[' + "{}," * 300_000 + "{}]}", status)
    assert call(scene, "tree").status == status
    assert peak_mib(scene) < before + 8


@measures_memory
def test_concurrent_bodies_wait_instead_of_taking_memory(scene):
    start(scene)
    before, text = peak_mib(scene), serve(scene, "file", document(MIB))
    with ThreadPoolExecutor(48) as pool:
        assert all(pool.map(lambda _: call(scene, "file", text).text == text, range(48)))
    assert peak_mib(scene) < before + 24
    scene.stop()


@pytest.mark.slow(alone=True)
@measures_memory
def test_mixed_load_fits_into_64_mib_beside_a_rotation(scene):
    start(scene, secret("db"))
    huge, medium, everybody = serve(scene, "huge", document(10 * MIB - 100)), document(300_000), threading.Barrier(224)
    serve(scene, "cached/*", medium)
    serve(scene, "medium", medium)
    scene.vault.script("kv/notes/dbinfo", forever({"usual": True, "edit": lambda usual: (everybody.wait(60), usual)[1]}))
    largest, small = huge[:8 * MIB].encode(), medium[:20_000].encode()
    load = [request for _ in range(4) for request in [
        ("huge", largest), ("huge", iter([largest])), ("huge", None), *[("sink", iter([small])) for _ in range(7)],
        *[("medium", None), ("medium", medium), ("cached/39", None), ("sink", small)] * 60]]
    with ThreadPoolExecutor(len(load)) as pool:
        assert set(pool.map(lambda _: call(scene, "notes/dbinfo").status, range(everybody.parties))) == {200}
        assert {call(scene, f"cached/{i}").status for i in range(40)} == {200}
        everybody = threading.Barrier(len(load))
        statuses = pool.map(lambda request: (everybody.wait(60), call(scene, *request).status)[1], load)
        version = scene.versions()["db"]
        scene.rotate("db")
        scene.wait_other("db", version, 60)
        assert collections.Counter(statuses) == {200: 732, 204: 268}
    print(f"peak RSS: {peak_mib(scene):.1f} MiB")
    assert peak_mib(scene) < 64
    scene.stop()
