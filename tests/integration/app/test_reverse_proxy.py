"""The form in Chromium, through nginx, with two instances of notesd."""

import contextlib
import json
import os
import re
import signal
from pathlib import Path

import pytest

from daemons import App
from servers import TOP, Process, free_port, wait_until
from webdriver import Browser


@pytest.fixture
def second(stand):
    stand.start({"default_ttl": "1h", "max_ttl": "24h"})
    app = App(stand.scratch, stand.agent, stand.pair.root_ca, name=f"{stand.tag}-second")
    try:
        yield app.start()
    finally:
        app.stop()


@pytest.fixture
def ports(stand, second, tmp_path):
    """nginx gets each page from one instance, and sends each form to the other."""
    # Browsers send Sec-Fetch-Site to localhost, but not to other hosts over plain HTTP.
    plain = 'proxy_set_header Sec-Fetch-Site "";'
    recipe = re.search(r"```nginx\n(.*?)```", Path(TOP, "docs/NOTESD.md").read_text(encoding="utf-8"), re.S)[1]
    settings = {"default": "", "plain": plain, "recipe": plain + recipe}
    ports = {name: free_port() for name in settings}
    servers = "".join(f"""server {{
        listen 127.0.0.1:{ports[name]}; {setting}
        location / {{ proxy_pass http://127.0.0.1:{stand.app.port}; }}
        location /notes {{ proxy_pass http://127.0.0.1:{second.port}; }}
        location /blank {{ default_type text/html; return 200 "<body>"; }}
    }}""" for name, setting in settings.items())
    paths = "".join(f"{kind}_temp_path {tmp_path}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    config = tmp_path / "nginx.conf"
    config.write_text(f"daemon off; master_process off; pid {tmp_path}/pid; events {{}} http {{ access_log off; {paths} {servers} }}")
    nginx = Process("nginx", [f"{TOP}/build/nginx/usr/sbin/nginx", "-e", "stderr", "-c", config], tmp_path / "nginx.log")
    try:
        nginx.wait_for("nginx to listen", (tmp_path / "pid").exists)
        yield ports
    finally:
        nginx.stop()


@pytest.fixture
def browser(stand):
    os.makedirs(stand.log_dir, exist_ok=True)
    with contextlib.closing(Browser(os.path.join(stand.log_dir, "chromedriver.log"))) as browser:
        yield browser


def submit(browser, text):
    """Return the text of the page that follows."""
    browser.type("form textarea", text)
    browser.script("document.body.id = 'submitted'")
    browser.click("form button")
    return wait_until("the next page", lambda: browser.text("body:not(#submitted)"))[0]


def version_in_use(app):
    return next(secret["in_use"] for secret in app.ask("GET", "/readyz").json()["secrets"] if secret["name"] == "db")


def test_own_form_works_on_any_instance_and_other_sites_are_refused(stand, second, ports, browser):
    browser.open(f"http://localhost:{ports['default']}/")
    assert "nothing was written" not in submit(browser, "first")
    old = version_in_use(second)
    stand.agent.process.send(signal.SIGHUP)
    wait_until("the rotation", lambda: min(map(version_in_use, (stand.app, second))) > old)
    submit(browser, "rotated")
    second.stop()
    second.start()
    submit(browser, "restarted")

    browser.open(f"http://localhost:{ports['plain']}/")
    assert "The Origin header does not match the Host header" in submit(browser, "refused")
    browser.open(f"http://localhost:{ports['recipe']}/")
    submit(browser, "recipe")

    # The copied form has a valid token. From another port of localhost, the browser also sends the cookie.
    form = browser.script("return document.forms[0].outerHTML")
    for site, target in (("127.0.0.1", "default"), ("localhost", "default"), ("localhost", "recipe")):
        browser.open(f"http://{site}:{ports['plain']}/blank")
        browser.script(f"document.body.innerHTML = {json.dumps(form)}")
        browser.script(f"document.forms[0].action = 'http://localhost:{ports[target]}/notes'")
        assert "another site" in submit(browser, "foreign")
    assert sorted(stand.table()) == ["first", "recipe", "restarted", "rotated"]
