"""A new site's reading stays short. tests/deploy follows the trial steps of docs/PRODUCTION.md under systemd."""

import pathlib
import re

import pytest

from servers import TOP

DOCS = pathlib.Path(TOP, "docs")


def linked_section(page, anchor):
    """Return a section with its heading, up to the next heading of any level."""
    sections = re.findall(r"^(##+ ([^\n]*).*?)(?=^##+ |\Z)", (DOCS / page).read_text(), re.M | re.S)
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-"): text for text, heading in sections}[anchor]


@pytest.mark.quick
def test_a_new_site_reads_at_most_4000_words():
    """Words are counted as by `wc -w`, commands included. `pytest -s` prints the counts."""
    pages = (pathlib.Path(TOP, "README.md"), DOCS / "GETTING-STARTED.md", DOCS / "PRODUCTION.md")
    texts = {page.name: page.read_text() for page in pages}
    steps = texts["PRODUCTION.md"].partition("\n## For later")[0]
    for page, anchor in re.findall(r"\]\((\S+\.md)#(.*?)\)", steps):
        texts[f"{page}#{anchor}"] = linked_section(page, anchor)
    words = {name: len(text.split()) for name, text in texts.items()}
    print(*(f"{count:5} {name}" for name, count in words.items()), f"{sum(words.values()):5} in all", sep="\n")
    assert len(words) > len(pages) and sum(words.values()) <= 4000
