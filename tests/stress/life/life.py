"""life - the state of one life: the installation, the model, and the faults in force."""

import re

from installation import Installation
from model import Files, Model


class Life:
    def __init__(self, site, service, allows_images, transcript=None):
        self.allows_images = allows_images
        self.transcript = transcript or []
        self.real = Installation(site, self.transcript, service)
        self.model = Model()
        self.done = []  # the words of each step so far, without skipped steps
        self.marks = []
        self.recent = []  # each state of the files since all backups were last complete
        self.earlier = set()  # each path with each content that it had before that
        self.lost = set()  # each path with each content that a recovery did not bring back
        self.paused = set()
        self.full = set()  # backups
        self.uncompared = set()  # backups that may still have files which a recovery has given up
        self.uploads = {}  # the open uploads in parts, by path
        self.expected = set()  # the code and the subject of each problem that a step has announced; see user.py
        self.is_hasty = False  # the user prunes before she tries anything else
        self.troubles = []  # the steps that follow her next command, as functions
        self.advice = []  # the commands that the user has run because knarr printed them
        self.late_recoveries = []  # the output of each `recover` among them that the model has yet to follow
        self.keeps_copy = True  # otherwise the watched folder has no second copy, at least at times
        self.removed = 0  # files that the user has removed from the watched folder, and not confirmed
        self.dropped = None  # the disk of a former primary that may return; see returns.py
        self.last_paths = []  # of the writes that only such a disk has
        self.has_damage = False  # a stored file is damaged, and the server may not know
        self.endangered = []  # contents whose only copy on a backup was damaged
        self.missing = {}  # the contents that each path with a hidden row may have; see past.py
        self.is_reconfigured = False  # backups or rules have changed since all backups were last complete
        self.feed = None  # a client that follows the changes; see feed.py
        self.needs_plan = False  # existing files await `config apply`

    def available(self):
        return self.model.backups - self.paused - self.full - self.real.detached

    def has_outage(self):
        return self.available() != self.model.backups

    def has_done(self, *words):
        """Has a step begun with these words?"""
        return any(step[:len(words)] == words for step in self.done)

    def has_recovered(self):
        return self.has_done("recover") or self.has_done("promote_after_loss")

    def has_had_loss(self):
        return self.has_recovered() or any(map(self.has_done, ("recover_consistent", "take_over", "lose_in_outage")))

    def has_promoted(self):
        return self.has_done("promote") or self.has_done("promote_after_loss")

    def expect(self, codes, names=(None,)):
        """Announces problems of these backups, or of any place."""
        self.expected.update((code, name) for code in codes.split() for name in names)

    def meet_troubles(self):
        while self.troubles:
            self.troubles.pop(0)()

    def note_acknowledged(self, path):
        """A backup has the file's present content, so no loss may bring an earlier one back."""
        for files in self.recent:
            files[path] = self.model.files[path]

    def note_state(self):
        self.recent.append(Files(self.model.files))
        self.missing = {path: contents for path, contents in self.missing.items() if path not in self.model.files}

    def note_missing(self, text):
        """Takes the output of a recovery."""
        for lines in re.findall(r"^missing \(.*\n((?:    .*\n)*)", text, re.M):
            for path in re.findall(r"viking://resources/(\S+)", lines):
                self.missing[path] = self.missing.get(path, set()) | {files[path] for files in self.recent if path in files}

    def forget_past_of(self, name):
        for mark in self.marks:
            mark.witnesses.discard(name)

    def fail(self, kind, text):
        """A shorter script must fail with the same kind."""
        raise AssertionError("%s: %s" % (kind, text))
