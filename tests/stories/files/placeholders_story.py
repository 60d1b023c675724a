"""A watched folder without a second copy: the primary keeps placeholders, and the backups get the files."""

from support import has, same
from support.folders import await_ok, mirrored, remove, rename, watching
from support.placeholders import PHOTOS, photo, placeholders
from support.trees import URI, make


def test_a_backup_gets_ordinary_files_through_edits_renames_and_removals(site):
    watching(site, PHOTOS, copy=False)
    mirrored(site)
    same(placeholders(site), ["2023/a.jpg", "2023/b.jpg", "film.mp4"])
    same(site.run("read", URI + "/film.mp4").stdout, PHOTOS["film.mp4"])
    make(site, {"2023/a.jpg": photo(4), "2023/b.jpg": PHOTOS["2023/b.jpg"] + b"more"})
    site.in_sync()
    rename(site, "2023", "old")
    rename(site, "film.mp4", "holiday.mp4")
    site.in_sync()
    remove(site, "old/a.jpg")
    site.in_sync()
    mirrored(site)
    same(placeholders(site), ["holiday.mp4", "old/b.jpg"])
    site.knarr("verify", "--content")
    await_ok(site)
