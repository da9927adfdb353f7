"""The page in a real browser: accessibility, phone and desktop, light and dark, keyboard, scripts on and off, fresh times.

SCREENSHOTS=FOLDER (`make screenshots`) writes what the tests see into docs/ or elsewhere.
FIRST_SCREENS=DIRECTORY saves the first screen before a rotation, after it, and with an error.
"""

import contextlib
import glob
import os
import signal

import pytest

import provision
from servers import wait_until
from stand import TOP
from webdriver import Browser

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
TAB, ENTER = "\ue004", "\ue007"
PHONE, DESKTOP = (360, 640), (1280, 720)
NOTES = ["Renew the passport", "Look for the key to the cellar; if it is not in the drawer, the caretaker has a second one.",
         "Milch für 3 € kaufen ✓", "Water the plants\n - the fig\n - the lemon tree", "https://example.org/" + "a-long-path/" * 12]


@pytest.fixture(scope="module")
def axe():
    found = glob.glob(os.path.join(TOP, "build", "http-tools", "lib", "*", "site-packages", "axe_playwright_python", "axe.min.js"))
    assert found, "axe-core is missing: make deps"
    with open(found[0], encoding="utf-8") as f:
        return f.read()


@pytest.fixture(scope="module")
def one_browser():
    folder = os.path.join(TOP, "build", "test-logs")
    os.makedirs(folder, exist_ok=True)
    browser = Browser(os.path.join(folder, "chromedriver-page.log"))
    yield browser
    browser.close()


@pytest.fixture
def browser(stand, one_browser):
    """The browser as it is at first, and a service of the test's own."""
    stand.start(CALM, grace="2s")
    one_browser.allow_scripts(True)
    one_browser.resize(*DESKTOP)
    return one_browser


def open_page(browser, stand, query=""):
    browser.open(f"http://localhost:{stand.app.port}/{query}")


def violations(browser, axe):
    """Return: what axe-core objects to, of every weight."""
    browser.script(axe)
    found = browser.script_async("axe.run(document, {resultTypes: ['violations']}).then(r => arguments[0](r.violations))")
    return [(v["id"], v["impact"], [n["html"][:200] for n in v["nodes"]]) for v in found]


@pytest.mark.parametrize("size", [PHONE, DESKTOP], ids=["phone", "desktop"])
@pytest.mark.parametrize("dark", [False, True], ids=["light", "dark"])
def test_axe_finds_nothing(stand, browser, axe, size, dark):
    """With notes, at an older page, and with a fault beside the form; nothing sticks out to the side."""
    for text in reversed(NOTES):
        stand.app.add(text)
    browser.resize(*size, dark=dark, mobile=size == PHONE)
    open_page(browser, stand)
    assert violations(browser, axe) == []
    assert browser.script("return document.documentElement.scrollWidth <= window.innerWidth")
    folder = os.environ.get("SCREENSHOTS")
    if folder:
        name = f"page-{'phone' if size == PHONE else 'desktop'}-{'dark' if dark else 'light'}.png"
        browser.screenshot(os.path.join(TOP, folder, name))
        if size == DESKTOP and not dark:
            browser.screenshot(os.path.join(TOP, folder, "demo.png"), whole=False)
    oldest = stand.app.notes()[-1]["id"]
    open_page(browser, stand, f"?before={oldest + 1}")
    assert violations(browser, axe) == []
    open_page(browser, stand)
    browser.script("document.getElementById('text').required = false")
    browser.click("button")
    wait_until("the fault", lambda: browser.find("#fault"))
    assert violations(browser, axe) == []
    assert browser.script("return document.title").startswith("Error")
    browser.type("#text", "a new note")
    browser.click("button")
    wait_until("the new note", lambda: browser.find("li:target"))
    assert violations(browser, axe) == []
    open_page(browser, stand, "nothing")
    assert violations(browser, axe) == []


def test_without_credentials_the_page_is_clear_too(stand, browser, axe):
    stand.agent.stop()
    stand.app.stop()
    before = os.path.getsize(stand.app.log)  # the log goes on
    app = stand.app.start(ready=False)
    app.process.wait_for("notesd to listen", lambda: "listening on" in app.process.log_text()[before:])
    open_page(browser, stand)
    assert "no credentials" in browser.text("main")[0]
    assert "keeps replacing" not in browser.text("header")[0]
    assert "not connected" in browser.text("#in-use")[0]
    assert violations(browser, axe) == []


def focused(browser):
    return browser.script("const e = document.activeElement; return e.id || e.textContent.trim() || e.tagName")


