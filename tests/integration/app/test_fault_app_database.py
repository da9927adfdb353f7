"""notesd and a database that drops its user, hangs, dies, refuses, times out; each for real, and what clients see of it."""

import contextlib
import os
import random
import re
import shutil
import signal
import socket
import subprocess
import threading
import time

import pytest

import oracle
import provision
from shared_fixtures import LOG_DIR, finish
from daemons import ask
from load import Load
from servers import is_mysql, wait_until
from stand import Pair, Stand

from mysql_wire import Cutter
from proxy import Proxy, Way

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
LONGEST = "\N{PILE OF POO}" * 4096  # 16 KiB


@pytest.fixture(scope="module")
def own_pair(scratch):
    # Without TLS, which MySQL and MariaDB 11.4 offer by default, so that a proxy can read the protocol.
    pair = Pair(scratch, name="-refusing", database_options=["--tls-version=" if is_mysql() else "--skip-ssl"])
    yield pair
    pair.stop()


@pytest.fixture
def own_stand(request, scratch, own_pair):
    """On servers that this file's tests alone may stop and limit; each leaves them as they were."""
    stand = Stand(scratch, own_pair, LOG_DIR)
    yield stand
    finish(request, stand)


class Session:
    """A database session of the administrator's own that stays open: transactions, locks."""

    def __init__(self, stand):
        tls = ["--skip-ssl"] if stand.mariadb.client_program == "mariadb" else []  # Since 11.4, this client requires TLS by default.
        self._popen = subprocess.Popen(
            [stand.mariadb.client_program, f"--defaults-file={stand.mariadb.client_config}", "--batch", "--skip-column-names",
             "--unbuffered", "--force", *tls, stand.names.database],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)

    def tell(self, sql):
        """Does not wait for the answer."""
        self._popen.stdin.write(sql + ";\n")
        self._popen.stdin.flush()

    def do(self, sql):
        """Return: the rows' lines."""
        self.tell(sql + "; SELECT 'done' AS word")
        lines = []
        for line in self._popen.stdout:
            if line == "done\n":
                return lines
            lines.append(line.strip())
        raise AssertionError(f"the session ended at {sql}")

    def __enter__(self):
        return self

    def __exit__(self, *error):
        with contextlib.suppress(OSError):
            self._popen.stdin.close()
        self._popen.kill()
        self._popen.wait()
        self._popen.stdout.close()


def metric(app, name):
    return float(re.search(rf"^{re.escape(name)} (\S+)$", app.metrics(), re.M)[1])


def post(app, text, key=None, tls=False, timeout=30):
    return ask(app.connection(tls, timeout), "POST", "/api/v1/notes", {"text": text}, {"Idempotency-Key": key} if key else None)


def each_once(stand, texts):
    table = stand.table()
    wrong = {text: table.count(text) for text in texts if table.count(text) != 1}
    assert not wrong, f"not there exactly once: {list(wrong.items())[:5]}"


class Later:
    """A call in a thread of its own. result() waits for it."""

    def __init__(self, fn, *args, **kwargs):
        self._value = None

        def run():
            try:
                self._value = fn(*args, **kwargs), None
            except Exception as e:  # pylint: disable=broad-exception-caught
                self._value = None, e
        self._thread = threading.Thread(target=run, daemon=True)
        self._thread.start()

    def is_done(self):
        return not self._thread.is_alive()

    def result(self, seconds=40):
        self._thread.join(seconds)
        assert self.is_done(), "no answer"
        value, error = self._value
        if error:
            raise error
        return value


# --- the login ---

@pytest.mark.fault(45)
def test_a_dropped_user_costs_no_request(stand):
    """By Vault, where the agent learns of it at once; and by hand, where the app has to say twice that it is refused."""
    stand.provision(**CALM).start_agent(grace="3s", mint_burst=10)
    stand.start_app("--db-wait", "15s")

    def by_vault(_):
        stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})

    def by_hand(user):
        stand.mariadb.sql(f"DROP USER '{user}'@'%'")
        stand.mariadb.kill_user(user)
    with Load(stand.app, each=1, name="dropped") as load:
        for drop in (by_vault, by_hand):
            time.sleep(0.5)
            user = stand.secret("db")["data"]["username"]
            drop(user)
            wait_until("another user", lambda gone=user: stand.secret("db")["data"]["username"] != gone, step=0.1)
        load.wait_enough()
    load.check(stand)
    assert len(stand.users()) == 1


