"""releases - the recorded state of each release, and the files that it holds.

    unpack(site, "1.2", "folder")       the directories of a server after kill -9, ready for site.start()
    site.start()
    assert_files(site, files_of("1.2", "folder"))

The kinds "plain", "encrypted" and "folder" need nothing else, and have a paused backup: "b" in the first two, and "a" in
the third. install/compatibility_story.py makes the records, and starts the services that the other kinds need.

The tables below describe archives that never change. So give a later release new rows, but change none.
"""

import pathlib
import subprocess

from support import ROOT, project_path, same

RELEASES = pathlib.Path(project_path("tests/stories/install/releases"))
RECORDED_IN = "/srv"  # the directory of the site while it was recorded
LOCAL_KINDS = ("plain", "encrypted")
LATER_KINDS = ("folder", "worker", "bucket", "bucket_primary", "cluster")  # since 1.2


def large(word):
    """Return more than 64 KiB, so that the journal does not hold the content, and a folder sends a placeholder."""
    return f"a line of {word}\n".encode() * 5000


# Each table has the successive contents of a path below ROOT. None means that the path had no file.
LOCAL = {"kept.txt": [b"first", b"second"], "gone": [b"x", None], "moved/größe.txt": [b"renamed"],
         "far.pdf": [b"redirected"], "late.txt": [b"not on the paused backup"]}
PHOTO = b"a line of a large file\n" * 4000  # since 1.2, the local kinds have a placeholder of it as copy/photo

# In the later kinds, the backup has all of BACKED_UP, and none of LATE, which only the journal knows.
BACKED_UP = {"kept.txt": [b"first", b"second"], "removed": [b"precious", None], "moved/größe.txt": [b"renamed"],
             "log": [large("a log"), large("a log") + b"appended\n"], "gone": [b"x"], "recent.txt": [b"just arrived"],
             "busy.log": [b"one\n", b"one\ntwo\n"]}
LATE = {"gone": None, "late.txt": b"on no backup", "busy.log": b"one\ntwo\nthree\n"}

# The kind "folder" also watches source/, as copy/. The primary has only placeholders of its large files.
FOLDER_BACKED_UP = {"copy/photo": [PHOTO], "copy/note": [b"draft", b"final"],
                    "copy/edited": [large("the original"), large("the edit")],
                    "copy/deleted": [large("a deleted file"), None], "copy/album/renamed": [large("a renamed file")],
                    "copy/grown": [large("a recording"), large("a recording") + b"the end\n"],
                    "copy/late-edit": [large("the old state")], "copy/old-name": [large("a late rename")]}
FOLDER_WAITING = {"copy/waiting": large("a file that waits")}  # in the catalog, but on no backup
FOLDER_LATE = {"copy/late-edit": large("the new state"), "copy/old-name": None, "copy/new-name": large("a late rename"),
               "copy/late": large("a late file")}


def kinds_of(release):
    return LOCAL_KINDS if release in ("1.0", "1.1") else LOCAL_KINDS + LATER_KINDS


def history_of(release, kind):
    """Return {path: contents, the oldest first} for all that has reached a backup."""
    if kind in LOCAL_KINDS:
        return LOCAL if release in ("1.0", "1.1") else {**LOCAL, "copy/photo": [PHOTO]}
    return {**BACKED_UP, **FOLDER_BACKED_UP} if kind == "folder" else BACKED_UP


def backed_up_files_of(release, kind):
    """Return {path: content or None} as the backups alone know it."""
    return {path: contents[-1] for path, contents in history_of(release, kind).items()}


def files_of(release, kind):
    """Return {path: content or None} at the time of the crash. A placeholder is readable once a backup has its file."""
    late = {} if kind in LOCAL_KINDS else {**LATE, **FOLDER_WAITING, **FOLDER_LATE} if kind == "folder" else LATE
    return {**backed_up_files_of(release, kind), **late}


def assert_files(site, files):
    """Assert that clients see exactly these files."""
    listed = site.knarr("ls", "-r", ROOT).splitlines()
    present = {path: content for path, content in files.items() if content is not None}
    same(sorted(path for path in listed if not path.endswith("/")), sorted(present))
    for path, content in present.items():
        assert site.knarr("read", ROOT + path).encode() == content, path


def tar(site, *words):
    options = ["--xattrs", "--xattrs-include=user.*", "--warning=none"]
    subprocess.run(["tar", *options, "-C", site.directory, *words], check=True)


def unpack(site, release, kind):
    """Put a record into the site. Like a user who moves an installation, correct the paths in its settings."""
    tar(site, "-xf", RELEASES / release / f"{kind}.tar.xz")
    top = pathlib.Path(site.directory)
    for conf in [*top.glob("*.conf"), *top.glob("*/*.conf")]:
        conf.write_text(conf.read_text().replace(RECORDED_IN + "/", site.directory + "/"))
