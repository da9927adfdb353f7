"""Picks the inputs that reach the most code in the fewest bytes, out of what libFuzzer noted while it merged (-set_cover_merge=1).

pick.py CONTROL_FILE FOLDER BYTES   copies them into the folder, named by their content, until there are so many bytes or nothing new.
"""

import hashlib
import os
import sys

FILE_COST = 100  # bytes that one more file is worth


def read_control(path):
    """Return: {path of an input: the edges that it reaches}."""
    with open(path, encoding="utf-8") as f:
        lines = f.read().split("\n")
    files, reached = lines[2:2 + int(lines[0])], {}
    for line in lines[2 + len(files):]:
        kind, _, rest = line.partition(" ")
        if kind == "FT":
            number, *edges = rest.split()
            reached[files[int(number)]] = set(edges)
    return reached


def pick(reached, most):
    """Yields paths, the best first."""
    cost = {path: os.path.getsize(path) + FILE_COST for path in reached}
    while reached:
        best = max(sorted(reached), key=lambda path: len(reached[path]) / cost[path])
        seen = reached.pop(best)
        most -= cost[best]
        if not seen or most < 0:
            return
        yield best
        reached = {path: edges - seen for path, edges in reached.items() if edges - seen}


def main():
    control, folder, most = sys.argv[1:]
    for path in pick(read_control(control), int(most)):
        with open(path, "rb") as f:
            data = f.read()
        with open(os.path.join(folder, hashlib.sha1(data).hexdigest()), "wb") as f:
            f.write(data)


if __name__ == "__main__":
    main()