@pytest.mark.fault(58)
def test_a_credential_that_the_database_rejects_is_not_used(stand):
    """Vault makes locked users for a while: the app keeps the one before, reports each, and takes the first that works."""
    stand.start(CALM, grace="3s", mint_burst=20)
    role = f"{stand.names.database_mount}/roles/{stand.names.database_role}"
    good = stand.vault.read(role)["data"]
    locked = [s + " ACCOUNT LOCK" if s.startswith("CREATE") else s for s in good["creation_statements"]]
    user = stand.secret("db")["data"]["username"]
    denied = 'notesd_credential_swaps_total{secret="db",outcome="denied"}'
    with Load(stand.app, each=1, name="locked") as load:
        stand.vault.write(role, {**good, "creation_statements": locked})
        stand.agent.ask("POST", "/agent/v1/rotate/db")
        wait_until("a refusal", lambda: metric(stand.app, denied) >= 1, step=0.1)
        assert any(re.search("db: (1045|4151|3118)", r) for r in stand.app.ask("GET", "/readyz").json()["reasons"])
        provision.provision_database_role(stand.vault, stand.names, stand.settings)
        wait_until("one that works", lambda: stand.app.ask("GET", "/readyz").json()["reasons"] == [], 30, 0.1)
        load.wait_enough()
    load.check(stand)
    assert stand.secret("db")["data"]["username"] != user
    with open(stand.mariadb.general_log, encoding="utf-8", errors="replace") as f:
        assert " ACCOUNT LOCK" in f.read()


@pytest.mark.fault(58)
def test_role_that_lacks_a_table_grant_is_reported_and_recovers(stand):
    """The new users can log in but cannot insert. Nobody rotates after the repair."""
    stand.start(CALM, grace="3s", mint_burst=20)
    role = f"{stand.names.database_mount}/roles/{stand.names.database_role}"
    good = stand.vault.read(role)["data"]

    def health():
        return stand.agent.ask("GET", "/agent/v1/health").json()

    read_only = [s.replace("SELECT, INSERT", "SELECT") for s in good["creation_statements"]]
    stand.vault.write(role, {**good, "creation_statements": read_only})
    stand.agent.ask("POST", "/agent/v1/rotate/db")
    wait_until("the agent to report the refusal", lambda: "refuses the current version" in str(health()["reasons"]), step=0.1)
    assert health()["status"] == "degraded"
    stand.vault.write(role, good)
    wait_until("a user that works", lambda: stand.app.ask("GET", "/readyz").json()["reasons"] == [], 90, 0.1)
    wait_until("the agent to be healthy", lambda: health()["status"] == "ok", step=0.1)
    stand.app.add("repaired")


# --- it hangs, it dies ---

@pytest.mark.fault(47)
def test_five_seconds_without_an_answer(own_stand):
    """503 after --db-wait and never later, health and metrics at once; when it goes on all is well again."""
    own_stand.provision(**CALM)
    own_stand.start_agent()
    app = own_stand.start_app("--db-wait", "1s")
    app.add("before")
    own_stand.mariadb.process.send(signal.SIGSTOP)
    begin, asked = time.monotonic(), []
    try:
        with oracle.at_once(app, "/healthz", "/metrics"):
            while time.monotonic() - begin < 5:
                for tls in (False, True):
                    asked += [Later(post, app, f"hung {len(asked)}", None, tls),
                              Later(app.ask, "GET", "/api/v1/notes", None, None, tls)]
                for path in ("/healthz", "/metrics"):
                    assert app.ask("GET", path).status == 200
                time.sleep(0.2)
    finally:
        own_stand.mariadb.process.send(signal.SIGCONT)
    resumed = time.monotonic()
    wait_until("a note to be written", lambda: post(app, "after").status == 201)
    assert app.ask("GET", "/api/v1/notes").status == 200
    assert time.monotonic() - resumed < 10
    answers = [later.result() for later in asked]
    refused = [a for a in answers if a.status == 503]
    assert {a.status for a in answers} <= {200, 201, 503} and len(refused) > len(answers) / 2
    assert all(int(a.headers["retry-after"]) >= 1 for a in refused)


