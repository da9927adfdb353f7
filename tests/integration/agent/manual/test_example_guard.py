"""The commands of docs/EXAMPLE.md leave an existing setup alone. test_manual.py follows the whole page."""

import pytest

from manual import code_of
from tutorial_host import prefix  # noqa: F401
from tutorial_reader import new_reader

pytestmark = pytest.mark.vault


def test_setup_stops_before_it_overwrites_a_file(scratch, pair, prefix):  # noqa: F811
    with new_reader(scratch, pair, prefix, "manual-guard") as reader:
        (reader.home / ".vault-token").write_text(reader.env.pop("VAULT_TOKEN"))
        setup = reader.localize(code_of("docs/EXAMPLE.md", "(\n")) + "echo the shell is still open"
        (reader.home / "credstore.encrypted").mkdir()
        for name in ("etc/agent.hcl", "credstore.encrypted/leasekeeper.secret-id"):
            existing = reader.home / name
            existing.write_text("mine")
            before = set(reader.home.rglob("*"))
            done = reader.run(setup)
            assert (done.returncode, done.stdout) == (1, "the shell is still open\n") and f"{existing} already exists" in done.stderr
            assert existing.read_text() == "mine" and set(reader.home.rglob("*")) == before
            existing.unlink()
        assert reader.run(setup).returncode == 0 and (reader.home / "secret-id").exists()
