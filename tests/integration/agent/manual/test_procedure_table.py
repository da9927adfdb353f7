"""tests/data/procedures.txt lists every block of the manual that revokes, deletes or replaces something, with its test."""

import ast
import collections
import pathlib
import re
import textwrap

import pytest

from servers import TOP
from sites import VAULT_COMMAND

pytestmark = pytest.mark.quick

Block = collections.namedtuple("Block", "page heading text")
Row = collections.namedtuple("Row", "page heading beginning test exception")
DESTRUCTIVE = re.compile(r"""
    \b(revoke|destroy|delete|disable|rollback|patch|purge|relogin|userdel|groupdel)\b | (?<![-\w])(rm|mv)\b
    | (leasekeeper|make)\ rotate | /rotate | /config/ | policy\ write | secrets\ move | /secret-id(?![/\w-]) | systemd-creds\ encrypt
    | \b(DROP|ALTER|KILL)\b | systemctl\ (mask|stop\ leasekeeperd) | kv\ put
""", re.X)


def destructive_blocks(page, text):
    heading = None
    for found in re.finditer(r"^#+ ([^\n]*)|^ *```(\w*)\n(.*?)^ *```$", text, re.M | re.S):
        if found[1]:
            heading = found[1]
        elif found[2] in ("sh", "console") and DESTRUCTIVE.search(found[3]):
            yield Block(page, heading, textwrap.dedent(found[3]))


def manual():
    pages = [pathlib.Path(TOP, "README.md"), *sorted(pathlib.Path(TOP, "docs").glob("*.md"))]
    return [block for page in pages for block in destructive_blocks(page.stem, page.read_text())]


def table():
    rows = []
    for entry in re.sub(r"^#.*\n", "", pathlib.Path(TOP, "tests/data/procedures.txt").read_text(), flags=re.M).strip().split("\n\n"):
        place, test, *exception = map(str.strip, entry.splitlines())
        rows.append(Row(*place.split(" | ", 2), test, " ".join(exception)))
    return rows


def describes(row, block):
    return row.page == block.page and row.heading in block.heading and block.text.startswith(row.beginning)


def source_of(test):
    """Return the source of a test's module, and that of the test with its decorators."""
    file, _, name = test.partition("::")
    (path,) = pathlib.Path(TOP, "tests").rglob(file)
    module = path.read_text()
    functions = [node for node in ast.parse(module).body if isinstance(node, ast.FunctionDef) and node.name == name]
    assert functions, f"there is no test {test}"
    return module, ast.unparse(functions[0])


def test_table_has_each_destructive_block_once():
    rows, blocks = table(), manual()
    unlisted = [f"{block.page} | {block.heading} | {block.text.splitlines()[0]}" for block in blocks
                if not any(describes(row, block) for row in rows)]
    assert not unlisted, "add these blocks to procedures.txt, each with a test:\n" + "\n".join(unlisted)
    assert [row for row in rows if sum(describes(row, block) for block in blocks) != 1] == []


def test_each_block_runs_on_both_sites_and_after_a_refusal_or_has_a_reason():
    blocks, faults = manual(), []
    for row in table():
        module, test = source_of(row.test)
        if row.exception:
            continue
        if not re.search(r"^from sites import .*\bhost\b", module, re.M) or re.search(r"on_sites\('[\w-]+'\)", test):
            faults.append(f"{row.test} runs on one site")
        has_vault_command = any(VAULT_COMMAND.search(block.text) for block in blocks if describes(row, block))
        if has_vault_command and not re.search(r"\b(follow|refuse)\b", test):
            faults.append(f"{row.test} refuses no command")
    assert faults == []


@pytest.mark.parametrize(("command", "count"), [
    ("vault token revoke -self", 1), ("vault kv delete kv/app", 1), ("rm -r /run/app", 1), ("leasekeeper rotate db", 1),
    ("mysql -e 'DROP USER app'", 1), ("vault write -f database/rotate-role/app", 1),
    ("leasekeeper status", 0), ("docker compose run --rm app", 0), ("vault read database/roles/app", 0),
])
def test_only_a_destructive_block_is_found_also_in_a_list(command, count):
    page = f"## Task\n\n1. Run:\n\n   ```sh\n   # A comment\n   {command}\n   ```\n"
    assert list(destructive_blocks("PAGE", page)) == [Block("PAGE", "Task", f"# A comment\n{command}\n")] * count
