"""Notices that a suite which CI does not run no longer builds or applies. Each check is counted as one test.

The arguments are the compiler flags. Nothing here needs Frama-C or a server.
"""

import concurrent.futures
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

HERE = Path(__file__).resolve().parent

import calls
import mutants

PYTHON_SUITES = ("bench", "integration/cluster", "integration/compat", "integration/history", "deploy/debian13", "deploy/kubernetes",
                 "deploy/nomad", "deploy/vm", "verify/analyze", "verify/coverage", "verify/fuzz", "clients/terraform",
                 "integration/programs", "deploy/hosts", "deploy/ansible")
BUILT_BY_MAKE_UNIT = ("tests/unit/**/*.c", "tests/sim/*.c", "tests/verify/fuzz/fuzz_*.c",
                      "tests/verify/fuzz/support*.c", "tests/verify/fuzz/replay.c")
SCRIPTS = ("Makefile", "tests/**/*.mk", "tests/**/*.sh", "tests/run.py", "tests/lib/runner/catalog.py", ".ci/*", ".github/workflows/*")
STRICT = ("-Werror=implicit-function-declaration", "-Werror=incompatible-pointer-types", "-Werror=int-conversion")

PROOF_SCRIPT = Path("tests/verify/proof/run.sh")
PROVED_DIRECTORIES = ("agent/rules", "agent/vault")
NOT_PROVED = {
    # Its bounds depend on which bytes are slashes, and Eva's value ranges cannot express that.
    "spec_clean_path",
}
# Frama-C ignores the cleanup attribute, so the functions that it names need no contracts. Neither does unreachable code.
PROOF_FLAGS = ("-I.", "-Itests/verify/proof/stubs", f"-I{HERE}/stubs", "-D_GNU_SOURCE", "-DREPLACED=0", "-Dcleanup(f)=unused",
               "-pipe", "-ffunction-sections", "-fdata-sections", "-nostartfiles", "-Wl,--gc-sections")


def files(*patterns: str) -> list[Path]:
    return sorted({path for pattern in patterns for path in Path().glob(pattern) if path.is_file()})


