"""day - a working day in the watched folder, and the accidents that may end it.

The files lie in HOME, and match no rule. The day passes on the installation's false clock. It moves only after the primary has
the folder's state, so each change has the time at which it was made.
"""

import collections
import itertools
import os
import shutil

import folder
from installation import files_below
from model import is_within
from support import content_of

HOME = folder.TOP + "/home"
PICTURES, TEXTS, LOGS = HOME + "/pictures", HOME + "/texts", HOME + "/logs"
OLD_FILES = {PICTURES: 40, TEXTS: 12, LOGS: 5}  # the pictures alone are enough for an alarm
ALBUMS = 4
IMPORTS = [3, 12, 30]
SIZES = [20, 300, 5000, 70000]
PAUSE_MINUTES = [2, 5, 30, 90]
SLOW_FILES = 8  # between two pauses of a slow attack
LOCKED = ".locked"
ARCHIVE = HOME + "/archive"
NOTES = ["README.txt", "README.html", "README.hta"]  # together, they look like an import
FILES_BEFORE_NOTES = 8
FILES_IN_HAND = 3  # of an attack that is interrupted
RENAMES_MINUTES = 0.25  # for SLOW_FILES renames


class Day:
    def __init__(self, life, chance):
        self.life, self.chance = life, chance
        self.states = []  # the files at each pause
        self.history = collections.defaultdict(set)  # the contents that each file has had today, also under earlier names
        self.numbers = itertools.count()
        self.removed = set()  # paths
        self.spared = set()  # the user no longer works on these files

    def files(self):
        return {folder.TOP + "/" + path: content for path, content in files_below(self.local(folder.TOP)).items()}

    def paths(self, top):
        return sorted(path for path in self.files() if is_within(path, top) and path not in self.spared and not path.endswith(LOCKED))

    def local(self, path):
        return folder.local(self.life, path)

    def write(self, path, content=None, mode="wb", mtime_ns=None):
        """Writes in place. The default is content that no other file has."""
        os.makedirs(os.path.dirname(self.local(path)), exist_ok=True)
        with open(self.local(path), mode) as file:
            file.write(self.chance.randbytes(self.chance.choice(SIZES)) if content is None else content)
            file.flush()
            os.utime(file.fileno(), ns=2 * (mtime_ns or self.life.real.now_ns(),))
        self.history[path].add(content_of(self.local(path)))

    def rename(self, source, target):
        for path in [path for path in self.history if is_within(path, source)]:
            self.history[target + path.removeprefix(source)] |= self.history[path]
        os.rename(self.local(source), self.local(target))

    def remove(self, path):
        os.unlink(self.local(path))
        self.removed.add(path)

    def new_path(self, directory):
        return "%s/%d-%d" % (directory, len(self.life.done), next(self.numbers))

    def settle(self):
        folder.settle_content(self.life, HOME)

    def pause(self):
        self.settle()
        self.states.append(self.files())
        for path, content in self.states[-1].items():
            self.history[path].add(content)
        self.life.real.pass_time(self.chance.choice(PAUSE_MINUTES))

    def add_old_files(self):
        albums = [self.new_path(PICTURES) for _ in range(ALBUMS)]
        for directory, count in OLD_FILES.items():
            for number in range(count - len(self.paths(directory))):
                self.write(self.new_path(albums[number * ALBUMS // count] if directory == PICTURES else directory))

    def add_archive(self):
        """Its removal alone is enough for an alarm."""
        for _ in range(len(self.files())):
            self.write(self.new_path(ARCHIVE), self.chance.randbytes(20))

    def work(self, sessions, *changes):
        """Each session is a few changes, and then a pause. These are the given changes, or random ones."""
        for _ in range(sessions):
            for change in changes or self.chance.sample(WORK, self.chance.randint(1, 3)):
                self.life.transcript.append("    %s: %s" % (change.__name__, change(self)))
            self.pause()

    def some_text(self):
        return self.chance.choice(self.paths(TEXTS) or [create(self)])


# ---- ordinary work: each function returns what it has changed --------------------------------


def create(day):
    path = day.new_path(TEXTS)
    day.write(path)
    return path


def edit_in_place(day):
    path = day.some_text()
    day.write(path)
    return path


def edit_by_rename(day):
    path = day.some_text()
    day.write(path + "~")
    day.rename(path + "~", path)
    return path


def edit_with_backup_file(day):
    path = day.some_text()
    day.rename(path, path + "~")
    day.write(path)
    day.remove(path + "~")
    return path


def use_temporary_files(day):
    paths = [day.new_path(HOME) for _ in range(day.chance.choice(IMPORTS))]
    for path in paths:
        day.write(path)
    day.settle()
    for path in paths:
        day.remove(path)
    return len(paths)


def import_pictures(day):
    count = day.chance.choice(IMPORTS)
    for _ in range(count):
        day.write(day.new_path(PICTURES + "/imported"))
    return count


def grow_logs(day):
    for path in day.paths(LOGS):
        day.write(path, mode="ab")
    return LOGS


def delete(day):
    path = day.some_text()
    day.remove(path)
    return path


def move(day):
    source, target = day.some_text(), day.new_path(TEXTS)
    day.rename(source, target)
    return source + " " + target


def rename_album(day):
    """The user leaves an album alone after an accident in it."""
    albums = {os.path.dirname(path) for path in day.paths(PICTURES)} - {os.path.dirname(path) for path in day.spared}
    if not albums:
        return "none"
    source, target = day.chance.choice(sorted(albums)), day.new_path(PICTURES)
    day.rename(source, target)
    return source + " " + target


WORK = [create, edit_in_place, edit_by_rename, edit_with_backup_file, use_temporary_files, import_pictures, grow_logs, delete, move,
        rename_album]


# ---- accidents: each function destroys one file ----------------------------------------------


def remove_tree(day, path):
    day.remove(path)


def truncate(day, path):
    day.write(path, b"")


def overwrite(day, path):
    day.write(path)


def overwrite_unseen(day, path):
    """The file keeps its size and its time."""
    found = os.stat(day.local(path))
    day.write(path, day.chance.randbytes(found.st_size), "r+b", found.st_mtime_ns)


def lock_beside(day, path):
    day.write(path + LOCKED)
    day.remove(path)


def lock_then_rename(day, path):
    day.write(path)
    day.rename(path, path + LOCKED)


def rename_then_lock(day, path):
    day.rename(path, path + LOCKED)
    day.write(path + LOCKED)


def lock_after_all_renames(day, path):
    day.write(path + LOCKED)


ACCIDENTS = {accident.__name__: accident for accident in
             [remove_tree, truncate, overwrite, overwrite_unseen, lock_beside, lock_then_rename, rename_then_lock, lock_after_all_renames]}
ATTACKS = [*ACCIDENTS, "overwrite+notes", "lock_beside+notes", "rename_then_lock+notes", "lock_then_rename+interrupted",
           "lock_then_rename+notes+interrupted"]


def rename_all(day, victims, is_watched):
    """This takes minutes, but has no pause."""
    for number, path in enumerate(victims, 1):
        day.rename(path, path + LOCKED)
        if is_watched and number % SLOW_FILES == 0:
            folder.settle(day.life)
            day.life.real.pass_time(RENAMES_MINUTES)


def leave_notes(day):
    notes = [os.path.join(folder.TOP, os.path.relpath(parent, day.local(folder.TOP)), name)
             for parent, _, _ in os.walk(day.local(HOME)) for name in NOTES]
    for path in notes:
        day.write(path, b"Pay, and get your files back.")
    day.spared.update(notes)


def strike(day, attack, first, twist):
    """An attack takes the pictures, or all files. It begins with the "old" ones, or with the "young" ones.
    With "+notes", it leaves ransom notes after its first victims. With "+interrupted", the last ones are encrypted, but not renamed."""
    accident, *extras = attack.split("+")
    top = PICTURES if accident == "remove_tree" else day.chance.choice([PICTURES, HOME])
    victims = sorted(day.paths(top), key=lambda path: os.stat(day.local(path)).st_mtime_ns, reverse=first == "young")
    in_hand = victims[-FILES_IN_HAND:] if "interrupted" in extras else []
    day.life.transcript.append("    %s: %d files in %s" % (attack, len(victims), top))
    if accident == "lock_after_all_renames":
        rename_all(day, victims, twist != "unwatched")
    for number, path in enumerate(victims, 1):
        (overwrite if path in in_hand else ACCIDENTS[accident])(day, path)
        if "notes" in extras and number == FILES_BEFORE_NOTES:
            if twist != "unwatched":
                day.settle()
            leave_notes(day)
        if twist == "slow" and number % SLOW_FILES == 0:
            day.pause()
    if accident == "remove_tree":
        shutil.rmtree(day.local(top))
    day.spared.update(victims)
    return set(victims)


def clean_up(day):
    """The user deletes what the attacker has left, and what the undo has set aside. A good file gets its own name back."""
    shutil.rmtree(day.local(folder.TOP + "/.knarr"), ignore_errors=True)
    for path, content in day.files().items():
        own_name = path.removesuffix(LOCKED)
        if path != own_name and any(content == files.get(own_name) for files in day.states if path not in files):
            day.rename(path, own_name)
        elif path.endswith((LOCKED, *NOTES)):
            day.remove(path)
    day.settle()
