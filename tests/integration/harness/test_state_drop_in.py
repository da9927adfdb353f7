"""The installers' drop-in puts a unit into a mount namespace, so only a sandboxed unit gets it. The units are in a temporary root."""

import subprocess
from pathlib import Path

import pytest
from agent_support import TOP

pytestmark = pytest.mark.quick

UNITS, ETC = "lib/systemd/system", "etc/systemd/system"
PLAIN, TEMPLATE, WEB = "leasekeeperd.service", "leasekeeperd@.service", "leasekeeperd@web.service"
PACKAGED = Path(TOP, "systemd/leasekeeperd.service.in").read_text()
OWN = "[Service]\nExecStart=/usr/sbin/leasekeeperd\n# ProtectSystem=strict\n"
DEFAULT = {PLAIN: ["-/run/leasekeeper.state"], TEMPLATE: ["-/run/leasekeeper.d/%i.state"]}


def put(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.fixture
def root(tmp_path):
    for unit in (PLAIN, TEMPLATE):
        put(tmp_path / UNITS / unit, PACKAGED)
    return tmp_path


def drop_ins_after(root, function="services_add_drop_ins"):
    """Return the writable paths in each unit's drop-in."""
    subprocess.run(["sh", "-euc", f'. "$0"; {function} "$1"', Path(TOP, "systemd/static/services.sh"), root / UNITS],
                   env={"PATH": "/usr/bin:/bin", "DPKG_ROOT": str(root)}, check=True)
    return {file.parent.stem: [line.partition("=")[2] for line in file.read_text().splitlines() if line.startswith("ReadWritePaths=")]
            for file in root.glob(f"{UNITS}/*.d/*")}


@pytest.mark.parametrize(("name", "text", "expected"), [
    (f"{ETC}/{PLAIN}", OWN, {TEMPLATE: DEFAULT[TEMPLATE]}),
    (f"usr/local/{UNITS}/{PLAIN}", OWN, {TEMPLATE: DEFAULT[TEMPLATE]}),
    (f"{ETC}/{PLAIN}.d/override.conf", "[Service]\nProtectSystem = no", {TEMPLATE: DEFAULT[TEMPLATE]}),
    (f"{ETC}/{TEMPLATE}", OWN, {PLAIN: DEFAULT[PLAIN]}),
    (f"{ETC}/{WEB}", OWN, {**DEFAULT, WEB: []}),
    (f"{ETC}/{WEB}.d/override.conf", "[Service]\nProtectSystem=\n", {**DEFAULT, WEB: []}),
    (f"{ETC}/{PLAIN}", PACKAGED, DEFAULT),
    (f"{ETC}/{PLAIN}.d/override.conf", "[Service]\nReadWritePaths=\n", DEFAULT),
    (f"{ETC}/{WEB}.d/override.conf", "[Service]\nReadWritePaths=\n", DEFAULT),
], ids=["own unit", "own unit in /usr/local", "sandbox switched off", "own template", "own instance", "instance without sandbox",
        "copy of the unit", "other drop-in", "other drop-in of an instance"])
def test_drop_in_follows_the_sites_unit(root, name, text, expected):
    assert drop_ins_after(root) == DEFAULT
    put(root / name, text)
    assert drop_ins_after(root) == expected
    (root / name).unlink()
    assert drop_ins_after(root) == DEFAULT


def test_masked_unit_gets_the_drop_in(root):
    (root / ETC).mkdir(parents=True)
    (root / ETC / PLAIN).symlink_to("/dev/null")
    assert drop_ins_after(root) == DEFAULT


def test_removal_leaves_no_drop_in(root):
    put(root / ETC / WEB, OWN)
    assert WEB in drop_ins_after(root)
    for unit in (PLAIN, TEMPLATE):
        (root / UNITS / unit).unlink()
    drop_ins_after(root, "services_remove_drop_ins")
    assert not list((root / UNITS).iterdir())
