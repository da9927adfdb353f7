"""What a package index shows of the Python library."""

import email
import subprocess
import zipfile

from python_support import LIBRARY, PINNED


def test_wheel_has_the_readme_as_its_description(tmp_path):
    subprocess.run([PINNED, "-m", "pip", "wheel", "--quiet", "--disable-pip-version-check", "--no-index", "--no-build-isolation",
                    f"--wheel-dir={tmp_path}", LIBRARY], check=True)
    with zipfile.ZipFile(*tmp_path.glob("*.whl")) as wheel:
        (metadata,) = (email.message_from_bytes(wheel.read(name)) for name in wheel.namelist() if name.endswith("/METADATA"))
    assert metadata["Description-Content-Type"] == "text/markdown"
    assert metadata.get_payload().strip() == (LIBRARY / "README.md").read_text().strip()
