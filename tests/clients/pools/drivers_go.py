"""The Go libraries. Their driver is in tests/clients/go/driver, and runs under the race detector."""

from driver import Driver

from toolchain import DRIVER, PROGRAMS, go


def build() -> None:
    go(PROGRAMS, "build", "-o", str(DRIVER), "./driver")


DRIVERS = [
    Driver(name="go-sql", command=[str(DRIVER), "sql"], servers=("postgresql", "mysql"), has_get=True),
    Driver(name="go-pgxpool", command=[str(DRIVER), "pgxpool"], servers=("postgresql",), has_get=True),
    # lib/pq does not end a query when its context ends, unless the server responds.
    Driver(name="go-libpq", command=[str(DRIVER), "libpq"], servers=("postgresql",), has_get=True, only_in="test_dropped_connections"),
]
