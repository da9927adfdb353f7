"""What must hold for both daemons after each test, whatever it did to them; asked before they are stopped.

check() for all of them: no password, token, secret-id or key that lived in the test stands in a log, in /metrics, in a command line
or an environment. Of tests that are marked with a fault (faults.py) more: nobody crashed, /metrics answers within a second, memory
and descriptors are back to where they were when the daemon became ready, and it is ready again.
"""

import contextlib
import glob
import json
import os
import re
import time

from servers import wait_until

SANITIZED = "ASAN_OPTIONS" in os.environ
RESIDENT_MB = 40 if not SANITIZED else 400
GROWTH_MB = 24 if not SANITIZED else 300  # after a crowd of a thousand connections malloc keeps some
DESCRIPTORS = 50
MORE_DESCRIPTORS = 6  # the pool of database sessions and the ways to Vault breathe
CALM_AGAIN = 20  # seconds: idle connections of clients that are gone
RECOVERY = 60  # seconds: four steps of the longest back-off of what is asked for at once (docs/LEASES.md, rule 4)
NEVER_SAID = ("AddressSanitizer", "runtime error", "BEGIN PRIVATE KEY", "BEGIN EC PRIVATE KEY", "BEGIN RSA PRIVATE KEY")
TOKEN = re.compile(r"\b(?:hv[sb]\.[\w-]{20,}|[sb]\.[A-Za-z0-9]{24}\b)")
SECRET_KEYS = {"value", "kept", "wrapping", "password", "private_key"}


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


# A stand on real servers

def strings_of(value, key=""):
    """Each text in an object of JSON that stands under one of the names of SECRET_KEYS."""
    if isinstance(value, dict):
        for name, below in value.items():
            yield from strings_of(below, name)
    elif isinstance(value, list):
        for below in value:
            yield from strings_of(below, key)
    elif isinstance(value, str) and key in SECRET_KEYS:
        yield from (line for line in value.splitlines() if len(line) >= 12 and not line.startswith("-"))


def secrets_of(stand):
    """Return: each password that the database was ever told for this stand, and what the agent's files hold now."""
    found = set()
    with open(stand.mariadb.general_log, "rb") as f:
        f.seek(stand.log_began)
        role = f"-{stand.names.database_role}-".encode()
        for line in f:
            if b"IDENTIFIED BY" in line and role in line:
                found.update(p.decode() for p in re.findall(rb"IDENTIFIED BY '([^']{8,})'", line))
    if stand.agent:
        for path in glob.glob(os.path.join(stand.agent.state, "**", "*.json"), recursive=True):
            with contextlib.suppress(OSError, ValueError):  # replaced or removed meanwhile, or damaged by the test
                found.update(strings_of(json.loads(read_text(path))))
        with contextlib.suppress(OSError):
            found.add(read_text(os.path.join(stand.agent.conf, "secret-id")).strip())
    return {s for s in found if len(s) >= 8}


def check(stand, fault=False, recovers=False):
    """fault: the test is marked with one. recovers: all is to be well again."""
    texts = {log: read_text(log) for log in stand.logs()}
    for part in (stand.app, stand.agent):
        if not part or not part.process:
            continue  # the test itself has stopped it
        texts.update(process_texts(part.process.pid))
        if fault:
            texts.update(check_daemon(part, recovers))
    check_texts(texts, secrets_of(stand))
