"""The page for people, in a real browser.  Needs chromium and chromium-driver."""

import os
import shutil
import signal
import subprocess

from selenium.webdriver.common.by import By

from support import backup, content_of, flaky, same, tree, until
from support.browser import ACT, EVIL, browser, click, lists, names, needs_browser, press, shows, text
from support.gateway import addresses, ask, await_gateway, metrics, serve, user_key
from support.health import verdict
from support.nginx import behind_nginx, needs_nginx
from support.s3_uris import with_s3

pytestmark = needs_browser


def agrees(site, tab, word):
    """The page has the verdict of the command.  Returns the colour."""
    shows(tab, "#check", word)
    assert site.run("status", "--check").stdout.decode().split(":")[0] == word
    script = "return [...document.querySelectorAll('#problems li')].map(item => item.dataset.code)"
    until(lambda: tab.execute_script(script) == [item["code"] for item in verdict(site)["items"]], "the page has the command's list")
    return tab.find_element(By.CLASS_NAME, "verdict").value_of_css_property("background-color")


def test_the_page_pauses_resumes_and_scans_and_has_the_commands_verdict(site):
    serve(site, items=[backup(name, site.path(name)) for name in ("usb", "nas")])
    site.write("viking://resources/" + EVIL, "12345", "--wait")
    with browser(site) as tab:
        shows(tab, "h1", "Everything is everywhere")
        shows(tab, "#primary", site.path("data/viking"), "Files\n1\n", "5 B", "Free space", "not yet")
        colours = {agrees(site, tab, "OK")}
        tab.find_element(By.NAME, "usb").send_keys(" ")
        shows(tab, "h1", "Backup 'usb' is paused")
        colours.add(agrees(site, tab, "OK"))
        press(tab, " ")  # the button has kept the focus
        shows(tab, "h1", "Everything is everywhere")
        os.remove(site.path("nas/default/resources", EVIL))
        for css in ("#scan", "[value=full]", ACT):
            click(tab, css)
        shows(tab, "#problems", "nas:", "missing: viking://resources/" + EVIL)
        shows(tab, "#backup-rows", "just now")
        assert len(colours | {agrees(site, tab, "UNHEALTHY")}) == 3
        tab.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 360, "height": 700, "deviceScaleFactor": 1, "mobile": False})
        same(*tab.execute_script("return [document.documentElement.scrollWidth, document.documentElement.clientWidth]"))


def test_a_disk_that_may_be_away_is_no_danger(site):
    serve(site, items=[backup("usb", site.path("usb"), away_days=3)])
    site.in_sync()
    with browser(site) as tab:
        click(tab, "[value=pause]")
        shows(tab, "h1", "Backup 'usb' is away")
        agrees(site, tab, "OK")
        click(tab, "[value=resume]")
        shows(tab, "h1", "Everything is everywhere")


def test_files_are_renamed_sorted_found_and_selected(site):
    serve(site)
    site.write("viking://resources/a", "1")
    site.write("viking://resources/b", "22")
    with browser(site) as tab:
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
        site.write("viking://resources/deep/[ä]*.txt", "333")
        tab.find_element(By.ID, "query").send_keys("[ä]\n")
        lists(tab, "b[Ä]*", "[ä]*.txt")
        for css in ("#all", "#remove", ACT):
            click(tab, css)
        shows(tab, "#files-note", "0 names")
        assert sorted(os.listdir(site.path("data/viking/default/resources"))) == ["b", "deep", "what? #1"]


def test_a_deleted_file_comes_back_and_is_shared(site):
    uri = "viking://resources/" + EVIL
    serve(site, server={"root_api_key": "a root key"}, items=[backup("usb", site.path("usb"), keep_days=7, keep_months=2)])
    for content in ("old", "newer"):
        site.write(uri, content, "--wait")
    site.knarr("rm", uri, "--wait")
    with browser(site) as tab:
        shows(tab, "h1", "This server needs a key")
        press(tab, user_key(site, "ann") + "\n")
        shows(tab, "#backups", "7 days and 2 months")
        assert (text(tab, "#scan"), text(tab, "#backup-rows button")) == ("", "")
        click(tab, "#deleted")
        for choice, size in ((":checked", "5 B"), ("label:last-of-type input", "3 B")):
            click(tab, "[aria-label^=Versions]")
            shows(tab, "dialog", EVIL, "\nDeleted ")
            names(tab)
            click(tab, "dialog " + choice)
            click(tab, ACT)
            shows(tab, "#file-rows", size)
            site.in_sync()
        click(tab, "[aria-label^=Share]")
        click(tab, ACT)
        shows(tab, "dialog", "The link expires", "only on this machine")
        assert ask(site, "GET", tab.switch_to.active_element.get_attribute("value")).body == b"old"


