"""Runs clang-tidy, ruff and mypy on the C and Python files that exempt.txt does not list. mypy skips tests.
It also checks the example playbooks with the installed Ansible and with ansible-lint.

The arguments are the compiler flags for clang-tidy.
"""

import concurrent.futures
import os
import shutil
import subprocess
import sys
from pathlib import Path

EXEMPT = Path("tests/verify/lint/exempt.txt")
TOOLS = Path("build/lint/bin")
ANSIBLE_LINT = Path("build/ansible-lint/bin")
PYTHON_LIBRARY = "common/client/python/"
PLAYBOOKS = Path("docs/examples/ansible")
SOURCE_DIRECTORIES = (".ci", ".github", "agent", "app", "common", "compose", "docs", "systemd", "tests")


def new_files(*suffixes: str) -> list[str]:
    exempt = set(EXEMPT.read_text(encoding="utf-8").splitlines())
    found = (str(path) for top in SOURCE_DIRECTORIES for path in Path(top).rglob("*") if path.suffix in suffixes)
    return sorted(name for name in found if name not in exempt)


def clang_tidy(name: str, flags: list[str]) -> list[str]:
    if name.startswith("tests/verify/proof/"):
        # The contracts in a proof harness use their parameters only in annotations, which are comments to a compiler.
        stubs = ["-Itests/verify/proof/stubs", "-Itests/verify/lint/stubs"]
        return ["clang-tidy", "--quiet", "--checks=-misc-unused-parameters", name, "--", "-x", "c", *stubs, *flags]
    return ["clang-tidy", "--quiet", name, "--", "-x", "c", *flags]


def ansible(*command: str) -> list[str]:
    """Hide the installed collections, so that a module from outside ansible-core is an error."""
    cache = Path("build/lint-cache/ansible").absolute()
    return ["env", "LC_ALL=C.UTF-8", f"ANSIBLE_HOME={cache}", f"ANSIBLE_COLLECTIONS_PATH={cache}",
            "ANSIBLE_COLLECTIONS_SCAN_SYS_PATH=false", *command]


def ansible_lint(directory: Path) -> list[str]:
    """ansible-lint must find its own ansible-core in PATH. The directory's .ansible-lint has the exceptions."""
    return ansible("env", f"--chdir={directory}", f"PATH={ANSIBLE_LINT.absolute()}:{os.environ['PATH']}", "ansible-lint", "--offline",
                   "--nocolor", "--strict", "--profile=production", "--project-dir=.")


def commands(flags: list[str]) -> dict[str, list[list[str]]]:
    """Return each linter's commands. There is one per file for clang-tidy, which is the slow one."""
    python = new_files(".py")
    source = [name for name in python if not name.startswith(("tests/", PYTHON_LIBRARY))]
    library = [name for name in python if name.startswith(PYTHON_LIBRARY)]
    ruff = [str(TOOLS / "ruff"), "check", "--config=tests/verify/lint/ruff.toml", "--no-cache", "--quiet", "--output-format=concise"]
    mypy = [str(TOOLS / "mypy"), "--config-file=tests/verify/lint/mypy.ini"]
    # The library imports frameworks that only its own virtual environment has.
    library_mypy = ["env", f"MYPYPATH={PYTHON_LIBRARY}", *mypy, "--python-executable=build/python/bin/python",
                    "--cache-dir=build/lint-cache/library"]
    return {
        "clang-tidy": [clang_tidy(name, flags) for name in new_files(".c", ".h")],
        "ruff": [[*ruff, *python]] if python else [],
        "mypy": [[*command, *files] for command, files in ((mypy, source), (library_mypy, library)) if files],
        "ansible": [ansible("ansible-playbook", "--syntax-check", "--inventory=host,", *map(str, sorted(PLAYBOOKS.glob("*.yml"))))],
        "ansible-lint": [ansible_lint(PLAYBOOKS)],
    }


def findings(command: list[str]) -> str:
    """Return the output of a linter that failed, or an empty string."""
    if not shutil.which(command[0]):
        return f"{command[0]} is not installed; run: make deps\n"
    run = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if run.returncode == 0:
        return ""
    return run.stdout + run.stderr or f"{command[0]} failed with exit status {run.returncode}\n"


def main() -> int:
    failed = 0
    linters = commands(sys.argv[1:])
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for name, its_commands in linters.items():
            text = "".join(dict.fromkeys(pool.map(findings, its_commands)))
            failed += bool(text)
            print(f"  {'FAIL' if text else 'ok':4}  {name}")
            for line in text.splitlines():
                print(f"        {line}")
    print(f"{len(linters) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
