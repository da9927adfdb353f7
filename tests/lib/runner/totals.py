"""A pytest plugin that prints the skipped tests and the totals in the form that suites.py reads."""

from pathlib import Path

unfinished: set[str] = set()


def pytest_runtest_logstart(nodeid):
    unfinished.add(nodeid)


def pytest_runtest_logfinish(nodeid):
    unfinished.discard(nodeid)


def pytest_unconfigure(config):
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    if not terminal or hasattr(config, "workerinput") or config.option.collectonly or config.option.help:
        return
    passed, failed, errors, skipped = (terminal.stats.get(name, []) for name in ("passed", "failed", "error", "skipped"))
    for report in skipped:
        path, _, test = report.nodeid.partition("::")
        terminal.write_line(f"  skip  {Path(path).stem}: {test}: {report.longrepr[2].removeprefix('Skipped: ')}")
    for nodeid in sorted(unfinished):
        terminal.write_line(f"FAILED {nodeid} - it had not finished when pytest ended")
    terminal.write_line(f"{len(passed)} passed, {len(failed) + len(errors)} failed, {len(skipped)} skipped")
