"""What needs further builds: arm64 under qemu, the files of a release, and a build from source on a bare Debian."""

import signal

import pytest

from roots import BUILD, TOP, VERSION, output, run, tarball

pytestmark = pytest.mark.slow
HOUR = 3600


def test_arm64_build_works_under_qemu(root, server):
    output(run(TOP / "systemd/apt-install.sh", "qemu-user-static", seconds=HOUR))
    output(run("make", "-C", TOP, "-j2", "static", "ARCH=arm64", seconds=HOUR))
    assert (BUILD / "arm64/leasekeeperd").stat().st_size <= 10_000_000
    root.add_busybox()
    root.copy("/usr/bin/qemu-aarch64-static", "/bin/qemu")
    output(run("tar", "-xzf", tarball("arm64"), "-C", root.path, "--strip-components=1"))
    root.copy(server.ca_file, "/etc/ssl/cert.pem")
    root.write("/etc/passwd", "root:x:0:0::/:/bin/sh\n")
    root.write("/token", server.vault().token)
    server.vault().write("sys/mounts/pki", {"type": "pki"})
    server.vault().write("pki/root/generate/internal", {"common_name": "ca", "key_type": "ec", "ttl": "24h"})
    server.vault().write("pki/roles/app", {"allow_any_name": True, "key_type": "any"})
    root.write("/agent.hcl", f"""
        vault {{ address = "{server.address}" }}
        auto_auth {{
          method "token_file" {{ config {{ token_file_path = "/token" }} }}
        }}
        listener "unix" {{ address = "/run/agent.sock" }}
        secret "app" {{
          path = "secret/app"
          allow {{ user = "root" }}
        }}
        certificate "tls" {{
          path = "pki/sign/app"
          common_name = "app.test"
          ttl = "1h"
          allow {{ user = "root" }}
        }}
    """)
    root.write("/stopped", 'trap "exit 8" TERM; kill $1; while :; do sleep 0.1; done')
    # The second run adopts the certificate of the first.
    script = """for run in 1 2; do
            qemu /sbin/leasekeeperd -config /agent.hcl &
            qemu /bin/leasekeeper exec -env P=app.password -env C=tls.certificate -- sh -c 'echo "$P $C"' >/out$run
            qemu /bin/leasekeeper exec -env P=app.password -- sh -c 'exit 7' || echo $? >>/statuses
            sh -c 'exec qemu /bin/leasekeeper exec -env P=app.password -- sh /stopped $$' || echo $? >>/statuses
            kill $!; wait $!
        done"""
    output(root.sh(script, LEASEKEEPER_SOCKET="/run/agent.sock"))
    assert root.at("/out1").read_text().startswith("hunter2 -----BEGIN CERTIFICATE-----")
    assert root.at("/out1").read_text() == root.at("/out2").read_text()
    assert root.at("/statuses").read_text().split() == ["7", "8"] * 2

    # As process 1, exec stops the server of a start script, and exits although that script has died of the signal.
    root.write("/server", 'trap "echo stopped >/server-state; exit" TERM; kill 1; while :; do sleep 0.1; done')
    script = """qemu /sbin/leasekeeperd -config /agent.hcl &
        exec qemu /bin/leasekeeper exec -env P=app.password -- sh -c 'sh /server; echo finished'"""
    assert root.sh(script, seconds=60, LEASEKEEPER_SOCKET="/run/agent.sock").returncode == 128 + signal.SIGTERM
    assert root.at("/server-state").read_text() == "stopped\n"


def test_release_has_every_file_with_its_checksum(tmp_path):
    output(run(TOP / "systemd/apt-install.sh", "debhelper", "dpkg-dev", "lintian", seconds=HOUR))
    output(run(TOP / ".ci/release", f"v{VERSION}", seconds=HOUR))
    files = TOP / "build/publish/files"
    checked = {line.split(":")[0] for line in output(run("env", "-C", files, "sha256sum", "-c", "SHA256SUMS")).splitlines()}
    assert checked == {path.name for path in files.iterdir()} - {"SHA256SUMS"}
    assert checked > {tarball("amd64").name, tarball("arm64").name, f"leasekeeper-agent_{VERSION}_amd64.deb"}
    for cpu in ("x86_64", "aarch64"):
        assert output(run("rpm", "-qp", "--qf", "%{ARCH}", files / f"leasekeeper-agent-{VERSION}-1.{cpu}.rpm")) == cpu
    assert "Unicode, Inc." in (files / "UNICODE-NOTICE.txt").read_text()

    output(run("tar", "-xf", files / f"leasekeeper-{VERSION}-lgpl-sources.tar", "-C", tmp_path, "--strip-components=1"))
    versions = "".join((BUILD / "libraries" / arch / "versions").read_text() for arch in ("amd64", "arm64"))
    linked = {line.replace(" ", "_") for line in versions.splitlines() if line.startswith(("glibc ", "systemd "))}
    assert len(linked) >= 2 and {path.stem for path in tmp_path.glob("*.dsc")} == linked
    for package in linked:  # Unpacking verifies the checksums of the package's files.
        output(run("env", "-C", tmp_path, "dpkg-source", "--skip-patches", "-x", f"{package}.dsc", package, seconds=HOUR))


def test_deps_build_installs_enough_to_build_and_install(root):
    root.add_debian()
    root.at("/src").mkdir()
    output(run("sh", "-ec", 'git -C "$0" ls-files -z | tar -C "$0" -c --null -T - | tar -x -C "$1"', TOP, root.at("/src")))
    output(run("sh", "-ec", 'cp /etc/resolv.conf /etc/hosts "$0/etc/"; apt-config dump Acquire >"$0/etc/apt/apt.conf"', root.path))
    output(run("rm", "-r", root.at("/src/tests")))  # The build must not need it.
    script = "apt-get update -qq; apt-get install -y -qq make; cd /src; make deps-build; make -j2 install; notesd --version"
    assert VERSION in output(root.sh(script, seconds=HOUR)).splitlines()[-1]
