"""What must hold for the daemons after each test, whatever it did to them.

close_agent() checks every agent: it did not crash, and its log has no secret and no sanitizer report.
check() examines the running daemons of a stand: no password, token, secret ID or key is in a log, a command line or an environment.
If the test is marked with a fault (faults.py), /metrics must also respond within a second and contain no secret, memory and
descriptors must be back to their first values, and the daemon must be ready again.
"""

import contextlib
import glob
import json
import os
import re
import signal
import time

import pytest

from daemons import Agent
from servers import wait_until

SANITIZED = "ASAN_OPTIONS" in os.environ
NOT_SANITIZED = "not under a sanitizer"
RESIDENT_MB = 40 if not SANITIZED else 400
GROWTH_MB = 24 if not SANITIZED else 300  # after a crowd of a thousand connections malloc keeps some
DESCRIPTORS = 50
MORE_DESCRIPTORS = 6  # the pool of database sessions and the ways to Vault breathe
CALM_AGAIN = 20  # seconds: idle connections of clients that are gone
RECOVERY = 60  # seconds: four steps of the longest back-off of what is asked for at once (docs/develop/LEASES.md, rule 4)
NEVER_SAID = ("AddressSanitizer", "runtime error", "BEGIN PRIVATE KEY", "BEGIN EC PRIVATE KEY", "BEGIN RSA PRIVATE KEY")
CRASHES = {-signal.SIGSEGV, -signal.SIGABRT, -signal.SIGBUS, -signal.SIGILL, -signal.SIGFPE, -signal.SIGSYS}
TOKEN = re.compile(r"\b(?:hv[sb]\.[\w-]{20,}|[sb]\.[A-Za-z0-9]{24}\b)")
SECRET_KEYS = {"value", "kept", "wrapping", "password", "private_key"}


def no_sanitizer(reason):
    """Return a marker that skips the test under a sanitizer."""
    return pytest.mark.skipif(SANITIZED, reason=f"{NOT_SANITIZED}: {reason}")


# What a process costs

# The parts that a scene on a fake Vault has, too (tests/lib/fakes/scene.py)

def check_usage(process):
    """Its memory and descriptors are back to what they were when it became ready for the first time."""
    megabytes, descriptors = process.when_ready or (RESIDENT_MB - GROWTH_MB, DESCRIPTORS)
    wait_until(f"{process.name} to hold {descriptors} descriptors again",
               lambda: process.usage()[1] <= descriptors + MORE_DESCRIPTORS, CALM_AGAIN, 0.1)
    now = process.usage()[0]
    assert now < megabytes + GROWTH_MB, f"{process.name}: {now:.0f} MB, {megabytes:.0f} MB at first"


def check_alive(process):
    """It runs, or ended in good order."""
    code = None if process.running() else process.popen.returncode
    assert not code, f"{process.name} ended with {code}: {process.tail()}"


def run_queue_seconds(pid):
    """Return how long a process's main thread has been runnable without getting a CPU."""
    return int(read_text(f"/proc/{pid}/schedstat").split()[1]) / 1e9


def check_metrics(process, read_metrics):
    """/metrics answers within a second, not counting the time that the daemon or the test waited for a CPU. Return: the text."""
    def clock():
        return time.monotonic() - run_queue_seconds(process.pid) - run_queue_seconds("thread-self")
    began = clock()
    text = read_metrics()
    taken = clock() - began
    assert taken < 1, f"/metrics took {taken:.1f} s"
    return text


@contextlib.contextmanager
def at_once(app, *routes):
    """
    In the block notesd answers these routes within a second, and no turn of its loop takes longer. By its own clock: the test's
    also counts the time that the test itself waits for a processor. A late sample is excused only if notesd's loop waited that
    long for a processor.
    """
    series = [("notesd_loop_stall_seconds", ""), *(("notesd_http_request_duration_seconds", f'route="{r}",') for r in routes)]

    def late():
        samples = dict(line.rsplit(" ", 1) for line in app.metrics().splitlines() if line)
        return {name + " " + labels: int(samples[f'{name}_bucket{{{labels}le="+Inf"}}']) -
                int(samples[f'{name}_bucket{{{labels}le="1"}}']) for name, labels in series}
    before, waited = late(), run_queue_seconds(app.process.pid)
    yield
    assert late() == before or run_queue_seconds(app.process.pid) - waited > 0.9, "some took more than a second"


