"""Shows that each check of outside.py passes on a small sound tree, and reports each fault that is planted in it."""

import sys
from collections.abc import Callable, Iterator

import outside
from scratch_tree import a_tree

PATCH = "--- a/agent/rules/a.c\n+++ b/agent/rules/a.c\n@@ -3,3 +3,3 @@\n {\n-        return helper();\n+        return 1;\n }\n"
SOUND = {
    "agent/main.c": '#include "agent/rules/a.h"\n',
    "agent/rules/a.h": "int a_next(void);\nint helper(void);\n",
    "agent/rules/a.c": '#include "agent/rules/a.h"\nint a_next(void)\n{\n        return helper();\n}\n',
    "tests/verify/proof/a.c": '#include "agent/rules/a.h"\nint helper(void)\n{\n        return 0;\n}\n'
                       "int main(void)\n{\n        return a_next() + helper();\n}\n",
    "tests/verify/proof/run.sh": "prove a a -eva-slevel-function main:2,a_next:4 \\\n        tests/verify/proof/a.c agent/rules/*.c\n",
    "tests/verify/mutants/01-a.patch": PATCH,
    "tests/verify/mutants/promises/test_a.a.patch": PATCH,
    "tests/sim/test_a.c": "\nstatic void rule_1_renews(void **state)\n",
    "tests/unit/test_a.c": "",
    "tests/bench/load.c": "int main(void)\n{\n        return 0;\n}\n",
    "tests/bench/bench.py": "import report\n\nif __name__ == '__main__':\n    report.show()\n",
    "tests/bench/report.py": "def show():\n    pass\n",
    "tests/deploy/vm/test_vm.py": "def test_boots(tmp_path):\n    assert False\n",
    "tests/deploy/vm/run.sh": "pytest -k \"${TESTS:-boots or test_vm}\"\ntimeout -k 5 tests/bench/bench.py\n",
}

Check = Callable[[list[str]], Iterator[str]]
FAULTS: list[tuple[Check, str, str, str, str]] = [  # the check; the file, its old text and its new text; a part of the report
    (outside.check_mutants, "agent/rules/a.c", "helper()", "2", "01-a.patch no longer applies"),
    (outside.check_mutants, "tests/sim/test_a.c", "rule_1_", "rule_11_", "has no tests"),
    (outside.check_mutants, "tests/verify/mutants/promises/test_b.a.patch", "", PATCH, "has no tests"),
    (outside.check_c_programs, "tests/bench/load.c", "return 0", "return removed()", "removed"),
    (outside.check_proof_builds, "tests/verify/proof/a.c", "a_next()", "a_next(1)", "too many arguments"),
    (outside.check_proof_builds, "tests/verify/proof/a.c", "int helper(void)", "int other(void)", "undefined reference"),
    (outside.check_proof_builds, "tests/verify/proof/run.sh", "a_next:4", "removed:4", "names removed()"),
    (outside.check_proof_builds, "tests/verify/proof/run.sh", "prove a", "show a", "has no prove command"),
    (outside.check_proof_calls, "tests/verify/proof/a.c", "a_next() +", "/* a_next() */", "calls a_next()"),
    (outside.check_proof_calls, "agent/rules/a.h", "int helper", "char *a_new(void);\nint helper", "calls a_new()"),
    (outside.check_python_suites, "tests/bench/bench.py", "import report", "import removed", "No module named 'removed'"),
    (outside.check_python_suites, "tests/bench/report.py", "show", "renamed", "module report has no show"),
    (outside.check_python_suites, "tests/bench/report.py", "def", "import os\nos.system('true')\ndef", "while loading"),
    (outside.check_python_suites, "tests/deploy/vm/test_vm.py", "tmp_path", "removed", "test_boots"),
    (outside.check_scripts, "tests/deploy/vm/test_vm.py", "boots", "starts", "-k boots selects no test"),
    (outside.check_scripts, "tests/deploy/vm/run.sh", "bench.py", "removed.py", "removed.py does not exist"),
]


def report(check: Check, changes: dict[str, str]) -> str:
    with a_tree({**SOUND, **changes}):
        return "\n".join(check([]))


def errors() -> Iterator[str]:
    for check in outside.CHECKS:
        if text := report(check, {}):
            yield f"{check.__name__} rejects the sound tree: {text}"
        faults = [fault[1:] for fault in FAULTS if fault[0] is check]
        if not faults:
            yield f"{check.__name__} has no planted fault"
        for name, old, new, expected in faults:
            if expected not in (text := report(check, {name: SOUND.get(name, "").replace(old, new)})):
                yield f"{check.__name__} does not report {expected!r} for {name}: {text}"


def main() -> int:
    found = list(errors())
    print(f"  {'FAIL' if found else 'ok':4}  outside CI: {len(FAULTS)} planted faults")
    for error in found:
        print(f"        {error}")
    print(f"{int(not found)} passed, {int(bool(found))} failed")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
