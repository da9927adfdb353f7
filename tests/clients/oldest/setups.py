"""Installs the libraries as docs/CLIENTS.md describes, with the oldest versions that it names.

Toolchains and downloads stay in build/oldest-clients. Each run installs the libraries again.
"""

import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

from driver import TOP
from jvm import JAVA_OPTIONS

HERE = Path(__file__).resolve().parent
BUILD = TOP / "build/oldest-clients"
MANUAL = (TOP / "docs/CLIENTS.md").read_text()

PYTHON = "3.9.0"
POOL_PYTHON = "3.10.0"  # psycopg_pool and Django's pool need it.
REQUIREMENTS = {PYTHON: HERE / "requirements.txt", POOL_PYTHON: HERE / "requirements-pool.txt"}
JAVA = "25.0.2"
HIKARI = "6.2.0"
BOOT = "3.5.5"  # This is the first release for Java 25.
GO = "1.27.0"
PGX = "5.14.1"
GO_MODULES = ["github.com/go-sql-driver/mysql@v1.9.3", f"github.com/jackc/pgx/v5@v{PGX}"]


def run(*command: str | Path, cwd: Path = BUILD, **env: str) -> str:
    done = subprocess.run(command, cwd=cwd, env=os.environ | env, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{' '.join(map(str, command))} failed:\n{done.stdout}{done.stderr}"
    return done.stdout


def from_manual(pattern: str) -> str:
    """Return the pattern's group, which must be the same in all matches. A space also matches a line break."""
    found: set[str] = set(re.findall(pattern.replace(" ", r"\s+"), MANUAL))
    assert len(found) == 1, f"docs/CLIENTS.md has {sorted(found)} for {pattern!r}"
    return found.pop()


def toolchain(package: str, version: str) -> Path:
    prefix = BUILD / f"{package}-{version}"
    if not (prefix / ".installed").exists():
        assert shutil.which("micromamba"), f"micromamba is not in PATH; install it to get {package} {version}"
        shutil.rmtree(prefix, ignore_errors=True)
        BUILD.mkdir(parents=True, exist_ok=True)
        run("micromamba", "create", "--quiet", "--yes", "--root-prefix", TOP / "build/conda", "--prefix", prefix,
            "--override-channels", "--channel", "conda-forge", f"{package}=={version}")
        (prefix / ".installed").touch()
    return prefix


def empty_directory(name: str) -> Path:
    directory = BUILD / "applications" / name
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    return directory


@functools.cache
def python(version: str) -> Path:
    """Return the interpreter of a virtual environment with the library and the pinned packages."""
    base, directory = toolchain("python", version) / "bin/python", BUILD / f"applications/python-{version}"
    pip = (base, "-m", "pip", "--python", directory, "install", "--disable-pip-version-check", "--no-input", "--no-compile")
    installed = directory / "requirements.txt"
    if not installed.exists() or installed.read_text() != REQUIREMENTS[version].read_text():
        run(base, "-m", "venv", "--clear", "--without-pip", directory)
        # mysqlclient has no wheels. It is built with the system's compiler and linker, because it uses the system's client library.
        run(*pip, "--require-hashes", "--only-binary=:all:", "--no-binary=mysqlclient", "-r", REQUIREMENTS[version],
            CC="gcc", LDSHARED="gcc -shared")
        shutil.copy(REQUIREMENTS[version], installed)
    run(*pip, "--force-reinstall", TOP / "common/client/python")
    return directory / "bin/python"


def maven(directory: Path, *arguments: str) -> None:
    """Maven runs on the system's JDK, which trusts the system's CAs. It compiles for the release that each POM names."""
    run("mvn", "--batch-mode", "--quiet", f"-Dmaven.repo.local={BUILD}/repository", "-f", directory, *arguments,
        MAVEN_OPTS=" ".join([*JAVA_OPTIONS, os.environ.get("MAVEN_OPTS", "")]))


@functools.cache
def install_java_library() -> None:
    shutil.rmtree(BUILD / "repository/leasekeeper", ignore_errors=True)
    maven(TOP / "common/client/java", f"-Doutput={empty_directory('java-library')}", "install")


@functools.cache
def java(boot: str, hikari: str | None) -> tuple[str, ...]:
    """Build the test application, and return the command that runs one of its classes."""
    install_java_library()
    directory = empty_directory(f"java-{boot}-{hikari or 'default'}")
    shutil.copytree(TOP / "tests/clients/java/src", directory / "src/main/java")
    (directory / "pom.xml").write_text((HERE / "pom.xml.in").read_text().format(
        boot=boot, library=from_manual(r"leasekeeper:leasekeeper-hikari:([\d.]+)"),
        properties=f"<hikaricp.version>{hikari}</hikaricp.version>" if hikari else ""))
    maven(directory, "compiler:compile", "dependency:build-classpath", f"-Dmdep.outputFile={directory}/classpath")
    jars = (directory / "classpath").read_text()
    assert f"/spring-boot-{boot}.jar" in jars
    assert not hikari or f"/HikariCP-{hikari}.jar" in jars
    return str(toolchain("openjdk", JAVA) / "bin/java"), *JAVA_OPTIONS, "-cp", f"{directory}/target/classes:{jars}"


@functools.cache
def go() -> Path:
    """Build the driver in a module of its own, with a copy of the library, and return the program."""
    directory = empty_directory("go")
    shutil.copytree(TOP / "tests/clients/go/driver", directory, dirs_exist_ok=True)
    shutil.copytree(TOP / "common/client/go", directory / "third_party/leasekeeper")
    tool = functools.partial(run, TOP / "tests/lib/install/go.sh", cwd=directory, GO_RELEASE=GO,
                             GOCACHE=str(BUILD / "go-cache"), GOMODCACHE=str(BUILD / "go-modules"))
    tool("mod", "init", "application")
    tool("mod", "edit", *from_manual(r"go mod edit (.*)").split(), *(f"-require={module}" for module in GO_MODULES))
    tool("mod", "tidy")
    assert set(GO_MODULES) <= set(tool("list", "-deps", "-f", "{{with .Module}}{{.Path}}@{{.Version}}{{end}}").split())
    tool("build", "-gcflags=all=-N -l -dwarf=false", "-o", "driver")
    return directory / "driver"
