"""The files and their past on the page, in a real browser.  Needs chromium and chromium-driver."""

import os
import re
import struct
import subprocess
import time
import zipfile
import zlib

from selenium.webdriver import ActionChains
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from support import backup, content_if_there, content_of, flaky, has, same, until
from support.browser import ACT, EVIL, browser, click, lists, names, needs_browser, press, shows, text
from support.gateway import serve, user_key

pytestmark = needs_browser

R, KEYS = "viking://resources/", {"root_api_key": "a root key"}
SVG = b"<svg xmlns='http://www.w3.org/2000/svg' onload=\"document.title='evil'\"/>"
ENCRYPTED = bytes(range(256)) * 4


def png(width):
    """A picture that a test knows by its width."""
    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    return (b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", struct.pack(">IIBBBBB", width, 1, 8, 0, 0, 0, 0))
            + chunk(b"IDAT", zlib.compress(bytes(width + 1))) + chunk(b"IEND", b""))


def put(site, files):
    for name, content in files.items():
        site.knarr("put", "-", R + name, "--wait", stdin=content)


def fill(directory, files):
    os.makedirs(directory, exist_ok=True)
    for name, content in files.items():
        with open(os.path.join(directory, name), "wb") as file:
            file.write(content)


def usb(site):
    return [backup("usb", site.path("usb"), keep_days=7)]


def sign_in(tab, key):
    shows(tab, "h1", "This server needs a key")
    press(tab, key + "\n")


def go(tab, address):
    tab.execute_script("location.hash = arguments[0]", address)


def holds(tab, script, wanted):
    until(lambda: tab.execute_script("return " + script) == wanted, f"{script} is {wanted!r}")


def shows_pictures(tab, *widths):
    holds(tab, "[...document.querySelectorAll('dialog img')].map(image => image.naturalWidth)", list(widths))


def close(tab):
    press(tab, Keys.ESCAPE)
    holds(tab, "document.querySelector('dialog')", None)


def tab_to(tab, words):
    """Press Tab until the focus is on a control that begins with these words."""
    script = "const one = document.activeElement; return one.matches('a, button, input') ? one.ariaLabel ?? one.innerText : ''"
    for _ in range(150):
        if tab.execute_script(script).startswith(words):
            return
        ActionChains(tab).send_keys(Keys.TAB).perform()
    raise AssertionError("the keyboard does not reach " + words)


def controls(tab):
    return tab.execute_script("return [...document.querySelectorAll('#files :is(#tools, #selection, tbody) :is(button, .button, input):not(.file)')]"
                              ".filter(one => one.checkVisibility()).map(one => one.ariaLabel ?? one.innerText)")


def requests(tab, part):
    return tab.execute_script("return performance.getEntriesByType('resource').filter(entry => entry.name.includes(arguments[0])).length", part)


def downloaded(site, name):
    until(lambda: content_if_there(site.path("downloads", name)), "the download of " + name)
    return site.path("downloads", name)


def complains_only_of(tab, pattern):
    same([line["message"] for line in tab.get_log("browser") if not re.search(pattern, line["message"])], [])


def attacked(site, **more):
    """A watched folder with 30 pictures, of which 24 are then overwritten and 2 removed.  Returns it, and a time before."""
    photos = site.path("my photos")
    fill(photos, {f"{number}.png": png(number) for number in range(1, 31)})
    serve(site, items=usb(site), knarr={"folders": [{"path": photos, "uri": R + "photos"}]}, **more)
    site.knarr("wait")
    before = time.time_ns()
    fill(photos, {f"{number}.png": ENCRYPTED for number in range(1, 25)})
    for name in ("29.png", "30.png"):
        os.remove(os.path.join(photos, name))
    site.knarr("wait")
    return photos, before


def test_the_keyboard_reaches_the_time_before_an_attack_and_its_pictures(site):
    attacked(site)
    with browser(site) as tab:
        lists(tab, "photos")
        tab_to(tab, "photos")
        press(tab, "\n")
        shows(tab, "#breadcrumbs", "photos")
        shows(tab, "#timeline", "reaches back to", "Just before 24 files were overwritten and 2 removed")
        tab_to(tab, "1.png")
        press(tab, "\n")
        shows(tab, "dialog", "1 of 28", "This is no picture")
        close(tab)
        tab_to(tab, "Just before 24")
        press(tab, "\n")
        shows(tab, "#past", "You are looking at the past")
        tab.refresh()
        lists(tab, *(f"{number}.png" for number in range(1, 31)))
        names(tab)
        tab_to(tab, "1.png")
        press(tab, "\n")
        shows_pictures(tab, 1)
        press(tab, Keys.ARROW_RIGHT)
        shows_pictures(tab, 2)
        names(tab)
        same(requests(tab, "fs/version?"), 2)
        close(tab)
        tab_to(tab, "Download this folder")
        press(tab, "\n")
        with zipfile.ZipFile(downloaded(site, "photos.zip")) as archive:
            same(sorted(archive.read(name) for name in archive.namelist() if name.endswith(".png")), sorted(png(number) for number in range(1, 31)))
        tab.find_element(By.ID, "query").send_keys("30\n")
        lists(tab, "30.png")
        tab.back()
        shows(tab, "#files-note", "watched folder")
        same(text(tab, "#past"), "")


