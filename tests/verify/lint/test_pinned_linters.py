"""Lints the Go, Java and JavaScript files that exempt.txt does not list, and the GitHub workflows.

These linters need Go, Maven and micromamba. They are a suite of their own, so that `make lint` needs none of these.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

from linters import PLAYBOOKS, ansible_lint, new_files
from toolchain import TOP

PINNED = [TOP / "tests/lib/install/go.sh", "--exec"]
# The Go linters compile every dependency, and these are the cheapest settings for that. The JVM runs too briefly to gain from more.
SETTINGS = {"CGO_ENABLED": "0", "GOFLAGS": "'-gcflags=all=-N -l -dwarf=false'",
            "MAVEN_OPTS": f"-XX:TieredStopAtLevel=1 -XX:+UseSerialGC {os.environ.get('MAVEN_OPTS', '')}"}


def findings(*command: str | Path, directory: Path = Path()) -> str:
    """Return the output of a linter that failed, or an empty string."""
    done = subprocess.run(command, cwd=directory, env=os.environ | SETTINGS, capture_output=True, text=True, check=False)
    return f"{done.stdout}{done.stderr}exit status {done.returncode} in {directory}\n" if done.returncode else ""


def in_go_packages(*command: str) -> str:
    """Run a linter in each module, on the packages that have a new file."""
    modules: dict[Path, set[str]] = {}
    for file in map(Path, new_files(".go")):
        module = next(parent for parent in file.parents if (parent / "go.mod").exists())
        modules.setdefault(module, set()).add(f"./{file.parent.relative_to(module)}")
    return "".join(findings(*PINNED, *command, *sorted(packages), directory=module) for module, packages in modules.items())


def gofmt() -> str:
    return findings(*PINNED, "gofmt", "-d", *new_files(".go"))


def go_vet() -> str:
    return in_go_packages("go", "vet")


def staticcheck() -> str:
    return in_go_packages("staticcheck")


def checkstyle() -> str:
    assert shutil.which("mvn"), "mvn is not in PATH; install Java 25 and Maven 3.10"
    return findings("mvn", "--batch-mode", "--no-transfer-progress", "-f", Path(__file__).with_name("pom.xml"),
                    f"-Dmaven.repo.local={TOP}/build/java/repository", f"-Dtop={Path.cwd()}",
                    f"-Dcheckstyle.includes={','.join(new_files('.java'))}", "checkstyle:check")


def biome() -> str:
    return findings(*PINNED, "biome", "lint", "--error-on-warnings", "--colors=off", *new_files(".js", ".cjs", ".mjs"))


def actionlint() -> str:
    return findings(*PINNED, "actionlint", *Path(".github/workflows").iterdir())


# For each linter: a file, its faulty content, and a part of the report.
FAULTS = {
    gofmt: ("tests/a.go", "package  a\n", "+package a"),
    go_vet: ("tests/a.go", "package a\nfunc F(n int) { n = n }\n", "self-assignment"),
    staticcheck: ("tests/a.go", "package a\nfunc unused() {}\n", "U1000"),
    checkstyle: ("tests/A.java", "import java.util.List;\nclass A { }\n", "UnusedImports"),
    biome: ("tests/a.js", "debugger;\n", "noDebugger"),
    actionlint: (".github/workflows/a.yaml", "on: push\n", '"jobs" section is missing'),
}


@pytest.mark.parametrize("linter", FAULTS)
def test_the_tree_is_clean(linter, monkeypatch):
    monkeypatch.chdir(TOP)
    report = linter()
    assert not report, report


@pytest.mark.parametrize("linter", FAULTS)
def test_a_fault_in_a_new_file_is_reported(linter, monkeypatch, tmp_path):
    name, content, expected = FAULTS[linter]
    monkeypatch.chdir(tmp_path)
    for path, text in {name: content, "tests/go.mod": "module a\ngo 1.27\n", "tests/verify/lint/exempt.txt": ""}.items():
        Path(path).parent.mkdir(parents=True, exist_ok=True)
        Path(path).write_text(text)
    assert expected in linter()


def test_ansible_lint_applies_the_production_profile(monkeypatch, tmp_path):
    """`make lint` runs it on the playbooks. Only this profile requires the full name of a module."""
    monkeypatch.chdir(TOP)
    shutil.copy(PLAYBOOKS / ".ansible-lint", tmp_path)
    (tmp_path / "play.yml").write_text("---\n- name: Play\n  hosts: all\n  tasks:\n    - name: Ping\n      ping:\n")
    assert "fqcn[action-core]" in findings(*ansible_lint(tmp_path))
