"""Scenarios that cross each kind of secret with each event. The kinds of output take turns, so that every pair of the three occurs."""

import datetime
import functools
import json
import shutil
import signal
import time
from collections.abc import Callable
from typing import Any

from scenario_fixture import BLOCK, Fixture, block, template

SHORT, LONG = 12, 3600  # lifetimes in seconds
COUNT = "echo >>@/runs"
LOAD = f"cat @/app/out >@/loaded; {COUNT}"  # the application reads its file


class Secret:
    """A kind of secret. Creating the object creates its role in Vault."""

    function, arguments, field = "secret", "", ""
    is_issued = True  # each request creates a credential
    path: str

    def __init__(self, f: Fixture, ttl: int = LONG, **role: Any) -> None:
        self.f, self.ttl = f, ttl
        self.create(**role)

    def create(self) -> None:
        raise NotImplementedError

    def works(self, value: str) -> bool:
        raise NotImplementedError

    def revoke(self, value: str) -> None:
        raise NotImplementedError

    def age(self) -> None:
        """Make the current value obsolete, unless its lifetime does that."""

    def text(self, more: str = "") -> str:
        return f'{{{{ with {self.function} "{self.path}" {self.arguments} }}}}{more}{{{{ {self.field} }}}}{{{{ end }}}}'

    def responses(self) -> list[dict[str, Any]]:
        return [json.loads(exchange.body) for exchange in self.f.relay.matching(self.path)]

    def issued(self) -> int:
        return len(self.responses()) if self.is_issued else 0

    def lookup(self, path: str, **body: str) -> dict[str, Any]:
        status, text = self.f.vault.raw("POST", path, body)
        return json.loads(text)["data"] if status == 200 else {}


def is_future(timestamp: str | None) -> bool:
    return bool(timestamp) and datetime.datetime.fromisoformat(timestamp).timestamp() > time.time()


class Kv(Secret):
    field, is_issued = ".Data.data.value", False

    def create(self) -> None:
        self.path, self.version = f"kv/data/{self.f.name}/secret", 0
        self.age()

    def age(self) -> None:
        self.version += 1
        self.f.put("secret", f"password {self.version}")

    def works(self, value: str) -> bool:
        return value == f"password {self.version}"

    def revoke(self, value: str) -> None:
        self.age()


class Lease(Secret):
    """A lease that cannot be renewed. SSH one-time passwords need no server behind Vault."""

    arguments, field = '"ip=127.0.0.1"', ".LeaseID"

    def create(self) -> None:
        self.path = f"{self.f.name}/creds/otp"
        self.f.post(f"sys/mounts/{self.f.name}", type="ssh", config={"default_lease_ttl": f"{self.ttl}s"})
        self.set_user("first")

    def set_user(self, user: str) -> None:
        self.f.post(f"{self.f.name}/roles/otp", key_type="otp", default_user=user, cidr_list="127.0.0.0/8")

    def works(self, value: str) -> bool:
        return is_future(self.lookup("sys/leases/lookup", lease_id=value).get("expire_time"))

    def revoke(self, value: str) -> None:
        self.f.post("sys/leases/revoke", lease_id=value, sync=True)