@pytest.mark.fault(49)
@pytest.mark.parametrize("word", ["reset", "close", "hang"])
def test_the_answer_to_a_commit_is_lost(own_stand, word):
    """The database has committed and said so, and the app never hears it: each note gets its 201 and stands there once."""
    stand = own_stand
    cutter = Cutter(word, every=1 if word == "hang" else 3)
    with Proxy(("127.0.0.1", stand.mariadb.port)) as proxy:
        proxy.plan(*(Way(watch=cutter.connection()) for _ in range(400)))
        stand.provision(**CALM, dbinfo={"host": "127.0.0.1", "port": str(proxy.port), "database": stand.names.database})
        stand.start_agent()
        app = stand.start_app("--db-wait", "15s")
        texts = [f"{word} {i}" for i in range(2 if word == "hang" else 60)]
        cutter.armed = True
        for i, text in enumerate(texts):
            answer = Later(post, app, text, text if i % 2 else None, i % 4 > 1, timeout=30).result()  # a hang alone takes 4 s
            assert answer.status == 201, answer.text
        cutter.armed = False
        assert cutter.cuts >= len(texts) / 4, f"{cutter.cuts} answers were lost"
        each_once(stand, texts)
        assert stand.sql_count() == len(texts)
        oracle.check(stand, fault=True, recovers=True)
        assert app.stop() == 0


# --- it refuses ---

def refused_then_written(stand, begin, end, code, reads=True, text="refused"):
    """While a fault is there a write gets 503 with Retry-After and nothing else breaks; after it the next one is written at once."""
    app = stand.app
    begin()
    try:
        for tls in (False, True):
            answer = Later(post, app, text, None, tls).result()
            assert answer.status == 503, answer.text
            assert int(answer.headers["retry-after"]) >= 1
        if reads:
            assert app.ask("GET", "/api/v1/notes").status == 200
        assert app.ask("GET", "/healthz").status == 200
        assert re.search(code, app.process.log_text()), f"{code} does not stand in the log"
    finally:
        end()
    wait_until("the next write", lambda: post(app, f"after {code}").status == 201)
    assert app.ask("GET", "/api/v1/notes").status == 200
    wait_until("the pool to be whole", lambda: metric(app, 'notesd_db_connections{state="current"}') == 2)


@pytest.fixture
def refusing(own_stand):
    own_stand.provision(**CALM)
    own_stand.start_agent()
    own_stand.start_app("--db-wait", "1s")
    return own_stand


class Crowd:
    """Connections that never log in: they take up the server's places."""

    def __init__(self, mariadb):
        self._path, self._taken = mariadb.socket, []

    def fill(self):
        """Takes each place that is free."""
        while True:
            s = socket.socket(socket.AF_UNIX)
            s.settimeout(30)
            s.connect(self._path)
            if s.recv(100)[4:5] == b"\xff":  # an error in place of a greeting: 1040
                s.close()
                return
            self._taken.append(s)

    def leave(self):
        for s in self._taken:
            s.close()


@pytest.mark.fault(50)
def test_no_session_is_left_for_the_app(refusing):
    """1040: there are too many; 1226: this user has had his."""
    stand, crowd = refusing, Crowd(refusing.mariadb)
    user = stand.secret("db")["data"]["username"]
    with Session(stand) as admin:
        def crowd_out():
            admin.do("SET GLOBAL max_connections = 10, GLOBAL connect_timeout = 60")

            def is_out():
                crowd.fill()
                sessions = admin.do(f"SELECT ID FROM information_schema.PROCESSLIST WHERE USER = '{user}'")
                for number in sessions:
                    admin.do(f"KILL {number}")
                return not sessions
            wait_until("the app to be crowded out", is_out)
            crowd.fill()  # a killed session may have left its place only now

        def leave():
            admin.do("SET GLOBAL max_connections = 300")
            crowd.leave()
        refused_then_written(stand, crowd_out, leave, "1040", reads=False)
        alter = f"ALTER USER '{user}'@'%' WITH MAX_CONNECTIONS_PER_HOUR "

        def use_up():
            admin.do(f"{alter} 2; FLUSH PRIVILEGES")
            wait_until("his sessions to be used up",
                       lambda: stand.mariadb.kill_user(user) or post(stand.app, "one more").status == 503)
        refused_then_written(stand, use_up, lambda: admin.do(f"{alter} 0; FLUSH PRIVILEGES"), "1226", reads=False)


