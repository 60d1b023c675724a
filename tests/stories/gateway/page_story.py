#!/usr/bin/python3
"""The page for people, in a real browser.  Needs chromium, chromium-driver and python3-selenium."""

import contextlib
import os
import re
import shutil
import signal
import sys

try:
    from selenium import webdriver
    from selenium.webdriver.chrome.service import Service
    from selenium.webdriver.common.by import By
except ImportError:
    webdriver = None

import paths  # noqa: F401
from buckets_story import with_s3
from health_support import verdict
from http_support import addresses, ask, found_at, serve
from monitoring_story import metrics
from support import backup, content_of, flaky, has, main, same, tree, until

EVIL = "<img src=x onerror=document.title='evil'>&amp; ä 5 %.txt"
ROLES = ("button", "link", "textbox", "table", "image", "meter", "progressbar", "checkbox", "radio", "searchbox", "dialog")
ACT = "dialog [value=act]"


@contextlib.contextmanager
def browser(place, host="127.0.0.1"):
    """A tab with the page.  In the end nothing came from elsewhere, and the browser complained of nothing."""
    options = webdriver.ChromeOptions()
    url = place.url.replace("127.0.0.1", host)
    for word in ("--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
                 "--host-resolver-rules=MAP elsewhere.example 127.0.0.1", "--user-data-dir=" + place.path("browser")):
        options.add_argument(word)
    options.add_experimental_option("prefs", {"download.default_directory": place.path("downloads")})
    options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
    tab = webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)
    try:
        tab.get(url)
        yield tab
        same([line["message"] for line in tab.get_log("browser") if not re.search(" (40[13]|412) ", line["message"])], [])
        loaded = tab.execute_script("return performance.getEntriesByType('resource').map(entry => entry.name)")
        same([name for name in loaded if not name.startswith((url, "blob:" + url))], [])
    finally:
        tab.quit()


def text(tab, css="body"):
    """Empty if it is not shown; the page may replace it at any time."""
    return tab.execute_script("const found = document.querySelector(arguments[0]); return found?.checkVisibility() ? found.innerText : ''", css)


def shows(tab, css, *parts):
    until(lambda: all(part in text(tab, css) for part in parts), "%s in %r" % (parts, text(tab, css)))


def click(tab, css):
    until(lambda: tab.execute_script(
        "const found = document.querySelector(arguments[0]); found?.click(); return Boolean(found)", css), css)


def names(tab):
    """Whatever can be used or seen has a name for a screen reader."""
    nodes = tab.execute_cdp_cmd("Accessibility.getFullAXTree", {})["nodes"]
    found = [(node["role"]["value"], node.get("name", {}).get("value")) for node in nodes if not node["ignored"]]
    same([row for row in found if row[0] in ROLES and not row[1]], [])
    has([role for role, name in found], "heading", *(("dialog", "alert") if text(tab, "dialog") else ("main", "status")))


def agrees(place, tab, word):
    """The page has the verdict of the command.  Returns the colour."""
    shows(tab, "#check", word)
    same(place.run("sync", "status", "--check").stdout.decode().split(":")[0], word)
    script = "return [...document.querySelectorAll('#hand li')].map(item => item.dataset.code)"
    until(lambda: tab.execute_script(script) == [item["code"] for item in verdict(place)["items"]], "the page has the command's list")
    return tab.find_element(By.CLASS_NAME, "verdict").value_of_css_property("background-color")


def press(tab, keys):
    tab.switch_to.active_element.send_keys(keys)


def lists(tab, *wanted):
    script = "return [...document.querySelectorAll('#file-rows .icon + *')].map(name => name.textContent)"
    until(lambda: tuple(tab.execute_script(script)) == wanted, str(wanted))


def operates(place):
    serve(place, items=[backup(name, place.path(name)) for name in ("usb", "nas")])
    place.write("viking://resources/" + EVIL, "12345", "--wait")
    with browser(place) as tab:
        shows(tab, "h1", "Everything is everywhere")
        shows(tab, "#primary", place.path("data/viking"), "Files\n1\n", "5 B", "Free space", "not yet")
        colours = {agrees(place, tab, "OK")}
        tab.find_element(By.NAME, "usb").send_keys(" ")
        shows(tab, "h1", "usb is paused")
        colours.add(agrees(place, tab, "OK"))
        press(tab, " ")  # the button has kept the focus
        shows(tab, "h1", "Everything is everywhere")
        os.remove(place.path("nas/default/resources", EVIL))
        for css in ("#scan", "[value=full]", ACT):
            click(tab, css)
        shows(tab, "#hand", "nas:", "missing: viking://resources/" + EVIL)
        shows(tab, "#backup-rows", "just now")
        same(len(colours | {agrees(place, tab, "NOT WELL")}), 3)
        tab.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 360, "height": 700, "deviceScaleFactor": 1, "mobile": False})
        same(*tab.execute_script("return [document.documentElement.scrollWidth, document.documentElement.clientWidth]"))


