"""How long an unmodified server fails after its database user is revoked in Vault, under leasekeeper exec and the reference agent."""

import collections
import http.client
import time
from typing import Any

import measure
import report
import restart_bench
import servers
from agent_bench import THEIRS, say
from pool_fixture import PoolFixture
from restart_bench import Programs, recipes

LIMIT_SECONDS = 75
POSTS_PER_SECOND = 20
SETTLE_SECONDS = 4  # A new process has passed its first check by then.


class UnderReference(restart_bench.UnderReference):
    """The role stays as it is, and no proxy is in front."""

    def prepare_role(self) -> None:
        pass

    def start_proxy(self) -> int:
        return int(self.port)


class WithRelay(recipes.Gunicorn):
    def command(self) -> str:
        return recipes.replace_check(super().command(), "")


class AsWorker(restart_bench.WithoutListen):
    """exec sees none of its requests, as with a queue worker."""

    def start_proxy(self) -> int:
        return int(self.port)


Row = collections.namedtuple("Row", "server ttl rotates goal_seconds", defaults=[None])
OURS = "leasekeeper exec -overlap"
ROWS = {f"{OURS}, TTL 1h": Row(recipes.Gunicorn, "1h", False, 10),
        f"{OURS}, TTL 1h, then rotate": Row(recipes.Gunicorn, "1h", True, 10),
        "leasekeeper exec -relay, TTL 1h": Row(WithRelay, "1h", False, 10),
        "leasekeeper exec -on-change restart, TTL 1h": Row(AsWorker, "1h", False, 65),
        f"{THEIRS}, TTL 1h": Row(UnderReference, "1h", False),
        f"{THEIRS}, TTL 1m": Row(UnderReference, "1m", False)}


class Posts(restart_bench.Posts):
    """Also records when a new user first succeeded."""

    per_second = POSTS_PER_SECOND
    recovered = 0.0

    def send(self, due: float, keeps_alive: bool) -> None:
        try:
            user = self.server.request_with_keep_alive() if keeps_alive else self.server.request()
            if user not in self.users and not self.recovered:
                self.recovered = time.monotonic()
        except (OSError, http.client.HTTPException) as error:
            self.failures.append(repr(error))
        self.waits.append(time.monotonic() - due)


def revoke_under_load(server: Any, rotates: bool, limit: float) -> dict[str, Any]:
    """The seconds count from Vault's response to the revocation. They are the limit if no new user has served by then."""
    posts, pool = Posts(server), server.pool
    posts.start()
    try:
        time.sleep(SETTLE_SECONDS)
        if posts.failures:
            raise servers.Failed(f"a POST failed before the revocation: {posts.failures[0]}")
        pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
        revoked = time.monotonic()
        if rotates:
            pool.request_rotation()
        while not posts.recovered and time.monotonic() < revoked + limit:
            time.sleep(0.05)
    finally:
        posts.is_over.set()
        posts.join()
    return {"seconds": posts.recovered - revoked if posts.recovered else limit, "recovered": int(bool(posts.recovered)),
            "failed": len(posts.failures), "longest_s": max(posts.waits)}


class Bench:
    def __init__(self) -> None:
        self.results, self.noise = measure.Results(), measure.noise()
        self.versions = {"gunicorn": restart_bench.version("gunicorn", "--version")}

    def run(self, scratch: servers.Scratch, pool: PoolFixture, title: str, limit: float) -> None:
        say(f"{title} ...")
        row, programs = ROWS[title], Programs(scratch, pool.database)
        pool.vault.write(f"{pool.mount}/roles/app", {"default_ttl": row.ttl})
        try:
            server = row.server(programs, pool, 'allow { user = "myapp" }')
            self.results.add("recovery", title, **revoke_under_load(server, row.rotates, limit))
        finally:
            programs.stop()
            pool.stop()

    def values(self, title: str, key: str) -> list[float]:
        return [run[key] for run in self.results.runs["recovery", title]]

    def targets(self) -> list[report.Goal]:
        return [report.Goal(f"{title}: slowest recovery, s", f"<= {row.goal_seconds}", max(self.values(title, "seconds")))
                for title, row in ROWS.items() if row.goal_seconds]

    def row(self, title: str) -> list[str]:
        def spread(key: str, digits: int) -> str:
            values = self.values(title, key)
            return "{} ({} to {})".format(*(report.number(pick(values), digits) for pick in (measure.median, min, max)))

        recovered = self.values(title, "recovered")
        return [title, f"{sum(recovered)} of {len(recovered)}", spread("seconds", 1), spread("failed", 0), spread("longest_s", 1)]

    def text(self) -> str:
        head = ["gunicorn under", "recovered within the limit", "seconds, or the limit", "failed POSTs", "longest wait, s"]
        versions = "; ".join(f"{name} {version}" for name, version in self.versions.items())
        return "\n\n".join([report.goals_table(self.targets()), report.table(head, [self.row(title) for title in ROWS]),
                            f"Others used {100 * self.noise:.0f} % of the machine before the run. Versions: {versions}.\n"])


def bench(plan: Any, _folder: str) -> Bench:
    with restart_bench.installed_servers("recovery") as (scratch, bao, postgresql):
        result = Bench()
        result.versions[bao.title] = bao.vault().read("sys/health")["version"]
        for _ in range(plan.rounds):
            for title in ROWS:
                result.run(scratch, PoolFixture(scratch, bao, postgresql), title, 10 if plan.quick else LIMIT_SECONDS)
    return result
