"""The page on the day of an accident, if the folder is untidy.  Needs chromium and chromium-driver."""

import os
import subprocess
import time

from selenium.webdriver.common.by import By

from support import backup, content_of, same
from support.browser import browser, click, lists, needs_browser, press, shows, text
from support.gateway import serve, user_key
from support.page import R, ROOT, get

pytestmark = needs_browser


def sign_in_at(tab, address, key):
    tab.execute_script("location.hash = arguments[0]", address)
    shows(tab, "h1", "This server needs a key")
    press(tab, key + "\n")


def watch(site, name):
    os.mkdir(site.path(name))
    for number in range(30):
        site.steer(f"{name}/{number}", f"letter {number}")
    serve(site, items=[backup("usb", site.path("usb"), keep_days=7)], server={"root_api_key": ROOT},
          knarr={"folders": [{"path": site.path(name), "uri": R + "letters"}]})
    site.knarr("wait")


def test_the_undo_names_the_files_that_it_cannot_bring_back(site):
    no_logs = [{"type": "FileExtensionPolicy", "extensions": ["log"]}]
    serve(site, items=[backup("usb", site.path("usb"), keep_days=7, excludes=no_logs)])
    for name in ("thesis", "gone.log", "changed.log", "same.log"):
        site.write(R + "d/" + name, "old", "--wait")
    before = str(time.time_ns())
    site.knarr("rm", "d/thesis", "d/gone.log", "--wait")
    for name in ("thesis/note", "changed.log"):
        site.write(R + "d/" + name, "newer", "--wait")
    same([(entry["action"], entry["uri"].removeprefix(R + "d/")) for entry in get(site, "fs/undo", uri=R + "d", at=before).result()["entries"]],
         [("later", "thesis/note"), ("blocked", "thesis"), ("excluded", "changed.log"), ("excluded", "gone.log")])
    with browser(site) as tab:
        tab.execute_script("location.hash = arguments[0]", f"{R}d?at={before}&undo")
        shows(tab, "#undo-plan", "1 file cannot come back until you rename", "2 files cannot come back, because")
        assert "Nothing to undo" not in text(tab, "#undo-plan")


def test_a_folders_command_comes_with_a_warning_and_keeps_its_spaces(site):
    watch(site, "two  spaces")
    before = time.time_ns()
    for number in range(25):
        site.steer(f"two  spaces/{number}", f"pay us {number}")
    site.knarr("wait")
    with browser(site) as tab:
        sign_in_at(tab, f"{R[:-1]}?at={before}", user_key(site, "boss", "--admin"))
        click(tab, "[aria-label='Restore: letters']")
        shows(tab, "#undo-plan", "25 files would be replaced", "Your own last work", "knarr restore")
        shows(tab, "#problems code", "knarr restore")
        subprocess.run(text(tab, "#problems code"), shell=True, check=True, env=site.environment(), stdout=site.log)
        same(content_of(site.path("two  spaces/3")), b"letter 3\n")


def test_a_search_of_the_past_goes_around_a_private_folder(site):
    watch(site, "letters")
    for name in ("7 up", "open/deep/7.txt", "open/other"):
        site.write(R + name, "old", "--wait")
    before = time.time_ns()
    with browser(site) as tab:
        sign_in_at(tab, f"viking://?at={before}", user_key(site, "rita", "--read-only"))
        lists(tab, "resources")
        tab.find_element(By.ID, "query").send_keys("7\n")
        lists(tab, "7 up", "7.txt")
        shows(tab, "#files-note", "2 names", "letters is private")
