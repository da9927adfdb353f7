"""The Java library with HikariCP. The driver is tests/clients/java/src/PoolDriver.java."""

import subprocess

from driver import TOP, Driver


def build() -> None:
    subprocess.run([TOP / "tests/clients/java/build.sh"], check=True)


def command(mysql_scheme: str) -> list[str]:
    # The class path is known only after build().
    script = 'exec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -cp "$0/classes:$(cat "$0/classpath")" example.PoolDriver "$1"'
    return ["sh", "-c", script, str(TOP / "build/java/tests"), mysql_scheme]


DRIVERS = [
    Driver("hikari", command("mariadb"), ("postgresql", "mysql"), parallel_logins=False),
    Driver("hikari-connectorj", command("mysql"), ("mysql",), parallel_logins=False),
]
