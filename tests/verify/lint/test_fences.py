"""The checks of lint.py refuse what they are there for: each case is a small tree of its own."""

import hashlib
import subprocess
import sys

import lint
from scratch_tree import a_tree

INCLUDES = [  # the file, what it includes, the check, is it refused?
    ("common/x.c", "common/http/server/http_server.h", lint.check_floors, True),
    ("common/x.c", "common/buf.h", lint.check_floors, False),
    ("common/http/x.c", "agent/config/config.h", lint.check_floors, True),
    ("common/http/server/x.c", "common/http/server/http_server.h", lint.check_floors, False),
    ("common/http/server/x.c", "common/http/client/http_client.h", lint.check_floors, True),
    ("common/http/client/x.c", "common/http/server/http_server.h", lint.check_floors, True),
    ("common/http/client/x.c", "common/http/client/http_client.h", lint.check_floors, False),
    ("agent/rules/x.c", "agent/login/auth.h", lint.check_floors, True),
    ("agent/output/x.c", "agent/keeper/demand.h", lint.check_floors, False),
    ("agent/output/x.c", "agent/keeper/keepers.h", lint.check_floors, True),
    ("agent/render/x.c", "agent/keeper/demand.h", lint.check_floors, False),
    ("agent/render/x.c", "agent/keeper/keepers.h", lint.check_floors, True),
    ("agent/store/x.c", "agent/keeper/demand.h", lint.check_floors, True),
    ("agent/output/x.c", "agent/keeper/demand.h", lint.check_token, False),
    ("agent/keeper/demand.h", "agent/store/store.h", lint.check_token, False),
    ("agent/keeper/demand.h", "agent/rules/token.h", lint.check_token, True),
    ("agent/keeper/demand.h", "agent/keeper/keepers.h", lint.check_token, True),
    ("agent/output/x.c", "agent/store/store.h", lint.check_floors, False),
    ("agent/fetch/x.c", "agent/keeper/keeper.h", lint.check_floors, True),
    ("agent/fetch/x.c", "agent/keeper/keepers.h", lint.check_floors, True),
    ("agent/keeper/x.c", "agent/fetch/fetch.h", lint.check_floors, False),
    ("agent/check/x.c", "agent/fetch/fetch.h", lint.check_floors, False),
    ("agent/check/x.c", "agent/keeper/keepers.h", lint.check_floors, True),
    ("agent/store/x.c", "agent/output/output.h", lint.check_floors, True),
    ("agent/output/x.c", "buf.h", lint.check_floors, True),
    ("app/x.c", "agent/store/store.h", lint.check_floors, True),
    ("agent/new/x.c", "common/buf.h", lint.check_floors, True),
    ("agent/vault/x.c", "agent/config/config.h", lint.check_floors, True),
    ("agent/login/x.c", "agent/keeper/keepers.h", lint.check_floors, True),
    ("agent/login/x.c", "agent/pki/certificate.h", lint.check_floors, False),
    ("agent/output/x.c", "agent/rules/token.h", lint.check_token, True),
    ("agent/output/x.c", "agent/state/state.h", lint.check_token, True),
    ("agent/store/x.c", "agent/client/vault_link.h", lint.check_token, True),
    ("agent/keeper/x.c", "agent/client/vault_link.h", lint.check_token, False),
    ("agent/api/x.c", "agent/client/vault_queue.h", lint.check_token, True),
    ("agent/output/x.c", "agent/state/records.h", lint.check_token, False),
    ("agent/state/records.h", "agent/state/state.h", lint.check_token, True),
    ("agent/output/x.c", "agent/api/socket.h", lint.check_floors, True),
    ("agent/client/x.c", "agent/login/auth.h", lint.check_floors, True),
    ("agent/rules/x.c", "common/json/json.h", lint.check_floors, False),
    ("common/loop/x.c", "common/http/server/http_server.h", lint.check_floors, True),
    ("app/db/x.c", "app/http/exchange.h", lint.check_floors, True),
    ("app/service/x.c", "app/http/exchange.h", lint.check_floors, True),
]