def test_an_administrator_sees_what_the_undo_replaces_and_gets_its_command(site):
    photos, before = attacked(site, server=KEYS)
    with browser(site) as tab:
        go(tab, f"{R[:-1]}?at={before}")
        sign_in(tab, user_key(site, "root", "--admin"))
        click(tab, "[aria-label='Restore: photos']")
        shows(tab, "#undo-plan", "2 files would come back", "24 files would be replaced", "Your own last work", "knarr restore")
        names(tab)
        click(tab, "[aria-label='Versions: 3.png']")
        shows(tab, "dialog code", "knarr restore", "my photos/3.png", "--overwrite")
        shows(tab, "dialog", "This is no picture")
        shows_pictures(tab, 3)
        close(tab)
        click(tab, "[aria-label='Download: 30.png']")
        same(content_of(downloaded(site, "30.png")), png(30))
        same(requests(tab, "fs/ticket"), 1)
        subprocess.run(text(tab, "#undo-plan code"), shell=True, check=True, env=site.environment(), stdout=site.log)
        same(content_of(photos + "/3.png"), png(3))
        shows(tab, "#undo-plan", "Nothing to undo")


def test_a_read_only_key_on_a_phone_looks_and_downloads_but_has_no_other_buttons(site):
    serve(site, items=usb(site), server=KEYS)
    put(site, {"d/a.txt": b"old"})
    before = time.time_ns()
    put(site, {"d/a.txt": b"new"})
    with browser(site) as tab:
        tab.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 360, "height": 700, "deviceScaleFactor": 1, "mobile": False})
        go(tab, R + "d")
        sign_in(tab, user_key(site, "ann", "--read-only"))
        shows(tab, "#files", "a.txt", "Your key is read-only")
        same(controls(tab), ["Show deleted", "Versions: a.txt"])
        has(text(tab, "#file-rows td:nth-child(4)"), time.strftime("%Y"))
        click(tab, "[aria-label^=Versions]")
        shows(tab, "dialog .pair", "old", "new")
        same(text(tab, ACT), "")
        close(tab)
        go(tab, f"{R}d?at={before}&undo")
        shows(tab, "#undo-plan", "1 file would be replaced", "Ask an administrator")
        same(controls(tab), ["Download this folder", "Versions: a.txt", "Download: a.txt"])
        holds(tab, "[...document.querySelectorAll('#files :is(button, .button)')].filter(one => one.checkVisibility() && one.offsetHeight < 43).length", 0)
        holds(tab, "document.documentElement.scrollWidth - document.documentElement.clientWidth", 0)
        click(tab, "#zip")
        with zipfile.ZipFile(downloaded(site, "d.zip")) as archive:
            same([archive.read(name) for name in archive.namelist() if name.endswith("a.txt")], [b"old"])


def test_the_versions_of_a_renamed_file_include_those_of_its_old_names(site):
    serve(site, items=usb(site))
    put(site, {"d/draft": b"first", "d/twin": b"of twin"})
    put(site, {"d/draft": b"second!"})
    site.knarr("rm", "d/twin", "--wait")
    for old, new in ("draft", "letter"), ("letter", "final"):
        site.knarr("mv", "d/" + old, "d/" + new, "--wait")
    with browser(site) as tab:
        go(tab, R + "d")
        click(tab, "[aria-label='Versions: final']")
        shows(tab, "dialog", "named letter", "named draft", "under its old name")
        assert "twin" not in text(tab, "dialog")
        click(tab, "dialog [type=radio][value='3']")
        shows(tab, "dialog .pair", "first", "second!")
        click(tab, ACT)
        lists(tab, "draft", "final")
        same(site.knarr("cat", "d/draft"), "first")


