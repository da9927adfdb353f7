"""Scenarios with many callers, a slow engine or large bodies behind the API proxy."""

import threading
from concurrent.futures import ThreadPoolExecutor

from scenario_cases import case, proxy, wait_for_proxy
from scenario_fixture import DEADLINE_SECONDS, Fixture
from scenario_matrix import Lease


@case
def proxy_serves_many_workers(f: Fixture) -> None:
    """Each worker keeps its connection open after its request."""
    request = proxy(f)
    wait_for_proxy(f, request)
    f.expect("statuses", {request("GET", f"kv/data/{f.name}/ready")[0] for _ in range(300)}, {200})


@case
def proxy_reads_beside_a_slow_engine(f: Fixture) -> None:
    """An engine answers none of 48 requests until a KV read has finished."""
    request, lease, answer = proxy(f), Lease(f, 3600), threading.Event()
    arrived: list[str] = []

    def hold(path: str, _: dict[str, str]) -> None:
        if path == lease.path:
            arrived.append(path)
            answer.wait(2 * DEADLINE_SECONDS)

    wait_for_proxy(f, request)
    f.relay.intercept = hold
    with ThreadPoolExecutor(48) as pool:
        slow = pool.map(lambda _: request("POST", lease.path, ip="127.0.0.1")[0], range(48))
        try:
            f.eventually("all requests reach Vault at once", lambda: len(arrived) == 48)
            f.expect("status of the KV read", request("GET", f"kv/data/{f.name}/ready")[0], 200)
        finally:
            answer.set()
        f.expect("statuses of the slow requests", set(slow), {200})


@case
def proxy_decrypts_a_large_batch(f: Fixture) -> None:
    """The requests and responses have about 6 MB each. The items are few, because OpenBao limits the number of JSON strings."""
    request, mount, plaintexts = proxy(f), f"{f.name}-transit", [f"{i:04}" * 10000 for i in range(150)]
    f.post(f"sys/mounts/{mount}", type="transit")
    wait_for_proxy(f, request)
    batch = [{"plaintext": text} for text in plaintexts]
    for operation in ("encrypt", "decrypt"):
        status, body = request("POST", f"{mount}/{operation}/key", batch_input=batch)
        f.expect(f"status of {operation}", status, 200)
        batch = body["data"]["batch_results"]
    f.expect("the plaintexts return", [item["plaintext"] for item in batch] == plaintexts)
