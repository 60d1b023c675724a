"""The metadata lines of a watched folder's entries: who sets them, what they cost, and what they survive."""

from support import same
from support.metadata import APPEND, UNKNOWN, USUAL, Client, folder, owner

LINK = "symlink: true\n"


def test_a_watcher_sets_the_lines_with_each_change(site):
    site.configure(knarr=folder())
    site.start()
    watcher = Client(site)
    watcher.make("")
    watcher.make("d", owner("d"))
    watcher.write("d/link", b"target", owner("link") + LINK)
    watcher.write("log", b"one", owner("log"))
    watcher.mode("", USUAL, 0o755)
    same(watcher.attributes(), {"": USUAL, "d": owner("d"), "d/link": LINK + owner("link"), "log": owner("log")})

    watcher.mode("d", "", 0o755)
    watcher.mode("d/link", owner("other"))
    watcher.write("log", b"two", owner("writer"), how=APPEND)
    same(watcher.attributes(), {"": USUAL, "d": "", "d/link": LINK + owner("other"), "log": owner("writer")})

    old_watcher = Client(site, revision=1)
    old_watcher.make("e")
    old_watcher.mode("d/link")
    old_watcher.write("log", b"three", how=APPEND)
    same(watcher.attributes(), {"": USUAL, "d": "", "e": UNKNOWN, "d/link": LINK + UNKNOWN, "log": UNKNOWN})
