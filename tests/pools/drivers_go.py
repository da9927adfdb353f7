"""The Go libraries. Their driver is in tests/go/driver, and runs under the race detector."""

import sys

from driver import TOP, Driver

sys.path.append(str(TOP / "tests" / "go"))

from toolchain import DRIVER, PROGRAMS, go


def build() -> None:
    go(PROGRAMS, "build", "-o", str(DRIVER), "./driver")


DRIVERS = [
    Driver(name="go-sql", command=[str(DRIVER), "sql"], servers=("postgresql", "mysql"), ci=("mysql",), has_get=True),
    Driver(name="go-pgxpool", command=[str(DRIVER), "pgxpool"], servers=("postgresql",), ci=("postgresql",), has_get=True),
]