@needs_nginx
def test_the_page_works_below_a_path_of_nginx(site):
    with open(site.path("a"), "wb") as file:
        file.write(os.urandom(3000000))
    with behind_nginx(site) as proxy:
        site.url = proxy.url
        with browser(site) as tab:
            shows(tab, "h1", "This server needs a key")
            press(tab, proxy.key + "\n")
            lists(tab, "photos", "phone.jpg")
            tab.find_element(By.ID, "upload-files").send_keys(site.path("a"))
            lists(tab, "photos", "a", "phone.jpg")
            click(tab, "[aria-label='Rename: a']")
            press(tab, "b\n")
            lists(tab, "photos", "b", "phone.jpg")
            click(tab, "[aria-label='Share: b']")
            click(tab, ACT)
            shows(tab, "dialog", "The link expires")
            proxy.run("curl -sfo shared '%s'" % tab.switch_to.active_element.get_attribute("value"))
            assert content_of(site.path("home/ann/shared")) == content_of(site.path("a"))


def test_a_deleted_folder_comes_back(site):
    serve(site, items=[backup("usb", site.path("usb"), keep_days=7)])
    site.write("viking://resources/d/e/a", "1", "--wait")
    site.knarr("rm", "-r", "d", "--wait")
    with browser(site) as tab:
        shows(tab, "#backups", "7 days")
        click(tab, "#deleted")
        click(tab, "[aria-label='Restore: d']")
        shows(tab, "dialog", "just before it was deleted")
        click(tab, ACT)
        shows(tab, "#toast", "Restored d with 1 file")
        assert site.knarr("read", "d/e/a") == "1"


def test_a_watched_folder_has_no_buttons_that_the_server_refuses_and_shows_its_alarm(site):
    def buttons():
        return tab.execute_script("return [...document.querySelectorAll('#files :is(#tools, tbody) :is(button:not(.file), .button), #files [type=checkbox]')]"
                                  ".filter(one => one.checkVisibility()).map(one => one.ariaLabel ?? one.innerText)")

    photos = site.path("my photos")
    os.makedirs(photos + "/Rome")
    for name in "a", *("Rome/%d" % number for number in range(25)):
        site.steer("my photos/" + name, name)
    serve(site, items=[backup("usb", site.path("usb"), keep_days=7)], knarr={"folders": [{"path": photos, "uri": "viking://resources/in/photos"}]})
    site.knarr("wait")
    shutil.rmtree(photos + "/Rome")
    site.knarr("wait")
    with browser(site) as tab:
        lists(tab, "in")
        assert buttons() == ["Show deleted", "New folder", "Upload"]
        shows(tab, "#watched-rows .bad", "alarm")
        shows(tab, "[data-code=folder_lost_files] code", "knarr restore '%s/Rome' --at" % photos)
        click(tab, "#deleted")
        tab.execute_script("location.hash = 'viking://resources/in/photos'")
        lists(tab, "Rome", "a")
        assert buttons() == ["Show deleted", "Restore: Rome", "Share: a", "Versions: a"]
        click(tab, "[aria-label='Restore: Rome']")
        shows(tab, "dialog", "knarr restore '%s/Rome'" % photos)
        subprocess.run(text(tab, "dialog code"), shell=True, check=True, env=site.environment(), stdout=site.log)
        assert len(os.listdir(photos + "/Rome")) == 25


def test_the_page_shows_a_backup_that_is_down_and_when_it_is_back(site):
    control = site.steer("control", "")
    serve(site, items=[backup("usb", site.path("usb")), flaky("nas", site.path("nas"), control)])
    site.write("viking://resources/a.txt", "a")
    site.in_sync()
    with browser(site) as tab:
        shows(tab, "h1", "Everything is everywhere")
        site.steer("control", "put fail refused invalid_path path=10:30")
        site.write("viking://resources/report 10:30", "a")
        shows(tab, "h1", "Backup 'nas' is stalled")
        shows(tab, "#problems", "viking://resources/report 10:30: ", "Rename such files", "knarr backup remove nas")
        site.steer("control", "")
        click(tab, "#retry")
        shows(tab, "h1", "Everything is everywhere")
        site.steer("control", "all down")
        site.write("viking://resources/b.txt", "12345")
        shows(tab, "h1", "Backup 'nas' is down")
        shows(tab, "#detail", "was told to fail")
        shows(tab, "#problems", "Backup 'nas' is down", "Try again")
        shows(tab, "#backup-rows tr:nth-child(2)", "nas", "down", "5 B")
        shows(tab, "#backup-rows tr:nth-child(1)", "usb", "idle", "iB", site.path("usb"), "now")
        names(tab)
        site.steer("control", "")
        click(tab, "#retry")
        shows(tab, "h1", "Everything is everywhere")
        assert "Problem:" not in text(tab, "#problems")


def test_the_page_reports_backups_that_are_down_also_beside_a_cache(site):
    control = site.steer("control", "")
    cache = {"name": "cache", "backend": "memory"}
    items = [flaky(name, site.path(name), control) for name in ("usb", "nas")]
    serve(site, items=items + [cache])
    with browser(site) as tab:
        shows(tab, "#detail", "Both backups have every change")
        site.knarr("backup", "pause", "usb")
        shows(tab, "h1", "Backup 'usb' is paused")
        site.knarr("backup", "resume", "usb")
        site.steer("control", "all down")
        site.write("viking://resources/a.txt", "a")
        shows(tab, "h1", "2 problems")
        shows(tab, "#problems", "Backup 'usb' is down", "Backup 'nas' is down")


