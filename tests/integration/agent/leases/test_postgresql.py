"""Dynamic PostgreSQL roles in the pg_service format."""

import ctypes
import os
import subprocess

import pytest
from postgresql import program
from postgresql_doc import blocks
from servers import wait_until

pytestmark = pytest.mark.vault

PRINTABLE = "".join(map(chr, range(0x20, 0x7f))) + "ä€🔑"


class ConninfoOption(ctypes.Structure):
    _fields_ = [(name, ctypes.c_char_p) for name in ("keyword", "envvar", "compiled", "val", "label", "dispchar")]
    _fields_ += [("dispsize", ctypes.c_int)]


def read_with_libpq(monkeypatch, path):
    """Return the connection parameters that libpq takes from a service file. It does not connect."""
    monkeypatch.setenv("PGSERVICEFILE", str(path))
    monkeypatch.setenv("PGSERVICE", "leasekeeper")
    libpq = ctypes.CDLL("libpq.so.5")
    libpq.PQconndefaults.restype = ctypes.POINTER(ConninfoOption)
    options, values = libpq.PQconndefaults(), {}
    for option in options:
        if not option.keyword:
            break
        values[option.keyword.decode()] = option.val and option.val.decode()
    libpq.PQconninfoFree(options)
    return values


def start_with_service_files(pool, secrets):
    """Return the path of each secret's service file. The agent may never become ready."""
    blocks = "".join(f'secret "{name}" {{\n path = "{path}"\n file "@/{name}.conf" {{ format = "pg_service" }}\n}}\n'
                     for name, path in pool.write_static_secrets(secrets).items())
    pool.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + blocks).launch()
    return {name: pool.agent.dir / f"{name}.conf" for name in secrets}


def test_libpq_reads_every_printable_character_from_a_service_file(pg_pool, monkeypatch):
    # Each character is also tried first and last in a value. A space cannot be last.
    values = [PRINTABLE, "a\tb\rc", "x" * 1012, *(f"{c}x{c}".rstrip(" ") for c in PRINTABLE)]
    fields = ("password", "user", "host", "dbname")
    secrets = {f"s{i}": dict(zip(fields, values[i:i + 4], strict=False)) for i in range(2, len(values), 4)}
    secrets["all"] = {"username": values[0], "user": "unused", "password": values[0], "database": values[1], "port": 6432,
                      "host": None, "sslmode": "verify-full", "sslrootcert": "/ca.pem", "other": "ignored"}
    files = start_with_service_files(pg_pool, secrets)
    wait_until("the files", lambda: all(path.exists() for path in files.values()))
    secrets["all"] = {"user": values[0], "password": values[0], "dbname": values[1], "port": "6432",
                      "sslmode": "verify-full", "sslrootcert": "/ca.pem"}
    for name, expected in secrets.items():
        assert read_with_libpq(monkeypatch, files[name]).items() >= expected.items()


def test_value_that_libpq_would_misread_gives_an_error_and_no_file(pg_pool):
    cases = [({"password": "hidden" + end}, "password ends in white space") for end in " \t\r\v\f"]
    cases += [({"password": "p", "username": "hidden\nhost=other"}, "username contains a newline"),
              ({"password": "hidden\0"}, "password contains a NUL"),
              ({"password": "hidden".ljust(1013, "x")}, "password needs a line of more than 1022 bytes"),
              ({"username": "hidden"}, "the secret has no password")]
    files = start_with_service_files(pg_pool, {f"s{i}": data for i, (data, _) in enumerate(cases)})
    for path, (_, message) in zip(files.values(), cases, strict=True):
        wait_until(message, lambda p=path, m=message: any(str(p) in line and m in line for line in pg_pool.agent.log().split("\n")))
        assert not path.exists()
    assert "hidden" not in pg_pool.agent.log()


def test_psql_follows_a_rotation_through_the_service_file(pg_pool):
    hcl, console = blocks(pg_pool, "A service file for libpq", myapp=str(os.getgid()))
    pg_pool.start_agent(hcl)

    def user():
        command = console.splitlines()[0].removeprefix("$ ")
        return subprocess.check_output(["/bin/sh", "-c", command], env={"PATH": str(program("psql").parent)}, text=True).strip()

    old = user()
    pg_pool.request_rotation()
    assert wait_until("the new user", lambda: {user()} - {old}) == pg_pool.users() - {old}