def read(path: Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace")


def code(path: Path) -> str:
    """Return a C file without its comments and strings."""
    return calls.NOISE.sub(" ", read(path))


def failure(command: list[str]) -> list[str]:
    """Return the end of a failed command's output. The list is empty only if the command succeeded."""
    run = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if run.returncode == 0:
        return []
    return (run.stdout + run.stderr).splitlines()[-60:] or [f"{command[0]} failed with exit status {run.returncode}"]


def check_mutants(_flags: list[str]) -> Iterator[str]:
    """Each mutant patch applies, and the tests that must catch it exist."""
    for patch in mutants.all_patches():
        if mutants.apply(patch, "--dry-run").returncode != 0:
            yield f"{patch} no longer applies; delete it, or refresh it if it guards a security promise"
        if not mutants.catchers(patch)[0]:
            yield f"{patch}: the test program or rule in its name has no tests"


def check_c_programs(flags: list[str]) -> Iterator[str]:
    """The C files that are compiled only when their suite runs still compile."""
    sources = sorted(set(files("tests/**/*.c")) - set(files(*BUILT_BY_MAKE_UNIT, "tests/verify/proof/*.c")))
    if sources:
        yield from failure(["cc", "-fsyntax-only", *STRICT, *flags, *map(str, sources)])


def proofs() -> Iterator[tuple[list[Path], list[str]]]:
    """Yield the sources of each `prove` command in the script, and the functions that it names, beginning with its entry point."""
    for command in re.findall(r"^\s*prove .*", read(PROOF_SCRIPT).replace("\\\n", " "), re.MULTILINE):
        options = re.findall(r"-eva-(?:slevel|split-return)-function (\S+)", command)
        functions = re.findall(r" -main (\w+)", command) or ["main"]
        functions += [item.split(":")[0] for option in options for item in option.split(",")]
        functions += re.findall(r"-eva-domains-function \w+:(\w+)", command)
        yield [path for word in command.split() if word.endswith(".c") for path in files(word) or [Path(word)]], functions


def check_proof_builds(_flags: list[str]) -> Iterator[str]:
    """Each proof links, so every function that it reaches has code or a contract. The functions in its options exist."""
    if not any(proofs()):
        yield f"{PROOF_SCRIPT} has no prove command"
    with tempfile.TemporaryDirectory() as scratch:
        for sources, functions in proofs():
            errors = failure(["cc", *STRICT, *PROOF_FLAGS, f"-Wl,-e,{functions[0]}", "-o", f"{scratch}/proof", *map(str, sources)])
            yield from errors
            if not errors:
                words = {word for path in sources for word in re.findall(r"(\w+)\(", code(path))}
                yield from (f"{PROOF_SCRIPT} names {name}(), which does not exist" for name in functions if name not in words)


def check_proof_calls(_flags: list[str]) -> Iterator[str]:
    """A proof calls each function in the headers of the proved directories, unless only C files beside the header include it."""
    harnesses = {path for sources, _ in proofs() for path in sources if path.parent == PROOF_SCRIPT.parent}
    called = {word for path in harnesses for function in calls.split(str(path), read(path))[0] for word in function.words}
    includes = {(path, name) for path in files("agent/**/*.[ch]") for name in re.findall(r'#include "(.*)"', read(path))}
    for header in files(*(f"{directory}/*.h" for directory in PROVED_DIRECTORIES)):
        if not any(name == str(header) and (path.parent != header.parent or path.suffix == ".h") for path, name in includes):
            continue
        for name in re.findall(r"^[a-z][\w *]*?(\w+)\(", code(header), re.MULTILINE):
            if name not in called and name not in NOT_PROVED:
                yield f"{header}: no harness in tests/verify/proof calls {name}(); add a call, then run: make proof"


def check_python_suites(_flags: list[str]) -> Iterator[str]:
    """The Python programs import, and the pytest suites find their fixtures, without starting anything."""
    suites = {path.parent for suite in PYTHON_SUITES for path in files(f"tests/{suite}/*.py")}
    yield from failure([str(HERE.parents[1] / "lib/launch.py"), str(HERE / "load_suite.py"), *map(str, sorted(suites))])


def check_scripts(_flags: list[str]) -> Iterator[str]:
    """The files that the scripts name exist, and each word after pytest's -k selects a test."""
    tests = {path: " ".join([path.name, *re.findall(r"def (test_\w+)", read(path))]) for path in files("tests/**/test_*.py")}
    for script in files(*SCRIPTS):
        for number, line in enumerate(read(script).splitlines(), 1):
            for name in re.findall(r"(?<![\w/])tests/[\w/-]+\.(?:sh|py|c|txt)\b", line):
                if not Path(name).exists() and not line.lstrip().startswith("#") and not re.search("[A-Z]", name):
                    yield f"{script}:{number}: {name} does not exist"
            selection = re.search(r"""(?:integration|pytest|PYTEST_ARGS).*[ '"=]-k +("[^"]*"|'[^']*'|\w+)""", line)
            if not selection:
                continue
            # Words in capitals are variables or placeholders.
            for word in re.findall(r"(?<![\w$])[a-z]\w*", selection[1]):
                if word not in ("and", "or", "not") and not any(word in text for text in tests.values()):
                    yield f"{script}:{number}: -k {word} selects no test"


CHECKS = (check_python_suites, check_proof_builds, check_proof_calls, check_c_programs, check_mutants, check_scripts)


def main() -> int:
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        results = list(pool.map(lambda check: list(check(sys.argv[1:])), CHECKS))
    for check, errors in zip(CHECKS, results, strict=True):
        print(f"  {'FAIL' if errors else 'ok':4}  outside CI: {check.__name__.removeprefix('check_').replace('_', ' ')}")
        for line in errors:
            print(f"        {line}")
    failed = sum(map(bool, results))
    print(f"{len(CHECKS) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
