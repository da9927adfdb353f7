"""Users copy or vendor each Go module without the rest of the repository."""

import pytest

from toolchain import LIBRARY, TOP


@pytest.mark.parametrize("module", sorted(path.parent for path in LIBRARY.rglob("go.mod")), ids=lambda path: path.name)
def test_module_has_a_copy_of_the_licence(module):
    assert not (module / "LICENSE").is_symlink()
    assert (module / "LICENSE").read_bytes() == (TOP / "LICENSE").read_bytes()