@pytest.mark.fault(50)
def test_a_lock_a_deadlock_and_a_read_only_server(refusing):
    """1205 and 1290 are waited for; of a deadlock (1213) no client hears at all."""
    stand, sql = refusing, refusing.mariadb.sql
    with Session(stand) as holder:
        refused_then_written(stand, lambda: holder.do("LOCK TABLES notes READ"), lambda: holder.do("UNLOCK TABLES"), "1205")

    def read_only():
        sql("SET GLOBAL read_only = 1")

    def is_told():
        ready = stand.app.ask("GET", "/readyz")
        assert (ready.status, ready.json()["status"], ready.json()["database"]) == (200, "read-only", "read-only")
        assert metric(stand.app, "notesd_db_read_only") == 1
        sql("SET GLOBAL read_only = 0")
    refused_then_written(stand, read_only, is_told, "1290")
    assert stand.app.ask("GET", "/readyz").json()["status"] == "ready"

    # Anew: this note must outwait the test's own steps, and a process logs only three such errors a minute.
    oracle.check(stand, fault=True, recovers=True)
    assert stand.app.stop() == 0
    stand.app.start()
    # Two wait for the same key; where who has it rolls back, both may have it, and neither. The one with less to lose is told 1213.
    with Session(stand) as first, Session(stand) as heavy:
        insert = "INSERT INTO notes (text, idempotency_key) VALUES "
        first.do("BEGIN")
        first.do(insert + "('held', 'deadlock')")
        heavy.do("BEGIN")
        heavy.do(insert + ", ".join(f"('heavy', 'heavy {i}')" for i in range(100)))
        heavy.tell(insert + "('heavier', 'deadlock')")
        # Asked in a session that is open: the app waits only 2 s for a lock.
        waiting = (f"SELECT VARIABLE_VALUE FROM {'performance_schema' if is_mysql() else 'information_schema'}.global_status "
                   "WHERE VARIABLE_NAME = 'INNODB_ROW_LOCK_CURRENT_WAITS'")
        wait_until("the heavy one to wait", lambda: first.do(waiting) == ["1"])
        note = Later(post, stand.app, "the light one", "deadlock")
        wait_until("the app to wait", lambda: first.do(waiting) == ["2"])
        first.do("ROLLBACK")
        wait_until("the deadlock", lambda: "1213" in stand.app.process.log_text())
        heavy.do("ROLLBACK")
        assert note.result().status == 201
    each_once(stand, ["the light one"])


@pytest.mark.fault(50)
def test_a_text_that_is_more_than_a_packet(own_stand):
    """1153: that note alone is refused, and told so; others go on."""
    stand = own_stand
    stand.start(CALM)
    user = stand.secret("db")["data"]["username"]
    stand.mariadb.sql("SET GLOBAL max_allowed_packet = 4096")
    stand.mariadb.kill_user(user)
    answers = [Later(post, stand.app, LONGEST), Later(post, stand.app, "short")]
    long, short = (a.result() for a in answers)
    assert short.status == 201, short.text
    assert long.status == 503, long.text
    assert int(long.headers["retry-after"]) >= 1
    assert stand.table() == ["short"]
    assert stand.app.ask("GET", "/api/v1/notes").status == 200
    stand.mariadb.sql("SET GLOBAL max_allowed_packet = 16777216")
    stand.mariadb.kill_user(user)
    wait_until("the long one", lambda: post(stand.app, LONGEST).status == 201)


@pytest.fixture
def small_disk(own_stand):
    """The table's folder lies on a small tmpfs, full but for a file that can be removed. Return: (stand, that file)."""
    own_stand.provision(**CALM)
    mariadb = own_stand.mariadb
    folder = os.path.join(mariadb.data, own_stand.names.database.replace("-", "@002d"))
    mariadb.stop()
    os.rename(folder, folder + ".kept")
    os.mkdir(folder)
    options = f"size=8m,mode=0700,uid={mariadb.uid},gid={mariadb.uid}"
    subprocess.run(["mount", "-t", "tmpfs", "-o", options, "tmpfs", folder], check=True)
    subprocess.run(["cp", "-a", folder + ".kept/.", folder], check=True)
    shutil.rmtree(folder + ".kept")
    filler = os.path.join(folder, "filler")
    with open(filler, "wb") as f:
        os.posix_fallocate(f.fileno(), 0, 7 << 20)
    mariadb.start()
    yield own_stand, filler
    assert all(code == 0 for code in own_stand.stop())
    mariadb.stop()
    subprocess.run(["umount", "-l", folder], check=True)
    mariadb.start()


@pytest.mark.root
@pytest.mark.fault(50)
def test_the_databases_disk_is_full(small_disk):
    """1114: what is there is read, what is new gets 503, and is written once there is room."""
    stand, filler = small_disk
    stand.start_agent()
    app = stand.start_app("--db-wait", "1s")
    refused_then_written(stand, lambda: wait_until("the table to be full", lambda: post(app, LONGEST).status == 503, 60, 0),
                         lambda: os.unlink(filler), "1021|1114", text=LONGEST)
    oracle.check(stand, fault=True, recovers=True)


