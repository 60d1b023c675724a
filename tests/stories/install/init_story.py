"""knarr init: with questions, with options, and with wrong answers.  The bucket is in init_s3_story.py."""

import json
import os
import shutil
import signal

from support import content_of, has, needs_root, tree
from support.init import INIT, follow_advice
from support.terminal import Terminal


def create(site, path, text="mine"):
    os.makedirs(os.path.dirname(site.path(path)), exist_ok=True)
    with open(site.path(path), "w") as file:
        file.write(text)


def test_init_with_options_writes_a_configuration_and_the_next_commands_work(site):
    site.conf = site.path("it's", "ov.conf")
    os.makedirs(site.path("disk/lost+found"))
    output = site.knarr(*INIT, "--dir", "$HOME \"files\"", "--disk", "~/disk", "--config", site.conf)
    has(output, "Wrote " + site.conf, "Backup disk:", "PASS")
    assert [os.stat(path).st_mode & 0o777 for path in (site.conf, site.path("it's"))] == [0o600, 0o700]
    assert json.loads(content_of(site.conf))["storage"]["workspace"] == site.path('$HOME "files"')
    has(follow_advice(site, output)[1], "disk (local)")
    for directory in '$HOME "files"/viking', "disk":
        assert content_of(site.path(directory, "default/resources/hello.txt")) == b"hello"


def test_init_asks_again_after_a_wrong_answer(site):
    create(site, "photos/a.jpg")
    terminal = Terminal(site, ["knarr", *INIT, "--yes"])
    terminal.answer("Directory for your files", "photos")
    terminal.expect("has files, such as 'a.jpg'")
    terminal.answer("[~/knarr]", "")
    terminal.answer("second disk", "knarr/viking/inside")
    terminal.expect("inside")  # the echo
    terminal.answer("second disk", " disk ")
    terminal.answer("S3 bucket", "")
    status, output = terminal.end()
    assert status == 0, output
    follow_advice(site, output)
    assert content_of(site.path("disk/default/resources/hello.txt")) == b"hello"
    assert tree(site.path("photos")) == {b"a.jpg": b"mine"}
    before = site.knarr("versions", "hello.txt").split()[0]
    site.knarr("rm", "hello.txt", "--wait")
    has(site.knarr("status"), "5 B of versions, kept for 30 days")
    has(site.knarr("restore", "--all", "--at", before), "restored 1 file")


def test_init_refuses_a_backup_on_the_primarys_disk_and_an_address(site):
    site.confirms_risks = False
    before = tree(site.directory)
    has(site.refused(*INIT, "--dir", "files", "--disk", "usb"), "may not be mounted", "--yes", "on the primary's disk")
    assert tree(site.directory) == before
    terminal = Terminal(site, ["knarr", *INIT])
    terminal.answer("Directory for your files", "")
    for answer, reason in ("usb", "may not be mounted"), ("ann@nas:/backup", "an address for another tool"):
        terminal.answer("second disk", answer)
        terminal.expect(reason)
    terminal.answer("second disk", "")
    terminal.answer("S3 bucket", "")
    assert (terminal.end()[0], b"backups" in content_of(site.conf)) == (0, False)


def test_init_makes_the_key_with_which_a_lost_configuration_comes_back(site):
    words = (*INIT, "--dir", "files", "--disk", "disk")
    follow_advice(site, site.knarr(*words))
    assert site.stop() == 0
    shutil.rmtree(site.path("files"))
    os.remove(site.conf)
    has(site.refused(*words), "knarr recover --location")
    has(site.knarr("recover", "--location", "disk"), "The backup has the settings of")
    site.start()
    assert site.knarr("cat", "hello.txt") == "hello"


def test_init_says_that_a_server_without_backups_has_a_single_copy(site):
    output = site.knarr(*INIT, "--dir", "files")
    has(output, "no backup yet")
    has(follow_advice(site, output)[1], "there is no backup")


def test_init_refuses_files_configurations_and_mistakes_and_changes_nothing(site):
    create(site, "photos/a.jpg")
    create(site, "old/.knarr-place")
    before = tree(site.directory)
    for code, words, reason in [
            (2, [], "terminal"), (2, ["files"], "unexpected argument"), (2, ["--dir", ""], "empty"),
            (2, ["--dsik", "d"], "did you mean '--disk'"), (2, ["--dir", "d", "--region", "r"], "needs --bucket"),
            (1, ["--dir", "photos"], "has files"), (1, ["--disk", "photos"], "has files"),
            (1, ["--disk", "old"], ".knarr-place"), (1, ["--dir", "photos/a.jpg"], "Not a directory"),
            (1, ["--dir", "d", "--disk", "d/viking"], "primary"), (1, ["--dir", b"\xff"], "UTF-8"),
            (1, ["--bucket", "b", "--s3-endpoint", "ftp://host"], "https://"),
            (1, ["--bucket", "b", "--access-key", "id"], "secret key")]:
        output = site.refused(*INIT, *words, code=code)
        has(output, reason)
        assert len([line for line in output.splitlines() if not line.startswith("Usage:")]) == 1, output
    assert tree(site.directory) == before
    os.symlink("nowhere", site.conf)
    has(site.refused(*INIT, "--dir", "d"), "never overwrites a configuration")
    os.remove(site.conf)
    create(site, "ov.conf")
    has(site.refused(*INIT, "--dir", "d"), "never overwrites a configuration")
    assert content_of(site.conf) == b"mine"


def test_init_keeps_a_configuration_that_appears_during_the_questions(site):
    terminal = Terminal(site, ["knarr", *INIT])
    terminal.answer("Directory", "")
    terminal.answer("second disk", "")
    create(site, "ov.conf")
    terminal.answer("S3 bucket", "")
    assert (terminal.end()[0], content_of(site.conf)) == (1, b"mine")


def test_an_interrupted_init_writes_nothing_and_the_terminal_echoes_again(site):
    terminal = Terminal(site, ["knarr", *INIT])
    terminal.answer("Directory", "")
    terminal.expect("second disk")
    terminal.type("\x04")
    assert terminal.end()[0] == 1
    terminal = Terminal(site, ["knarr", *INIT, "--bucket", "b", "--access-key", "id"])
    terminal.expect("Secret key")
    terminal.type("half\x03")
    status, output = terminal.end()
    assert (status, terminal.echoes, "half" in output, os.path.exists(site.conf)) == (-signal.SIGINT, True, False, False)


def test_init_fails_if_doctor_fails(site):
    """By the permissions, root may write to /proc.  Only the probe of doctor shows the truth."""
    needs_root()
    output = site.knarr(*INIT, "--dir", "files", "--disk", "/proc/knarr", code=1)
    has(output, "FAIL", "knarr doctor")
    assert "knarrd &" not in output, output
