"""The code blocks of docs/POSTGRESQL.md, with their names, ports and paths changed to those of a PoolFixture."""

import re

from manual import replace_all
from agent_support import TOP


def localise(pool, text, **more):
    return replace_all(text, {
        "database/creds/notes": pool.path, "database/": f"{pool.mount}/", "notes": pool.database, "db.example": pool.host,
        "5432": pool.port, "/run/leasekeeper/out": pool.agent.dir, **more})


def blocks(pool, heading, **more):
    page = (TOP / "docs/POSTGRESQL.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [localise(pool, body, **more) for body in re.findall(r"^```\w+\n(.*?)^```$", section, re.M | re.S)]
