"""A database server that the manual's commands and provision.py take for a remote one."""

import contextlib
import os
import pathlib
import re

from servers import new_database, openssl

REMOTE = "0.0.0.0"  # It is not a loopback address, but Linux connects it to one.


def make_certificate(folder, name):
    """Create NAME.pem and NAME.key for REMOTE. The certificate is its own CA. Return its path."""
    path = pathlib.Path(folder, f"{name}.pem")
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
            "-addext", f"subjectAltName=IP:{REMOTE}", "-keyout", path.with_suffix(".key"), "-out", path)
    os.chmod(path, 0o644)
    return path


@contextlib.contextmanager
def remote_database(scratch, name, tls=True):
    """Yield a running server that also accepts unencrypted connections. With `tls`, its attribute ca_file names its CA."""
    server = new_database(scratch, name)
    if tls:
        server.ca_file = make_certificate(server.folder, "server")
        key = server.ca_file.with_suffix(".key")
        server.ids.give(key, server.uid, 0o600)
        server.options += [f"--ssl-cert={server.ca_file}", f"--ssl-key={key}"]
    elif server.kind == "mysql":
        server.options += ["--tls-version="]
    else:
        server.options += ["--skip-ssl"]
    try:
        server.start()
        yield server
    finally:
        server.stop()


def transports(server, user):
    """Return how a user has connected so far: a set of "SSL/TLS" and "TCP/IP"."""
    log = pathlib.Path(server.general_log).read_text(errors="replace")
    return set(re.findall(rf"Connect\t{re.escape(user)}@\S+ on \S* using (\S+)", log))
