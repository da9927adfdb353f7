"""The tarball and its install script, without systemd. tests/deploy/packages/test_static_packages.py covers them under systemd."""

import os
import re

import pytest

from manual import code_of
from roots import BUILD, TOP, VERSION, output, run, tarball

UNPACKED = f"/leasekeeper-{VERSION}-linux-amd64"
INSTALL = f"{UNPACKED}/install.sh"
USER = 1000
FIRST_SECRET = """
cat >agent.hcl <<EOF
vault { address = "$VAULT_ADDR" }
auto_auth {
  method "token_file" { config { token_file_path = "$HOME/.vault-token" } }
}
listener "unix" { address = "$PWD/agent.sock" }
secret "app" {
  path = "secret/app"
  allow { user = "$(id -u)" }
}
EOF
/usr/local/sbin/leasekeeperd -config agent.hcl &
leasekeeper -socket agent.sock exec -env PASSWORD=app.password -- sh -c 'echo "$PASSWORD"'
"""


def files_below(directory):
    """Return the mode and the content or target of everything but directories."""
    return {str(path.relative_to(directory)): (path.lstat().st_mode, os.readlink(path) if path.is_symlink() else path.read_bytes())
            for path in directory.rglob("*") if not path.is_dir()}


@pytest.fixture
def unpacked(root):
    root.add_busybox()
    output(run("tar", "-xzf", tarball(), "-C", root.path))
    return root


@pytest.mark.parametrize("system", ["debian", "busybox"])
def test_manual_leads_from_the_tarball_to_the_first_secret(root, server, system):
    getattr(root, f"add_{system}")()
    assert system == "debian" or not list(root.path.rglob("*.so*"))
    install = code_of("docs/INSTALL.md", "tar -xzf")
    root.copy(tarball(), os.path.relpath(tarball(), TOP))
    output(root.sh(install))

    # This is what `vault login` and its environment leave behind. Debian's ordinary users have no sbin in their PATH.
    root.copy(server.ca_file, "/vault-ca.pem")
    root.write("/users/reader/.vault-token", server.vault().token)
    os.chown(root.at("/users/reader"), USER, USER)
    done = root.sh('cd; PATH=/usr/local/bin:/usr/bin:/bin\n' + FIRST_SECRET, user=USER, HOME="/users/reader",
                   VAULT_ADDR=server.address, VAULT_CACERT="/vault-ca.pem")
    assert output(done) == "hunter2\n"


@pytest.mark.parametrize("prefix", ["/usr/local", "/usr", "/opt/leasekeeper", "/srv"])
def test_script_installs_what_make_installs(unpacked, tmp_path, prefix):
    output(unpacked.sh(f"umask 077; {INSTALL}", PREFIX=prefix, DESTDIR="stage"))
    # With -o, make uses the programs as they are.
    programs = [f"-o{BUILD}/amd64/{name}" for name in ("leasekeeperd", "leasekeeper")]
    output(run("make", "-C", TOP, "install-agent", f"BUILD={BUILD}/amd64", *programs, f"PREFIX={prefix}", f"DESTDIR={tmp_path}/make"))
    ours, expected = files_below(unpacked.at("/stage")), files_below(tmp_path / "make")
    assert [name for name in {*ours, *expected} if "/licenses/" not in name and ours.get(name) != expected.get(name)] == []
    assert len(expected) > 40


def test_uninstall_removes_only_what_was_installed(unpacked):
    for name in ("/etc/leasekeeper/agent.hcl", "/etc/systemd/system/leasekeeperd.service.d/local.conf", "/usr/local/bin/other"):
        unpacked.write(name, "the operator's")
    before = files_below(unpacked.path)
    output(unpacked.sh(f"{INSTALL}; {INSTALL}; leasekeeper -version; {INSTALL} uninstall"))
    assert files_below(unpacked.path) == before


def test_tarball_gives_way_to_a_package(unpacked):
    output(unpacked.sh(INSTALL))
    enabled = "/etc/systemd/system/multi-user.target.wants/leasekeeperd.service"
    for name in ("/lib/systemd/system/leasekeeperd.service", enabled):
        unpacked.write(name, "the package's")
    done = unpacked.sh(INSTALL)
    assert done.returncode == 1 and "already installed in /usr; upgrade its package" in done.stderr
    output(unpacked.sh(f"{INSTALL} uninstall"))
    assert files_below(unpacked.at("/usr/local")) == {} and unpacked.at(enabled).exists()


