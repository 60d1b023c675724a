"""rescue - follow the advice after an accident in the watched folder (day.py), and judge the result by the folder's bytes.

    the lost files are back    each as it was just before the accident, with its metadata. If a backup has its content only under an
                               earlier name, any name will do. If no backup has it, the command says so, and gives what a backup has
    earlier work stays         a file that the accident has spared is as before, and no deleted file returns
    later work stays           unless the command has --overwrite, and names the file. New files always stay
    no content is gone         whatever the folder held before the undo is still there, set aside, or a version on a backup
    the alarm ends             by itself, if the backups had all lost contents. The user accepts only her own changes

knarr cannot tell a slow attack from the day's work. So any content that a file has had that day will do, even under the attacker's
name for it. All work then counts as later work, and a file that came that day and was then removed counts as a temporary one.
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
from day import ARCHIVE, HOME, LOCKED
from installation import files_below, poll
from model import ROOT, is_within
from support import TIMEOUT_SECONDS, content_of
from support.folders import whole_list

ALARMS = {"folder_lost_files", "folder_differs"}
ROUNDS_MAX = 4
TEMPORARY = re.compile(r"/\.[^/]+\.[0-9a-f]{8}$")


def time_of(words):
    return words[words.index("--at") + 1] if "--at" in words else ""


class Rescue:
    def __init__(self, day, twist):
        self.day, self.life, self.real, self.twist = day, day.life, day.life.real, twist
        self.caught_up = 0  # the last pause at which a backup had caught up
        self.states = []  # the files at each pause to which the undo may go back
        self.before = {}  # the last of these
        self.history = {}  # as in Day, just before the accident
        self.metadata = {}  # of the folder, just before the accident
        self.victims = set()
        self.damaged, self.damaged_at = {}, None  # the files just before the undo
        self.outputs = []  # of the commands
        self.may_overwrite = False
        self.old_time = None  # in the undo of an alarm that the user has not answered

    # ---- before the undo -------------------------------------------------------------------

    def note_backups(self):
        if self.life.available():
            poll(lambda: all(self.real.states()[name] == "idle" for name in self.life.available()), "the available backups catch up")
            self.caught_up = len(self.day.states) - 1
        self.states = self.day.states[0 if self.twist == "slow" else self.caught_up:]
        self.before, self.metadata = self.states[-1], folder.metadata(self.real)
        self.history = {path: set(contents) for path, contents in self.day.history.items()}

    def any_alarm(self):
        """Returns the advice for the folder's problem, or None."""
        return next((user.advice_of(problem) for problem in user.problems(self.life) if problem["code"] in ALARMS), None)

    def alarm(self):
        """The same, but None if only the unanswered alarm is left."""
        advice = self.any_alarm()
        return advice if advice and time_of(advice[0].words) != self.old_time else None

    def clear_out(self):
        """The user deletes her archive on purpose, and does not look at the status."""
        folder.await_watcher(self.life)
        shutil.rmtree(self.day.local(ARCHIVE))
        self.day.settle()
        self.old_time = time_of(poll(self.alarm, "the alarm")[0].words)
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
        """Without a second copy, a large file is gone if it had reached no backup. fault_of() judges which files these are."""
        advice = re.search("Otherwise give it up: knarr (.*)", self.outputs[-1])
        if advice and not self.life.keeps_copy:
            self.accept(user.words_of(advice[1]))
            self.life.removed += len(self.victims)

    def start_over(self, reinstall):
        """The backups have the attack when the user wipes the machine. She then runs what the recovery prints."""
        healing.end_outages(self.life)
        poll(self.alarm, "the alarm")
        self.real.site.in_sync()
        self.damaged, self.damaged_at = self.day.files(), self.real.now()
        for words in reinstall().advice:
            if words[0] == "restore":
                self.run(words)
            else:
                user.follow(self.life, *words)
        if not self.outputs:
            self.life.fail("advice does not help", "the recovery prints no restore")
        self.life.meet_troubles()

    def undo(self):
        """The user repeats a command that was interrupted, or that lacked the backups."""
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

    def holds_attackers_files(self):
        """After a reinstallation, the watcher keeps these on the server until the alarm has ended."""
        def has_alarm():
            return any(problem["code"] == "folder_lost_files" for problem in user.problems(self.life))

        if self.twist != "reinstalled":
            return False
        folder.await_watcher(self.life)
        poll(lambda: folder.has_arrived(self.life) or has_alarm(), "the watcher compares the new folder")
        return not folder.has_arrived(self.life)

    def restores(self):
        """Returns the commands that the status prints for what is left, except for the files that she has cleared out."""
        self.give_up_lost_files()
        if not self.holds_attackers_files():
            self.day.settle()
            self.real.site.in_sync()
        return [advice.words for advice in self.any_alarm() or () if advice.words[0] == "restore" and time_of(advice.words) != self.old_time]

    def answer_alarm(self):
        """The user runs each new command of the status, and then accepts the rest: her own changes, and what no backup has.
        After a slow attack, the list includes her edits, so she stops as soon as the attacked files are back."""
        healing.end_outages(self.life)
        tried = set()
        for _ in range(ROUNDS_MAX):
            restores = [words for words in self.restores() if words not in tried]
            if not restores or (self.twist == "slow" and not self.faults(self.day.files())):
                break
            tried.update(restores)
            for words in restores:
                self.run(words)
        if self.restores() and self.twist != "slow" and all(map(self.is_backed_up, self.victims)):
            self.life.fail("the alarm outlasts its undo", self.real.run("status", "--check")[1])
        if advice := self.any_alarm():
            self.accept(advice[-1].words)
            self.life.removed += len(self.victims)  # the attacker's files now count, so their removal may raise an alarm

    # ---- the judgement ---------------------------------------------------------------------

    def is_backed_up(self, path):
        """Has a backup got the file's last content, under any name?"""
        return self.before.get(path) in self.day.states[self.caught_up].values()

    def is_unchanged(self, path):
        """Was the path the same when a backup last caught up?"""
        return self.day.states[self.caught_up].get(path) == self.before.get(path)

    def has_said(self, text):
        return any(text in output for output in self.outputs)

    def is_doubted(self, path):
        is_announced = self.has_said(path + " may have had") or self.has_said(path + " is not restored") or any(map(past.UNCOVERED.search, self.outputs))
        return is_announced and not self.is_unchanged(path)

    def fault_of(self, path, content, back):
        """Judges the present content of a victim. A file that an earlier accident has emptied can only grow."""
        before, history = self.before[path], self.history[path]
        if content == before or before == b"":
            return None
        if self.twist == "slow":
            looks_temporary = path in self.day.removed and history.isdisjoint(self.states[0].values())
            is_lost = not looks_temporary and history & set(self.day.states[self.caught_up].values()) and not history & back
            return "not even an earlier version is back" if is_lost else None
        if self.is_backed_up(path):
            return "a lost file is not back" if self.is_unchanged(path) or before not in back else None
        if not self.is_doubted(path):
            return "a lost file is not named"
        return "not even an earlier version is back" if path in self.states[0] and content not in history else None

    def faults(self, found):
        """Returns the kind of fault and the path for each victim that should be back, and is not."""
        back = {content for path, content in found.items() if self.twist == "slow" or not path.endswith(LOCKED)}
        return [(fault, path) for path in sorted(self.victims) if (fault := self.fault_of(path, found.get(path), back))]

    def check_work(self, path, found):
        before, damaged = self.before.get(path), self.damaged.get(path)
        if found == damaged or (self.twist == "reinstalled" and found == before):
            return
        if self.twist == "reinstalled" and damaged is None and any(found == files.get(path) for files in self.day.states[:self.caught_up + 1]):
            return  # only the catalog could tell a removal from a rename that the backups have missed
        if damaged == before and self.twist != "slow" and not (before is None and self.is_doubted(path)):
            self.life.fail("earlier work is taken back", path)
        is_named = self.has_said(path + "; what it held") or self.twist == "restore_killed"  # perhaps just before that line
        must_stay = (before is None and self.twist != "slow") or not self.may_overwrite
        if damaged is not None and (must_stay or not is_named):
            self.life.fail("later work is taken back", path)

    def check_metadata(self, found):
        back = [path for path in self.victims if found.get(path) == self.before[path] != b"" and self.is_unchanged(path)]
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
        for fault in self.faults(found):
            self.life.fail(*fault)
        for path in sorted({*self.before, *self.damaged, *found} - self.victims):
            self.check_work(path, found.get(path))
        if self.twist == "reinstalled" and any(path.endswith(LOCKED) and path not in self.before for path in found):
            self.life.fail("advice does not help", "the attacker's files are back")
        self.check_metadata(found)
        kept = {b"", *self.versions(), *(content_of(os.path.join(parent, name))
                                         for parent, _, names in os.walk(folder.local(self.life)) for name in names)}
        for path, content in self.damaged.items():
            if content not in kept:
                self.life.fail("content is gone", path)
