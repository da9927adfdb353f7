"""Writes what was measured: the table for people, everything as JSON, and one picture."""

import json
import os

import measure

LOOPS = [("list", "List 20 notes"), ("insert", "Insert one note"), ("mix", "Nine lists, one insert")]
CONNECTIONS = (8, 32, 128)


def number(value, digits=0):
    if value is None:
        return "-"
    return f"{value:,.{digits}f}"


def table(head, rows):
    """A Markdown table, its columns aligned so that it reads well as it is."""
    cells = [list(map(str, head))] + [list(map(str, row)) for row in rows]
    widths = [max(len(row[i]) for row in cells) for i in range(len(head))]

    def line(row):
        first = [row[0].ljust(widths[0])]
        return "| " + " | ".join(first + [text.rjust(width) for text, width in zip(row[1:], widths[1:])]) + " |"

    rule = "|" + "|".join([":" + "-" * (widths[0] + 1)] + ["-" * (width + 1) + ":" for width in widths[1:]]) + "|"
    return "\n".join([line(cells[0]), rule, *map(line, cells[1:])])


def comparison(title: str, results: measure.Results, programs: tuple[str, ...], figures: list[tuple[str, str, str, int]]) -> str:
    """Return a table with a column for each program. A figure is its row's title, its cell, its name and its number of digits."""
    return table([title, *programs], [[row, *(number(results.value(cell, who, what), digits) for who in programs)]
                                      for row, cell, what, digits in figures])


class Goal:
    """What is wanted ("<= 0.2", ">= 3", or "0") and what this run got; None: it was not measured. cpu: the same ratio by CPU time,
    which others on the machine disturb less."""

    def __init__(self, name, wanted, got, digits=2, cpu=None):
        self.name, self.wanted, self.got, self.digits, self.cpu = name, wanted, got, digits, cpu

    def met(self):
        if self.got is None:
            return "-"
        bound = float(self.wanted.lstrip("<>= "))
        good = self.got >= bound if self.wanted.startswith(">=") else self.got <= bound
        return "yes" if good else "NO"


class Limit(Goal):
    """A figure without a goal. It is shown beside the best value that the machine allows, as measured in the same run."""

    def __init__(self, name, limit, got, digits=2, cpu=None):
        super().__init__(name, f"limit {number(limit, digits)}", got, digits, cpu)

    def met(self):
        return "-"


def quotient(dividend: float | None, divisor: float | None) -> float | None:
    """Return None if either was not measured."""
    return dividend / divisor if dividend is not None and divisor else None


def goals_table(goals, with_cpu=False):
    head = ["goal (ratios within this run)", "wanted", "got"] + (["by CPU"] if with_cpu else []) + ["met"]
    return table(head, [[g.name, g.wanted, number(g.got, g.digits)] + ([number(g.cpu, g.digits)] if with_cpu else []) + [g.met()]
                        for g in goals])


