"""leasekeeper.sqlalchemy with real drivers, databases and agent."""

import pytest

from python_support import DEBIAN, PINNED, Program, ProgramError, allow, status
from servers import wait_until

# The fixture, the driver and the interpreter of each setup.
SETUPS = {
    "pymysql": ("mysql_pool", "pymysql", PINNED),
    "aiomysql": ("mysql_pool", "aiomysql", PINNED),
    "debian-mysqlclient": ("mysql_pool", "mysqldb", DEBIAN),
    "psycopg": ("pg_pool", "psycopg", PINNED),
    "psycopg-async": ("pg_pool", "psycopg_async", PINNED),
    "psycopg2": ("pg_pool", "psycopg2", PINNED),
    "asyncpg": ("pg_pool", "asyncpg", PINNED),
}


def setups(*names):
    return pytest.mark.parametrize("setup", names, indirect=True)


@pytest.fixture
def setup(request):
    return SETUPS[getattr(request, "param", "pymysql")]


@pytest.fixture
def pool(request, setup):
    return request.getfixturevalue(setup[0])


@pytest.fixture
def app(pool, setup):
    """The application. It must exit cleanly by itself, and its log at debug level must have no password."""
    program = Program(pool, *setup[1:])
    yield program
    code = program.stop()
    log = program.log.read_text()
    passwords = pool.agent.dir / "passwords"
    print(log[-6000:])
    assert code == 0
    assert "Exception in thread" not in log and "never awaited" not in log
    assert not [password for password in passwords.read_text().split() if password in log]


def change_role(pool, **statements):
    path = f"{pool.mount}/roles/app"
    pool.vault.write(path, {**pool.vault.read(path)["data"], **statements})


def keep_sessions_at_revocation(pool):
    """Grant privileges on the table, and revoke without ending sessions, as Vault does by default."""
    if pool.is_postgresql:
        change_role(pool, creation_statements=["""CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""",
                                               'GRANT ALL ON ledger, ledger_id_seq TO "{{name}}"'],
                    revocation_statements=['REVOKE ALL ON ledger, ledger_id_seq FROM "{{name}}"', 'DROP ROLE "{{name}}"'])
    else:
        change_role(pool, creation_statements=["CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'",
                                               f"GRANT ALL ON {pool.database}.ledger TO '{{{{name}}}}'"],
                    revocation_statements=["DROP USER IF EXISTS '{{name}}'"])


def start_rotation(pool):
    """Rotate, and return the new user once the agent has published it."""
    users, version = pool.users(), status(pool)["version"]
    pool.request_rotation()
    wait_until("a new version", lambda: status(pool)["version"] != version)
    (new,) = pool.users() - users
    return new


def wait_for_users(pool, *users):
    wait_until(f"only {users} to exist", lambda: pool.users() == set(users))


@pytest.mark.vault
@pytest.mark.mysql
@setups("pymysql", "asyncpg")
def test_no_query_fails_in_20_rotations_and_an_agent_restart(pool, app):
    pool.start_agent()
    # With more workers than connections, no connection is ever idle.
    app("load = Load(managed(pool_size=3, max_overflow=2, pool_pre_ping=True), workers=6)")
    delays = pool.rotate_under_load(20)
    commits, errors = app("load.stop()")
    print(f"{commits} commits; the slowest user was dropped {max(delays):.2f} s after its last connection")
    assert errors == []
    assert pool.rows() == 2 * commits
    assert pool.sql("SELECT COUNT(DISTINCT login) FROM ledger") == [["21"]]


@setups(*SETUPS)
def test_driver_rotates_and_recovers_from_an_error_on_existing_connections(pool, app):
    keep_sessions_at_revocation(pool)
    pool.start_agent()
    app("engine = managed(pool_size=4, max_overflow=0); fill(engine, 4); load = Load(engine)")
    user = pool.wait_for_commit()
    pool.rotate()
    pool.wait_for_commit(other_than={user})
    assert app("load.stop()")[1] == []
    # The pool is full, so nothing but the queries' errors can reveal the revocation.
    app("fill(engine, 4); load = Load(engine)")
    seconds = pool.revoke_behind_agent()
    print(f"recovered in {seconds:.2f} s")
    assert seconds < 10  # The agent's own lookup would take over 10 minutes. The slack above 5 s is for stalls.
    assert app("load.stop()")[1]


@setups("debian-mysqlclient", "aiomysql", "psycopg2", "asyncpg")
def test_refused_login_waits_for_the_replacement(pool, app):
    pool.start_agent()
    old = app("engine = managed(poolclass=sqlalchemy.pool.NullPool); user(engine)")
    pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
    assert app("user(engine)") != old


