"""Rule 12: certificate, key and chain are one unit; one that does not hold together is refused alone, and the old one stays."""

import os
import pathlib
import time

import pytest

from preload import preload
from scene import certificate, forever, secret
from servers import wait_until
from vault import Authority


def stamp(days):
    return time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + days * 86400))


def with_data(**fields):
    """A reply: the usual certificate with other fields; one that is None is left out."""
    def edit(content):
        data = {key: value for key, value in {**content["data"], **fields}.items() if value is not None}
        return {**content, "data": data}
    return {"usual": True, "edit": edit}


def twice(content):
    return {**content, "data": {**content["data"], "certificate": "\n".join([content["data"]["certificate"]] * 2)}}


def swapped(content):
    data = content["data"]
    return {**content, "data": {**data, "certificate": data["private_key"], "private_key": data["certificate"]}}


def bad_answers(scene):
    """Return: {name: (reply, what the error says)}, for .../issue/ and, where the name says so, for .../sign/."""
    folder = os.path.join(scene.scratch.root, "foreign-ca")
    os.mkdir(folder)
    foreign = Authority(folder)
    with open(foreign.ca_cert, encoding="ascii") as f:
        foreign_ca = f.read().strip()
    ended, ended_key = scene.vault.authority.make_for("notes.localhost", stamp(-3), stamp(-1))
    other, other_key = scene.vault.authority.make_for("notes.localhost", stamp(-1), stamp(1))
    of_ca, ca_key = scene.vault.authority.make_for("notes.localhost", stamp(-1), stamp(1), "basicConstraints=CA:TRUE")
    return {
        "other-key": (with_data(private_key=other_key), "does not belong"),
        "no-intermediate": (with_data(issuing_ca=foreign_ca, ca_chain=[foreign_ca]), "was not issued by any"),
        "ended": (with_data(certificate=ended, private_key=ended_key), "whether its CA has expired"),
        "of-a-ca": (with_data(certificate=of_ca, private_key=ca_key), "is a CA certificate"),
        "no-certificate": (with_data(certificate=None), ""),
        "no-key": (with_data(private_key=None), "no private key"),
        "empty": (with_data(certificate=""), ""),
        "no-pem": (with_data(certificate="MIIB"), "PEM"),
        "broken-pem": (with_data(certificate="-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"), "cannot be read"),
        "broken-key": (with_data(private_key="-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----"), "key cannot be read"),
        "broken-chain": (with_data(ca_chain=["-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"]), "chain"),
        "number-chain": (with_data(ca_chain=[17]), ""),
        "two": ({"usual": True, "edit": twice}, "more than one"),
        "swapped": ({"usual": True, "edit": swapped}, "cannot be read"),
        "sign-other": (with_data(certificate=other), "does not belong"),
        "sign-csr": (with_data(certificate="-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----"), ""),
    }


def test_a_local_key_never_goes_to_vault(scene):
    """No line of the keys of two versions stands in anything that the fake was ever sent."""
    scene.start(certificate("tls", "pki/sign/notes"))
    first = scene.data("tls")
    scene.rotate("tls")
    scene.wait_other("tls", first["version"])
    keys = {line for data in (first["data"], scene.data("tls")["data"]) for line in data["private_key"].splitlines()
            if line and not line.startswith("-")}
    assert len(keys) >= 4
    asked = scene.vault.requests("pki/sign/notes")
    assert len(asked) == 2 and all("BEGIN CERTIFICATE REQUEST" in r.body for r in asked)
    assert not [r.path for r in scene.vault.requests() for line in keys if line in r.body]


def refuse_and_heal(scene, bad, paths):
    before, contents = scene.versions(), {name: scene.data(name)["data"] for name in bad}
    for name, (reply, _) in bad.items():
        scene.vault.script(paths[name], forever(reply))
    scene.rotate(*bad, "good", "sign-good")
    for name, (_, text) in bad.items():
        scene.wait_status(name, f"an error with '{text}'", lambda s, text=text: s["last_error"] and text in s["last_error"])
    for name in ("good", "sign-good"):
        scene.wait_other(name, before[name])
    after = scene.versions()
    for name, content in contents.items():
        assert after[name] == before[name] and scene.data(name)["data"] == content, name
    assert scene.health()["status"] == "degraded"
    for name in bad:
        scene.vault.script(paths[name], [])
    for name in bad:
        scene.wait_other(name, before[name])
    scene.wait_good()


@pytest.mark.fault(22)
def test_one_unit_is_refused_alone(scene):
    """Each of sixteen gets a certificate that cannot be: its old one stays, the good ones beside it are replaced."""
    bad = bad_answers(scene)
    paths = {name: f"pki/{'sign' if name.startswith('sign') else 'issue'}/{name}" for name in (*bad, "good", "sign-good")}
    scene.start(*(certificate(name, path, "mint_burst = 100") for name, path in paths.items()), secret("db"), ready=False)
    scene.agent.wait_ready(90)  # the fake takes its time to sign so many
    for first in range(0, len(bad), 4):  # it could not sign for the retries of all of them at once
        refuse_and_heal(scene, dict(list(bad.items())[first:first + 4]), paths)


@pytest.mark.fault(22)
def test_a_certificate_of_tomorrow_is_published_with_a_warning(scene):
    """notBefore ahead of our clock: more often our clock is wrong than the certificate. One without SANs gets a warning, too."""
    later, key = scene.vault.authority.make_for("notes.localhost", stamp(0.01), stamp(1))
    scene.vault.script("pki/issue/later", [with_data(certificate=later, private_key=key)])
    scene.start(certificate("later", "pki/issue/later"))
    assert scene.data("later")["data"]["certificate"] == later
    scene.wait_log("later: the certificate is not valid yet; check the clocks of this host and Vault")
    scene.wait_log("later: the certificate does not contain the requested name notes.localhost")


def start_with_a_held_key(scene, bits):
    """The agent works on while the key is not ready. Return: the file whose removal lets OpenSSL begin."""
    gate, quick = pathlib.Path(scene.agent.out, "slow-keys"), f"quick{bits}"
    gate.write_text("")
    gate.chmod(0o666)
    env = {"LD_PRELOAD": preload("slow_keys"), "SLOW_KEYS": str(gate),
           "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
    scene.start(certificate("slow", "pki/sign/slow", f'key_type = "rsa-{bits}"'), certificate(quick, f"pki/sign/{quick}"),
                ready=False, env=env)
    wait_until("the key to be begun", lambda: gate.read_text() == f"{bits}\n")
    before = scene.wait_other(quick, 0)
    scene.rotate(quick)
    scene.wait_other(quick, before)
    assert scene.status_of("slow")["state"] == "waiting" and scene.count("pki/sign/slow") == 0
    return gate


def test_keys_that_take_long_are_made_beside_the_loop(scene):
    start_with_a_held_key(scene, 2048).unlink()
    scene.wait_other("slow", 0, 90)
    assert "PRIVATE KEY" in scene.data("slow")["data"]["private_key"]


def test_a_key_that_never_comes_does_not_keep_the_agent_from_ending(scene):
    for bits in (3072, 4096):
        start_with_a_held_key(scene, bits)
        assert scene.agent.stop() == 0
