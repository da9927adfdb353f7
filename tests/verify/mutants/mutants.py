"""Shows that the tests can fail, by applying one small patch at a time to a copy of the sources in build/mutants.

RULE-NAME.patch breaks a rule of docs/develop/LEASES.md, and a simulation test named rule_RULE_... must fail.
histories/RULE.NAME.patch breaks one of its three principles, and the test RULE_... of sim/test_three_rules must fail.
promises/PROGRAM.NAME.patch breaks a promise of docs/SECURITY.md, and a test of that unit test program must fail.
integration/NAME.patch begins with "Test:" lines, and each of those integration tests must fail with the text of its "Message:" line.
The arguments select patches; the default is all of them. Ends in "N passed, N failed".
"""

import contextlib
import fcntl
import functools
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

PATCHES = Path("tests/verify/mutants")
COPY = Path("build/mutants")
RULES = range(1, 18)
TIME_LIMIT_SECONDS = 180
FIRST_FAILURE = "out/tests/verify/mutants/first_failure.o"


class MutantError(Exception):
    """A mutant was not caught, or could not be tried."""


def all_patches() -> list[Path]:
    return sorted(PATCHES.glob("[0-9]*.patch")) + sorted(PATCHES.glob("*/*.patch"))


def header(patch: Path, name: str) -> list[str]:
    return re.findall(rf"^{name}: (.+)$", patch.read_text(encoding="utf-8"), re.MULTILINE)


def integration_tests(patch: Path) -> list[str]:
    """Return the pytest IDs of the tests that a patch names, or an empty list if one of them does not exist."""
    names = [name.split("::") for name in header(patch, "Test")]
    found = [f"{path}::{test}" for file, test in names for path in Path("tests/integration").rglob(file)
             if f"def {test}(" in path.read_text(encoding="utf-8")]
    return found if len(found) == len(names) else []


def catchers(patch: Path) -> tuple[list[str], str]:
    """Return the test programs that may catch a patch, and the prefix that the failing test's name must have."""
    if patch.parent.name == "integration":
        return integration_tests(patch), ""
    if patch.parent.name == "histories":
        return ["sim/test_three_rules"], patch.name.split(".")[0] + "_"
    if patch.parent.name == "promises":
        return [f"unit/{path.stem}" for path in Path("tests/unit").rglob(patch.name.split(".")[0] + ".c")], ""
    prefix = f"rule_{int(patch.name.split('-')[0])}_"
    sources = sorted(Path("tests/sim").glob("test_*.c"))
    return [f"sim/{path.stem}" for path in sources if f"\nstatic void {prefix}" in path.read_text(encoding="utf-8")], prefix


def rules_without_patch() -> list[int]:
    return [rule for rule in RULES if not any(PATCHES.glob(f"{rule:02}-*.patch"))]


def write_if_different(path: Path, content: bytes) -> None:
    """Unchanged files keep their modification time, so a later run reuses their objects."""
    if not path.exists() or path.read_bytes() != content:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def copy_sources() -> None:
    """Make the copy equal to the sources. This also removes a patch that an interrupted run left applied."""
    tops = ("agent", "app", "common", "tests")
    sources = {Path("Makefile"), *(path for top in tops for path in Path(top).rglob("*") if path.is_file())}
    for path in sources:
        write_if_different(COPY / path, path.read_bytes())
    for path in [path for top in tops for path in (COPY / top).rglob("*") if path.is_file()]:
        if path.relative_to(COPY) not in sources:
            path.unlink()
            for archive in COPY.glob("out/*.a"):
                archive.unlink()


def make(target: str) -> None:
    # Compiling costs more than running the selected tests, so optimization and debug information are off.
    command = ["make", "-s", f"-j{os.cpu_count()}", "BUILD=out", "OPT=-O0 -g0", "HARD=-fPIE", "WERROR=-Wno-unused", target]
    env = {**os.environ, "LDFLAGS": f"{FIRST_FAILURE} -Wl,--wrap=_cmocka_run_group_tests"} if target.startswith("out/tests/") else None
    run = subprocess.run(command, cwd=COPY, env=env, capture_output=True, text=True, check=False)
    if run.returncode != 0:
        raise MutantError(f"{target} does not build:\n{run.stderr[-2000:]}")


def run_tests(program: str, prefix: str) -> tuple[int, str]:
    """Run a program of the copy. Return its exit status and its output."""
    env = {**os.environ, "CMOCKA_MESSAGE_OUTPUT": "stdout", "MUTANT_TEST_PREFIX": prefix}
    # A pipe would stay open if a failed test left a child process behind.
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        command = ["timeout", str(TIME_LIMIT_SECONDS), COPY / "out/tests" / program]
        run = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.DEVNULL, check=False)
        output.seek(0)
        return run.returncode, output.read()