@setups("psycopg")
def test_user_dropped_without_vault_is_replaced(pool, app):
    pool.start_agent()
    old = app("engine = managed(); load = Load(engine); user(engine)")
    pool.sql(f"DROP ROLE {old}; SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usesysid > 0 AND usename IS NULL")
    pool.wait_for_commit(other_than={old})
    app("load.stop()")


@setups("pymysql", "asyncpg")
@pytest.mark.quick
def test_open_transaction_keeps_its_user_and_idle_connections_close_without_traffic(pool, app):
    pool.start_agent()
    old = app("""
        client = leasekeeper.Client()
        idle, busy = managed(client=client, pool_use_lifo=True), managed(client=client)
        fill(idle, 3), fill(busy, 3)
        held = busy.connect()
        held.execute(text(INSERT))
        client.get("db").data["username"]""")
    new = start_rotation(pool)
    sessions = "pg_stat_activity WHERE usename" if pool.is_postgresql else "information_schema.PROCESSLIST WHERE USER"
    wait_until("the idle connections to close", lambda: pool.sql(f"SELECT COUNT(*) FROM {sessions} = '{old}'") == [["1"]])
    assert app("user(idle), user(busy)") == [new, new]
    assert pool.users() == {old, new}
    app("held.execute(text(INSERT)); held.commit(); held.close()")
    wait_for_users(pool, new)
    assert pool.sql("SELECT login FROM ledger") == [[old], [old]]
    assert app("idle.pool.checkedout(), busy.pool.checkedout(), idle.pool.checkedin()") == [0, 0, 3]


def test_refused_new_version_does_not_replace_working_connections(pool, app):
    pool.start_agent()
    old = app("engine = managed(); load = Load(engine); user(engine)")
    creation = pool.vault.read(f"{pool.mount}/roles/app")["data"]["creation_statements"]
    change_role(pool, creation_statements=["CREATE USER '{{name}}' IDENTIFIED BY 'not {{password}}'"])
    refused = start_rotation(pool)
    change_role(pool, creation_statements=creation)
    # These logins fall back to the old user, unless the refused version has been replaced already.
    assert refused not in app("held = [engine.connect() for _ in range(6)]; [c.scalar(text(USER)) for c in held]")
    app("for connection in held: connection.close()")
    wait_for_users(pool, pool.wait_for_commit(other_than={old}))
    assert app("load.stop()")[1] == []


def test_missing_privilege_does_not_replace_a_valid_lease(pool, app):
    pool.start_agent()
    old = app("engine = managed(); user(engine)")
    app("""
        posts = []
        post = leasekeeper._client.Stream.post
        leasekeeper._client.Stream.post = lambda *a, **body: (post(*a, **body), posts.append(body.get("reason")))[0]""")

    def fail_and_count_rejects():
        with pytest.raises(ProgramError, match="denied"):
            app("with engine.connect() as connection: connection.execute(text('SELECT * FROM mysql.user'))")
        return len(app("list(filter(None, posts))")) >= 2

    wait_until("two rejects", fail_and_count_rejects, step=0.1)
    assert app("set(filter(None, posts)) == {'suspect'}")
    assert app("user(engine)") == old


@setups("pymysql", "debian-mysqlclient")
def test_every_pool_class_follows_a_rotation(pool, app):
    pool.start_agent()
    app("""
        classes = "QueuePool", "NullPool", "StaticPool", "SingletonThreadPool", "AssertionPool"
        engines = [managed(poolclass=getattr(sqlalchemy.pool, name)) for name in classes]
        for engine in engines: user(engine)""")
    new = start_rotation(pool)
    wait_until("all engines to switch", lambda: app("[user(engine) for engine in engines]") == [new] * 5)
    wait_for_users(pool, new)


@setups("pymysql", "asyncpg")
def test_disposed_detached_and_deleted_engines_release_the_old_user(pool, app):
    pool.start_agent()
    old = app("""
        import gc
        engine, deleted, unused = managed(), managed(), managed()
        user(deleted)
        del deleted
        gc.collect()
        gc.disable()
        returned, detached = engine.connect(), engine.raw_connection()
        detached.detach()
        engine.dispose()
        returned.close()
        user(engine)""")
    new = start_rotation(pool)
    wait_until("the engine to switch", lambda: app("user(engine)") == new)
    assert pool.users() == {old, new}
    app("detached.close()")
    wait_for_users(pool, new)
    wait_until("the deleted engine's thread to exit", lambda: app("sum('-pool-' in t.name for t in threading.enumerate())") == 2)


