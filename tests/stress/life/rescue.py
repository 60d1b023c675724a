"""rescue - follow the advice after an accident in the watched folder (day.py), and judge the result by the folder's bytes.

    the lost files are back    each as it was just before the accident, with its metadata. If no backup had caught up with a file, the
                               command says so, and gives the content that a backup has. Only then may the user have to give files up
    earlier work stays         a file that the accident has spared is as before, and no deleted file returns
    later work stays           unless the command has --overwrite, and names the file. Logs and new files always stay
    no content is gone         whatever the folder held before the undo is still there, set aside, or a version on a backup

knarr cannot tell a slow attack from the day's work. So any earlier time of that day will do, and all work counts as later work.
"""

import os
import re
import shutil
import time

import folder
import healing
import owners
import past
import user
from checks import BUSY_STATES
from day import ARCHIVE, HOME, LOGS
from installation import files_below, poll
from model import ROOT, is_within
from support import TIMEOUT_SECONDS, content_of
from support.folders import whole_list

ALARMS = {"folder_lost_files", "folder_differs"}
ROUNDS_MAX = 3
TEMPORARY = re.compile(r"/\.[^/]+\.[0-9a-f]{8}$")


class Rescue:
    def __init__(self, day, twist):
        self.day, self.life, self.real, self.twist = day, day.life, day.life.real, twist
        self.caught_up = 0  # the last pause at which a backup had caught up
        self.states = []  # the files at each pause to which the undo may go back
        self.before = {}  # the last of these
        self.metadata = {}  # of the folder, just before the accident
        self.victims = set()
        self.damaged, self.damaged_at = {}, None  # the files just before the undo
        self.outputs = []  # of the commands
        self.may_overwrite = False
        self.old_undo = None  # of an alarm that the user has not answered

    # ---- before the undo -------------------------------------------------------------------

    def note_backups(self):
        if self.life.available():
            poll(lambda: all(self.real.states()[name] == "idle" for name in self.life.available()), "the available backups catch up")
            self.caught_up = len(self.day.states) - 1
        self.states = self.day.states[0 if self.twist == "slow" else self.caught_up:]
        self.before, self.metadata = self.states[-1], folder.metadata(self.real)

    def any_alarm(self):
        """Returns the advice for the folder's problem, or None."""
        return next((user.advice_of(problem) for problem in user.problems(self.life) if problem["code"] in ALARMS), None)

    def alarm(self):
        """The same, but None if only the unanswered alarm is left."""
        advice = self.any_alarm()
        return advice if advice and advice[0].words != self.old_undo else None

    def clear_out(self):
        """The user deletes her archive on purpose, and does not look at the status."""
        folder.await_watcher(self.life)
        shutil.rmtree(self.day.local(ARCHIVE))
        self.day.settle()
        self.old_undo = poll(self.alarm, "the alarm")[0].words
        self.day.pause()

    def expect_no_alarm(self):
        if self.alarm():
            self.life.fail("false alarm", self.real.run("status", "--check")[1])

    # ---- the undo --------------------------------------------------------------------------

    def allow_overwrite(self):
        self.may_overwrite = True

    def run(self, words):
        self.may_overwrite |= "--overwrite" in words
        code, text, _ = user.complete(self.life, *words, meanwhile=self.allow_overwrite)
        self.outputs.append(text + whole_list(text))
        return code

    def run_and_kill(self, words):
        """Kills the command or the server as soon as a certain file is back."""
        path = self.day.local(self.day.chance.choice(sorted(self.victims)))

        def inode():
            return os.path.exists(path) and os.stat(path).st_ino

        damaged, client = inode(), self.real.site.start_client(*words)
        while inode() == damaged and client.poll() is None:
            time.sleep(0.001)
        if self.twist == "restore_killed":
            client.kill()
        else:
            self.real.kill()
            self.real.start()
        text = b"".join(client.communicate(timeout=TIMEOUT_SECONDS)).decode()
        self.life.transcript.append("\n        ".join(["    knarr %s: %s" % (" ".join(words), self.twist), *text.splitlines()]))
        self.outputs.append(text + whole_list(text))
        for path in self.day.files():  # a kill just before or after the exchange of two files leaves one of them behind
            if self.twist == "restore_killed" and TEMPORARY.search(path):
                self.day.remove(path)

    def prune_in_haste(self):
        """During an alarm the status advises no prune, but the user may remember the command."""
        for name in sorted(self.life.full):
            at_worker = "knarr-worker", "--config", self.real.site.path("worker.conf")
            user.follow(self.life, *(at_worker if self.real.is_remote(name) else ("backup", "prune", name)), "--versions-before", "0s")

    def reach_undo(self):
        """The user follows the status, until its next advice is for the folder. Returns that command."""
        def look():
            advice = visit.choose(user.problems(life))
            if advice and advice.code not in ALARMS:
                return user.follow(life, *advice.words)
            return advice

        life, visit = self.life, user.Visit(self.life)
        poll(self.alarm, "the alarm")
        poll(lambda: all(self.real.states()[name] not in BUSY_STATES for name in life.full), "the full backups have taken what fits")
        if life.is_hasty:
            self.prune_in_haste()
        life.expect(" ".join(ALARMS))
        words = poll(look, "the status advises the undo").words
        life.expected -= {(code, None) for code in ALARMS}
        return words

    def accept(self, words):
        """Just after a restore, the server's list of the held paths is out of date."""
        poll(lambda: self.real.run(*words, "--yes")[0] == 0, "the watcher confirms the acceptance")

    def give_up_lost_files(self):
        """Without a second copy, a large file is gone if it had reached no backup. check_victim() judges which files these are."""
        advice = re.search("Otherwise give it up: knarr (.*)", self.outputs[-1])
        if advice and not self.life.keeps_copy:
            self.accept(user.words_of(advice[1]))
            self.life.removed += len(self.victims)

    def follow_advice(self):
        """The user repeats a command that was interrupted, or that lacked the backups. Then she asks the status again."""
        words = self.reach_undo()
        self.damaged, self.damaged_at = self.day.files(), self.real.now()
        if self.twist.endswith("killed"):
            self.run_and_kill(words)
        code = self.run(words)
        self.life.meet_troubles()
        if code != 0 and self.real.detached == self.life.model.backups:
            healing.end_outages(self.life)
            poll(lambda: "down" not in self.real.states().values(), "the backups are back")
            self.run(words)
        healing.end_outages(self.life)
        for _ in range(ROUNDS_MAX):
            self.give_up_lost_files()
            self.day.settle()
            self.real.site.in_sync()
            advice = self.alarm()
            if not advice and self.old_undo:
                self.accept(self.any_alarm()[-1].words)
                self.life.removed += len(self.victims)
            if not advice:
                return
            self.run(advice[0].words)
        needs_a_time = self.twist == "slow" and "Restore your own with a later time" in self.outputs[-1]
        if all(map(self.is_backed_up, self.victims)) and not needs_a_time:
            self.life.fail("the alarm outlasts its undo", self.real.run("status", "--check")[1])
        self.accept(advice[-1].words)
        self.life.removed += len(self.victims)  # the attacker's files now count, so their removal may raise an alarm

    # ---- the judgement ---------------------------------------------------------------------

    def is_backed_up(self, path):
        return self.day.states[self.caught_up].get(path) == self.before.get(path)

    def has_said(self, text):
        return any(text in output for output in self.outputs)

    def is_doubted(self, path):
        is_announced = self.has_said(path + " may have had") or self.has_said(path + " is not restored") or past.UNCOVERED.search(self.outputs[-1])
        return is_announced and not self.is_backed_up(path)

    def check_victim(self, path, found):
        if found == self.before[path] or self.before[path] == b"":  # a file that an earlier accident has emptied can only grow
            return
        if self.twist != "slow" and not self.is_doubted(path):
            self.life.fail("a lost file is not back", path)
        if path in self.states[0] and found not in [files[path] for files in self.states if path in files]:
            self.life.fail("not even an earlier version is back", path)

    def check_work(self, path, found):
        before, damaged = self.before.get(path), self.damaged.get(path)
        if found == damaged:
            return
        if damaged == before and self.twist != "slow" and not (before is None and self.is_doubted(path)):
            self.life.fail("earlier work is taken back", path)
        is_named = self.has_said(path + "; what it held") or self.twist == "restore_killed"  # perhaps just before that line
        must_stay = before is None or is_within(path, LOGS) or not self.may_overwrite
        if damaged is not None and (must_stay or not is_named):
            self.life.fail("later work is taken back", path)

    def check_metadata(self, found):
        back = [path for path in self.victims if found.get(path) == self.before[path] != b"" and self.is_backed_up(path)]
        for path, difference in owners.differences(self.metadata, folder.metadata(self.real)).items():
            if any(is_within(file, path) for file in back):
                self.life.fail("metadata is not back", "%s is %s" % (path, difference))

    def versions(self):
        """Returns the contents that the backups give for the time just before the undo."""
        target = self.real.site.path("past")
        self.real.run("get", "-r", ROOT + "/" + HOME, target, "--at", self.damaged_at)
        found = files_below(target).values()
        shutil.rmtree(target, ignore_errors=True)
        return found

    def check(self):
        found = self.day.files()
        for path in sorted({*self.before, *self.damaged, *found}):
            (self.check_victim if path in self.victims else self.check_work)(path, found.get(path))
        self.check_metadata(found)
        kept = {b"", *self.versions(), *(content_of(os.path.join(parent, name))
                                         for parent, _, names in os.walk(folder.local(self.life)) for name in names)}
        for path, content in self.damaged.items():
            if content not in kept:
                self.life.fail("content is gone", path)
