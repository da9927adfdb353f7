"""Each allocation, write, fsync and random number that fails, in turn: an error path, or a clean end, and nothing half-written."""

import concurrent.futures
import contextlib
import glob
import http.client
import itertools
import json
import os
import random
import subprocess
import time

import pytest

from oracle import no_sanitizer
from scene import agent_on_fake, certificate, secret
from daemons import App
from lease_support import CALM
import oracle
from preload import preload
from servers import wait_until

SEED = int(os.environ.get("TORTURE_SEED") or random.SystemRandom().randrange(1 << 32))
CALLS = {"malloc": "ENOMEM", "write": "ENOSPC", "fsync": "EIO", "getrandom": "ENOSYS"}
QUICK, THOROUGH = 5, 200  # lives for each kind of call; what is called less often fails each time
AT_ONCE = 4
NAMES = ("db", "info", "tls")


class Life:
    """One agent with a state of its own: a start, a replacement of everything, the end."""

    def __init__(self, scene, name):
        self.agent = agent = agent_on_fake(scene.scratch, scene.vault, f"{scene.agent.name}-{name}")
        agent.write_ca(scene.vault.ca_cert)
        agent.blocks = [secret("db", None, "mint_burst = 100", f'file "{agent.out}/db.json" {{ format = "json" }}'),
                        secret("info", "kv/notes/dbinfo", f'file "{agent.out}/info.json" {{ format = "json" }}'),
                        certificate("tls", "pki/issue/notes", "mint_burst = 100", f'directory "{agent.out}/tls" {{ }}')]
        agent.write_config()
        agent.write_credentials()
        self.count_file = os.path.join(agent.run_dir, "count")

    def _until(self, what, condition, seconds=30):
        """Waits for a condition of the living agent. Return: does it live?"""
        def met():
            with contextlib.suppress(OSError, http.client.HTTPException, ValueError, KeyError):
                return condition()  # a request may be what lacks memory
        wait_until(what, lambda: not self.agent.process.running() or met(), seconds, 0.1)
        return self.agent.process.running()

    def _rotate(self, before):
        def replaced():
            now = self.agent.versions()
            return all(now[name] > before[name] for name in ("db", "tls"))
        return (self._until("an order to be taken", lambda: self.agent.ask("POST", "/agent/v1/rotate").status in (200, 202))
                and self._until("other versions", replaced))

    def live(self, failing=""):
        """failing: as $FAILING has it. Return: the exit code."""
        env = {"LD_PRELOAD": preload("failing"), "FAILING": failing, "FAILING_IN": "leasekeeperd", "FAILING_COUNT": self.count_file}
        self.agent.launch(env=env if failing else None)
        before = {}
        if self._until("it to be ready", lambda: self.agent.health() == 200) and failing and (
                self._until("its versions", lambda: before.update(self.agent.versions()) or True)):
            self._rotate(before)
        process = self.agent.process
        code = self.agent.stop()
        return process.popen.returncode if code is None else code

    def check_files(self):
        """Whatever was being written when it ended: each file is the old or the new one."""
        for path in glob.glob(f"{self.agent.state}/*.json") + glob.glob(self.agent.out + "/*.json"):
            with open(path, encoding="utf-8") as f:
                json.load(f)
        folder = os.path.join(self.agent.out, "tls")
        if os.path.exists(folder):
            assert public_key("pkey", "-pubout", "-in", folder + "/key.pem") == (
                public_key("x509", "-pubkey", "-noout", "-in", folder + "/cert.pem"))


def public_key(*words):
    return subprocess.run(["openssl", *words], capture_output=True, check=True).stdout


def certificates_at_once(scene):
    """Ready answers in turn: the fake takes longer to sign one than the agent to live."""
    soon = [time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400)) for days in (-1, 1)]
    pairs = itertools.cycle([scene.vault.authority.make_for("notes.localhost", *soon) for _ in range(3)])

    def edit(content):
        certificate_pem, key = next(pairs)
        return {**content, "data": {"certificate": certificate_pem, "private_key": key}}
    scene.model.ready["pki/issue/notes"] = {"request_id": "r", "lease_id": "", "lease_duration": 0, "renewable": False}
    scene.vault.script("pki/issue/notes", [{"usual": True, "edit": edit, "forever": True}])


