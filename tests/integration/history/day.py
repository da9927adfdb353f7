"""make soak: a day of lease life in ten minutes. Faults come and go all the while; at the end nothing may have grown.

SOAK_SECONDS (600), SEED (by chance). Leases of 25 s stand for an hour's. A request may fail only where a fault explains it: see
reason(). In the first part all may be killed; after it our daemons live on, and are measured.
"""

import collections
import datetime
import http.client
import os
import sys
import threading
import time

import history_run
from chain import NOTESDS, Chain
from clients import FAILED, History, read_all, recorded_load, unexpected
from nemesis import Nemesis
from servers import Failed, wait_until

LEASE, LONGEST, TOKEN_LONGEST = 25, 100, 200  # seconds
DATABASE_WAIT = 5  # notesd's own --db-wait: so long a request is held back, and only then fails
RECOVERY = 3  # seconds: after a fault notesd tries again each 2 s at least
PAUSE = 0.1  # between the requests of each client
GROWTH_KB = 300  # of memory that is a daemon's own, once it is warm
MAKERS = ("the agent", "the way to OpenBao", "OpenBao", "MariaDB")  # of database users
MORE_DESCRIPTORS = 6  # the pool of database sessions and the ways to Vault breathe


class Witness(threading.Thread):
    """Looks at the daemons each second: when does the database login end, what do they cost?"""

    def __init__(self, chain):
        super().__init__(daemon=True)
        self.chain, self.ended = chain, threading.Event()
        self.ends = []  # (when it was asked, when the login ends: both of the wall clock)
        self.costs = {}  # process id: [(time, KB, descriptors)]

    def run(self):
        while not self.ended.wait(1):
            try:
                secrets = self.chain.agent.ask("GET", "/agent/v1/status", timeout=1).json()["secrets"]
                end = next(s["expires_at"] for s in secrets if s["name"] == "db")
                if end:
                    self.ends.append((time.time(), datetime.datetime.fromisoformat(end.replace("Z", "+00:00")).timestamp()))
                for pid in self.chain.processes().values():
                    self.measure(pid)
            except (OSError, http.client.HTTPException, StopIteration):  # the agent or what is measured stands still, or is killed
                pass

    def measure(self, pid):
        with open(f"/proc/{pid}/status", encoding="ascii") as f:
            own = next(int(line.split()[1]) for line in f if line.startswith("RssAnon"))
        self.costs.setdefault(pid, []).append((time.monotonic(), own, len(os.listdir(f"/proc/{pid}/fd"))))

    def login_ended(self, begin, end):
        """Had the login that was known before the one time ended by the other? Times: monotonic."""
        shift = time.time() - time.monotonic()
        known = [ends for asked, ends in self.ends if asked <= begin + shift]
        return bool(known) and known[-1] <= end + shift

    def growth(self, name, pid, since):
        """Return: what has grown, as lines."""
        costs = [c for c in self.costs.get(pid, ()) if c[0] >= since]
        if len(costs) < 30:
            return [f"{name} was measured {len(costs)} times"]
        third = len(costs) // 3
        first, last = sorted(c[1] for c in costs[:third])[third // 2], sorted(c[1] for c in costs[-third:])[third // 2]
        history_run.say(f"{name}: {first} KB of its own, then {last}; {costs[0][2]} descriptors, then {costs[-1][2]}")
        faults = [f"{name} grew from {first} KB to {last}"] if last > first + GROWTH_KB else []
        if min(c[2] for c in costs[-10:]) > min(c[2] for c in costs[:third]) + MORE_DESCRIPTORS:
            faults.append(f"{name} holds {costs[-1][2]} descriptors, {costs[0][2]} at first")
        return faults


def reason(failure, spans, witness):
    """Return: the name of the fault for which our documents announce that a request may fail so; None: there is none."""
    notesd = NOTESDS[witness.chain.apps.index(failure.app)]
    for begin, end, fault in spans:
        if begin > failure.ended or end + RECOVERY < failure.ended:
            continue
        if fault.kills and fault.part == notesd:
            return fault.name
        # An outage that is shorter than --db-wait is never seen.
        has_waited = failure.status == 503 and failure.seconds > DATABASE_WAIT - 0.1
        if has_waited and (fault.part in ("MariaDB", "the way to MariaDB") or fault.name == "leases are revoked"):
            return fault.name
        if has_waited and fault.part in ("OpenBao", "the way to OpenBao", "the agent") and witness.login_ended(begin, failure.ended):
            return fault.name
        # Another fault's step can block, and so prolong the pause of this notesd until its requests have timed out.
        if has_waited and fault.part == notesd and end - begin > DATABASE_WAIT:
            return fault.name
    return None


def database_users(stand, spans):
    """Return: how many there are, but those whose making was cut off: no lease stands for them, and nobody is told of them."""
    current, shift = stand.secret("db")["data"]["username"], time.time() - time.monotonic()
    cut = [(begin + shift - 1, end + shift + 1) for begin, end, fault in spans if fault.part in MAKERS]
    rows = stand.mariadb.sql("SELECT User, JSON_VALUE(Priv, '$.password_last_changed') FROM mysql.global_priv "
                             f"WHERE User LIKE 'v-approle-{stand.names.database_role}-%'")
    return sum(user == current or not any(begin <= int(made) <= end for begin, end in cut) for user, made in rows)


def left_behind(stand, spans):
    """Return: how many of each there are: what a start has is to be there again, and no more."""
    vault, names = stand.vault, stand.names
    status, _ = vault.raw("LIST", "sys/leases/lookup/" + names.creds_path)
    leases = vault.call("LIST", "sys/leases/lookup/" + names.creds_path)["data"]["keys"] if status == 200 else []
    tokens = [vault.raw("POST", "auth/token/lookup-accessor", {"accessor": a})[1]
              for a in vault.call("LIST", "auth/token/accessors")["data"]["keys"]]
    files = sum(len(found) for folder in (stand.agent.state, stand.agent.out) for _, _, found in os.walk(folder))
    return {"leases": len(leases), "database users": database_users(stand, spans),
            "tokens": sum(f'"{names.policy}"' in t for t in tokens), "files": files}


def wait_for_order(stand, at_first, spans):
    """What was lost on the way to its owner ends by itself, with its lease. Return: what is left, as lines."""
    try:
        wait_until("order", lambda: left_behind(stand, spans) == at_first, TOKEN_LONGEST + 30, 1)
        return []
    except Failed:
        return [f"left behind: {left_behind(stand, spans)}; at first it was {at_first}"]


def restart_with_one_arena(chain):
    """Each of notesd's connector threads grows its own malloc arena once, by about 300 KB. A late one would look like a leak."""
    for app in chain.apps:
        app.stop()
        app.before = ["env", "MALLOC_ARENA_MAX=1"]
        app.start(words=chain.words)


def live(stand, seed, seconds):
    """Return: what is wrong, line by line."""
    chain = Chain(stand, seed, LEASE, LONGEST, token_longest=TOKEN_LONGEST, certificate_ttl="60s",
                  db_extra='on_change { exec = ["/bin/true"] }')
    at_first, witness, history, faults = left_behind(stand, []), Witness(chain), History(), []
    history_run.say(f"at first: {at_first}")
    try:
        restart_with_one_arena(chain)
        witness.start()
        with recorded_load(seed, chain.apps, history, PAUSE) as load:
            nemesis = Nemesis(seed, chain.server_faults() + chain.daemon_faults(), calm=(1, 8))
            nemesis.run(seconds / 5)
            chain.wait_ready()
            processes, since = chain.processes(), time.monotonic() + seconds / 10
            nemesis.faults = chain.server_faults()
            nemesis.run(seconds)
            chain.wait_ready()
        witness.ended.set()
        chain.bring_near()
        failures = [request for request in load.log if request.status in FAILED]
        reasons = collections.Counter(reason(f, nemesis.spans, witness) for f in failures)
        history_run.say(f"{len(history.operations)} requests, {len(failures)} failed" +
                "".join(f"; {count} because {why}" for why, count in reasons.items()))
        faults += [str(f) for f in failures if not reason(f, nemesis.spans, witness)]
        faults += unexpected(load.log) + read_all(chain.apps, history) + history_run.judge(history, "day")
        for name, pid in processes.items():
            faults += witness.growth(name, pid, since)
        faults += wait_for_order(stand, at_first, nemesis.spans) + history_run.ask_oracle(stand)
    finally:
        witness.ended.set()
        faults += chain.stop()
    return faults


def main():
    seconds = history_run.setting("SOAK_SECONDS", 600)
    return history_run.run("soak", f" SOAK_SECONDS={seconds}", lambda stand, seed: live(stand, seed, seconds))


if __name__ == "__main__":
    sys.exit(main())