def failed_test(output: str, prefix: str) -> str | None:
    found = re.search(rf"^\[  FAILED  \] ({prefix}\w+)$", output, re.MULTILINE)
    return found[1] if found else None


@functools.cache
def run_unpatched(program: str, prefix: str) -> tuple[float, str]:
    """Return how long the tests take without a patch, and an error if they do not pass."""
    make(f"out/tests/{program}")
    start = time.monotonic()
    status, output = run_tests(program, prefix)
    error = f"{program} fails without a patch: {failed_test(output, '') or f'exit status {status}'}" if status != 0 else ""
    return time.monotonic() - start, error


def apply(patch: Path, *options: str) -> subprocess.CompletedProcess[bytes]:
    # With fuzz, a stale patch can change the wrong lines.
    command = ["patch", "--silent", "--force", "--fuzz=0", "--no-backup-if-mismatch", "-p1", f"--input={patch.resolve()}", *options]
    return subprocess.run(command, capture_output=True, check=False)


@contextlib.contextmanager
def applied(patch: Path) -> Iterator[None]:
    if apply(patch, f"--directory={COPY}", "--dry-run").returncode != 0:
        raise MutantError("the patch no longer applies")
    apply(patch, f"--directory={COPY}").check_returncode()
    try:
        yield
    finally:
        copy_sources()


def run_integration(tests: list[str]) -> dict[str, str]:
    """Run tests on the programs of the copy. Return the error message of each test, which is empty if it passed."""
    for program in ("leasekeeperd", "leasekeeper", "notesd"):
        make(f"out/{program}")
    report = COPY / "report.xml"
    report.unlink(missing_ok=True)
    command = [sys.executable, "-B", "-m", "pytest", "-n", "4", f"--junitxml={report}", *tests]
    env = {**os.environ, "BIN_DIR": str(COPY.resolve() / "out")}
    run = subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    errors: dict[str, str] = {}
    for case in ElementTree.parse(report).iter("testcase") if report.exists() else ():
        name = case.attrib["name"]  # A test whose teardown also fails is listed twice.
        errors[name] = errors.get(name, "") + "".join(outcome.get("message", "") for outcome in case)
    if len(errors) < len(tests):
        raise MutantError(f"pytest did not run all tests:\n{(run.stdout + run.stderr)[-2000:]}")
    return errors


def catch_in_integration(patch: Path) -> str:
    """Every test that the patch names must pass without the patch, and fail with it for the stated reason."""
    tests, messages = integration_tests(patch), header(patch, "Message")
    if not tests or not messages:
        raise MutantError('the patch needs "Test:" lines that name existing tests, and a "Message:" line')
    if failed := {test: error for test, error in run_integration(tests).items() if error}:
        raise MutantError(f"tests fail without a patch: {failed}")
    with applied(patch):
        errors = run_integration(tests)
    if missed := {test: error or "passed" for test, error in errors.items() if messages[0] not in error}:
        raise MutantError(f'tests did not fail with "{messages[0]}": {missed}')
    return f"all {len(errors)} integration tests"


def catch(patch: Path) -> str:
    """Return the first test that passes without the patch and fails with it. The fastest program is tried first."""
    if patch.parent.name == "integration":
        return catch_in_integration(patch)
    programs, prefix = catchers(patch)
    for program in programs:
        if error := run_unpatched(program, prefix)[1]:
            raise MutantError(error)
    with applied(patch):
        for program in sorted(programs, key=lambda name: run_unpatched(name, prefix)):
            make(f"out/tests/{program}")
            if test := failed_test(run_tests(program, prefix)[1], prefix):
                return f"{program}, {test}"
    raise MutantError(f"survives the {prefix}* tests of {', '.join(programs) or 'no program'}")


def main() -> int:
    passed = failed = 0
    for rule in rules_without_patch():
        failed += 1
        print(f"  FAIL  no patch breaks rule {rule}")
    COPY.mkdir(parents=True, exist_ok=True)
    with open(COPY / "lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        copy_sources()
        try:
            make(FIRST_FAILURE)
            for library in ("common", "agent", "ctl", "app", "support"):
                make(f"out/lib{library}.a")
        except MutantError as error:
            print(f"  FAIL  {error}\n0 passed, {failed + 1} failed")
            return 1
        for patch in [Path(name) for name in sys.argv[1:]] or all_patches():
            start = time.monotonic()
            try:
                print(f"  ok    {patch.stem}: caught by {catch(patch)} ({time.monotonic() - start:.0f} s)", flush=True)
                passed += 1
            except MutantError as error:
                print(f"  FAIL  {patch.stem}: {error}", flush=True)
                failed += 1
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
