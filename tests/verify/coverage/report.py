"""report.py FOLDER: a table of what the tests reach, by source folder, against the limits. FOLDER holds what llvm-cov exported.

missed.txt is written there: each line and each side of a condition that was not reached. A function that no test enters stands in
unreached.txt beside this file, with the reason. Ends in "N passed, N failed".
"""

import collections
import json
import os
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.normpath(os.path.join(HERE, "../../.."))
LIMITS = {"lines": 90, "branches": 80}  # per cent of each of these:
PARTS = ("agent", "common", "app")


class File:
    """What was counted in one source file."""

    def __init__(self, name):
        self.name = name
        self.lines = {}  # number: how often
        self.branches = {}  # (line, column, end line, end column, side): how often
        self.functions = collections.Counter()  # name: how often

    def counts(self):
        return collections.Counter({
            "lines": len(self.lines), "lines reached": sum(map(bool, self.lines.values())),
            "branches": len(self.branches), "branches reached": sum(map(bool, self.branches.values()))})

    def missed(self):
        """Return: "line: what" in order; of a line that is missed no conditions."""
        with open(os.path.join(TOP, self.name), encoding="utf-8") as f:
            text = f.read().splitlines()
        found = [(number, 0, f"missed: {text[number - 1].strip()}") for number, count in self.lines.items() if not count]
        for (line, column, end_line, end_column, side), count in self.branches.items():
            if not count and self.lines.get(line):
                condition = text[line - 1][column - 1:end_column - 1 if end_line == line else None]
                found.append((line, column, f"never {'true' if side else 'false'}: {condition}"))
        return [f"{self.name}:{line}: {what}\n" for line, _, what in sorted(found)]


def read(folder):
    """Return: the files. An inline function is counted once, however many files include it."""
    files = {}
    with open(os.path.join(folder, "lcov.info"), encoding="utf-8") as f:
        for line in f:
            key, _, value = line.strip().partition(":")
            if key == "SF":
                file = files.setdefault(os.path.relpath(value, TOP), File(os.path.relpath(value, TOP)))
            elif key == "DA":
                number, count = map(int, value.split(","))
                file.lines[number] = count
            elif key == "FNDA":
                count, name = value.split(",")
                file.functions[name.rpartition(":")[2]] += int(count)
    with open(os.path.join(folder, "branches.json"), encoding="utf-8") as f:
        exported = json.load(f)["data"][0]["files"]
    for one in exported:
        file = files[os.path.relpath(one["filename"], TOP)]
        for *place, true, false, _, _, _ in one["branches"]:
            for side, count in ((True, true), (False, false)):
                file.branches[*place, side] = file.branches.get((*place, side), 0) + count
    return [file for name, file in sorted(files.items()) if name.split(os.sep)[0] in PARTS]


def by_folder(files):
    """Return: {folder: counts}; a part's own name has the sum of all below it."""
    folders = collections.defaultdict(collections.Counter)
    for file in files:
        folder = os.path.dirname(file.name)
        folders[folder.split(os.sep)[0]].update(file.counts())
        folders[folder + "/"].update(file.counts())
    return folders


def percent(counts, what):
    return 100 * counts[what + " reached"] / (counts[what] or 1)


def print_table(folders):
    print(f"{'folder':<18}{'lines':>8}{'reached':>10}{'branches':>11}{'reached':>10}")
    for folder, counts in sorted(folders.items()):
        name = f"{folder}, all" if folder in PARTS else f"  {folder}"
        print(f"{name:<18}{counts['lines']:>8}{percent(counts, 'lines'):>8.1f} %"
              f"{counts['branches']:>11}{percent(counts, 'branches'):>8.1f} %")


def explained():
    """Return: the (file, function) that unreached.txt has a reason for."""
    with open(os.path.join(HERE, "unreached.txt"), encoding="utf-8") as f:
        lines = [line.split(None, 2) for line in f if line.strip() and not line.startswith("#")]
    return {(name, function) for name, function, _ in lines}


def findings(files, folders):
    """What is not as it should be, one text each; None for each thing that is."""
    for part in PARTS:
        for what, limit in LIMITS.items():
            reached = percent(folders[part], what)
            yield None if reached >= limit else f"{part}: the tests reach {reached:.1f} % of the {what}; {limit} % is the limit"
    known = explained()
    functions = {(file.name, function): count for file in files for function, count in file.functions.items()}
    for name, function in sorted(key for key, count in functions.items() if not count and key not in known):
        yield f"{name}: no test enters {function}(); if none can, tests/verify/coverage/unreached.txt says why"
    for name, function in sorted(known - set(functions)):
        yield f"tests/verify/coverage/unreached.txt: {name} has no {function}()"


def main():
    folder = sys.argv[1]
    files = read(folder)
    folders = by_folder(files)
    missed = os.path.join(folder, "missed.txt")
    with open(missed, "w", encoding="utf-8") as out:
        for file in files:
            out.writelines(file.missed())
    found = list(findings(files, folders))
    for finding in filter(None, found):
        print("FAIL ", finding)
    print_table(folders)
    print(f"line by line, what was not reached: {missed}")
    print(f"{found.count(None)} passed, {len(found) - found.count(None)} failed")
    return any(found)


if __name__ == "__main__":
    sys.exit(main())
