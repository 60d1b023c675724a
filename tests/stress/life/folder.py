"""folder - a watched folder in a life. Its copy is the directory TOP of the model's files.

Each step waits until the primary has the folder's state, so the model stays exact. The backups may lag.
"""

import contextlib
import os
import re
import shutil
import stat

import owners
import user
from support import image
from installation import files_below, hash_of, poll, stored_hash
from model import ROOT, Files, is_within
from support import tree
from support.owners import on_machine

import knarr

TOP = "folder"
EXCLUDED = ".cache"
ALARM_FILES = 20  # fewer removals raise no alarm
PHOTOS = 24
CAROL = owners.USERS[1]
SMALL_BYTES = 64 << 10  # the primary always has a copy of such a file


def local(life, path=TOP):
    return life.real.site.path(path)


def is_watched(life):
    return os.path.isdir(local(life))


def put(life, path, content):
    """The file appears at once, so the watcher sees no other state."""
    with open(local(life, "next"), "wb") as file:
        file.write(content)
    os.utime(local(life, "next"), ns=2 * (life.real.now_ns(),))
    os.makedirs(os.path.dirname(local(life, path)), exist_ok=True)
    os.rename(local(life, "next"), local(life, path))


def may_lack_copy(life):
    """A primary in a bucket always keeps the second copy."""
    return not life.keeps_copy and "primary" not in life.real.buckets


def add(life):
    """The first file always stays, so that the folder never loses all its files."""
    put(life, TOP + "/first", b"first")
    for number in range(0 if life.keeps_copy else 3):
        put(life, TOP + "/films/%d" % number, bytes([number]) * (SMALL_BYTES + 1))
    life.real.knarr("folder", "add", TOP, "--exclude", EXCLUDED + "/", "--no-copy" if may_lack_copy(life) else "--copy")
    settle(life)


def metadata(real):
    return owners.on_disk(real.site.directory, TOP)


def restore_after_fire(life, real):
    """The new machine lacks the folder, and one of its numbers is Carol's there, so the user must confirm that.
    Returns the metadata of what comes back."""
    def run(*words):
        code, text = on_machine(real.site, {"carol": CAROL}, *words) if life.allows_images else real.run(*words)
        real.note("on the new machine, knarr %s: %d" % (" ".join(words), code), text.splitlines())
        return text

    confirmation = re.search("anyway: knarr (restore .* --yes)", run("restore", real.site.path(TOP)))
    if life.allows_images and any(CAROL in (entry.owner, entry.group) for entry in metadata(real).values()):
        life.fail("a restore gives more access", "Carol has got files without --yes")
    if confirmation:
        run(*user.words_of(confirmation[1]))
    return metadata(real)


def settle_metadata(life):
    """Whoever knows nothing of the rows' lines takes their mode, which must therefore give nobody more."""
    def has_metadata():
        differences = expected.differences(owners.in_rows(life.real, TOP))
        if differences:
            life.real.note("waiting for the metadata of " + min(differences), [])
        return not differences

    expected = metadata(life.real)
    poll(has_metadata, "the primary has the folder's metadata")
    modes = life.real.modes()
    for path, entry in expected.items():
        if owners.gives_more(entry._replace(mode=stat.S_IMODE(modes[path]), acl=""), entry):
            life.fail("a row gives more access", "%s has %o instead of %s" % (path, modes[path], entry))


def note_large_files(life):
    if not life.keeps_copy:
        life.real.without_copy.update((hash_of(content), content) for content in files_below(local(life)).values()
                                      if len(content) > SMALL_BYTES)


def has_arrived(life):
    def stamp(path):
        found = os.stat(local(life, path))
        return None if os.path.isdir(local(life, path)) else (found.st_size, found.st_mtime_ns)

    with life.real.client() as client:
        stored = {entry.uri.removeprefix(ROOT + "/"): None if entry.is_directory else (entry.size, entry.mtime_ns)
                  for entry in client.ls(recursive=True) if entry.uri.startswith("%s/%s/" % (ROOT, TOP))}
    return stored == {path: stamp(path) for path in (TOP + "/" + os.fsdecode(name) for name in tree(local(life)))}


def settle(life, may_be_held=False):
    """Only a recovery from lagging backups, or from a lagging primary, justifies `accept`."""
    def is_mirrored():
        if has_arrived(life):
            return True
        if may_be_held:
            life.real.run("folder", "accept", local(life), "--yes")
        return False

    if not is_watched(life):
        return
    note_large_files(life)
    poll(is_mirrored, "the primary has the folder's state")
    settle_metadata(life)
    others = {path: content for path, content in life.model.files.items() if not is_within(path, TOP)}
    life.model.files = Files({**others, **{TOP + "/" + path: content for path, content in files_below(local(life)).items()}})
    life.recent.append(Files(life.model.files))


def settle_content(life, top):
    """Also waits for the changes below `top` that keep a file's size and time."""
    def is_stored(client, path, content):
        with contextlib.suppress(knarr.Error):  # the watcher may be replacing it
            if hash_of(content) in life.real.without_copy:
                return stored_hash(client, path) == hash_of(content)
            with client.open(path) as file:
                return file.read() == content
        return False

    def has_content():
        with life.real.client() as client:
            return all(is_stored(client, top + "/" + path, content) for path, content in files_below(local(life, top)).items())

    settle(life)
    poll(has_content, "the primary has the folder's content")


def await_watcher(life):
    """The watcher may rightly hold a change that it did not see: after a recovery, or because the folder has only a few files."""
    poll(lambda: not re.search("^(starting|comparing|stopped) ", life.real.site.knarr("folder", "list"), re.M), "the watcher watches")


def remove(life, path):
    await_watcher(life)
    life.removed += len(life.model.files.within(path))
    (shutil.rmtree if os.path.isdir(local(life, path)) else os.unlink)(local(life, path))


def confirm_removals(life, problems):
    """The alarm cannot know that the user has removed the files herself. Its last command is for that case."""
    for problem in problems:
        if problem["code"] == "folder_lost_files" and life.removed >= ALARM_FILES:
            user.follow(life, *user.advice_of(problem)[-1].words)
            life.removed = 0


def photos(life):
    """Returns the directory that has the photos now, or None."""
    return next((TOP + "/" + name for name in os.listdir(local(life)) if name.startswith("photos")), None)


def dumps(life):
    return [TOP + "/" + name for name in os.listdir(local(life)) if name.startswith("dump")]


@contextlib.contextmanager
def mounted(life, path):
    """The disk is always the same one, and keeps its files."""
    for directory in "usb", path:
        os.makedirs(local(life, directory), exist_ok=True)
    image.run("mount", "--bind", local(life, "usb"), local(life, path))
    try:
        yield
    finally:
        image.run("umount", "--lazy", local(life, path))


def is_held(life):
    return "folder_differs" in life.real.site.run("status", "--json").stdout.decode()


def remove_unprotected(life):
    """A file of the folder that every backup excludes has no versions, which is a problem."""
    for path in life.model.excluded_everywhere():
        if is_within(path, TOP):
            remove(life, path)
    settle(life)


def unplug(life):
    """A missing folder leaves its copy alone."""
    if is_watched(life):
        os.rename(local(life), local(life, "unplugged"))
