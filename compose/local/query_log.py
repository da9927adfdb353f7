"""Prepares the database's query log for a terminal. stack.py uses it too, so it must run on Python 3.9."""

import re

PASSWORD = re.compile(r"(IDENTIFIED (?:BY|WITH '[^']*' (?:BY|AS)) )(?:'(?:[^'\\]|\\.)*'|0x[0-9A-F]+)", re.I)
# A statement can contain any bytes, such as a binary key, or an escape sequence in a visitor's note.
CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


def for_terminal(line: str) -> str:
    """Return the line with its passwords masked, and with a dot for each control character except tab and newline."""
    return CONTROL_CHARACTER.sub(".", PASSWORD.sub(r"\1'***'", line))
