"""docs/tour.md as a reader follows it: each command is run, what it shows is compared, the browser does what it says."""

import os
import re

import pytest

from box import TOP, wait_until
from compose_stack import Stack
from webdriver import Browser

with open(os.path.join(TOP, "docs", "tour.md"), encoding="utf-8") as _f:
    TOUR = _f.read()
BLOCK = re.compile(r"^```console\n(.*?)^```$", re.M | re.S)


def steps():
    """Return: [(command, lines that it should show)], in the order of the text."""
    found = []
    for block in BLOCK.findall(TOUR):
        for line in block.splitlines():
            if line.startswith("$ "):
                found.append((line[2:], []))
            else:
                found[-1][1].append(line)
    return found


def pattern(lines):
    """A line of three dots is any lines or none; within a line they are any characters."""
    text = ""
    for line in lines:
        text += "(?:.*\n)*?" if line == "..." else "".join(
            ".*" if part == "..." else re.escape(part) for part in re.split(r"(\.\.\.)", line)) + "\n"
    return re.compile(text)


def shown_as(text, ports):
    """The tour's own ports in place of the test's."""
    for usual, ours in ports.items():
        text = text.replace(f"localhost:{usual}", f"localhost:{ours}")
    return text


def add_in_browser(url):
    task = re.search(r"write `([^`]+)`, press \*\*Add task\*\*", TOUR).group(1)
    browser = Browser(os.path.join(TOP, "build", "test-logs", "tour-chromedriver.log"))
    try:
        browser.open(url)
        assert "Add task" in " ".join(browser.text("form button"))
        browser.type("form textarea, form input[name=text]", task)
        browser.click("form button")
        wait_until("the task on the page", lambda: task in browser.text("body")[0])
    finally:
        browser.close()


def check_step(stack, command, lines):
    seen = stack.shell(command)
    assert pattern(lines).fullmatch(seen if seen.endswith("\n") or not seen else seen + "\n"), (
        f"$ {command}\nwanted:\n" + "\n".join(lines) + f"\nseen:\n{seen}")


@pytest.fixture
def fresh():
    """A stack of the reader's own, not yet up; the images are there."""
    stack = Stack("tour")
    try:
        yield stack
    finally:
        stack.remove()


def test_the_tour(stack, fresh, tmp_path):
    assert stack.app.is_ready()  # it stays beside the reader's
    ports = {"5000": fresh.ports["NOTES_PORT"], "5443": fresh.ports["NOTES_TLS_PORT"], "9090": fresh.ports["PROMETHEUS_PORT"]}
    all_steps = steps()
    assert len(all_steps) > 10
    [follow], [logged] = (re.findall(rf"^```{kind}\n(.*?)\n```$", TOUR, re.M | re.S) for kind in ("sh", "text"))
    [wait] = (command for command, _ in all_steps if "leasekeeper wait" in command)
    for command, lines in all_steps:
        command = shown_as(command, ports).replace(" ca.pem", f" {tmp_path}/ca.pem").replace(">ca.pem", f">{tmp_path}/ca.pem")
        if "Watch the log" in command:
            with fresh.following_queries(follow, tmp_path / "queries") as queries:
                check_step(fresh, command, lines)
                check_step(fresh, "make rotate", dict(all_steps)["make rotate"])
                expected = pattern(["...", *(part for line in logged.splitlines() for part in (line, "..."))])
                wait_until("the rotation in the query log", lambda: expected.match(queries()))
        elif "kill -s HUP" in command:
            before = fresh.versions()
            with fresh.rotating():
                check_step(fresh, command, lines)
                check_step(fresh, wait, [])
                assert all(fresh.versions()[name] != before[name] for name in ("db", "tls"))
        elif command not in ("make rotate", wait):
            check_step(fresh, command, [shown_as(line, ports) for line in lines])
        if command == "make up":
            add_in_browser(f"http://localhost:{ports['5000']}/")
    assert not fresh.ids()


@pytest.mark.parametrize("words", [["...", "a...c", "..."], ["abc"]])
def test_the_comparison_can_fail(words):
    assert pattern(words).fullmatch("abc\n")
    assert not pattern(words).fullmatch("abd\n")