def away(place):
    serve(place, items=[backup("usb", place.path("usb"), away_days=3)])
    place.in_sync()
    with browser(place) as tab:
        click(tab, "[value=pause]")
        shows(tab, "h1", "usb is away")
        agrees(place, tab, "OK")
        click(tab, "[value=resume]")
        shows(tab, "h1", "Everything is everywhere")


def arranges(place):
    serve(place)
    place.write("viking://resources/a", "1")
    place.write("viking://resources/b", "22")
    with browser(place) as tab:
        lists(tab, "a", "b")
        click(tab, "#new-folder")
        press(tab, "what? #1\n")
        lists(tab, "what? #1", "a", "b")
        click(tab, "[aria-label='Rename: a']")
        press(tab, "b\n")
        shows(tab, "dialog", "b already exists")
        names(tab)
        press(tab, "[Ä]*\n")
        lists(tab, "what? #1", "b", "b[Ä]*")
        for wanted in (("b", "b[Ä]*"), ("b[Ä]*", "b")):
            click(tab, "#by-size")
            lists(tab, "what? #1", *wanted)
        for word, answer in (("Share", "knarr access add"), ("Versions", "keep_days")):
            click(tab, "[aria-label='%s: b']" % word)
            shows(tab, "dialog[open]", answer)
            click(tab, "[open] [value=cancel]")
        place.write("viking://resources/deep/[ä]*.txt", "333")
        tab.find_element(By.ID, "sought").send_keys("[ä]*\n")
        lists(tab, "b[Ä]*", "[ä]*.txt")
        for css in ("#all", "#remove", ACT):
            click(tab, css)
        shows(tab, "#files-note", "0 names")
        same(sorted(os.listdir(place.path("data/viking/default/resources"))), ["b", "deep", "what? #1"])


def restores(place):
    uri = "viking://resources/" + EVIL
    serve(place, server={"root_api_key": "a root key"}, items=[backup("usb", place.path("usb"), keep_days=7)])
    for content in ("old", "newer"):
        place.write(uri, content, "--wait")
    place.knarr("rm", uri, "--wait")
    with browser(place) as tab:
        shows(tab, "h1", "This server needs a key")
        press(tab, place.knarr("key", "ann", name="knarr-gateway"))
        shows(tab, "#backups", "7 days")
        same((text(tab, "#scan"), text(tab, "#backup-rows button")), ("", ""))
        click(tab, "#deleted")
        for choice, size in ((":checked", "5 B"), ("label:last-of-type input", "3 B")):
            click(tab, "[aria-label^=Versions]")
            shows(tab, "dialog", EVIL, "Deleted on")
            names(tab)
            click(tab, "dialog " + choice)
            click(tab, ACT)
            shows(tab, "#file-rows", size)
            place.in_sync()
        click(tab, "[aria-label^=Share]")
        click(tab, ACT)
        shows(tab, "dialog", "The link ends", "only on this machine")
        same(ask(place, "GET", tab.switch_to.active_element.get_attribute("value")).body, b"old")


def down(place):
    control = place.say("control", "")
    serve(place, items=[backup("usb", place.path("usb")), flaky("nas", place.path("nas"), control)])
    place.write("viking://resources/a.txt", "a")
    place.in_sync()
    with browser(place) as tab:
        shows(tab, "h1", "Everything is everywhere")
        place.say("control", "put fail refused invalid_path path=10:30")
        place.write("viking://resources/report 10:30", "a")
        shows(tab, "h1", "nas is stalled")
        shows(tab, "#hand", "viking://resources/report 10:30: ", "knarr sync retry")
        place.say("control", "")
        click(tab, "#retry")
        shows(tab, "h1", "Everything is everywhere")
        place.say("control", "all down")
        place.write("viking://resources/b.txt", "12345")
        shows(tab, "h1", "nas is down")
        shows(tab, "#detail", "was told to fail")
        shows(tab, "#hand", "nas is down", "Try again")
        shows(tab, "#backup-rows tr:nth-child(2)", "nas", "down", "5 B")
        until(lambda: re.search("At most .* behind", text(tab, "#hour-text")), "the chart has the lag")
        has(text(tab, "#hour-begin"), "min ago")
        shows(tab, "#backup-rows tr:nth-child(1)", "usb", "idle", "iB", place.path("usb"), "now")
        names(tab)
        place.say("control", "")
        click(tab, "#retry")
        shows(tab, "h1", "Everything is everywhere")
        assert "Problem:" not in text(tab, "#hand")


def no_comfort(place):
    control = place.say("control", "")
    cache = {"name": "cache", "backend": "memory"}
    items = [flaky(name, place.path(name), control) for name in ("usb", "nas")]
    serve(place, items=items + [cache])
    with browser(place) as tab:
        shows(tab, "#detail", "Both backups have every change")
        place.knarr("sync", "pause", "usb")
        shows(tab, "h1", "usb is paused")
        place.knarr("sync", "resume", "usb")
        place.say("control", "all down")
        place.write("viking://resources/a.txt", "a")
        shows(tab, "h1", "2 problems")
        shows(tab, "#hand", "usb is down", "nas is down")


