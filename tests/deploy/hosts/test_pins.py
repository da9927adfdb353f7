"""pip accepts the pins that `make demo` and `make test` install, for each supported Python and processor."""

import pytest

from box import TOP, run

# pip does not derive the older platform tags from the newest. Debian 12 has glibc 2.36.
PLATFORMS = [*(f"manylinux_2_{minor}" for minor in range(36, 16, -1)), "manylinux2014"]


@pytest.fixture(scope="module")
def downloads(tmp_path_factory):
    """pip checks the hash of a file that is already here, and does not download it again."""
    return str(tmp_path_factory.mktemp("wheels"))


@pytest.mark.parametrize("machine", ["x86_64", "aarch64"])
@pytest.mark.parametrize("python", ["3.11", "3.12", "3.13", "3.14"])
def test_pins_resolve(downloads, python, machine):
    run(f"{TOP}/build/clients/bin/python", "-m", "pip", "download", "--quiet", "--disable-pip-version-check", "--no-input",
        "--no-deps", "--only-binary", ":all:", "--require-hashes", "--python-version", python, "--dest", downloads,
        *(f"--platform={platform}_{machine}" for platform in PLATFORMS),
        "-r", f"{TOP}/tests/requirements.txt", "-r", f"{TOP}/tests/requirements-clients.txt")
