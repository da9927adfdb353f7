"""load_suite.py DIRECTORY...: imports each Python file of these suites, and lets pytest resolve the fixtures of its tests.

Nothing is run. Starting a process or using a socket during an import is an error.
"""

import ast
import contextlib
import importlib
import io
import multiprocessing
import os
import sys
import types
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

FORBIDDEN_EVENTS = {"subprocess.Popen", "os.system", "os.exec", "os.fork", "os.posix_spawn", "socket.bind", "socket.connect"}


def forbid_side_effects(event: str, arguments: tuple[Any, ...]) -> None:
    # The benchmarks ask the installed server for its version, to name it in their tables.
    # From Python 3.13 on, subprocess.Popen uses os.posix_spawn by default, so one call raises both events.
    asks_for_version = event in ("subprocess.Popen", "os.posix_spawn") and arguments[1][1:] == ["version"]
    if event in FORBIDDEN_EVENTS and not asks_for_version:
        raise RuntimeError(f"{event}{arguments[:2]} while loading the suite; move it into a function or a fixture")


def missing_attributes(path: Path, module: types.ModuleType) -> Iterator[str]:
    """Find each `other.name` for which the imported module `other` has no `name`. An import alone does not notice these."""
    nodes = list(ast.walk(ast.parse(path.read_bytes())))
    variables = {node.id for node in nodes if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store)}
    variables |= {node.arg for node in nodes if isinstance(node, ast.arg)}
    for node in nodes:
        if isinstance(node, ast.Attribute) and isinstance(node.value, ast.Name) and node.value.id not in variables:
            other = getattr(module, node.value.id, None)
            is_ours = isinstance(other, types.ModuleType) and getattr(other, "__file__", "").startswith(os.getcwd())
            if is_ours and not hasattr(other, node.attr):
                yield f"{path}:{node.lineno}: module {node.value.id} has no {node.attr}"


def load(directory: Path) -> int:
    sys.path[0] = str(directory.resolve())
    sys.addaudithook(forbid_side_effects)

    if any(directory.glob("test_*.py")):
        options = ["--setup-plan", "-qq", "--assert=plain", "--tb=short", "--disable-warnings", "-p", "no:cacheprovider"]
        with contextlib.redirect_stdout(io.StringIO()) as plan:
            status = pytest.main([*options, str(directory)])
        if status != 0:
            print(*plan.getvalue().splitlines()[-15:], sep="\n")
            return 1
    paths = sorted(directory.glob("*.py"))
    errors = [error for path in paths for error in missing_attributes(path, importlib.import_module(path.stem))]
    for error in errors:
        print(error)
    return 1 if errors else 0


def main() -> int:
    """Suites have modules with the same names, so each gets a process. Forking saves importing pytest again."""
    status = 0
    for name in sys.argv[1:]:
        child = multiprocessing.get_context("fork").Process(target=lambda path: sys.exit(load(path)), args=(Path(name),))
        child.start()
        child.join()
        if child.exitcode != 0:
            print(f"{name} does not load", flush=True)
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
