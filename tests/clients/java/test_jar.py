"""The licence and the module name of the jar that build.sh has installed."""

import shutil
import subprocess
import zipfile

import pytest

from agent_support import TOP
from jvm import JAVA_OPTIONS, libraries

PROGRAM = """
package application;

public class Main {
    public static void main(String[] args) {
        var config = new com.zaxxer.hikari.HikariConfig();
        config.setJdbcUrl("jdbc:postgresql://127.0.0.1/unused");
        leasekeeper.Leasekeeper.manage(config, "db", java.nio.file.Path.of("unused.sock"), null).close();
        System.out.print(leasekeeper.Leasekeeper.class.getModule().getName());
    }
}
"""


@pytest.fixture
def jar():
    (path,) = (path for path in libraries() if path.name.startswith("leasekeeper-hikari-"))
    return path


def test_jar_has_the_licence(jar):
    with zipfile.ZipFile(jar) as archive:
        assert archive.read("META-INF/LICENSE") == (TOP / "LICENSE").read_bytes()


def test_module_compiled_with_the_derived_name_runs_with_a_renamed_jar(jar, tmp_path):
    # Up to release 1.1.0, the manifest named no module, so Java derived the name from that of the file.
    with zipfile.ZipFile(jar) as source, zipfile.ZipFile(tmp_path / "leasekeeper-hikari-1.1.0.jar", "w") as unnamed:
        for name in set(source.namelist()) - {"META-INF/MANIFEST.MF"}:
            unnamed.writestr(name, source.read(name))
    shutil.copy(jar, tmp_path / "renamed.jar")
    (tmp_path / "Main.java").write_text(PROGRAM)
    (tmp_path / "module-info.java").write_text(
        "module application { requires leasekeeper.hikari; requires com.zaxxer.hikari; requires com.fasterxml.jackson.core; }")
    needed = ":".join(str(path) for path in libraries() if path.name.startswith(("HikariCP-", "jackson-core-", "slf4j-api-")))
    subprocess.run(["javac", "-p", f"{unnamed.filename}:{needed}", "-d", "out", "module-info.java", "Main.java"],
                   cwd=tmp_path, check=True)
    command = ["java", *JAVA_OPTIONS, "-p", f"out:renamed.jar:{needed}", "-m", "application/application.Main"]
    assert subprocess.check_output(command, cwd=tmp_path, text=True) == "leasekeeper.hikari"