def check_daemon(part, recovers):
    """part: an Agent or an App that runs. Return: {where: text} for check_texts()."""
    check_alive(part.process)
    if not part.process.running():
        return {}
    metrics = check_metrics(part.process, part.metrics)
    if recovers:
        part.process.wait_for("it to be ready again", part.is_ready, RECOVERY)
    check_usage(part.process)
    return {part.process.name + "'s metrics": metrics}


def check_texts(texts, secrets):
    """texts: {where: what stands there}. No secret, no key, no token's shape, no word of a sanitizer."""
    for where, text in texts.items():
        found = [s for s in secrets if s in text]
        assert not found, f"{len(found)} secrets stand in {where}"
        assert not TOKEN.search(text), f"a token stands in {where}"
        for word in NEVER_SAID:
            assert word not in text, f"{where}: {word}"


def read_text(path):
    with open(path, encoding="utf-8", errors="replace") as f:
        return f.read()


def process_texts(pid):
    """Return: the command lines and environments of a daemon and of the helper that it forked."""
    texts = {}
    with contextlib.suppress(OSError):  # it has ended, or is closed to all but root
        children = read_text(f"/proc/{pid}/task/{pid}/children").split()
        for one in (str(pid), *(c for c in children if read_text(f"/proc/{c}/comm") == read_text(f"/proc/{pid}/comm"))):
            for name in ("cmdline", "environ"):
                texts[f"/proc/{one}/{name}"] = read_text(f"/proc/{one}/{name}")
    return texts


# Every agent

def strings_of(value, key=""):
    """Each text in an object of JSON that stands under one of the names of SECRET_KEYS."""
    if isinstance(value, dict):
        for name, below in value.items():
            yield from strings_of(below, name)
    elif isinstance(value, list):
        for below in value:
            yield from strings_of(below, key)
    elif isinstance(value, str) and key == "data" and value.startswith("{"):  # The state keeps Vault's data as JSON text.
        yield from strings_of(json.loads(value))
    elif isinstance(value, str) and key in SECRET_KEYS:
        yield from (line for line in value.splitlines() if len(line) >= 12 and not line.startswith("-----"))


def agent_secrets(agent):
    """Return the agent's credentials, and the secrets that its state holds now."""
    found = set(agent.credentials)
    for path in filter(os.path.isfile, glob.glob(os.path.join(agent.state, "**", "*.json"), recursive=True)):
        with contextlib.suppress(OSError, ValueError):  # replaced or removed meanwhile, or damaged by the test
            found.update(strings_of(json.loads(read_text(path))))
    if (agent.dir / "secret-id").is_file():
        with contextlib.suppress(OSError):
            found.add(agent.read("secret-id").strip())
    return {s for s in found if len(s) >= 8}


def close_agent(agent):
    """Stop an agent. Unless it is the reference, none of its runs may have crashed or logged a secret or a sanitizer's report."""
    Agent.unchecked.remove(agent)
    secrets = agent_secrets(agent)  # A shutdown may delete the state.
    codes = [*(process.stop() for process in agent.earlier_processes), agent.stop()]
    if not agent.is_reference:
        log = read_text(agent.log_file)
        assert not CRASHES.intersection(codes), f"{agent.name} crashed; its exit codes are {codes}:\n{log[-3000:]}"
        check_texts({agent.log_file: log}, secrets)


@contextlib.contextmanager
def closing_agents():
    """Close every agent that the block creates, even if one of them fails its check."""
    older = set(Agent.unchecked)
    try:
        yield
    finally:
        with contextlib.ExitStack() as stack:
            for agent in set(Agent.unchecked) - older:
                stack.callback(close_agent, agent)


# A stand on real servers

def secrets_of(stand):
    """Return: each password that the database was ever told for this stand, and what the agent's files hold now."""
    found = set()
    with open(stand.mariadb.general_log, "rb") as f:
        f.seek(stand.log_began)
        role = f"-{stand.names.database_role}-".encode()
        for line in f:
            if b"IDENTIFIED BY" in line and role in line:
                found.update(p.decode() for p in re.findall(rb"IDENTIFIED BY '([^']{8,})'", line))
    return found | (agent_secrets(stand.agent) if stand.agent else set())


def check(stand, fault=False, recovers=False):
    """fault: the test is marked with one. recovers: all is to be well again."""
    texts = {log: read_text(log) for log in stand.logs()}
    for part in stand.daemons():
        texts.update(process_texts(part.process.pid))
        if fault:
            texts.update(check_daemon(part, recovers))
    check_texts(texts, secrets_of(stand))