MAIN = "int main(void)\n{\n        return first();\n}\n"
FIRST = "int first(void)\n{\n        return second();\n}\n"
TABLE = "static int (*const table[])(void) = {second};\n"
SECOND = "int second(void)\n{\n        return 0;\n}\n"
BACK = "int second(void)\n{\n        return first();\n}\n"
UNUSED = "/* main() once called unused(). */\nint unused(void);\nint unused(void)\n{\n        return unused();\n}\n"
CODE = [  # the files, the check, is it refused?
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/b.c": SECOND}, lint.check_dead_code, False),
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/b.c": SECOND + UNUSED}, lint.check_dead_code, True),
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/b.c": SECOND, "tests/x.c": MAIN.replace("first", "unused"), "app/c.c": UNUSED},
     lint.check_dead_code, True),
    ({"app/main.c": TABLE, "app/b.c": SECOND}, lint.check_dead_code, False),
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/b.c": SECOND}, lint.check_circles, False),
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/b.c": BACK}, lint.check_circles, True),
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/b.c": SECOND.replace("return 0", "return (struct first *)arg->first")},
     lint.check_circles, False),
    ({"app/main.c": MAIN, "app/a.c": FIRST, "app/db/b.c": BACK}, lint.check_circles, False),  # the floors judge folders
    ({"app/main.c": MAIN, "common/a.c": FIRST, "common/json/b.c": BACK}, lint.check_circles, True),
]

CODE += [({"agent/keeper/demand.h": '#include "agent/rules/a.h"\n', "agent/rules/a.h": f'#include "agent/rules/{header}"\n'},
          lint.check_token, is_refused) for header, is_refused in [("token.h", True), ("kind.h", False)]]

CODE += [({"agent/keeper/x.c": text}, lint.check_life_writers, is_refused) for text, is_refused in [
    ("k->life.leaving = true;", True),
    ("k->life.replaced[i + 1].held |= is_held;", True),
    ("k->life.last_number++;", True),
    ("--k->life.replaced_len;", True),
    ("k->life = other;", True),
    ("backoff_reset(&k->life.mint_backoff);", True),
    ("struct lease *current = &k->life.current;", True),
    ("static void change(struct life *l);", True),
    ("struct life copy = k->life;", True),
    ("const struct lease *current = &k->life.current, *old = &k->life.replaced[i];", False),
    ("trust_end(&k->life.current.trust); life_on_leaving(&k->life); /* k->life.leaving = true */", False),
    ("return a && k->life.wish == b && k->life.refresh_usec <= c && k->life.kind != d;", False),
]]
CODE += [({name: text}, lint.check_life_writers, is_refused) for name, text, is_refused in [
    ("agent/rules/x.c", "void change(struct life *l);", False),
    ("agent/keeper/keeper_record.c", "int read_lease(struct lease *ret_lease);", False),
    ("agent/keeper/keeper_record.c", "k->life.leaving = true;", True),
]]

ACYCLIC = {"common/json/a.c": '#include "common/sys/b.h"\n#include "common/json/a.h"\n', "common/sys/b.c": '#include "common/c.h"\n'}
CODE += [
    (ACYCLIC, lint.check_include_cycles, False),
    ({**ACYCLIC, "common/c.h": '#include "common/sys/b.h"\n'}, lint.check_include_cycles, True),
    ({**ACYCLIC, "common/c.h": '#include "common/json/a.h"\n'}, lint.check_include_cycles, True),
]
VARIABLE = {"app/b.c": "const int second[] = {1};\n", "app/db/a.h": "extern const int second[];\n",
            "app/db/a.c": '#include "app/db/a.h"\n' + FIRST.replace("second()", "second[0]")}
