#!/usr/bin/python3
"""knarr init: with questions, with options, and with wrong answers.  The bucket is in init_s3_story.py."""

import json
import os
import shlex
import shutil
import signal

import paths  # noqa: F401
from support import content_of, has, main, needs_root, same, tree
from terminal import Terminal

INIT = ["init", "--port", "0"]


def create(site, path, text="mine"):
    os.makedirs(os.path.dirname(site.path(path)), exist_ok=True)
    with open(site.path(path), "w") as file:
        file.write(text)


def follow_advice(site, output):
    """Runs the three commands at the end of the output."""
    server, *commands = [shlex.split(line) for line in output.strip().splitlines()[-3:]]
    same((server[0], server[-1]), ("knarrd", "&"))
    site.start()
    return [site.knarr(*words[1:]) for words in commands]


def with_options(site):
    site.conf = site.path("it's", "ov.conf")
    os.makedirs(site.path("disk/lost+found"))
    output = site.knarr(*INIT, "--dir", "$HOME \"files\"", "--disk", "~/disk", "--config", site.conf)
    has(output, "Wrote " + site.conf, "Backup disk:", "PASS")
    same([os.stat(path).st_mode & 0o777 for path in (site.conf, site.path("it's"))], [0o600, 0o700])
    same(json.loads(content_of(site.conf))["storage"]["workspace"], site.path('$HOME "files"'))
    has(follow_advice(site, output)[1], "disk (local)")
    for directory in '$HOME "files"/viking', "disk":
        same(content_of(site.path(directory, "default/resources/hello.txt")), b"hello")


def with_questions(site):
    create(site, "photos/a.jpg")
    terminal = Terminal(site, ["knarr", *INIT])
    terminal.answer("Directory for your files", "photos")
    terminal.expect("has files, such as 'a.jpg'")
    terminal.answer("[~/knarr]", "")
    terminal.answer("second disk", "knarr/viking/inside")
    terminal.expect("inside")  # the echo
    terminal.answer("second disk", " disk ")
    terminal.answer("S3 bucket", "")
    status, output = terminal.end()
    same(status, 0, output)
    follow_advice(site, output)
    same(content_of(site.path("disk/default/resources/hello.txt")), b"hello")
    same(tree(site.path("photos")), {b"a.jpg": b"mine"})
    before = site.knarr("versions", "hello.txt").split()[0]
    site.knarr("rm", "hello.txt", "--wait")
    has(site.knarr("status"), "5 B of versions, kept for 30 days")
    has(site.knarr("restore", "--all", "--at", before), "restored 1 file")


def lost_configuration(site):
    words = (*INIT, "--dir", "files", "--disk", "disk")
    follow_advice(site, site.knarr(*words))
    same(site.stop(), 0)
    shutil.rmtree(site.path("files"))
    os.remove(site.conf)
    has(site.refused(*words), "knarr recover --location")
    has(site.knarr("recover", "--location", "disk"), "The backup has the settings of")
    site.start()
    same(site.knarr("cat", "hello.txt"), "hello")


def without_backups(site):
    output = site.knarr(*INIT, "--dir", "files")
    has(output, "no backup yet")
    has(follow_advice(site, output)[1], "there is no backup")


def refusals(site):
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
        same(len([line for line in output.splitlines() if not line.startswith("Usage:")]), 1, output)
    same(tree(site.directory), before)
    os.symlink("nowhere", site.conf)
    has(site.refused(*INIT, "--dir", "d"), "never overwrites a configuration")
    os.remove(site.conf)
    create(site, "ov.conf")
    has(site.refused(*INIT, "--dir", "d"), "never overwrites a configuration")
    same(content_of(site.conf), b"mine")


def appears_meanwhile(site):
    terminal = Terminal(site, ["knarr", *INIT])
    terminal.answer("Directory", "")
    terminal.answer("second disk", "")
    create(site, "ov.conf")
    terminal.answer("S3 bucket", "")
    same((terminal.end()[0], content_of(site.conf)), (1, b"mine"))


def interrupted(site):
    terminal = Terminal(site, ["knarr", *INIT])
    terminal.answer("Directory", "")
    terminal.expect("second disk")
    terminal.type("\x04")
    same(terminal.end()[0], 1)
    terminal = Terminal(site, ["knarr", *INIT, "--bucket", "b", "--access-key", "id"])
    terminal.expect("Secret key")
    terminal.type("half\x03")
    status, output = terminal.end()
    same((status, terminal.echoes, "half" in output, os.path.exists(site.conf)), (-signal.SIGINT, True, False, False))


def doctor_fails(site):
    """By the permissions, root may write to /proc.  Only the probe of doctor shows the truth."""
    needs_root()
    output = site.knarr(*INIT, "--dir", "files", "--disk", "/proc/knarr", code=1)
    has(output, "FAIL", "knarr doctor")
    assert "knarrd &" not in output, output


stories = [
    ("init with options writes a configuration, and the next commands work", with_options),
    ("init makes the key with which a lost configuration comes back", lost_configuration),
    ("init asks again after a wrong answer", with_questions),
    ("init says that a server without backups has a single copy", without_backups),
    ("init refuses files, configurations and mistakes, and changes nothing", refusals),
    ("init keeps a configuration that appears during the questions", appears_meanwhile),
    ("an interrupted init writes nothing, and the terminal echoes again", interrupted),
    ("init fails if doctor fails", doctor_fails),
]

if __name__ == "__main__":
    main(stories)