def test_all_is_reached_by_keyboard(stand, browser):
    for i in range(25):
        stand.app.add(f"note {i}")
    open_page(browser, stand)
    reached = []
    for _ in range(5):
        browser.press(TAB)
        reached.append(focused(browser))
        assert browser.script("return getComputedStyle(document.activeElement).outlineStyle") == "solid", reached
    assert reached == ["Skip to the tasks", "text", "Add task", "Older tasks", "panel"]
    open_page(browser, stand)
    browser.press(TAB, TAB)
    browser.type("#text", "by keyboard alone")
    browser.press(TAB, ENTER)
    wait_until("the note", lambda: "by keyboard alone" in browser.text("ol")[0])


def test_pages_lead_to_the_oldest_and_back(stand, browser):
    for i in range(45):
        stand.app.add(f"note {i}")
    open_page(browser, stand)
    seen = []
    for _ in range(3):
        seen += browser.text("ol .text")
        links = browser.find("nav a")
        if "Older tasks" not in browser.text("nav")[0]:
            break
        browser.script("[...document.querySelectorAll('nav a')].at(-1).click()")
        wait_until("another page", lambda: browser.find("nav a") != links)
    assert seen == [f"note {i}" for i in range(44, -1, -1)]
    browser.script("document.querySelector('nav a').click()")
    wait_until("the newest", lambda: "note 44" in browser.text("ol")[0])


def version_shown(browser):
    return browser.script("return document.querySelector('#panel tbody td').textContent")


def test_the_panel_follows_a_rotation_by_itself(stand, browser):
    """User, version and certificate change where they stand; the reader's focus and text stay."""
    open_page(browser, stand)
    before = version_shown(browser)
    user, serial = browser.text("#db-user")[0], browser.text("#serial")[0]
    assert before == str(stand.agent.versions()["db"])
    browser.script("document.getElementById('panel').focus()")
    browser.type("#text", "half a thought")
    browser.script("document.getElementById('panel').focus()")
    stand.agent.ask("POST", "/agent/v1/rotate")
    wait_until("the new version on the page", lambda: version_shown(browser) != before)
    wait_until("the new serial number", lambda: browser.text("#serial")[0] != serial)
    assert browser.text("#db-user")[0] != user
    assert focused(browser) == "panel"
    assert browser.script("return document.getElementById('text').value") == "half a thought"
    assert "Just changed" in browser.text("#news")[0]
    assert browser.text("#serial")[0] == stand.secret("tls")["data"]["serial_number"]
    stand.app.stop()
    wait_until("its word that nobody answers", lambda: "does not answer" in browser.text("#news")[0])


def outside_first_screen(browser, *selectors):
    """Return the selectors whose element is not wholly visible without scrolling."""
    return [selector for selector in selectors if not browser.script(f"""
        const box = document.querySelector("{selector}").getBoundingClientRect(), screen = visualViewport;
        return scrollY === 0 && screen.scale === 1 && box.height > 0 && box.top >= 0 && box.left >= 0 &&
               box.bottom <= screen.height && box.right <= screen.width""")]


def test_user_and_certificate_are_on_the_first_screen(stand, browser):
    """The page is full, and the rotation brings a user name of 128 characters, which is the longest that MariaDB allows."""
    def check(name, *more):
        for size in (DESKTOP, PHONE):
            browser.resize(*size, mobile=size == PHONE)
            if folder := os.environ.get("FIRST_SCREENS"):
                browser.screenshot(os.path.join(folder, f"{name}-{size[0]}.png"), whole=False)
            assert outside_first_screen(browser, "#db-user", "#serial", "dl time", *more) == []
        assert browser.text("#db-user, #serial") == [stand.secret("db")["data"]["username"],
                                                     stand.secret("tls")["data"]["serial_number"]]

    for i in range(21):
        stand.app.add(NOTES[i % len(NOTES)])
    open_page(browser, stand)
    assert len(browser.find("ol li")) == 20
    check("before", "#text", "button")

    before, length = browser.text("#db-user, #serial"), 128 if stand.mariadb.kind == "mariadb" else 32
    stand.vault.write(f"{stand.names.database_mount}/config/notes", {"username_template": f"{{{{random {length}}}}}"})
    stand.agent.ask("POST", "/agent/v1/rotate")
    wait_until("a new user and certificate on the page", lambda: not set(browser.text("#db-user, #serial")) & set(before))
    assert len(browser.text("#db-user")[0]) == length
    check("after", "#news", "#text")

    browser.script("document.getElementById('text').required = false; document.querySelector('form').submit()")
    wait_until("the form's error", lambda: browser.find("#fault"))
    check("error", "#fault")


