"""The tarball and the RPM of the static build. Two builds in one tree would delete each other's files, so the workers share one."""

from pathlib import Path

from box import TOP, once, run


def build_static(tree, *variables):
    run("make", "-C", str(tree), "-j2", "rpm", "ARCH=amd64", *variables)
    return [str(next(Path(tree, "build/static/amd64").glob(pattern))) for pattern in ("*.tar.gz", "*.rpm")]


def tarball_and_rpm():
    return once("static-new", lambda: build_static(TOP))
