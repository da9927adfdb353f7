"""What .ci/images builds. A script stands in for docker, because a builder for two platforms needs a registry."""

import os
import subprocess

import pytest

from box import TOP

pytestmark = pytest.mark.ci

BOTH = "linux/amd64,linux/arm64"
EMULATING = "linux/amd64, linux/amd64/v2, linux/arm64, linux/386"
DOCKER = r"""#!/bin/sh
case $* in
"buildx inspect --bootstrap$BUILDER") printf 'Name:   b\nDriver: %s\n\nNodes:\nName: b0\nPlatforms: %b\n' "$DRIVER" "$PLATFORMS" ;;
"info "*) echo "[[driver-type $STORE]]" ;;
"buildx bake "*) echo "${DB:-mariadb} $*" >>"$0.log" ;;
*) exit 1 ;;
esac
"""


def build(tmp_path, *arguments, **variables):
    """Return the platforms that each bake was given, and the last message."""
    for name, text in (("docker", DOCKER), ("jq", "#!/bin/sh\n")):
        (tmp_path / name).write_text(text, encoding="ascii")
        (tmp_path / name).chmod(0o755)
    env = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "GITHUB_REF_NAME": "v1.2.3", "DRIVER": "docker-container",
           "PLATFORMS": EMULATING, **variables}
    done = subprocess.run([os.path.join(TOP, ".ci", "images"), *arguments], env=env, capture_output=True, text=True, check=True)
    assert done.stdout == ""  # The workflow publishes this output as the list of digests.
    bakes = (tmp_path / "docker.log").read_text(encoding="ascii").splitlines()
    return [bake.partition("*.platform=")[2].partition(" ")[0] for bake in bakes], done.stderr.splitlines()[-1]


@pytest.mark.parametrize(("arguments", "variables"), [
    (["--push"], {}),
    (["--builder", "other"], {"BUILDER": " other"}),
    ([], {"PLATFORMS": r"linux/amd64*, linux/386\nName: b1\nPlatforms: linux/arm64*, linux/arm/v7"}),
    (["--load"], {"DRIVER": "docker", "STORE": "io.containerd.snapshotter.v1"}),
    ([], {"PLATFORMS": "linux/amd64", "LEASEKEEPER_PLATFORMS": BOTH}),
], ids=["emulation", "named-builder", "two-nodes", "containerd-store", "required"])
def test_images_are_built_for_both_platforms(tmp_path, arguments, variables):
    assert build(tmp_path, *arguments, **variables) == ([BOTH], f"images: the images are for {BOTH}")


@pytest.mark.parametrize(("arguments", "variables", "expected"), [
    ([], {"PLATFORMS": "linux/amd64, linux/386"}, "only for linux/amd64, because the builder does not list linux/arm64"),
    ([], {"PLATFORMS": "linux/arm64, linux/arm/v7"}, "only for linux/arm64, because the builder does not list linux/amd64"),
    ([], {"DRIVER": "docker"}, "only for linux/amd64, because the docker driver"),
    (["--load"], {}, "only for linux/amd64, because the engine's image store"),
], ids=["amd64", "arm64", "docker-driver", "load"])
def test_a_build_for_one_platform_ends_with_the_reason(tmp_path, arguments, variables, expected):
    platforms, message = build(tmp_path, *arguments, **variables)
    assert platforms == [""]
    assert f"warning: the images are {expected}" in message


@pytest.mark.parametrize(("variables", "database", "services"), [
    ({}, "mariadb", "agent app db provisioner prometheus vault"),
    ({"DB": "mysql"}, "mysql", "app db"),
], ids=["default", "mysql"])
def test_images_from_sid_are_built_separately(tmp_path, variables, database, services):
    build(tmp_path, "--push", **variables)
    (bake,) = (tmp_path / "docker.log").read_text(encoding="ascii").splitlines()
    assert bake.startswith(f"{database} ") and bake.endswith(f" --push {services}")
