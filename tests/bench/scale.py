"""make scale: the figures and plots of docs/SCALE.md, from the simulation (tests/sim/test_fleet.c) and one real server.

SCALE_AGENTS asks for another fleet; SCALE_MEASURE=0 leaves the measured table as it is.
"""

import json
import math
import os
import re
import subprocess
import sys

from servers import TOP

PAGE, PLOT = (os.path.join(TOP, "docs", name) for name in ("SCALE.md", "images/scale.svg"))
# scene, title, from when on its peak counts: what a deploy itself asks for is no echo
SCENES = [
    ("steady", "Steady state", 0),
    ("outage", "After a 10-minute outage", 600),
    ("long-outage", "After a 20-minute outage", 1200),
    ("deploy", "After a 1-minute deployment", 120),
    ("slow-deploy", "20-minute deployment", 0),
    ("revoked", "All leases revoked", 0),
    ("lease-max", "Leases reach max_ttl together", 0),
    ("lease-expiry", "The same, and they are left to expire", 0),
    ("token-max", "Tokens reach max_ttl together", 0),
    ("batch", "Batch tokens expire together", 0),
    ("certificates", "After a 1-minute deployment with 3 certificates each", 120),
    ("exec", "Steady state with one lease under exec on each host", 0),
]
WIDTH, HEIGHT, LEFT, TOP_GAP, COLUMNS = 450, 170, 44, 30, 2
LOW, HIGH = 10, 10000  # requests a second, on a logarithmic scale


def series(scene, agents, chance):
    """Return: [(seconds, requests a second, the highest over 10 s, probes a second)], one a minute; lost leases; lookups."""
    run = subprocess.run([sys.argv[1], scene, str(agents), chance], capture_output=True, text=True, check=True)
    *minutes, last = run.stdout.splitlines()
    return [tuple(float(word) for word in line.split()) for line in minutes], [int(word) for word in last.split()[1::2]]


def number(value):
    return f"{value:,.0f}"


# --- plots ---

def height(value):
    """Of a rate, from the top of its panel."""
    part = math.log(min(max(value, LOW), HIGH) / LOW) / math.log(HIGH / LOW)
    return (HEIGHT - TOP_GAP - 24) * (1 - part)


def line(points, name):
    last = points[-1][0] + 60
    path = " ".join(f"{LEFT + at / last * (WIDTH - LEFT - 16):.0f},{TOP_GAP + height(rate):.1f}" for at, _, rate, _ in points)
    return f'<polyline class="{name}" points="{path}"/>'


def panel(title, spread, plain, twice):
    out = [f'<text x="{LEFT}" y="18" class="h">{title}</text>']
    for rate in (LOW, 100, 1000, HIGH):
        y = TOP_GAP + height(rate)
        out.append(f'<path class="g" d="M{LEFT} {y:.1f}H{WIDTH - 16}"/>')
        out.append(f'<text x="{LEFT - 5}" y="{y + 4:.1f}" text-anchor="end">{rate}</text>')
    y = TOP_GAP + height(twice)
    out.append(f'<path class="t" d="M{LEFT} {y:.1f}H{WIDTH - 16}"/>')
    for hour in range(5):
        x = LEFT + hour / 4 * (WIDTH - LEFT - 16)
        out.append(f'<text x="{x:.0f}" y="{HEIGHT - 8}" text-anchor="middle">{hour} h</text>')
    return "".join(out) + line(plain, "n") + line(spread, "j")


def svg(results, steady):
    rows = -(-len(SCENES) // COLUMNS)
    width, full = WIDTH * COLUMNS, HEIGHT * rows + 30
    out = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {full}" width="{width}" height="{full}" role="img" '
           'aria-labelledby="t"><title id="t">Requests a second at Vault, with and without jitter</title><style>'
           'text{font:11px sans-serif;fill:#333}.h{font-weight:bold;font-size:13px}.b{fill:#fff}polyline{fill:none}'
           '.j{stroke:#1f6feb;stroke-width:1.8}.n{stroke:#d1701f;stroke-width:1}.g{stroke:#8884}'
           '.t{stroke:#2e7d32;stroke-dasharray:4 3}@media(prefers-color-scheme:dark){text{fill:#ddd}.b{fill:#16181d}}</style>'
           f'<rect class="b" width="{width}" height="{full}"/>']
    for i, (scene, title, _) in enumerate(SCENES):
        x, y = i % COLUMNS * WIDTH, i // COLUMNS * HEIGHT
        out.append(f'<g transform="translate({x} {y})">{panel(title, *results[scene], 2 * steady)}</g>')
    out.append(f'<text x="{LEFT}" y="{full - 10}">Requests a second, the highest over 10 s of each minute. Blue: the rules. '
               'Orange: the same without jitter. Dashed: twice the steady rate.</text></svg>\n')
    return "\n".join(out)


