"""Reads the code blocks of docs/RECIPES.md."""

import os
import re

from stand import TOP


def read(path):
    with open(path, encoding="utf-8") as f:
        return f.read()


def blocks(heading, language):
    """Return the text of each code block of that language in a section, including those in lists and subsections."""
    page = read(os.path.join(TOP, "docs", "RECIPES.md"))
    section = re.search(rf"^## {heading}\n(.*?)(?=^## |\Z)", page, re.M | re.S).group(1)
    return re.findall(rf"^ *```{language}\n(.*?)^ *```$", section, re.M | re.S)


def block(heading, language):
    return blocks(heading, language)[0]


def section(title):
    """Return the code blocks under a heading of any level, up to the next heading."""
    page = read(os.path.join(TOP, "docs", "RECIPES.md"))
    text = re.search(rf"^##+ {re.escape(title)}\n(.*?)(?=^##+ |\Z)", page, re.M | re.S)[1]
    return re.findall(r"^```\w+\n(.*?)^```$", text, re.M | re.S)
