"""browser - the page in a real Chromium.  Needs chromium and chromium-driver."""

import contextlib
import re
import shutil

import pytest
from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from support import has, until

needs_browser = pytest.mark.skipif(not shutil.which("chromedriver"), reason="needs chromium-driver")

EVIL = "<img src=x onerror=document.title='evil'>&amp; ä 5 %.txt"
ROLES = ("button", "link", "textbox", "table", "image", "meter", "progressbar", "checkbox", "radio", "searchbox", "dialog")
ACT = "dialog [value=act]"


@contextlib.contextmanager
def browser(site, host="127.0.0.1"):
    """A tab with the page.  In the end nothing came from elsewhere, and the browser complained of nothing."""
    options = webdriver.ChromeOptions()
    url = site.url.replace("127.0.0.1", host)
    for word in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--ignore-certificate-errors",
                 "--host-resolver-rules=MAP elsewhere.example 127.0.0.1", "--user-data-dir=" + site.path("browser")):
        options.add_argument(word)
    options.add_experimental_option("prefs", {"download.default_directory": site.path("downloads")})
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    tab = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
    try:
        tab.get(url)
        yield tab
        assert [line["message"] for line in tab.get_log("browser") if not re.search(" (40[13]|412) ", line["message"])] == []
        loaded = tab.execute_script("return performance.getEntriesByType('resource').map(entry => entry.name)")
        assert [name for name in loaded if not name.startswith((url, "blob:" + url))] == []
    finally:
        tab.quit()


def text(tab, css="body"):
    """The text of an element; empty if the element is hidden. The page may replace elements at any time."""
    return tab.execute_script("const found = document.querySelector(arguments[0]); return found?.checkVisibility() ? found.innerText : ''", css)


def shows(tab, css, *parts):
    until(lambda: all(part in text(tab, css) for part in parts), "%s in %r" % (parts, text(tab, css)))


def click(tab, css):
    until(lambda: tab.execute_script(
        "const found = document.querySelector(arguments[0]); found?.click(); return Boolean(found)", css), css)


def names(tab):
    """Check that every control, table and image has a name for a screen reader."""
    nodes = tab.execute_cdp_cmd("Accessibility.getFullAXTree", {})["nodes"]
    found = [(node["role"]["value"], node.get("name", {}).get("value")) for node in nodes if not node["ignored"]]
    assert [row for row in found if row[0] in ROLES and not row[1]] == []
    has([role for role, name in found], "heading", *(("dialog", "alert") if text(tab, "dialog") else ("main", "status")))


def press(tab, keys):
    tab.switch_to.active_element.send_keys(keys)


def lists(tab, *wanted):
    script = "return [...document.querySelectorAll('#file-rows .icon + *')].map(name => name.textContent)"
    until(lambda: tuple(tab.execute_script(script)) == wanted, str(wanted))
