"""The page's headline and its uploads, in a real browser.  Needs chromium and chromium-driver."""

import os
import signal

from selenium.webdriver.common.by import By

from support import backup, has, same, tree, until
from support.browser import ACT, browser, click, names, needs_browser, press, shows, text
from support.gateway import gateway_of, serve, user_key
from support.page import R, ROOT, get

pytestmark = needs_browser

ASKS_FIRST = "return !dispatchEvent(new Event('beforeunload', {cancelable: true}))"


def test_a_server_that_hangs_is_not_green(site):
    serve(site)
    with browser(site) as tab:
        for stopped in ([gateway_of(site)], [site.servers[-1].pid, gateway_of(site)]):
            shows(tab, "h1", "Everything is everywhere")
            for pid in stopped:
                os.kill(pid, signal.SIGSTOP)
            try:
                shows(tab, "h1", "The server does not answer")
                shows(tab, "#backups.stale", "when the server last answered")
            finally:
                for pid in stopped:
                    os.kill(pid, signal.SIGCONT)
        shows(tab, "h1", "Everything is everywhere")
        tab.get_log("browser")  # requests that were under way may have ended with 503


def test_an_alarm_says_what_happened_and_leads_an_administrator_to_the_undo(site):
    folder = site.path("letters")
    os.mkdir(folder)
    for number in range(30):
        site.steer("letters/%d" % number, "letter %d" % number)
    serve(site, server={"root_api_key": ROOT}, items=[backup("usb", site.path("usb"), keep_days=7)],
          knarr={"folders": [{"path": folder, "uri": R + "letters"}]})
    ann, boss = user_key(site, "ann"), site.knarr("access", "add", "boss", "--admin").strip()
    site.knarr("wait")
    for number in range(30):
        site.steer("letters/%d" % number, "pay %d" % number)
    site.knarr("wait")
    with browser(site) as tab:
        tab.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 360, "height": 700, "deviceScaleFactor": 1, "mobile": False})
        shows(tab, "h1", "This server needs a key")
        press(tab, "“%s”\n" % ann)
        shows(tab, "h1", "This key is not valid")
        press(tab, ann + "\n")
        shows(tab, "h1", "Many files were removed or overwritten")
        shows(tab, "#problems", "ask the server's administrator")
        assert [word for word in ("DIRECTORY", folder, "Pause", "before the loss") if word in text(tab)] == []
        click(tab, "#forget")
        shows(tab, "h1", "This server needs a key")
        press(tab, boss + "\n")
        shows(tab, "h1", "overwritten in “letters”")
        shows(tab, "#problems code", "knarr restore %s --at 2" % folder)
        shows(tab, "#files", "letters")
        same(*tab.execute_script("return [document.documentElement.scrollWidth, document.documentElement.clientWidth]"))
        tab.find_element(By.ID, "to-files").click()
        assert tab.execute_script("return document.getElementById('breadcrumbs').getBoundingClientRect().bottom < innerHeight")
        click(tab, "#undo a")
        has(tab.current_url, "letters?at=%s&undo" % get(site, "observer/backups", boss).result()["health"]["items"][0]["undo_ns"])
        click(tab, "[value=pause]")
        shows(tab, "#toast", "Backup 'usb' is paused")
        site.knarr("access", "revoke", "boss")
        shows(tab, "h1", "This key is not valid")
        assert folder not in text(tab)


def drop(tab, *paths):
    tab.execute_script("document.getElementById('breadcrumbs').scrollIntoView({block: 'center'})")
    box = tab.execute_script("return document.getElementById('breadcrumbs').getBoundingClientRect()")
    for kind in ("dragEnter", "dragOver", "drop"):
        tab.execute_cdp_cmd("Input.dispatchDragEvent", {"type": kind, "x": box["x"] + 5, "y": box["y"] + 5,
                                                        "data": {"items": [], "files": list(paths), "dragOperationsMask": 1}})


def test_no_upload_is_lost_in_silence(site):
    for name in ("trip/empty", "trip/day #1"):
        os.makedirs(site.path(name))
    for name in ("n1", "n2", "n3", *("trip/day #1/%d" % number for number in range(120))):
        site.steer(name, name)
    serve(site)
    with browser(site) as tab:
        shows(tab, "#files-note", "empty")
        assert not tab.execute_script(ASKS_FIRST)
        tab.execute_cdp_cmd("Network.enable", {})
        tab.execute_cdp_cmd("Network.setBlockedURLs", {"urls": ["*/n2"]})
        tab.find_element(By.ID, "upload-files").send_keys("\n".join(map(site.path, ("n1", "n2", "n3"))))
        shows(tab, "#uploads", "2 uploaded, 1 failed", "n2 was not uploaded: the connection was lost")
        assert tab.execute_script(ASKS_FIRST)
        names(tab)
        tab.execute_cdp_cmd("Network.setBlockedURLs", {"urls": []})
        click(tab, "#upload-retry")
        shows(tab, "#toast", "n2 is uploaded")
        same((sorted(site.on_primary()), tab.execute_script(ASKS_FIRST)), (["n1", "n2", "n3"], False))

        drop(tab, site.path("trip"))
        shows(tab, "#toast", "120 files are uploaded")
        same(tree(site.path("data/viking/default/resources/trip")), tree(site.path("trip")))
        drop(tab, site.path("trip"))
        shows(tab, "dialog", "Replace trip/day #1/")
        shows(tab, "#uploads", "waiting", "Waiting: trip/day #1/", "more")
        assert tab.execute_script(ASKS_FIRST)
        click(tab, "dialog [name=all]")
        click(tab, "dialog [value=cancel]")
        shows(tab, "#toast", "120 files are unchanged")

        tab.execute_script("""const input = document.getElementById('upload-files'), chosen = new DataTransfer();
            for (const name of ['ä'.repeat(130) + '.txt', 'trip']) chosen.items.add(new File(['x'], name));
            input.files = chosen.files;
            input.dispatchEvent(new Event('change'));""")
        click(tab, ACT)
        shows(tab, "#uploads", "1 uploaded, 1 failed", "trip was not uploaded")
        (stored,) = [name for name in os.listdir(site.path("data/viking/default/resources")) if name.startswith("ä")]
        shows(tab, "#uploads", "is too long. It was stored as " + stored)
        click(tab, "#upload-clear")
        until(lambda: text(tab, "#uploads") == "", "the list is gone")
        tab.get_log("browser")  # has the refused requests