# --- tables ---

def simulated(results, lost, steady):
    rows = ["| scenario | peak requests/s | times the steady rate | peak without jitter | peak probes/s | leases lost "
            "| lookups of ended leases |",
            "|---|---|---|---|---|---|---|"]
    for scene, title, since in SCENES:
        spread, plain = (max(rate for at, _, rate, _ in points if at >= since) for points in results[scene])
        probes = max(point[3] for point in results[scene][0])
        counts = " | ".join(map(number, lost[scene]))
        rows.append(f"| {title} | {number(spread)} | {spread / steady:.1f} | {number(plain)} | {number(probes)} | {counts} |")
    return "\n".join(rows)


def measured():
    """One server on loopback, asked by 16 connections for 4 s each. Return: a table."""
    import agent_bench  # noqa: PLC0415  # starts nothing, but needs what `make bench` needs
    import ceilings  # noqa: PLC0415
    import measure  # noqa: PLC0415

    tools = ceilings.Tools(os.path.join(TOP, "build/bench"))
    tools.build()
    ground = agent_bench.Ground(1, 1)
    try:
        vault, noise = ground.bao.vault(), measure.noise()
        login = {"role_id": ground.role_id, "secret_id": ground.secret_id}
        lease = json.dumps({"lease_id": vault.read("database/creds/r0")["lease_id"]})
        pki = ground.names.pki_mount
        vault.write(f"{pki}/roles/stored", {"allow_any_name": True, "ttl": "1h"})  # The role of notesd has no_store.
        serial = vault.write(f"{pki}/issue/stored", {"common_name": "a.test"})["data"]["serial_number"]
        # Of a server that is gone in a minute: it may stand on a command line.
        header = f"X-Vault-Token: {vault.token}"
        asked = [("`sys/health`, the probe", "sys/health", None), ("Lease lookup", "sys/leases/lookup", lease),
                 ("Certificate lookup", f"{pki}/cert/{serial}", None),
                 ("Lease renewal", "sys/leases/renew", lease), ("Login (AppRole)", "auth/approle/login", json.dumps(login)),
                 ("New database user", "database/creds/r0", None)]
        rows = [f"| one {ground.bao.title}, raft on one node, audit file | requests/s | p99 |", "|---|---|---|"]
        for what, path, body in asked:
            post = ["--post", "--body", body] if body else []
            done = measure.load(tools.load, "--port", ground.bao.port, "--tls", "--path", "/v1/" + path, "--header", header,
                                "--connections", 16, "--seconds", 4, *post)
            if done["bad_status"] or done["errors"]:
                raise SystemExit(f"{path}: {done}")
            rows.append(f"| {what} | {number(done['per_second'])} | {done['p99_us'] / 1000:.0f} ms |")
        rows.append(f"\nThe server shared {os.cpu_count()} cores with the client and the database.")
        print(f"Other programs used {100 * noise:.0f} % of the machine.")
        return "\n".join(rows)
    finally:
        ground.stop()


def put(page, name, text):
    """Between the marks of that name."""
    marks = f"<!-- {name} -->", f"<!-- end of {name} -->"
    return re.sub(f"({marks[0]}\n).*?({marks[1]})", lambda m: f"{m[1]}{text}\n{m[2]}", page, flags=re.DOTALL)


def main():
    agents = int(os.environ.get("SCALE_AGENTS", "10000"))
    results, lost = {}, {}
    for scene, _, _ in SCENES:
        points, lost[scene] = series(scene, agents, "jitter")
        results[scene] = points, series(scene, agents, "none")[0]
    steady = sum(rate for _, rate, _, _ in results["steady"][0]) / len(results["steady"][0])
    with open(PAGE, encoding="utf-8") as f:
        page = put(f.read(), "simulated", simulated(results, lost, steady))
    if os.environ.get("SCALE_MEASURE") != "0":
        page = put(page, "measured", measured())
    for path, text in ((PLOT, svg(results, steady)), (PAGE, page)):
        with open(path, "w", encoding="utf-8") as f:
            f.write(text)
    print(f"{agents} agents: {steady:.0f} requests a second in steady state; {PAGE}, {PLOT}")


if __name__ == "__main__":
    main()