def test_static_role_keeps_its_user_name(pool, app):
    name, path = f"{pool.database}_static", f"{pool.mount}/static-creds/fixed"
    pool.sql(f"CREATE USER {name}; GRANT ALL ON {pool.database}.* TO {name}")
    pool.vault.write(f"{pool.mount}/static-roles/fixed", {"db_name": "db", "username": name, "rotation_period": "24h"})
    allow(pool, path, "read")
    pool.start_agent(more=f'secret "static" {{\npath = "{path}"\nallow {{ user = "@UID" }}\n}}')
    app("static, dynamic = managed('static', poolclass=sqlalchemy.pool.NullPool), managed(); load = Load(static, workers=2)")
    assert pool.wait_for_commit() == name
    pool.vault.write(f"{pool.mount}/rotate-role/fixed")
    assert app("user(static), user(dynamic)") == [name, *pool.users()]
    assert app("load.stop()")[1] == []


@setups("pymysql", "asyncpg")
def test_first_connection_waits_for_an_agent_that_starts_later(pool, app):
    with pytest.raises(ProgramError, match=f"cannot reach the agent at {pool.socket}"):
        app("user(managed(client=leasekeeper.Client(timeout=0.1)))")
    app("engine = managed(client=leasekeeper.Client(timeout=50))")
    app.send("user(engine)")
    pool.start_agent()
    assert {app.receive()} == pool.users()


@setups("debian-mysqlclient")
def test_forked_child_neither_uses_nor_closes_the_parents_connections(pool, app):
    pool.start_agent()
    session = app("""
        import gc, os
        client = leasekeeper.Client(consumer=f"test{os.getpid()}")
        engine = managed(client=client)
        def session():
            with engine.connect() as connection:
                return connection.scalar(text("SELECT CONNECTION_ID()"))
        session()""")
    assert pool.agent.stop() == 0  # The child has to start with the inherited credentials.
    child_session, consumer = app("""
        reader, writer = os.pipe()
        if not (child := os.fork()):
            os.write(writer, json.dumps([session(), client.consumer]).encode())
            gc.collect()
            sys.exit()
        os.close(writer)
        os.waitpid(child, 0)
        json.loads(os.read(reader, 1000))""")
    assert child_session != session and consumer == f"test{app.process.pid}.1"
    assert app("session(), client.consumer") == [session, f"test{app.process.pid}"]
    pool.agent.start()
    pool.rotate()


def test_url_credentials_are_replaced_and_later_listeners_still_run(pool, app):
    pool.start_agent()
    assert app("""
        engine = managed(url=URL.set(username="nobody", password="wrong"))
        sqlalchemy.event.listen(engine, "do_connect", lambda d, r, args, params: params.update(init_command="SET @mark = 7"))
        engine.connect().scalar(text("SELECT @mark")), str(engine.url).count("nobody")""") == [7, 1]


def test_first_connection_logs_in_only_once(pool, app):
    pool.start_agent()
    assert app("""
        import time
        engine, logins = managed(), []
        (manager,) = leasekeeper.sqlalchemy._managers
        def slow_login(*args):
            logins.append(1)
            manager.subscription.wake()  # After a fork, the manager's thread starts at this moment.
            time.sleep(0.3)
        sqlalchemy.event.listen(engine, "do_connect", slow_login)
        user(engine)
        len(logins)""") == 1


def test_connection_opened_before_manage_is_replaced(pool, app):
    fixed = pool.fixed_user()
    pool.start_agent()
    before, after = app(f"""
        engine = unmanaged(URL.set(**{fixed!r}))
        before = user(engine)
        leasekeeper.sqlalchemy.manage(engine, "db")
        before, user(engine)""")
    assert before == fixed["username"] and {before, after} == pool.users()


def test_misuse_raises_an_error_that_names_the_cause(pool, app):
    allow(pool, f"{pool.mount}/roles/app", "read")
    pool.start_agent(more=f'secret "other" {{\npath = "{pool.mount}/roles/app"\nallow {{ user = "@UID" }}\n}}')
    for code, message in {
        "managed('missing')": "status 403: missing: permission denied",
        "managed('other')": "secret other is not a database credential",
        "managed('a/b')": "invalid secret name",
        "leasekeeper.sqlalchemy.manage(managed(), 'db')": "already managed",
        "leasekeeper.sqlalchemy.manage(URL, 'db')": "must be an Engine or an AsyncEngine, not URL",
        "user(managed(url=URL.set(query={'unix_socket': '/nonexistent'})))": "OperationalError",
        "client = leasekeeper.Client(); engine = managed(client=client); client.close(); user(engine)": "the client is closed",
        """
        import pymysql
        login = leasekeeper.Client().get("db").data
        user(managed(creator=lambda: pymysql.connect(**URL.query, user=login["username"], password=login["password"])))
        """: "the engine has a creator",
    }.items():
        with pytest.raises(ProgramError, match=message):
            app(code)