class AppReport:
    """The tables of the app's part."""

    def __init__(self, bench):
        self.bench, self.results = bench, bench.results
        self.everyone = bench.everyone()
        self.labels = {w.name: w.label for w in self.everyone}
        self.peers = [w.name for w in self.everyone if w.name != "notesd"]

    def value(self, cell, who, what="per_second"):
        return self.results.value(cell, who, what)

    def best_peer(self, cell, what="per_second", best=max):
        """Return: (value, name) of the best peer."""
        values = [(self.value(cell, p, what), p) for p in self.peers if self.value(cell, p, what) is not None]
        return best(values) if values else (None, None)

    def loops(self):
        cells = [f"{mode} {c}" for mode, _ in LOOPS for c in CONNECTIONS]
        rows = [[self.labels[w.name]] + [number(self.value(c, w.name)) for c in cells] for w in self.everyone]
        for who in (self.bench.static, self.bench.nginx, self.bench.nginx_file):
            if who:
                rows.append([who.label] + [number(self.value(c, who.name)) for c in cells])
        return table(["requests/s; connections:"] + cells, rows)

    def raw(self):
        rows = [[f"{what}, {threads}", number(self.value(f"raw {what}", threads))]
                for what in ("list", "insert") for threads in ("2 threads", "8 threads")]
        rows += [[f"insert, 1 thread, {batch} a statement", number(self.value("raw batch", batch))]
                 for batch in ("16 rows", "32 rows", "64 rows")]
        return table(["database alone, prepared, C loop", "lists or rows/s"], rows)

    def latencies(self):
        cells = [("list 32", "p50_us"), ("list 32", "p99_us"), ("list 128", "p50_us"), ("list 128", "p99_us"),
                 ("insert 32", "p99_us"), ("mix 128", "p99_us")]
        head = ["closed loop, ms"] + [f"{cell} {what[:3]}" for cell, what in cells]
        rows = [[self.labels[w.name]] + [number((self.value(c, w.name, what) or 0) / 1e3, 1) if self.value(c, w.name, what)
                                         else "-" for c, what in cells] for w in self.everyone]
        return table(head, rows)

    def rates(self):
        from app_bench import RATES
        whats = ("p50_us", "p99_us", "p999_us", "max_us")
        head = ["constant rate, mix, ms"] + [f"{rate}/s {what[:-3]}" for rate in RATES for what in whats]
        rows = []
        for w in self.everyone:
            values = [self.value(f"rate {rate}", w.name, what) for rate in RATES for what in whats]
            rows.append([self.labels[w.name]] + [number(v / 1e3, 2) if v is not None else "-" for v in values])
        return table(head, rows)

    def costs(self):
        head = ["CPU in us for one request; PSS in MB"] + ["list 32 app", "db", "insert 32 app", "db", "list 128 app", "db",
                                                            "PSS at 128", "private", "start ms"]
        rows = []
        for w in self.everyone:
            row = [self.labels[w.name]]
            for cell in ("list 32", "insert 32", "list 128"):
                row += [number(self.value(cell, w.name, "app_us"), 1), number(self.value(cell, w.name, "db_us"), 1)]
            memory = [self.value("mix 128", w.name, what) for what in ("pss_kib", "private_kib")]
            row += [number(measure.mb(m) if m else None, 1) for m in memory]
            rows.append(row + [number(self.value("start", w.name, "ms"))])
        return table(head, rows)

    def tls_share(self, who: str) -> float | None:
        return quotient(self.value("TLS list 32", who), self.value("list 32", who))

    def tls(self):
        head = ["TLS 1.3, ECDSA P-256", "list 32 req/s", "of plain", "CPU us each", "full handshakes/s", "CPU us each"]
        rows = []
        for w in [*self.everyone, self.bench.nginx]:
            if not w or self.value("handshakes", w.name) is None:
                continue
            rows.append([w.label, number(self.value("TLS list 32", w.name)), number(self.tls_share(w.name), 2),
                         number(self.value("TLS list 32", w.name, "app_us"), 1),
                         number(self.value("handshakes", w.name)), number(self.value("handshakes", w.name, "app_us"))])
        return table(head, rows)

    def rotations(self):
        rows = []
        for cell, label in (("steady", "3,000/s, no rotation"), ("rotating", "3,000/s, all credentials each second"),
                            ("million", "as fast as it goes, all credentials each second")):
            runs = self.results.runs.get((cell, "notesd"), [])
            if runs:
                failed = sum(r["bad_status"] + r["errors"] + r.get("unsent", 0) for r in runs)
                p99 = self.value(cell, "notesd", "p99_us")
                rows.append([label, number(sum(r["requests"] for r in runs)), failed,
                             *(sum(r.get(key, 0) for r in runs) for key in ("rotations", "versions")),
                             number(p99 / 1e3 if p99 else None, 2)])
        return table(["notesd in rotation", "requests", "failed", "rotations requested", "new database users", "p99 ms"], rows)

    def _ratio(self, cell, best=max):
        ours, (theirs, name) = self.value(cell, "notesd"), self.best_peer(cell, best=best)
        return (ours / theirs if ours and theirs else None), name

    def _cpu(self, cell, who):
        """Return: what one request costs, app and database, in microseconds."""
        parts = [self.value(cell, who, what) for what in ("app_us", "db_us")]
        return sum(parts) if None not in parts else None

    def _cpu_ratio(self, cell):
        """Return: the cheapest peer's CPU for one request by ours: what the throughputs would tell on a quiet machine."""
        costs = [cost for cost in (self._cpu(cell, peer) for peer in self.peers) if cost]
        return min(costs) / self._cpu(cell, "notesd") if costs else None

    def targets(self):
        """Return: the goals, as ratios within this run."""
        goals = []
        for mode, c, wanted in (("list", 32, 6), ("list", 128, 3), ("insert", 128, 6), ("mix", 32, 3), ("mix", 128, 3)):
            ratio, name = self._ratio(f"{mode} {c}")
            goals.append(Goal(f"{mode} {c} / fastest peer ({name})", f">= {wanted}", ratio, cpu=self._cpu_ratio(f"{mode} {c}")))
        # At best, one commit serves all 32 connections.
        (ratio, name), (fastest, _) = self._ratio("insert 32"), self.best_peer("insert 32")
        goals.append(Limit(f"insert 32 / fastest peer ({name})", quotient(self.value("raw batch", "32 rows"), fastest), ratio,
                           cpu=self._cpu_ratio("insert 32")))
        for cell, who, label, wanted in (("list 32", "evhttp", "static evhttp", 0.75), ("list 128", "evhttp", "static evhttp", 0.75),
                                         ("list 32", "nginx-file", "nginx from a file", 0.8)):
            static = self.value(cell, who)
            goals.append(Goal(f"{cell} / {label}", f">= {wanted}", self.value(cell, "notesd") / static if static else None,
                              cpu=self.value(cell, who, "app_us") / self._cpu(cell, "notesd") if static else None))
        best, _ = self.best_peer("list 128", "p50_us", min)
        goals.append(Goal("list 128: our p99 / fastest peer's p50", "<= 1",
                          self.value("list 128", "notesd", "p99_us") / best if best else None))
        # At best, only notesd's own CPU time limits the throughput, and the client's TLS costs nothing.
        plain_us, tls_us = (self.value(cell, "notesd", "app_us") for cell in ("list 32", "TLS list 32"))
        goals.append(Limit("TLS keep-alive / plain, list 32", quotient(plain_us, tls_us), self.tls_share("notesd")))
        goals.append(Goal("TLS share of plain / nginx's share", ">= 1", quotient(self.tls_share("notesd"), self.tls_share("nginx"))))
        ours, nginx = (self.value("handshakes", who, "app_us") for who in ("notesd", "nginx"))
        goals.append(Goal("CPU of a full handshake / nginx's", "<= 1", ours / nginx if nginx else None))
        goals.append(Goal("PSS after 128 connections, MB", "<= 12", measure.mb(self.value("mix 128", "notesd", "pss_kib")), 1))
        goals.append(Goal("start to first 200, ms", "<= 50", self.value("start", "notesd", "ms"), 0))
        steady, moving = (self.value(cell, "notesd", "p99_us") for cell in ("steady", "rotating"))
        goals.append(Goal("p99 in rotation / p99 without", "<= 1.2", moving / steady if steady else None))
        goals.append(Goal("goodput among 2,000 stuck clients / alone", ">= 0.8", self.value("stuck", "notesd", "share")))
        million = self.results.runs.get(("million", "notesd"))
        if million:
            failed = million[0]["bad_status"] + million[0]["errors"]
            goals.append(Goal(f"failures under rotation ({million[0]['requests']:,} requests, {million[0]['versions']} rotations)",
                              "0", failed, 0))
        return goals

    def text(self):
        b = self.bench
        parts = [goals_table(self.targets(), with_cpu=True),
                 self.loops(), self.raw(), self.latencies(), self.rates(), self.costs(), self.tls(), self.rotations()]
        notes = [f"The list is {b.body_len} bytes of JSON. Medians of {b.plan.rounds} interleaved rounds of {b.plan.seconds} s.",
                 f"Others used {100 * b.idle_noise:.0f} % of the machine before the run and {100 * b.noise_after:.0f} % after it."]
        bad = {who: n for who, n in self._bad().items() if n}
        if bad:
            notes.append("Requests that failed: " + ", ".join(f"{self.labels.get(w, w)} {n}" for w, n in bad.items()) + ".")
        notes += [f"SKIPPED {what}" for what in b.skipped]
        notes.append("Versions: " + "; ".join(f"{name}: {version}" for name, version in b.versions.items()) + ".")
        return "\n\n".join(parts + notes) + "\n"

    def _bad(self):
        bad = {}
        for (cell, who), runs in self.results.runs.items():
            if cell != "handshakes":  # those ask for what is not there
                bad[who] = bad.get(who, 0) + sum(r.get("bad_status", 0) + r.get("errors", 0) for r in runs)
        return bad


def write(folder, name, text):
    path = os.path.join(folder, name)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    return path


def write_json(folder, name, **what):
    return write(folder, name, json.dumps(what, indent=1) + "\n")