# --- what clients never see ---

@pytest.mark.fault(51)
def test_sessions_that_time_out_are_not_noticed(own_stand):
    own_stand.mariadb.sql("SET GLOBAL wait_timeout = 1")
    app = own_stand.start(CALM)
    user = own_stand.secret("db")["data"]["username"]
    idle = "TIME > 0" if is_mysql() else "TIME_MS > 900"
    none = f"SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = '{user}' AND {idle}"
    for turn in range(4):
        time.sleep(1.2)
        wait_until("the idle sessions to end", lambda: own_stand.mariadb.sql(none) == [["0"]])
        first, second = [("POST", {"text": f"turn {turn}"}), ("GET", None)][::1 if turn % 2 else -1]
        for method, body in (first, second):
            assert app.ask(method, "/api/v1/notes", body, tls=turn > 1).status in (200, 201)
    assert len(own_stand.table()) == 4
    own_stand.mariadb.sql("SET GLOBAL wait_timeout = 28800")


@pytest.mark.fault(51)
def test_a_table_that_is_altered_under_load(stand):
    """Prepared statements are prepared again by the server."""
    stand.start(CALM)
    table = f"`{stand.names.database}`.notes"
    with Load(stand.app, each=1, name="altered") as load:
        for turn in range(5):
            for change in (f"ADD COLUMN more_{turn} INT", "ENGINE=InnoDB", f"DROP COLUMN more_{turn}", "COMMENT 'x'"):
                stand.mariadb.sql(f"ALTER TABLE {table} {change}")
                time.sleep(0.05)
        load.wait_enough()
    load.check(stand)


def strange_texts(seed=1):
    """Return: texts of code points from everywhere."""
    r = random.Random(seed)
    planes = [(1, 0x7f), (0x80, 0x7ff), (0x800, 0xd7ff), (0xe000, 0xffff), (0x10000, 0x10ffff)]
    texts = ["".join(chr(r.randint(*r.choice(planes))) for _ in range(r.choice((1, 3, 50, 1000)))) for _ in range(60)]
    return texts + ["\ufeffbom", "e\u0301 \u00e9", "\u202eabc", "\x01\x7f", "%s%n\\0", "' OR 1=1; --", "\\'", "\ufffe\uffff", "\r\n",
                    " "]


@pytest.mark.fault(52)
def test_texts_of_all_kinds_are_kept_exactly_or_refused(stand):
    """Byte by byte, by both ways in; what is no text is 400, and nothing of it is written."""
    app = stand.start(CALM)
    texts = strange_texts()
    for i, text in enumerate(texts):
        note = app.add(text, tls=i % 2 == 0)
        assert note["text"] == text
        assert app.ask("GET", f"/api/v1/notes/{note['id']}", tls=i % 2 == 1).json()["text"] == text
    rows = stand.mariadb.sql(f"SELECT HEX(text) FROM `{stand.names.database}`.notes ORDER BY id")
    assert [bytes.fromhex(row[0]).decode() for row in rows] == texts
    bad = {b'{"text":"\xff\xfe"}': 400, b'{"text":"\xed\xa0\x80"}': 400, b'{"text":"\xc0\x80"}': 400, b'{"text":"\\ud800"}': 400,
           b'{"text":"a\\u0000b"}': 400, b'{"text":"' + b"x" * 65000 + b'"}': 400, b'{"text":"' + b"x" * 65536 + b'"}': 413}
    for body, status in bad.items():
        for tls in (False, True):
            answer = app.ask("POST", "/api/v1/notes", body, {"Content-Type": "application/json"}, tls=tls)
            assert answer.status == status, (body[:40], answer.text)
    assert stand.sql_count() == len(texts)


@pytest.mark.fault(52)
def test_a_column_that_cannot_hold_a_text_does_not_mangle_it(refusing):
    """Somebody made the column latin1: what fits is kept, what does not is refused and not written with question marks."""
    table = f"`{refusing.names.database}`.notes"
    refusing.mariadb.sql(f"ALTER TABLE {table} MODIFY text TEXT CHARACTER SET latin1 NOT NULL")
    note = refusing.app.add("caf\u00e9")
    assert refusing.app.ask("GET", f"/api/v1/notes/{note['id']}").json()["text"] == "caf\u00e9"
    answer = post(refusing.app, "\N{SNOWMAN}")
    assert answer.status == 503, answer.text
    assert refusing.sql_count() == 1
