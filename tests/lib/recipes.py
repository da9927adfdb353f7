"""Reads the code blocks of docs/RECIPES.md."""

import os
import re

from stand import TOP


def read(path):
    with open(path, encoding="utf-8") as f:
        return f.read()


def block(heading, language):
    """Return: what stands in the first block of that kind in a section."""
    page = read(os.path.join(TOP, "docs", "RECIPES.md"))
    section = re.search(rf"^## {heading}\n(.*?)(?=^## |\Z)", page, re.M | re.S).group(1)
    return re.search(rf"^```{language}\n(.*?)^```$", section, re.M | re.S).group(1)
