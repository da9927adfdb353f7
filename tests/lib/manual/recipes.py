"""Reads the code blocks of docs/RECIPES.md."""

import os
import re

from manual import code_of
from stand import TOP


def read(path):
    with open(path, encoding="utf-8") as f:
        return f.read()


def blocks(heading, language):
    """Return the text of each code block of that language in a section, including those in lists and subsections."""
    page = read(os.path.join(TOP, "docs", "RECIPES.md"))
    section = re.search(rf"^## {heading}\n(.*?)(?=^## |\Z)", page, re.M | re.S).group(1)
    return re.findall(rf"^ *```{language}\n(.*?)^ *```$", section, re.M | re.S)


def block(heading, language):
    return blocks(heading, language)[0]


def section(title):
    """Return the code blocks under a heading of any level, up to the next heading."""
    page = read(os.path.join(TOP, "docs", "RECIPES.md"))
    text = re.search(rf"^##+ {re.escape(title)}\n(.*?)(?=^##+ |\Z)", page, re.M | re.S)[1]
    return re.findall(r"^```\w+\n(.*?)^```$", text, re.M | re.S)


def watch_script():
    return read(os.path.join(TOP, "tests", "data", "watch.py"))


def watch_command(program):
    """Return the command of docs/RUNNING.md for a service, with the further variables that watch.py reads."""
    address = "-env DB_HOST=dbinfo.host -env DB_PORT=dbinfo.port -env DB_NAME=dbinfo.database"
    return code_of("docs/RUNNING.md", "leasekeeper exec -on-change").strip().replace("-- /opt/myapp", f"{address} -- {program}")


def unit_without_relay(command):
    """Return the page's unit for a server, with this command and without the socket unit and the working directory."""
    unit = re.sub(r"^(Wants|WorkingDirectory)=.*\n", "", section("A unit for a server")[0], flags=re.M)
    return re.sub(r"^ExecStart=.*\\\n.*", lambda _: f"ExecStart={command}", unit, flags=re.M)
