"""The manual, the libraries' manifests and the pins of these tests name the same oldest versions."""

import re

import pytest

from driver import TOP
import setups

VERSION = r"(\d+(?:\.\d+)*)"


def pinned(python, package):
    return re.search(rf"^{package}=={VERSION}", setups.REQUIREMENTS[python].read_text(), re.M)[1]


SQLALCHEMY, DJANGO = pinned(setups.PYTHON, "sqlalchemy"), pinned(setups.PYTHON, "django")
PSYCOPG_POOL = pinned(setups.POOL_PYTHON, "psycopg-pool")


def is_release_of(pin, minimum):
    return f"{pin}.".startswith(f"{minimum}.")


@pytest.mark.parametrize(("words", "pin"), [
    ("package needs Python {}", setups.PYTHON),
    ("SQLAlchemy {} or later", SQLALCHEMY),
    ("backends need Django {}", DJANGO),
    ("pool needs Django {}", pinned(setups.POOL_PYTHON, "django")),
    ("psycopg_pool {}", PSYCOPG_POOL),
    ("needs Java {}", setups.JAVA),
    ("HikariCP {} or later", setups.HIKARI),
    ("Spring Boot {} or later", setups.BOOT),
    ("`leasekeeper` needs Go {}", setups.GO),
    ("also needs pgx {}", setups.PGX),
])
def test_pin_is_the_minimum_of_the_manual(words, pin):
    assert is_release_of(pin, setups.from_manual(words.format(VERSION)))


@pytest.mark.parametrize(("manifest", "prefix", "pin"), [
    ("python/pyproject.toml", 'requires-python = ">=', setups.PYTHON),
    ("python/pyproject.toml", "sqlalchemy>=", SQLALCHEMY),
    ("python/pyproject.toml", "django>=", DJANGO),
    ("python/pyproject.toml", "psycopg>=", pinned(setups.POOL_PYTHON, "psycopg")),
    ("python/pyproject.toml", "psycopg-pool>=", PSYCOPG_POOL),
    ("java/pom.xml", "<maven.compiler.release>", setups.JAVA),
    ("go/go.mod", "go ", setups.GO),
    ("go/lkpgx/go.mod", "go ", setups.GO),
    ("go/lkpgx/go.mod", "pgx/v5 v", setups.PGX),
])
def test_pin_is_the_minimum_of_the_manifest(manifest, prefix, pin):
    (minimum,) = re.findall(re.escape(prefix) + VERSION, (TOP / "common/client" / manifest).read_text())
    assert is_release_of(pin, minimum.removesuffix(".0"))