CODE += [(files, lint.check_hidden_links, is_refused) for files, is_refused in [
    ({"app/db/a.c": "int second(void);\n" + FIRST, "app/b.c": SECOND}, True),
    ({"app/db/a.c": FIRST.replace("return second()", "int second = 0"), "app/b.c": SECOND}, False),
    ({"app/a.c": '#include "app/db/b.h"\n' + FIRST, "app/db/b.h": "int second(void);\n", "app/db/b.c": SECOND}, False),
    (VARIABLE, True),
    ({**VARIABLE, "app/b.c": "static " + VARIABLE["app/b.c"]}, False),
    ({"agent/config/a.c": SECOND}, True),  # The list has a stale entry.
]]
CODE += [({name: text}, lint.check_paths, is_refused) for name, text, is_refused in [
    ("agent/render/x.c", "int fd = open(path, O_RDONLY);\n", True),
    ("agent/output/x.c", "(void)unlink(path);\n", True),
    ("agent/render/x.c", "int fd = fs_open(path, O_RDONLY, 0, &st); /* not open(2) */\nkind->open(path);\n", False),
    ("common/fs/fs_path.c", "int fd = open(path, O_RDONLY);\n", False),
    ("agent/runner/x.c", "int fd = open(path, O_RDONLY);\n", True),
    ("common/secret.c", "int fd = open(path, O_RDONLY);\n", False),
    ("common/secret.c", "int fd = open(other, O_RDONLY);\n", True),
    ("common/secret.c", "int a = open(path, O_RDONLY), b = open(path, O_WRONLY);\n", True),
    ("common/secret.c", "int fd;\n", True),
]]
CODE += [(dict.fromkeys(names, ""), lint.check_test_layout, is_refused) for names, is_refused in [
    (["tests/unit/test_a.c"], True),
    (["tests/unit/support_a.h"], True),
    (["tests/integration/agent/test_a.py"], True),
    (["tests/integration/agent/host/test_a.py", "tests/integration/app/test_b.py"], False),
    (["tests/unit/agent/test_a.c", "tests/unit/common/fs/test_a.c"], True),
    (["tests/unit/agent/test_a.c", "tests/unit/common/fs/test_b.c", "tests/sim/test_a.c"], False),
    (["tests/unit/agent/fixture.h", "tests/unit/app/fixture.h"], False),
]]

METRIC = 'metrics_add(m, METRIC_GAUGE,\n "app_up", "Help.");\nlog_warn("%s: the disk is " "full", path);\n'
ALERTS = "- alert: Down\n  runbook: docs/MONITORING.md#down\n- alert: Full\n  runbook: docs/NOTESD.md#alerts\n"
NOTESD = "## Alerts\n- **`Full`**\n## Diagnostics\n- **`disk is full`**\n"
DOCUMENTED = {"app/a.c": METRIC, lint.ALERTS: ALERTS,
              lint.MONITORING: "# M\n## Metrics\n`app_up{job}`\n## Alerts\n### Down\n",
              lint.NOTESD_PAGE: NOTESD,
              lint.TROUBLESHOOTING: "| `...: the disk is full` | [See](MONITORING.md#down) |\n"}
CODE += [({**DOCUMENTED, **changes}, check, bool(changes)) for check, changes in [
    (lint.check_links, {}), (lint.check_monitoring, {}), (lint.check_quoted_messages, {}),
    (lint.check_links, {"docs/a.md": "[x](b.md)"}),
    (lint.check_links, {"docs/a.md": "[x](MONITORING.md#up)"}),
    (lint.check_links, {"docs/a.md": "```\n# comment\n```\n[x](#comment)"}),
    (lint.check_links, {lint.ALERTS: "runbook: docs/MONITORING.md#up\n"}),
    (lint.check_monitoring, {"app/b.c": METRIC.replace("app_up", "app_other")}),
    (lint.check_monitoring, {"app/a.c": ""}),
    (lint.check_monitoring, {lint.ALERTS: "- alert: Slow\n" + ALERTS}),
    (lint.check_monitoring, {lint.ALERTS: ALERTS.replace("NOTESD.md#alerts", "MONITORING.md#down")}),
    (lint.check_monitoring, {lint.ALERTS: ALERTS.partition("- alert: Full")[0]}),
    (lint.check_monitoring, {lint.NOTESD_PAGE: ""}),
    (lint.check_monitoring, {lint.NOTESD_PAGE: NOTESD + "## Metrics\n- **`app_other{job}`**\n"}),
    (lint.check_quoted_messages, {lint.NOTESD_PAGE: "## Diagnostics\n- **`disk is empty`**\n"}),
    (lint.check_quoted_messages, {lint.TROUBLESHOOTING: "| `the disk is empty` | x |\n"}),
]]

