"""The Django backends in management commands and Celery workers. tests/clients/pools covers requests."""

import contextlib
import subprocess

import pytest

from python_support import PINNED, Program, ProgramError, environment, start_rotation, wait_for_users, wait_until, wait_until_kept
import servers

# The fixture, and the variables for the project's settings.
SETUPS = {"postgresql-pool": ("pg_pool", {"POOL": "1"}), "postgresql": ("pg_pool", {}), "mysql": ("mysql_pool", {})}
on_each_setup = pytest.mark.parametrize("setup", SETUPS, indirect=True)
on_each_server = pytest.mark.parametrize("setup", ["postgresql", "mysql"], indirect=True)


@pytest.fixture
def setup(request):
    return SETUPS[getattr(request, "param", "postgresql")]


@pytest.fixture
def pool(request, setup):
    return request.getfixturevalue(setup[0])


@pytest.fixture
def env(pool, setup):
    return {**environment(pool, "psycopg"), **setup[1], "INSERT": pool.insert}


@pytest.fixture
def app(pool):
    program = Program(pool, "psycopg" if pool.is_postgresql else "pymysql")
    program("""
        import django
        from django.db import close_old_connections, connection, connections
        django.setup()
        def django_user():
            with connection.cursor() as cursor:
                cursor.execute(USER)
                return cursor.fetchone()[0]""")
    yield program
    assert program.stop() == 0


@contextlib.contextmanager
def paused(pool, env, *arguments):
    """Run a Python module until the project's code pauses. Yield the process and the file whose removal lets it go on."""
    command = ["setpriv", "--pdeathsig", "KILL", "env", f"--chdir={pool.agent.dir}", PINNED, "-m", *arguments]
    process, marker = servers.Process(arguments[0], command, str(pool.agent.dir / "django.log"), env), pool.agent.dir / "paused"
    try:
        process.wait_for("it to pause", marker.exists, 120)
        yield process, marker
    finally:
        marker.unlink(missing_ok=True)
        process.stop()
        print(process.log_text()[-6000:])


@on_each_setup
def test_migration_keeps_its_user_through_a_rotation(pool, env):
    (old,) = pool.start_agent().users()
    with paused(pool, env, "django", "migrate") as (process, marker):
        start_rotation(pool)
        wait_until_kept(pool)
        assert old in pool.connected_users()
        marker.unlink()
        assert process.popen.wait(120) == 0
    assert pool.sql("SELECT COUNT(title) FROM notes_note") == [["0"]]


@on_each_setup
def test_celery_worker_rotates_around_a_long_task(pool, env):
    (old,) = pool.start_agent().users()
    options = "--concurrency=2", "--prefetch-multiplier=0", "--without-gossip", "--without-mingle", "--without-heartbeat"
    with paused(pool, env, "celery", "--app=tasks", "worker", "--pool=prefork", *options) as (process, marker):
        assert pool.wait_for_commit() == old
        new = start_rotation(pool)
        assert pool.wait_for_commit(other_than={old}) == new
        wait_until_kept(pool)
        marker.unlink()
        wait_for_users(pool, new)
        assert pool.sql("SELECT COUNT(*) FROM ledger WHERE login = 'long'") == [["1"]]
        pool.rotate()
        pool.wait_for_commit(other_than={new})
        assert "Traceback" not in process.log_text()


@pytest.mark.quick
def test_connection_is_replaced_only_between_requests(pool, app):
    pool.start_agent()
    old = app("""
        rows = connection.chunked_cursor()  # QuerySet.iterator() uses this cursor, which outlives its transaction.
        rows.execute("SELECT generate_series(1, 2)")
        django_user()""")
    new = start_rotation(pool)
    wait_until("the new version to pass its test", lambda: app(
        "[r.working.user for r in leasekeeper._rotation.rotations]") == [new])
    wait_until_kept(pool)
    wait_until("the connection to be retired", lambda: app("connection._session.retired"))
    assert app("django_user(), rows.fetchall()") == [old, [[1], [2]]]
    assert app("rows.close(); close_old_connections(); django_user()") == new
    wait_for_users(pool, new)

    # This version is replaced after the last request has ended, and the next query must not use it.
    app("close_old_connections()")
    newest = start_rotation(pool)
    wait_until("the idle connection to be retired", lambda: app("connection._session.retired"))
    assert app("django_user()") == newest
    wait_for_users(pool, newest)


@on_each_server
def test_dbshell_gets_the_credentials(pool, app):
    (user,) = pool.start_agent().users()
    arguments, variables = app("connection.client.settings_to_cmd_args_env(connection.settings_dict, [])")
    password = app("CLIENT.get('db').data['password']")
    assert user in " ".join(arguments) and password not in " ".join(arguments)
    assert list(variables.values()) == [password]


def test_test_runner_creates_and_drops_its_database(pool, app):
    pool.sql(f"ALTER ROLE {pool.database}_owner CREATEDB")
    pool.start_agent()
    name = app("import notes; notes.pause = lambda *_: None; connection.creation.create_test_db(verbosity=0)")
    assert pool.server.sql("SELECT COUNT(*) FROM notes_note", name) == [["0"]]
    app(f"connection.creation.destroy_test_db({pool.database!r}, verbosity=0)")
    assert pool.sql(f"SELECT datname FROM pg_database WHERE datname = '{name}'") == []


@pytest.mark.parametrize("setup", ["postgresql-pool"], indirect=True)
def test_command_without_queries_needs_no_agent(pool, env):
    run = subprocess.run([PINNED, "-m", "django", "check"], env=env, capture_output=True, text=True, timeout=120, check=False)
    assert (run.returncode, run.stderr) == (0, "")


def test_wrong_settings_raise_an_error_that_names_the_cause(pool, app):
    pool.start_agent()
    for number, (settings, message) in enumerate([
        ({"LEASEKEEPER": None}, "ImproperlyConfigured: .* needs the name of a secret"),
        ({"LEASEKEEPER": {"secret": "db", "sockett": "/x"}}, "ImproperlyConfigured: unknown key 'sockett'"),
        ({"OPTIONS": {"password": "x"}}, "ImproperlyConfigured: .* remove its user and password"),
        ({"LEASEKEEPER": {"secret": "db", "socket": f"{pool.socket}.none", "timeout": 0}}, "OperationalError: .* the agent at"),
    ]):
        with pytest.raises(ProgramError, match=message):
            app(f"connections.settings['{number}'] = connection.settings_dict | {settings}; connections['{number}'].cursor()")
