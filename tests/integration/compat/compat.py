"""`make compat`: each template case and each configuration by Leasekeeper and by a reference agent, side by side.

The reference is `bao agent`, or `vault agent` with VAULT=vault. DB selects the database.
Words are names of cases or files, with * and ?; none: all. The case "generated" compares generated calls with Go and Sprig.
COMPAT_SEED selects other calls.
"""

import fnmatch
import os
import subprocess
import sys
import tempfile

import cases
import configs
from programs import reference_agent
from servers import OpenBao, Scratch, new_database


def chosen(names, words):
    return [name for name in names if not words or any(fnmatch.fnmatch(name, word) for word in words)]


def compare_configs(which):
    """Return: how many are not judged as they should be."""
    failed = 0
    for name in which:
        ours, theirs = list(configs.check_ours(name)), list(configs.check_theirs(name))
        failed += bool(ours or theirs)
        verdict = configs.their_verdict(name) if configs.is_safe_to_start(name) else "not started: its login is not local"
        print(f"{name:34} leasekeeperd: {'differs' if ours else configs.our_verdict(name)}; {reference_agent()}: "
              f"{'differs' if theirs else verdict}")
        for line in ours + theirs:
            print("    " + line.replace("\n", "\n    "))
    return failed


def compare_generated(which):
    """Return: 1 if a template function gives another result than Go's, or 0."""
    if not which:
        return 0
    with tempfile.NamedTemporaryFile(suffix=".json") as file:
        subprocess.run(["go", "run", ".", "cases", os.environ.get("COMPAT_SEED", "1"), "60000"], stdout=file, check=True,
                       cwd=os.path.join(os.path.dirname(__file__), "go"))
        run = subprocess.run(["make", "-sC", cases.TOP, "unit", "ONLY=unit/test_template_functions"], check=False,
                             env={**os.environ, "FUNCTION_CASES": file.name}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    print(f"{'generated':34} leasekeeperd: {'differs from Go' if run.returncode else 'as Go'}")
    if run.returncode:
        print(run.stdout.decode(errors="replace")[-20000:])
    return int(run.returncode != 0)


def main(words):
    which = chosen(cases.names(), words)
    scratch = Scratch("leasekeeper-compat")
    mariadb, bao = new_database(scratch), OpenBao(scratch)
    try:
        mariadb.start()
        bao.start()
        cases.provision(bao.vault(), mariadb)
        results = {"leasekeeperd": cases.run_all(which, scratch, bao.vault()),
                   "bao": cases.run_all(which, scratch, bao.vault(), program=bao.program, mode="agent")}
    finally:
        bao.stop()
        mariadb.stop()
        scratch.remove()
    failed = 0
    for name in which:
        ours, theirs = results["leasekeeperd"][name], results["bao"][name]
        by_contract = cases.load(name + ".json").get("by") == "contract"
        failed += bool(ours) or (bool(theirs) and not by_contract)
        print(f"{name:34} leasekeeperd: {'differs' if ours else 'as expected':12} {reference_agent()}: "
              f"{'differs, on purpose of ours' if theirs and by_contract else 'differs' if theirs else 'as expected'}")
        for line in ours + ([] if by_contract else theirs):
            print("    " + line.replace("\n", "\n    "))
    files = chosen(configs.names(), words)
    failed += compare_configs(files)
    generated = chosen(["generated"], words)
    failed += compare_generated(generated)
    print(f"{len(which) + len(files) + len(generated) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
