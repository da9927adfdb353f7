"""The agent's work follows the request: a status of only some secrets or fields, its rate limit, and the memory for a large value."""

import json
import re
from pathlib import Path

import pytest

from cli import in_pipe
from oracle import no_sanitizer
from scene import forever, secret
from servers import wait_until

LARGE_BYTES = 8 << 20


def status(scene, query=""):
    return scene.ask("GET", f"/agent/v1/status{query}").json()


def test_query_selects_secrets_and_omits_fields(scene):
    scene.start(secret("a"), secret("b"), secret("c"))
    whole = status(scene)
    named = status(scene, "?name=b&name=unknown&name=b&select=database/creds/c")
    assert sorted(s["name"] for s in named["secrets"]) == ["b", "c"]
    assert named.keys() == whole.keys()
    assert status(scene, "?select=unknown")["secrets"] == []

    short = status(scene, "?omit=health&omit=warnings&omit=leaving&omit=unfinished&omit=unknown")
    assert whole.keys() - short.keys() == {"health", "warnings", "leaving", "leaving_secrets", "unfinished"}
    assert len(short["secrets"]) == 3


@pytest.mark.ci("the queue lasts for about 20 s")
def test_status_reports_requests_that_wait_for_the_rate_limit(scene):
    # Optional secrets do not delay the start.
    scene.start(*(secret(f"db{i}", None, "required = false") for i in range(100)), vault=("rate_limit = 5",))
    limit = wait_until("the limit to be reached", lambda: status(scene)["vault"].get("rate_limit"))
    assert limit["per_second"] == 5
    assert 0 < limit["waiting"] <= 100

    scene.stop()
    scene.start(secret("db0"), vault=("rate_limit = 0",))
    assert "rate_limit" not in status(scene)["vault"]


@no_sanitizer("it keeps freed memory")
def test_large_value_takes_less_than_five_times_its_size(scene):
    def serve(value):
        data = {"data": {"value": value}, "metadata": {"version": 1, "created_time": "", "deletion_time": "", "destroyed": False}}
        scene.vault.script("kv2/data/large", forever({"body": json.dumps({"request_id": "r", "lease_id": "", "data": data})}))

    def peak_bytes():
        return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{scene.agent.process.pid}/status").read_text())[1]) << 10

    serve("small")
    scene.start(secret("large", "kv2/data/large"))
    before = peak_bytes()
    for letter in "pq":  # The second value is read while the first is served.
        serve(letter * LARGE_BYTES)
        assert in_pipe(scene.agent.socket, "rotate", "large").returncode == 0
        assert scene.data("large")["data"] == {"value": letter * LARGE_BYTES}
    assert peak_bytes() - before < 4.5 * LARGE_BYTES

    scene.stop()
    scene.start(secret("large", "kv2/data/large"))
    assert scene.data("large")["data"] == {"value": "q" * LARGE_BYTES}
    assert peak_bytes() - before < 4.5 * LARGE_BYTES


def test_status_of_a_named_secret_does_not_check_every_output_file(scene):
    text = "{{ with secret `database/creds/db` }}{{ .Data.password }}{{ end }}"
    scene.start(secret("db", "database/creds/db"), f'template {{ contents = "{text}"  destination = "@/out"  perms = "0600" }}')
    (scene.agent.dir / "out").chmod(0o644)
    assert "run chmod" in in_pipe(scene.agent.socket, "status").stdout
    assert "run chmod" not in in_pipe(scene.agent.socket, "status", "db").stdout