def test_several_files_come_back_at_once_from_the_past_and_from_the_deleted(site):
    serve(site, items=usb(site))
    put(site, {"a": b"1", "b": b"2", "d/plage": b"3", "d/Plage 2": b"4"})
    second = int(time.time())
    until(lambda: time.time() > second + 1, "the next second")
    put(site, {"a": b"oops"})
    site.knarr("rm", "-r", "b", "d", "--wait")
    with browser(site) as tab:
        lists(tab, "a")
        click(tab, "#deleted")
        tab.find_element(By.ID, "query").send_keys("plage\n")
        lists(tab, "plage", "Plage 2")
        for css in ("#all", "#restore", ACT):
            click(tab, css)
        shows(tab, "#toast", "Restored 2 items")
        same([site.knarr("read", name) for name in ("d/plage", "d/Plage 2")], ["3", "4"])
        click(tab, "#choose-time")
        names(tab)
        tab.execute_script("const field = document.querySelector('[name=when]'); field.value = arguments[0]",
                           time.strftime("%Y-%m-%dT%H:%M:%S", time.localtime(second)))
        click(tab, ACT)
        shows(tab, "#past", "You are looking at the past")
        for css in ("[aria-label='Select a']", "[aria-label='Select b']", "#restore", ACT):
            click(tab, css)
        holds(tab, "document.querySelector('dialog')", None)
        same([site.knarr("read", name) for name in "ab"], ["1", "2"])
        go(tab, R[:-1] + "?at=1500000000000000000")
        shows(tab, "#nearest", "Go to")
        same(text(tab, "#file-table"), "")
        complains_only_of(tab, "fs/past.* 404 ")


def test_only_raster_images_and_plain_text_are_shown_and_names_stay_whole(site):
    serve(site)
    put(site, {"1.svg": SVG, "2.png": SVG, "3 no ending": png(7), "4.png": png(7)[:20], "5.log": "ä".encode() * 200000, "6.bin": ENCRYPTED,
               "7%2523%5C.txt": EVIL.encode()})
    with browser(site) as tab:
        click(tab, "#file-rows .file")
        for parts in (("onload",), ("This is no picture", "onload"), (), ("may be damaged",), ("ää", "the first 256.0 KiB"), ("neither",), (EVIL,)):
            shows(tab, ".preview", *parts)
            shows_pictures(tab, *(() if parts else (7,)))
            holds(tab, "document.querySelectorAll('dialog :is(svg, iframe, object)').length", 0)
            press(tab, Keys.ARROW_RIGHT)
        click(tab, "dialog .choice :last-child")
        same(content_of(downloaded(site, "7%23_.txt")), EVIL.encode())  # Chromium replaces a backslash
        close(tab)
        click(tab, "#new-folder")
        press(tab, "  \n")
        shows(tab, "dialog", "only spaces")


def test_the_page_promises_no_version_and_counts_no_deleted_files_that_it_cannot_see(site):
    control = site.steer("control", "")
    serve(site, items=[{**flaky("usb", site.path("usb"), control), "keep_days": 7}])
    put(site, {"gone": b"1", "kept": b"2"})
    site.knarr("rm", "gone", "--wait")
    with browser(site) as tab:
        click(tab, "[aria-label='Delete: kept']")
        shows(tab, "dialog", "as versions for 7 days")
        close(tab)
        site.steer("control", "all down")
        site.write(R + "thesis", "3")
        click(tab, "[aria-label='Delete: thesis']")
        shows(tab, "dialog", "lost for good")
        assert "7 days" not in text(tab, "dialog")
        close(tab)
        click(tab, "#deleted")
        shows(tab, "#files-problem", "Backup 'usb' was not seen")
        assert "0 deleted" not in text(tab, "#files")
        site.steer("control", "")
        shows(tab, "#files-note", "1 deleted item")
        same(text(tab, "#files-problem"), "")
        complains_only_of(tab, " 503 ")


def test_a_long_list_is_sorted_whole_and_refreshes_without_losing_its_place(site):
    fill(site.path("many"), {f"{number}.txt": b"" for number in range(1, 1102)})
    serve(site)
    site.knarr("put", "-r", site.path("many"), R + "many")
    site.write(R + "many/zz", "the newest and largest")
    with browser(site) as tab:
        go(tab, R + "many")
        shows(tab, "#more", "200 of 1,102")
        click(tab, "#by-size")
        shows(tab, "#file-rows tr", "zz")
        tab.execute_script("document.getElementById('more').scrollIntoView()")
        shows(tab, "#more", "400 of 1,102")
        tab.find_element(By.CSS_SELECTOR, "[aria-label='Select 300.txt']").send_keys(" ")
        place = "[document.activeElement.ariaLabel, document.activeElement.checked, Math.round(document.activeElement.getBoundingClientRect().top / 5)]"
        before = tab.execute_script("return " + place)
        site.write(R + "many/new", "comes second")
        shows(tab, "#more", "400 of 1,103")
        same(tab.execute_script("return " + place), before)

        listings, polls = requests(tab, "fs/ls"), requests(tab, "fs/changes")
        until(lambda: requests(tab, "fs/changes") >= polls + 3, "three polls")
        assert requests(tab, "fs/ls") <= listings + 1

        tab.execute_cdp_cmd("Network.enable", {})
        tab.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/api/v1/fs/*"]})
        shows(tab, "#files-problem", "The server does not answer")
        click(tab, "[aria-label='Versions: zz']")
        shows(tab, "#toast", "The server does not answer")
        tab.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})
        holds(tab, "document.getElementById('files-problem').textContent", "")
        same(text(tab, "#remove"), "Delete 1 item")