def test_times_are_relative_and_exact_and_stay_fresh(stand, browser):
    stand.app.add("now")
    open_page(browser, stand)
    exact = browser.text("ol .exact")[0]
    assert exact.endswith(" UTC")
    shown = browser.text("ol time")[0]
    wait_until("the time to move on", lambda: browser.text("ol time")[0] != shown)
    assert browser.text("ol time")[0].endswith(" seconds ago")
    assert browser.text("ol .exact")[0] == exact


def test_script_counts_an_expiry_down_but_forgives_a_slow_clock(stand, browser):
    stand.app.add("now")
    open_page(browser, stand)
    browser.script("""
        Date.now = () => Date.parse("2020-01-01T00:00:00Z");
        document.querySelector("dl").dataset.now = Date.parse("2030-01-01T00:00:00Z");
        document.querySelectorAll("time").forEach(time => time.dateTime = "2030-01-01T00:00:03Z");
        const credentials = document.querySelector("table").outerHTML + document.querySelector("dl").outerHTML;
        window.fetch = async () => new Response(credentials)""")
    wait_until("the certificate's countdown", lambda: browser.text("dl time") == ["in 3 seconds"])
    assert browser.text("#panel time")[0] == "in 3 seconds"
    assert browser.text("ol time") == ["just now"]


def test_right_to_left_note_starts_at_the_right(stand, browser):
    hebrew = "לקנות חלב!"
    stand.app.add(hebrew)
    stand.app.add("Buy milk!")
    open_page(browser, stand)
    assert browser.script("""return [...document.querySelectorAll("ol .text")].map(note => {
        const first = new Range(), box = note.getBoundingClientRect();
        first.setStart(note.firstChild, 0);
        first.setEnd(note.firstChild, 1);
        return first.getBoundingClientRect().left > box.left + box.width / 2 ? "right" : "left"})""") == ["left", "right"]
    browser.type("#text", hebrew)
    assert browser.script("return getComputedStyle(document.getElementById('text')).direction") == "rtl"


def test_introduction_claims_only_what_the_agent_replaces(stand, browser):
    def is_ready():
        with contextlib.suppress(ConnectionError):
            return stand.app.ask("GET", "/readyz").status == 200

    def introduction(*words):
        stand.app.stop()
        app = stand.app.start(ready=False, words=words)
        app.process.wait_for("notesd to be ready", is_ready)
        open_page(browser, stand)
        return browser.text("header p")[0]

    text = introduction()
    assert "Leasekeeper's agent keeps replacing this app's database user and certificate" in text
    assert "Vault" in text and "No request fails" in text
    assert browser.text("#in-use dd")[-1] == "connected, so new credentials can reach this app"

    stand.app.listen_words = lambda: ["--listen", f"http://127.0.0.1:{stand.app.port}"]
    assert "keeps replacing this app's database user with" in introduction()
    assert "certificate" not in browser.text("body")[0].lower()

    fixed = {key: stand.secret("db")["data"][key] for key in ("username", "password")}
    provision.write_dbinfo(stand.vault, stand.names, {**stand.dbinfo(), **fixed})
    stand.agent.config.secrets = f'secret "fixed" {{\n path = "{stand.names.kv1_path}"\n allow {{ user = "{stand.ids.app}" }}\n}}'
    stand.agent.write_config()
    stand.agent.process.send(signal.SIGHUP)
    assert introduction("--db-secret", "fixed").startswith("Leasekeeper's agent brings this app its credentials from Vault.")
    assert browser.text("#db-user") == [fixed["username"]]


def test_with_scripts_off_all_of_it_works(stand, browser):
    browser.allow_scripts(False)
    open_page(browser, stand)
    browser.type("#text", "without a script")
    browser.click("button")
    wait_until("the note", lambda: browser.find("ol .text"))
    assert browser.text("ol .text") == ["without a script"]
    assert browser.text("ol time")[0] in ("just now", *(f"{i} seconds ago" for i in range(5, 30)))
    assert browser.text("#db-user")[0] == stand.secret("db")["data"]["username"]


def test_nothing_of_it_breaks_its_own_policy(stand, browser):
    """No violation of the Content-Security-Policy and no error on the browser's console."""
    stand.app.add("a note")
    browser.open("about:blank")  # the page of the test before still asks a service that is gone
    browser.severe_log()  # what the tests before provoked
    open_page(browser, stand)
    browser.script("document.addEventListener('securitypolicyviolation', e => (window.bad = window.bad || []).push(e.blockedURI))")
    shown = browser.text("ol time")[0]
    wait_until("the script at work", lambda: browser.text("ol time")[0] != shown)
    assert browser.script("return window.bad || []") == []
    assert browser.severe_log() == []