REASONS = {lint.TROUBLESHOOTING: "## Health is degraded\n| `it is late`, `it is gone` | `it is full` |\n## More\n| `it is off` |\n"}
CODE += [({**REASONS, "agent/a.c": text}, lint.check_health_reasons, is_refused) for text, is_refused in [
    ('health_of_agent(h, "state", "it is late", why);\n', False),
    ('#define GONE "it is gone"\nhealth_of_secret(h, k->cfg,\n GONE, why);\n', False),
    ('health_of_agent(h, "state", "it is full", why);\n', True),
    ('#define OFF "it is off"\nhealth_of_secret(h, k->cfg, OFF, why);\n', True),
    ('health_of_agent(h, "state", is_late ? "it is late" : "it is early", why);\n', True),
]]

STAMP = hashlib.sha256(b"source\npage\n").hexdigest()
GENERATED = {**dict.fromkeys(lint.MAN_PAGES, "source\n"), **dict.fromkeys(lint.MAN_PAGES.values(), f"{STAMP}\npage\n")}
CODE += [(GENERATED, lint.check_generated_manual, False)]
CODE += [({**GENERATED, name: text + "edited\n"}, lint.check_generated_manual, True) for name, text in GENERATED.items()]
TABLE_PAGE = hashlib.sha256(b"source\n.TS\n").hexdigest() + "\n.TS\n"
CODE += [({**GENERATED, "docs/man/notesd.8": first_line + TABLE_PAGE}, lint.check_generated_manual, not first_line)
         for first_line in ("", "'\\\" t\n")]

VERSIONED = {"./Makefile": "VERSION := 1.2\n", "compose/.env": "LEASEKEEPER_TAG=1.2\n", "docs/CHANGELOG.md": "## 1.2\n",
             "app/assets/openapi.json": '  "version": "1.2"\n', "systemd/debian/changelog": "leasekeeper (1.2)\n",
             "common/client/python/leasekeeper/__init__.py": '__version__ = "1.2"\n'}
SIDECAR = "image: leasekeeper/agent:${LEASEKEEPER_TAG:-%s}\nimage: leasekeeper/agent:%s\n- ./agent:/etc/leasekeeper\n"
CODE += [({**VERSIONED, "compose/sidecar/compose.yaml": SIDECAR % (agent, state)},
          lint.check_version, is_refused) for agent, state, is_refused in [
    ("1.2", "${STATE_TAG:-1.2}", False),
    ("1.1", "${STATE_TAG:-1.2}", True),
    ("1.2", "${STATE_TAG:-1.1}", True),
    ("1.2", "${STATE_TAG:-latest}", True),
    ("1.2", "${STATE_TAG}", True),
]]

SUBJECTS = [  # of the newest commit, is it refused?
    ("loop: a turn's length is a metric", False),
    ("agent, app: one word for it", False),
    ("Loop a turn's length", True),
    ("loop:", True),
    ("loop: " + "very " * 14 + "long", True),
]


def commit(subject):
    subprocess.run(["git", "init", "-q"], check=True)
    subprocess.run(["git", "-c", "user.name=x", "-c", "user.email=x@example", "-c", "commit.gpgsign=false", "commit", "-q",
                    "--allow-empty", "-m", subject], check=True)


def verdicts():
    """Each case: what it is, the check, was it refused, should it be?"""
    for name, what, check, refused in INCLUDES:
        with a_tree({name: f'/* A file. */\n#include "{what}"\n'}) as tree:
            yield f'{name} with "{what}"', check, bool(list(check(tree))), refused
    for files, check, refused in CODE:
        with a_tree(files) as tree:
            yield f"{files}", check, bool(list(check(tree))), refused
    for subject, refused in SUBJECTS:
        with a_tree({}) as tree:
            commit(subject)
            yield f'"{subject}"', lint.check_subject, bool(list(lint.check_subject(tree))), refused


def main():
    failed = count = 0
    for what, check, was_refused, refused in verdicts():
        count += 1
        if was_refused != refused:
            failed += 1
            print(f'  FAIL  fences: {what} is {"let pass" if refused else "refused"} by {check.__name__}')
    print(f"  {'FAIL' if failed else 'ok  '}  fences: {count} cases")
    print(f"{int(not failed)} passed, {int(bool(failed))} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
