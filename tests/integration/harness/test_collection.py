"""The workers of make test collect only what its first pass has selected."""

import subprocess
import sys

from servers import TOP


def test_workers_load_only_the_recorded_tests_and_lose_none(tmp_path):
    def run(*options):
        command = [sys.executable, "-B", "-m", "pytest", "-c", f"{TOP}/tests/pytest.ini", "--rootdir=.", ".", "-m", "quick"]
        return subprocess.run([*command, "--collected=list", *options], cwd=tmp_path, capture_output=True, text=True, check=False)

    source = "import pytest\n@pytest.mark.quick\n@pytest.mark.parametrize('n', [1, 2])\ndef test_a(n): pass\ndef test_other(): pass"
    (tmp_path / "conftest.py").write_text("pytest_plugins = ['collection']")
    (tmp_path / "test_a.py").write_text(source)
    (tmp_path / "test_b.py").write_text("open('imported', 'w').close()\ndef test_b(): pass")
    assert run("--collect-only").returncode == 0
    (tmp_path / "imported").unlink()
    assert "2 passed" in run("-n1").stdout and not (tmp_path / "imported").exists()

    (tmp_path / "test_a.py").write_text(source.replace("[1, 2]", "[1]"))
    assert run("-n1").returncode != 0
    assert "record them again" in run().stderr
    assert run("--collect-only").returncode == 0
    assert "1 passed in" in run().stdout
