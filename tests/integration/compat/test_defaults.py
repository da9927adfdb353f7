"""The README's table of what each agent does by default. Both agents get the same configuration, with no safety setting."""

import concurrent.futures
import contextlib
import functools
import time

import pytest
from programs import bao_program
from scenario_fixture import Fixture, Servers, template
from scenario_matrix import App, Database, PkiCert

TTL_SECONDS = 120


def missing_key(f):
    f.configure(template(f.put("a", "one")), ticks=True)
    f.started()
    f.put("a", "two", field="other")
    f.require("two reads of the changed secret", f.requests(2, "/a"))
    f.tick()
    return f.read()


def mode(f):
    f.configure(template(f.put("a", "one")))
    f.started()
    return "world-readable" if int(f.mode(), 8) & 0o004 else "closed"


def revoked(create, f):
    """Revoke the first secret, and return in which half of its TTL it is replaced."""
    app = App(f, create(f))
    app.start()
    began = time.monotonic()
    app.secret.revoke(app.value)
    assert f.poll(functools.partial(app.works, app.value), 2 * TTL_SECONDS)
    share = (time.monotonic() - began) / TTL_SECONDS
    print(f"{f.name} replaced it after {share:.2f} of its TTL")
    return "first half" if share < 0.5 else "second half"


# The columns are the case, our outcome and the reference's.
# Ours checks after a third of the TTL, and the reference after two thirds or more.
ROWS = {
    "missing_key": (missing_key, "one", "<no value>"),
    "mode": (mode, "closed", "world-readable"),
    "certificate": (functools.partial(revoked, lambda f: PkiCert(f, TTL_SECONDS)), "first half", "second half"),
    "database_user": (functools.partial(revoked, lambda f: Database(f, 3600, default_ttl=TTL_SECONDS)), "first half", "second half"),
}


def play(servers, name, agent):
    with contextlib.closing(Fixture(servers, f"{agent}_{name}", "" if agent == "ours" else bao_program())) as f:
        return ROWS[name][0](f)


@pytest.fixture(scope="module")
def outcomes(selected):
    servers = Servers(can_mount=False)
    try:
        servers.start()
        with concurrent.futures.ThreadPoolExecutor(2 * len(ROWS)) as pool:
            yield {pair: pool.submit(play, servers, *pair) for pair in selected(test_default)}
    finally:
        servers.stop()


@pytest.mark.parametrize("agent", ["ours", "reference"])
@pytest.mark.parametrize("name", ROWS)
def test_default(outcomes, name, agent):
    _, ours, reference = ROWS[name]
    assert outcomes[name, agent].result() == (ours if agent == "ours" else reference)