class Database(Lease):
    """A lease that can be renewed until its lifetime is over."""

    arguments = ""

    def create(self, **role: Any) -> None:
        self.path = f"database/creds/{self.f.name}"
        self.f.servers.database()
        self.f.post(f"database/roles/{self.f.name}", **{"default_ttl": self.ttl * 2 // 3, "max_ttl": self.ttl, **role}, db_name="db",
                    creation_statements="CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'")


class StaticRole(Secret):
    field, is_issued = ".Data.password", False

    def create(self) -> None:
        self.path = f"database/static-creds/{self.f.name}"
        self.f.servers.database().sql(f"CREATE USER '{self.f.name}'@'%'")
        self.f.post(f"database/static-roles/{self.f.name}", db_name="db", username=self.f.name, rotation_period=self.ttl)
        self.f.cleanup.callback(self.f.poll, self.delete_role, needs_agent=False)

    def delete_role(self) -> bool:
        """Return False if the request collided with another one, which OpenBao reports as a failed transaction."""
        return bool(self.f.vault.raw("DELETE", f"database/static-roles/{self.f.name}")[0] < 300)

    def works(self, value: str) -> bool:
        return value == self.f.vault.read(self.path)["data"]["password"]

    def revoke(self, value: str) -> None:
        self.f.post(f"database/rotate-role/{self.f.name}")


class Certificate(Secret):
    arguments, field = '"common_name=a.example.org"', 'printf "%s\\n%s" .Data.certificate .Data.private_key'

    def create(self, **role: Any) -> None:
        self.path = f"pki/issue/{self.f.name}"
        self.f.post(f"pki/roles/{self.f.name}", allow_any_name=True, key_type="ec", ttl=self.ttl, not_before_duration="1s", **role)

    def find(self, value: str) -> dict[str, Any]:
        issued = (response["data"] for response in self.responses())
        return next((data for data in issued if data["certificate"] in value and data["private_key"] in value), {})

    def works(self, value: str) -> bool:
        data = self.find(value)
        if not data or data["expiration"] <= time.time():
            return False
        return not self.f.vault.read(f"pki/cert/{data['serial_number']}")["data"]["revocation_time"]

    def revoke(self, value: str) -> None:
        self.f.post("pki/revoke", serial_number=self.find(value)["serial_number"])


class PkiCert(Certificate):
    function, field = "pkiCert", 'printf "%s\\n%s" .Cert .Key'


class SecretId(Secret):
    """A value without a lease that states its own lifetime."""

    arguments, field = '""', ".Data.secret_id"

    def create(self) -> None:
        self.path = f"{self.f.role}-child/secret-id"
        self.f.post(f"{self.f.role}-child", secret_id_ttl=self.ttl)

    def works(self, value: str) -> bool:
        return is_future(self.lookup(f"{self.path}/lookup", secret_id=value).get("expiration_time"))

    def revoke(self, value: str) -> None:
        self.f.post(f"{self.path}/destroy", secret_id=value)


def to_file(secret: Secret) -> str:
    return template(secret.text(), command=LOAD)


def by_write_to_file(secret: Secret) -> str:
    return template(secret.text(f'{{{{ {secret.field} | writeToFile "@/app/out" "" "" "0600" }}}}'), "@/rendered", command=LOAD)


def to_program(secret: Secret) -> str:
    script = f'printf %s "$SECRET" >@/app/out; {LOAD}; exec {BLOCK}'
    return block('env_template "SECRET"', contents=secret.text()) + block("exec", command=["/bin/sh", "-c", script])


class App:
    """An application that gets one secret through one output."""

    def __init__(self, f: Fixture, secret: Secret, output: Callable[[Secret], str] = to_file, **settings: Any) -> None:
        self.f, self.secret, self.is_program, self.value = f, secret, output is to_program, ""
        f.configure(output(secret), **{"ticks": True, **settings})

    def works(self, other_than: str = "") -> bool:
        """Both the file and the application have a working secret."""
        value = self.f.read()
        if value in ("", other_than) or value != self.f.read("loaded") or not self.secret.works(value):
            return False
        self.value = value
        return True

    def start(self) -> None:
        self.f.start()
        self.f.require("the first secret", lambda: self.works() and self.f.runs())

    def revoke_and_delete(self) -> None:
        self.secret.revoke(self.value)
        clear(self.f, "app")
        (self.f.dir / "rendered").unlink(missing_ok=True)

    def expect_working(self) -> None:
        self.f.eventually("works", self.works)

    def expect_replaced(self) -> None:
        self.f.eventually("replaced", functools.partial(self.works, self.value))

    def expect_counts(self, issued: int, runs: int) -> None:
        self.f.tick()
        self.f.expect("still works", self.works())
        self.f.count("issued", self.secret.issued(), issued)
        self.f.count("runs", self.f.runs(), runs)


def clear(f: Fixture, name: str) -> None:
    for path in (f.dir / name).iterdir():
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()


def idle(f: Fixture, app: App) -> None:
    app.start()
    f.tick()
    app.expect_counts(issued=1, runs=1)


def expiry(f: Fixture, app: App) -> None:
    app.start()
    app.secret.age()
    app.expect_replaced()
    if app.secret.is_issued:
        first, second, *_ = f.relay.matching(app.secret.path)
        f.expect("before the expiry", second.time - first.time < app.secret.ttl)


def restart(f: Fixture, app: App, number: int = signal.SIGTERM) -> None:
    app.start()
    f.tick(2)
    f.stop(number)
    f.start()
    f.require("the second start of the program", lambda: not app.is_program or f.runs() > 1)
    most = 2 if app.is_program or isinstance(app.secret, SecretId) else 1  # Vault cannot confirm a saved secret ID.
    app.expect_counts(issued=most, runs=most)


def kill(f: Fixture, app: App) -> None:
    restart(f, app, signal.SIGKILL)


def revoked_while_stopped(f: Fixture, app: App) -> None:
    app.start()
    f.stop()
    app.revoke_and_delete()
    f.start()
    app.expect_replaced()


def expired_while_stopped(f: Fixture, app: App) -> None:
    app.start()
    f.stop(signal.SIGKILL)
    app.secret.age()
    f.require("the expiry", lambda: not app.secret.works(f.read()), needs_agent=False)
    f.start()
    app.expect_replaced()


def token_revoked(f: Fixture, app: App) -> None:
    app.start()
    f.revoke_tokens()
    app.secret.age()
    app.expect_replaced()


def outage(f: Fixture, app: App) -> None:
    app.start()
    f.relay.fail(0)
    app.secret.age()
    f.require("the expiry", lambda: f.relay.matching("", 0) and not app.secret.works(f.read()))
    f.expect("the file is kept", bool(f.read()))
    f.relay.recover()
    app.expect_replaced()


def denied_for_a_while(f: Fixture, app: App) -> None:
    app.start()
    f.policy(denied=app.secret.path)
    f.require("a refusal", lambda: f.relay.matching(app.secret.path, 403))
    f.policy()
    app.secret.age()
    app.expect_replaced()


def file_deleted(f: Fixture, app: App) -> None:
    app.start()
    f.tick(2)
    clear(f, "app")
    app.expect_working()


def directory_full(f: Fixture, app: App) -> None:
    f.fill("app")
    f.start()
    f.tick()
    (f.dir / "app/filler").unlink()
    app.expect_working()


def state_deleted(f: Fixture, app: App) -> None:
    app.start()
    f.tick(2)
    clear(f, "run")
    app.secret.age()
    app.expect_replaced()


def state_damaged(f: Fixture, app: App) -> None:
    app.start()
    f.stop()
    for path in (f.dir / "run").rglob("*"):
        if path.is_file():
            path.write_bytes(path.read_bytes()[:path.stat().st_size // 2])
    app.revoke_and_delete()
    f.start()
    app.expect_replaced()


def one_shot_twice(f: Fixture, app: App) -> None:
    for run in ("first", "second"):
        f.expect(f"{run} exit status", f.one_shot(), 0)
        f.expect(f"{run} works", app.works())
    f.count("issued", app.secret.issued(), 2)
    f.count("runs", f.runs(), 2)


def one_shot_after_revocation(f: Fixture, app: App) -> None:
    f.expect("first exit status", f.one_shot(), 0)
    f.require("the first secret", app.works)
    app.revoke_and_delete()
    f.expect("second exit status", f.one_shot(), 0)
    app.expect_replaced()


SECRETS = {"kv": Kv, "lease": Lease, "database": Database, "static_role": StaticRole, "certificate": Certificate, "pkicert": PkiCert,
           "secret_id": SecretId}
FILES = {"template": to_file, "writetofile": by_write_to_file}
OUTPUTS = {**FILES, "exec": to_program}
EVENTS = [  # the event, the lifetime of the secret, and the outputs that it applies to
    (idle, LONG, OUTPUTS),
    (expiry, 2 * SHORT, OUTPUTS),
    (restart, LONG, OUTPUTS),
    (kill, LONG, OUTPUTS),
    (revoked_while_stopped, LONG, OUTPUTS),
    (expired_while_stopped, SHORT, OUTPUTS),
    (token_revoked, SHORT, OUTPUTS),
    (outage, SHORT, OUTPUTS),
    (denied_for_a_while, SHORT, OUTPUTS),
    (file_deleted, LONG, FILES),
    (directory_full, LONG, FILES),
    (state_deleted, SHORT, OUTPUTS),
    (state_damaged, LONG, OUTPUTS),
    (one_shot_twice, LONG, FILES),
    (one_shot_after_revocation, LONG, FILES),
]


def play(event: Callable[[Fixture, App], None], kind: type[Secret], ttl: int, output: Callable[[Secret], str], f: Fixture) -> None:
    event(f, App(f, kind(f, ttl), output))


def scenarios() -> dict[str, Callable[[Fixture], None]]:
    """Return the scenarios by their names, which have the form EVENT.SECRET.OUTPUT."""
    found = {}
    for row, (event, ttl, outputs) in enumerate(EVENTS):
        for column, (name, kind) in enumerate(SECRETS.items()):
            output = list(outputs)[(row + column) % len(outputs)]
            found[f"{event.__name__}.{name}.{output}"] = functools.partial(play, event, kind, ttl, outputs[output])
    return found