def torture(scene, call, number):
    """One life in which one call fails, and another on what it left. Return: the exit code of the first."""
    life, what = Life(scene, f"{call}{number}"), f"{call}:{number}:{CALLS[call]}"
    try:
        code = life.live(what)
        log = life.agent.log_file
        assert code in (0, 1), f"{what}: it ended with {code}: {oracle.read_text(log)[-1500:]}"
        life.check_files()
        assert life.live() == 0, f"after {what}: {oracle.read_text(log)[-1500:]}"
        oracle.check_texts({log: oracle.read_text(log)}, list(scene.model.given))
        return code
    finally:
        life.agent.stop()


def each_in_turn(call, count, lives, live):
    """live(number) for calls from the first to the last, by the seed where there are more than lives."""
    numbers = sorted(random.Random(SEED).sample(range(1, count + 1), min(count, lives)))
    with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
        codes = list(pool.map(live, numbers))
    print(f"TORTURE_SEED={SEED}: {codes.count(1)} of {len(numbers)} failures of {count} calls of {call} ended the process")


def torture_all(scene, lives):
    certificates_at_once(scene)
    scene.start(secret("db"))
    for call in CALLS:
        life = Life(scene, call)
        assert life.live(f"{call}:0") == 0
        each_in_turn(call, int(oracle.read_text(life.count_file)), lives, lambda n, c=call: torture(scene, c, n))


@pytest.mark.fault(30)
@no_sanitizer("a sanitizer has a malloc of its own")
def test_some_calls_that_fail_leave_no_crash_and_nothing_half_written(scene):
    torture_all(scene, QUICK)


@pytest.mark.slow
@pytest.mark.fault(30)
@no_sanitizer("a sanitizer has a malloc of its own")
def test_calls_that_fail_leave_no_crash_and_nothing_half_written(scene):
    torture_all(scene, THOROUGH)


def app_life(stand, number):
    """notesd starts, writes and reads, and ends. Return: (exit code, how many allocations it made)."""
    app = App(stand.scratch, stand.agent, stand.pair.root_ca, name=f"{stand.tag}-notesd{number}")
    count_file = os.path.join(stand.scratch.folder(f"{stand.tag}-count{number}", app.uid, 0o700), "count")
    app.start(ready=False, env={"LD_PRELOAD": preload("failing"), "FAILING": f"malloc:{number}", "FAILING_IN": "notesd",
                                "FAILING_COUNT": count_file})
    process, written = app.process, []
    for turn in range(3):
        wait_until("notesd to be ready", lambda: not process.running() or app.is_ready(), 30, 0.1)
        with contextlib.suppress(OSError, http.client.HTTPException):
            if app.ask("POST", "/api/v1/notes", {"text": f"{number}-{turn}"}, tls=turn == 1).status == 201:
                written.append(f"{number}-{turn}")
            app.ask("GET", "/api/v1/notes")
    code = app.stop()
    code = process.popen.returncode if code is None else code
    assert code in (0, 1), f"malloc {number}: notesd ended with {code}: {oracle.read_text(app.log)[-1500:]}"
    assert set(written) <= set(stand.table())
    return code, int(oracle.read_text(count_file)) if os.path.exists(count_file) else 0


def torture_app(stand, lives):
    stand.provision(**CALM).start_agent()
    code, count = app_life(stand, 0)
    assert code == 0
    each_in_turn("malloc", count, lives, lambda n: app_life(stand, n)[0])


@pytest.mark.fault(30)
@no_sanitizer("a sanitizer has a malloc of its own")
def test_notesd_without_memory_for_a_moment(stand):
    """It goes on or ends with 1; what it confirmed is there."""
    torture_app(stand, QUICK)


@pytest.mark.slow
@pytest.mark.fault(30)
@no_sanitizer("a sanitizer has a malloc of its own")
def test_notesd_without_memory_at_any_moment(stand):
    torture_app(stand, THOROUGH)