def test_running_program_is_replaced(unpacked):
    """Writing into the file of a running program fails with ETXTBSY. This client runs while it waits for an agent."""
    script = f"""{INSTALL}; program=/usr/local/bin/leasekeeper
        $program -socket /none exec -env A=a.b -- true &
        until [ "$(readlink /proc/$!/exe)" = $program ]; do kill -0 $!; sleep 0.1; done
        kill -STOP $!; {INSTALL}; readlink /proc/$!/exe; $program -version"""
    assert re.search(rf"^/usr/local/bin/leasekeeper \(deleted\)\nleasekeeper {VERSION}", output(unpacked.sh(script)), re.M)


def test_full_disk_leaves_the_old_installation_whole(unpacked):
    listing = "find /small ! -type d | sort | xargs ls -i"
    script = f"""mkdir /small; mount -t tmpfs tmpfs /small; {INSTALL}; {listing} >/before
        mount -o remount,size=$(($(du -sk /small | cut -f1) + 4000))k /small
        if {INSTALL}; then exit 1; fi; {listing} >/after"""
    done = unpacked.sh(script, PREFIX="/small")
    assert done.returncode == 0 and "No space left" in done.stderr, done.stderr
    assert unpacked.at("/before").read_text() == unpacked.at("/after").read_text()


def test_ordinary_user_installs_under_an_own_prefix(unpacked):
    unpacked.at("/own").mkdir()
    os.chown(unpacked.at("/own"), USER, USER)
    assert VERSION in output(unpacked.sh(f"{INSTALL} >/dev/null; /own/sbin/leasekeeperd -version", user=USER, PREFIX="/own/"))


@pytest.mark.parametrize(("command", "user", "message"), [
    (INSTALL, USER, "needs root; run this as root, or set PREFIX"),
    (f"PREFIX=opt {INSTALL}", 0, '"opt" is not an absolute path'),
    (f"PREFIX='/my apps' {INSTALL}", 0, '"/my apps" is not an absolute path of letters'),
    (f"PREFIX={UNPACKED} {INSTALL} uninstall", 0, "PREFIX is the unpacked tarball itself"),
    (f"{INSTALL} uninstall", 0, "Leasekeeper is not installed in /usr/local"),
    (f"{INSTALL} remove", 0, "Usage: "),
    (f"mkdir /opt; mount -t tmpfs -o noexec tmpfs /opt; PREFIX=/opt {INSTALL}", 0, "leasekeeperd does not run here"),
])
def test_mistake_is_explained_and_changes_nothing(unpacked, command, user, message):
    before = files_below(unpacked.path)
    done = unpacked.sh(command, user=user)
    assert done.returncode != 0 and message in done.stderr
    assert files_below(unpacked.path) == before


def test_every_linked_library_has_its_licence_and_version(unpacked):
    licenses = unpacked.at(f"{UNPACKED}/share/doc/leasekeeper/licenses")
    listed = set(re.findall(r"^(\w+) \d\S+-\S+$", (licenses / "README").read_text(), re.M))
    packages = {"c": "glibc", "ssl": "openssl", "crypto": "openssl", "event_core": "libevent", "event_pthreads": "libevent",
                "cap": "libcap2", "curl": "curl", "jansson": "jansson", "systemd": "systemd"}
    archives = set(re.findall(r"^(/\S+)/lib(\w+)\.a\(", (BUILD / "amd64/obj/leasekeeperd.map").read_text(), re.M))
    archives = {(directory, name) for directory, name in archives if not name.startswith("gcc")}
    assert {directory for directory, _ in archives} == {f"{BUILD}/libraries/amd64/root/usr/lib/x86_64-linux-gnu"}
    assert {packages[name] for _, name in archives} == listed
    for name in listed:
        for cited in re.findall(r"/usr/share/common-licenses/([\w.-]*\w)", (licenses / name).read_text()):
            assert (licenses / cited).is_file()
    assert "GNU LESSER GENERAL PUBLIC LICENSE" in (licenses / "LGPL-2.1").read_text()
    assert "Unicode, Inc." in (licenses.parent / "UNICODE-NOTICE.txt").read_text()
    assert (licenses / "LICENSE").read_text() == (TOP / "LICENSE").read_text()


def test_unknown_architecture_is_refused():
    done = run("make", "-C", TOP, "static", "ARCH=x86")
    assert done.returncode != 0 and 'ARCH is "x86"; use amd64 or arm64' in done.stderr
