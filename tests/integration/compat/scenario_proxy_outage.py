"""Scenarios in which Vault fails, or changes, behind the API proxy."""

import json
from collections.abc import Callable

from scenario_cases import CASES, case, proxy, wait_for_proxy
from scenario_fixture import Fixture, Response, block, template
from scenario_matrix import Database, Lease


def outage(status: int, error: str, method: str) -> Callable[[Fixture], None]:
    """The next two requests fail, whether they are the client's or a health check."""
    def scenario(f: Fixture) -> None:
        request, path = proxy(f), f"kv/data/{f.name}/a"
        f.put("a", "one")
        wait_for_proxy(f, request)
        failures: list[Response] = [(status, json.dumps({"errors": [error]}))] * 2
        f.relay.intercept = lambda *_: failures.pop() if failures else None
        body = {"data": {"value": "two"}} if method == "POST" else {}
        f.expect("the request succeeds", request(method, path, **body)[0] == 200 and not failures)
        f.count("executions", len(f.relay.matching(path)), 1)
    return scenario


CASES |= {
    "proxy_outage.connection_lost": outage(0, "", "GET"),
    "proxy_outage.sealed": outage(503, "Vault is sealed", "POST"),
    "proxy_outage.election": outage(500, "local node not active but active cluster node not found", "POST"),
    "proxy_outage.standby_lags": outage(412, "required index state not present", "GET"),
}


@case
def proxy_reads_its_write_beside_a_template(f: Fixture) -> None:
    """A program updates a secret that a template uses too."""
    request, path = proxy(f, template(f.put("a", "one"))), f"kv/data/{f.name}/a"
    wait_for_proxy(f, request)
    f.becomes("one")
    request("POST", path, data={"value": "two"})
    f.expect("the next read", request("GET", path)[1]["data"]["data"], {"value": "two"})


@case
def proxy_replaces_a_dead_lease(f: Fixture) -> None:
    """An operator revokes a shared lease. One of its two readers notices, and revokes it too."""
    request, database = proxy(f, block("cache")), Database(f, 3600)
    wait_for_proxy(f, request)
    (lease,) = {request("GET", database.path)[1]["lease_id"] for _ in range(2)}
    f.post("sys/leases/revoke", lease_id=lease, sync=True)
    request("PUT", "sys/leases/revoke", lease_id=lease)
    f.eventually("a new lease", lambda: request("GET", database.path)[1]["lease_id"] != lease)


@case
def proxy_issues_many_leases(f: Fixture) -> None:
    """A program gets a one-time password for each connection, and revokes none."""
    request, lease = proxy(f), Lease(f, 3600)
    wait_for_proxy(f, request)
    f.expect("statuses", {request("POST", lease.path, ip="127.0.0.1")[0] for _ in range(300)}, {200})