def with_rules(place):
    serve(place, items=[backup("usb", place.path("usb"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["txt"]}])])
    with browser(place) as tab:
        shows(tab, "#detail", "The backup has every change, except for files that rules exclude or redirect")


def files(place):
    """Names are text, whatever they look like."""
    os.makedirs(place.path("downloads"))
    with open(place.path(EVIL), "wb") as file:
        file.write(os.urandom(3000000))
    serve(place)
    with browser(place) as tab:
        shows(tab, "#files-note", "This folder is empty")
        tab.find_element(By.ID, "upload-files").send_keys(place.path(EVIL))
        shows(tab, "#file-rows", EVIL, "2.9 MiB")
        same(place.on_primary(), [EVIL])
        names(tab)
        click(tab, "#file-rows a")
        until(lambda: content_of(place.path(EVIL)) in tree(place.path("downloads")).values(), "the download")
        click(tab, "[aria-label^=Delete]")
        shows(tab, "dialog", "Delete " + EVIL)
        click(tab, ACT)
        shows(tab, "#files-note", "This folder is empty")
        same(place.on_primary(), [])
        until(lambda: tab.title == "Everything is everywhere · knarr", "the title has the next status")


def buckets(place):
    serve(place)
    with_s3(place, public_url="https://s3.example.com", buckets={"docs": "viking://resources"})
    same(place.stop(), 0)
    told = len(addresses(place))
    place.start()
    until(lambda: len(addresses(place)) > told, "the gateway is ready")
    found_at(place)
    place.write("s3://pics/a.jpg", "a")
    with browser(place) as tab:
        shows(tab, "#buckets", "https://s3.example.com", "stands for viking://resources", "s3://pics")
        click(tab, "#bucket-rows tr:nth-child(2) a")
        shows(tab, "#files", "Buckets", "pics", "a.jpg")
        names(tab)


def key(place):
    serve(place, server={"root_api_key": "a root key"})
    mine = place.knarr("key", "ann", name="knarr-gateway").strip()
    place.write("viking://resources/a.txt", "a")
    with browser(place) as tab:
        shows(tab, "h1", "This server needs a key")
        same((text(tab, "#backups"), text(tab, "#files")), ("", ""))
        for word, answer in (("wrong", "This key does not fit"), (mine, "Everything is everywhere")):
            tab.find_element(By.ID, "key-text").send_keys(word + "\n")
            shows(tab, "h1", answer)
        shows(tab, "#file-rows", "a.txt")
        same(tab.execute_script("return [localStorage.length, document.cookie]"), [0, ""])
        click(tab, "#forget")
        shows(tab, "h1", "This server needs a key")


def refused(place):
    """A key would not help, so the page says what does."""
    serve(place)
    with browser(place, host="elsewhere.example") as tab:
        shows(tab, "h1", "This server is not open to you")
        shows(tab, "#detail", "elsewhere.example")
        same((text(tab, "#key"), text(tab, "#files")), ("", ""))


def hangs(place):
    serve(place)
    with browser(place) as tab:
        shows(tab, "h1", "Everything is everywhere")
        place.servers[-1].send_signal(signal.SIGSTOP)
        try:
            shows(tab, "h1", "The server does not answer")
            told = metrics(place)
            same((told["openviking_service_readiness"], [name for name in told if name.startswith("knarr_backup")]), (0, []))
        finally:
            place.servers[-1].send_signal(signal.SIGCONT)
        shows(tab, "h1", "Everything is everywhere")


def replaces(place):
    with open(place.path("a.txt"), "w") as file:
        file.write("the new text")
    serve(place)
    place.write("viking://resources/a.txt", "old")
    with browser(place) as tab:
        shows(tab, "#file-rows", "a.txt")
        for choice, word, content in (("cancel", "a.txt is unchanged", "old"), ("act", "a.txt is uploaded", "the new text")):
            tab.find_element(By.ID, "upload-files").send_keys(place.path("a.txt"))
            shows(tab, "dialog", "Replace a.txt?")
            click(tab, "dialog [value=%s]" % choice)
            until(lambda: not tab.find_elements(By.CSS_SELECTOR, "#transfers li"), word)
            same(place.knarr("read", "viking://resources/a.txt"), content)


stories = [
    ("the page pauses, resumes and scans, and has the command's verdict", operates),
    ("a disk that may be away is no danger", away),
    ("files are renamed, sorted, found and selected", arranges),
    ("a deleted file comes back, and is shared", restores),
    ("the page says when no backup is complete", no_comfort),
    ("the page does not hide that rules keep files from a backup", with_rules),
    ("the page shows a backup that is down, and when it is back", down),
    ("files are uploaded, downloaded and deleted", files),
    ("the page shows the buckets and their files", buckets),
    ("a key opens the page in one tab", key),
    ("the page says why it is closed", refused),
    ("page and metrics say that the server does not answer", hangs),
    ("an upload asks before it replaces a file", replaces),
]

if __name__ == "__main__":
    if not webdriver or not shutil.which("chromedriver"):
        print("left out: python3-selenium and chromium-driver are not installed")
        sys.exit(77)
    main(stories)