def test_the_page_does_not_hide_that_rules_keep_files_from_a_backup(site):
    serve(site, items=[backup("usb", site.path("usb"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["txt"]}])])
    with browser(site) as tab:
        shows(tab, "#detail", "The backup has every change, except for files that rules exclude or redirect")


def test_files_are_uploaded_downloaded_and_deleted(site):
    """Names are text, whatever they look like."""
    os.makedirs(site.path("downloads"))
    with open(site.path(EVIL), "wb") as file:
        file.write(os.urandom(3000000))
    serve(site)
    with browser(site) as tab:
        shows(tab, "#files-note", "This folder is empty")
        tab.find_element(By.ID, "upload-files").send_keys(site.path(EVIL))
        shows(tab, "#file-rows", EVIL, "2.9 MiB")
        assert site.on_primary() == [EVIL]
        names(tab)
        click(tab, "#file-rows .file")
        click(tab, "dialog .choice :last-child")
        until(lambda: content_of(site.path(EVIL)) in tree(site.path("downloads")).values(), "the download")
        click(tab, "dialog [value=cancel]")
        click(tab, "[aria-label^=Delete]")
        shows(tab, "dialog", "Delete " + EVIL)
        click(tab, ACT)
        shows(tab, "#files-note", "This folder is empty")
        assert site.on_primary() == []
        until(lambda: tab.title == "Everything is everywhere · knarr", "the title has the next status")


def test_the_page_shows_the_buckets_and_their_files(site):
    serve(site)
    with_s3(site, public_url="https://s3.example.com", buckets={"docs": "viking://resources"})
    assert site.stop() == 0
    count = len(addresses(site))
    site.start()
    until(lambda: len(addresses(site)) > count, "the gateway is ready")
    await_gateway(site)
    site.write("s3://pics/a.jpg", "a")
    with browser(site) as tab:
        shows(tab, "#buckets", "https://s3.example.com", "stands for viking://resources", "s3://pics")
        click(tab, "#bucket-rows tr:nth-child(2) a")
        shows(tab, "#files", "Buckets", "pics", "a.jpg")
        names(tab)


def test_a_key_opens_the_page_in_one_tab(site):
    serve(site, server={"root_api_key": "a root key"})
    mine = user_key(site, "ann")
    site.write("viking://resources/a.txt", "a")
    with browser(site) as tab:
        shows(tab, "h1", "This server needs a key")
        assert (text(tab, "#backups"), text(tab, "#files")) == ("", "")
        for word, answer in (("wrong", "This key is not valid"), (mine, "Everything is everywhere")):
            tab.find_element(By.ID, "key-text").send_keys(word + "\n")
            shows(tab, "h1", answer)
        shows(tab, "#file-rows", "a.txt")
        assert tab.execute_script("return [localStorage.length, document.cookie]") == [0, ""]
        click(tab, "#forget")
        shows(tab, "h1", "This server needs a key")


def test_the_page_says_why_it_is_closed(site):
    """A key would not help, so the page shows the reason instead of the form."""
    serve(site)
    with browser(site, host="elsewhere.example") as tab:
        shows(tab, "h1", "This server is not open to you")
        shows(tab, "#detail", "elsewhere.example")
        assert (text(tab, "#key"), text(tab, "#files")) == ("", "")


def test_page_and_metrics_say_that_the_server_does_not_answer(site):
    serve(site)
    with browser(site) as tab:
        shows(tab, "h1", "Everything is everywhere")
        site.servers[-1].send_signal(signal.SIGSTOP)
        try:
            shows(tab, "h1", "The server does not answer")
            samples = metrics(site)
            assert (samples["openviking_service_readiness"], [name for name in samples if name.startswith("knarr_backup")]) == (0, [])
        finally:
            site.servers[-1].send_signal(signal.SIGCONT)
        shows(tab, "h1", "Everything is everywhere")
        # A request that was under way when the server stopped ends with 503.
        assert [line["message"] for line in tab.get_log("browser") if " 503 " not in line["message"]] == []


def test_an_upload_asks_before_it_replaces_a_file(site):
    with open(site.path("a.txt"), "w") as file:
        file.write("the new text")
    serve(site)
    site.write("viking://resources/a.txt", "old")
    with browser(site) as tab:
        shows(tab, "#file-rows", "a.txt")
        for choice, word, content in (("cancel", "a.txt is unchanged", "old"), ("act", "a.txt is uploaded", "the new text")):
            tab.find_element(By.ID, "upload-files").send_keys(site.path("a.txt"))
            shows(tab, "dialog", "Replace a.txt?")
            click(tab, "dialog [value=%s]" % choice)
            until(lambda: not tab.find_elements(By.CSS_SELECTOR, "#transfers li"), word)
            assert site.knarr("read", "viking://resources/a.txt") == content
