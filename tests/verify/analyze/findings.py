#!/usr/bin/python3
"""findings.py KNOWN TOOL=LOG...: what the analyzers found, less what is known to be none. Ends in "N passed, N failed": one a tool.

A line of KNOWN is `FILE | CHECK | TEXT | REASON`: the line that the finding names holds TEXT. One that hides nothing is a
failure, too: code and analyzers change, and a stale line could hide a real fault.
"""

import os
import re
import sys

PLACE = r"^(?P<file>[^\s:]+):(?P<line>\d+):(?:\d+:)? (?:fatal )?"
FINDING = re.compile(PLACE + r"(?P<kind>\w+): (?P<message>.*) \[(?P<check>[^\]\s]+)\]$")
ERROR = re.compile(PLACE + r"error: (?P<message>.*)$")


def read_known(path):
    with open(path, encoding="utf-8") as f:
        lines = [line.strip() for line in f if line.strip() and not line.startswith("#")]
    return [tuple(part.strip() for part in line.split(" | ", 3)) for line in lines]


def source_line(path, number):
    with open(path, encoding="utf-8") as f:
        return f.read().splitlines()[number - 1]


def read_findings(path):
    """Yields (file, line, check, message), each once."""
    seen = set()
    with open(path, encoding="utf-8", errors="replace") as f:
        for text in f:
            match = FINDING.match(text.rstrip()) or ERROR.match(text.rstrip())
            if not match or match.groupdict().get("kind") == "note":
                continue
            file = os.path.relpath(match["file"])
            finding = (file, int(match["line"]), match.groupdict().get("check", "error"), match["message"])
            if finding[:3] not in seen:
                seen.add(finding[:3])
                yield finding


def main(known_path, *logs):
    known, used, passed, failed = read_known(known_path), set(), 0, 0
    is_whole = "ANALYZE" not in os.environ  # else some of the tools did not run
    for tool, path in (log.split("=", 1) for log in logs):
        fresh = []
        for file, line, check, message in read_findings(path):
            hides = {k for k in known if k[:2] == (file, check) and k[2] in source_line(file, line)}
            used |= hides
            if not hides:
                fresh.append(f"{file}:{line}: {message} [{check}]")
        passed, failed = passed + (not fresh), failed + bool(fresh)
        print(f"  {'FAIL' if fresh else 'ok  '}  {tool}", *fresh, sep="\n        ")
    for k in known:
        if is_whole and k not in used:
            failed += 1
            print(f"  FAIL  {known_path} names what is not found any more: {' | '.join(k[:3])}")
    print(f"{passed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
