"""Reads the table of programs in docs/RECIPES.md, and records which of its rows have a test."""

import dataclasses
import os
import re
from pathlib import Path

import pytest

from servers import TOP

HEADER = "| program | output | hook | trap |\n|---|---|---|---|\n"
TESTED: set[str] = set()
# A program that never renews its watch of a `directory` follows two rotations, and misses the third.
ROTATIONS = int(os.environ.get("PROGRAMS_ROTATIONS", "4"))
CERTIFICATES = int(os.environ.get("PROGRAMS_CERTIFICATES", "10"))
NODE_RELEASES = ("node_oldest", "node_newest")


@dataclasses.dataclass(frozen=True)
class Row:
    """The cells of a row, as Markdown. The program's name is without its link."""

    program: str
    output: str
    hook: str
    trap: str
    node: str | None = None  # the installation of Node.js that the test uses

    @property
    def hcl(self) -> str:
        """The blocks that the row adds to a secret or certificate block: each piece of code with braces in its output and hook."""
        return "\n".join(piece for piece in code(self.output) + code(self.hook) if piece.endswith("}"))


def code(cell: str) -> list[str]:
    return re.findall(r"`([^`]+)`", cell)


def rows() -> dict[str, Row]:
    _, table = Path(TOP, "docs/RECIPES.md").read_text(encoding="utf-8").split(HEADER)
    found = {}
    for line in table.partition("\n\n")[0].splitlines():
        program, *cells = (cell.strip() for cell in line.strip("|").split("|"))
        program = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", program).replace("`", "")
        assert program not in found, f"the table has two rows for {program}"
        found[program] = Row(program, *cells)
    return found


def for_rows(*programs: str) -> pytest.MarkDecorator:
    """Run a test for each of these rows, which it gets as the fixture `row`. A row for Node.js runs on two releases."""
    TESTED.update(programs)
    cases = [pytest.param((program, node), id=f"{program}-{node}" if node else program)
             for program in programs for node in (NODE_RELEASES if program.startswith("Node.js") else [None])]
    return pytest.mark.parametrize("row", cases, indirect=True)
