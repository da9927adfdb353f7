"""README.md and the installed tutorials, followed on an empty Vault. tests/deploy follows the tutorials under systemd."""

import pathlib
import re
import subprocess

import pytest

from manual import check_step, code_of, tutorial_steps
from stand import TOP
from tutorial_reader import install_into, new_reader


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    return install_into(tmp_path_factory.mktemp("prefix"))


@pytest.fixture
def reader(request, scratch, pair, prefix):
    with new_reader(scratch, pair, prefix, "manual-" + re.sub(r"\W", "", request.node.name)[-12:]) as reader:
        yield reader


@pytest.mark.vault
@pytest.mark.mysql
@pytest.mark.parametrize("name", ["GETTING-STARTED", "EXAMPLE"])
def test_tutorial_leads_to_a_running_agent_and_program(reader, name):
    doc = reader.prefix / "share/doc/leasekeeper"
    example = "$HOME/example.hcl"  # The full path may begin with /run/leasekeeper, which localize() would replace.
    (reader.home / "example.hcl").write_text(reader.localize((doc / "examples/agent.hcl").read_text()))
    page = (doc / f"{name}.md").read_text().replace("$examples/agent.hcl", example)

    reader.follow([('printf %s "$VAULT_TOKEN" | vault login -no-print -', None)])
    del reader.env["VAULT_TOKEN"]
    reader.follow(tutorial_steps(page))
    assert set(reader.daemons) == ({"leasekeeperd", "notesd"} if name == "EXAMPLE" else {"leasekeeperd"})

    if name == "GETTING-STARTED":  # It leaves Vault's defaults alone; the example configuration must work there too
        reader.daemons["leasekeeperd"].stop()
        reader.follow([(f'sed "s,https://vault.example.org:8200,$VAULT_ADDR," {example} >/etc/leasekeeper/agent.hcl\n'
                        "rm -r /run/leasekeeper/state*\nsystemctl start leasekeeperd", None),
                       ("leasekeeper get tls certificate", "-----BEGIN CERTIFICATE-----...")])


@pytest.mark.vault
@pytest.mark.quick
def test_readme_previews_a_switch_on_an_existing_vault(reader):
    make, check = code_of("README.md", "make demo "), code_of("README.md", "leasekeeperd agent -config")
    install = code_of("docs/INSTALL.md", "tar -xzf")
    # tests/deploy runs the installation and make up, test_demo.py runs make demo, and this test is a part of make test.
    version = reader.run("leasekeeper -version").stdout.split()[1]
    assert set(re.findall(r"leasekeeper-(.*?)-linux", install)) == {version}
    assert re.findall(r"^(make \S+) +#", make, re.M) == ["make demo", "make up", "make test"] and make.count("\n") == 3

    (reader.home / ".vault-token").write_text(reader.env.pop("VAULT_TOKEN"))
    assert reader.run("vault secrets enable -path=secret kv && vault kv put secret/app password=hunter2").returncode == 0
    (reader.home / "app.conf").write_text("hunter2")
    (reader.home / "vault-agent.hcl").write_text("""
        auto_auth {
          method "token_file" { config { token_file_path = ".vault-token" } }
        }
        template {
          destination = "app.conf"
          contents = "{{ (secret `secret/app`).Data.password }}"
        }""")
    done = reader.run(check.replace("/etc/", ""))
    check_step(check, None, done)
    check_step(check, "...app.conf  identical...Result: 1 identical...", done)


@pytest.mark.quick
def test_installed_pages_refer_only_to_installed_files(prefix):
    doc = prefix / "share/doc/leasekeeper"
    links = [(page.name, target) for page in doc.glob("*.md") for target in re.findall(r"\]\(([^)#:]+)[)#]", page.read_text())]
    for page in [*doc.glob("*.md"), *prefix.glob("share/man/*/*")]:
        text = page.read_text().replace("\\-", "-")
        links += [(page.name, path) for path in re.findall(rf"{doc}[\w/.-]*\w", text)]
        links += [(page.name, name) for name in re.findall(r"\b[A-Z][A-Z-]+\.md", text) if page.suffix != ".md"]
    assert len(links) > 50
    assert [link for link in links if not (doc / link[1]).exists()] == []


@pytest.mark.parametrize(("where", "hidden"), [("/usr/local", {"/srv", "/opt"}), ("/opt/leasekeeper", {"/srv"}), ("/srv", {"/opt"})])
def test_no_unit_hides_its_own_program(tmp_path, where, hidden):
    subprocess.run(["make", "install", f"PREFIX={where}", f"DESTDIR={tmp_path}"], cwd=TOP, check=True, stdout=subprocess.DEVNULL)
    for daemon in ("leasekeeperd", "notesd"):
        unit = pathlib.Path(f"{tmp_path}{where}/lib/systemd/system/{daemon}.service").read_text()
        paths = {path.lstrip("-") for path in re.search("^InaccessiblePaths=(.*)", unit, re.M)[1].split()}
        assert f"ExecStart={where}/sbin/{daemon}" in unit
        assert paths >= {"/boot", "/mnt", "/media"} and paths & {"/srv", "/opt"} == hidden


def test_install_agent_neither_builds_nor_installs_the_app(tmp_path):
    planned = subprocess.run(["make", "-n", "install-agent", f"BUILD={tmp_path}/build"], cwd=TOP, check=True,
                             capture_output=True, text=True)
    assert "-lcurl" in planned.stdout and not re.search(r"-lmariadb|-lmysqlclient|app/\w+\.c", planned.stdout)
    subprocess.run(["make", "install-agent", f"PREFIX={tmp_path}"], cwd=TOP, check=True, stdout=subprocess.DEVNULL)
    assert {path.name for path in tmp_path.glob("*bin/*")} == {"leasekeeperd", "leasekeeper"}
    assert {path.name for path in tmp_path.glob("lib/systemd/system/*.service")} == {"leasekeeperd.service", "leasekeeperd@.service"}
    for at, instance in (("", ""), ("@", "@%i")):
        wanted = tmp_path / f"lib/systemd/system/leasekeeperd{at}.service.wants/leasekeeperd-netlink{at}.socket"
        assert f"[Socket]\nListenNetlink=inet-diag\nService=leasekeeperd{instance}.service\n" in wanted.read_text()
