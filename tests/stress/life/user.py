"""user - the obedient user. She knows nothing about knarr, and runs what it prints.

    the status has problems   she runs its first command, whatever the problem. Only if that stays does she go on to the next one
    a command says "give up"  she runs it when no other remedy is left. But in some lives she is hasty, and begins with a prune
    a command shows a list    and offers --yes, so she adds that
    a command fails           she runs its first advice, and tries again. But a restore names the command that completes it

She would also cure a false alarm, and so hide it. That is why she waits while the status has a problem that no fault justifies: the
server may not have noticed yet that a fault is over. Unless that problem passes by itself, the life fails.
"""

import collections
import json
import re
import shlex

from installation import WORKER

COMMANDS_MAX = 8  # until the status is OK
REPEATS_MAX = 4  # of a command that fails
LOOKS = 3  # at the same status, before she believes that a command has not helped
PLACEHOLDER = re.compile("[A-Z_]+")
GIVES_UP = re.compile(r"\bgive\b[^.:]*\bup\b")
INCOMPLETE = "the restore is not complete"
AT_WORKER = re.compile(r"knarr-worker --config \S+ --versions-before \w+")  # the status lists no command for another machine

# These never pass by themselves.
FINDINGS = {"files_lost", "files_unknown", "files_unreplicated"}

# While one backup is unavailable, these may also concern the others, the primary or a folder.
SIDE_EFFECTS = {"copies_failing", "no_recovery_point", "manifest_unreadable", "pause_unsafe", "backup_lagging", "first_copy_pending",
                "moved_without_backup", "redirects_unknown", "folder_failing"}

Answer = collections.namedtuple("Answer", "code text advice")
Advice = collections.namedtuple("Advice", "code subject words gives_up")


# ---- commands --------------------------------------------------------------------------------


def words_of(command):
    return tuple(shlex.split(command.removeprefix("knarr ")))


def ask(life, *words, **options):
    """Runs a command. knarr repeats --config in each command that is marked as advice, and nowhere else, so we know these by it."""
    site = life.real.site
    if words[0] == "knarr-worker":
        return Answer(*life.real.run(*words[1:], name=words[0]), [])
    environment = {name: value for name, value in site.environment().items() if name != "OPENVIKING_CONFIG_FILE"}
    code, text = life.real.run(*words, "--config", site.conf, env=environment, **options)
    marked = re.findall(r"\bknarr ((?:(?!\sknarr ).)+?) --config " + re.escape(site.conf), text)
    return Answer(code, text, [command for command in map(words_of, marked) if not any(map(PLACEHOLDER.fullmatch, command))])


def is_prune(words):
    return words[:2] == ("backup", "prune") or words[0] == "knarr-worker"


def give_up_versions(life, *words):
    """She sends --yes whatever the preview says. If the prune refuses, she takes the time that it allows."""
    ask(life, *words)
    refusal = ask(life, *words, "--yes")
    allowed = refusal.code != 0 and re.search(r"the alarm allows is (\S+\d)", refusal.text)
    if allowed:
        ask(life, *words[:-1], allowed[1], "--yes")
    life.forget_past_of(WORKER if words[0] == "knarr-worker" else words[2])


def follow(life, *words):
    """Runs a piece of advice."""
    life.advice.append(" ".join(words[:2]))
    if words[0] == "recover":
        life.real.stop()
        text = ask(life, *words).text
        life.real.start()
        life.late_recoveries.append(text)
    elif words == ("key", "encrypt"):
        insist(life, *words)
    elif "--versions-before" in words:
        give_up_versions(life, *words)
    elif (*words, "--yes") in ask(life, *words).advice:
        ask(life, *words, "--yes")
    if words[:2] == ("backup", "resume"):
        life.paused.discard(words[2])
    life.meet_troubles()


def insist(life, *words, is_expected=lambda advice: True):
    """Repeats a command until it succeeds, or has no advice that the caller expects. Returns the last answer.
    No command needs her to give up her versions, although `key encrypt` offers that."""
    for _ in range(REPEATS_MAX):
        answer = ask(life, *words)
        advice = next((other for other in answer.advice if other != words[:len(other)] and "--versions-before" not in other), None)
        if answer.code == 0 or not advice or not is_expected(advice):
            return answer
        follow(life, *advice)
    return life.fail("advice does not help", answer.text)


def complete(life, *words, meanwhile=lambda: None):
    """Runs a restore, and then the command that completes it, which may in turn ask for --yes.
    Returns the last answer, with the text of both completions."""
    answer, texts = ask(life, *words), []
    while INCOMPLETE in answer.text:
        completions = [advice for advice in answer.advice if advice[0] == "restore" and "--overwrite" in advice]
        if texts and ("--yes" not in completions[-1] or "--yes" in words):
            life.fail("advice does not help", answer.text)
        meanwhile()
        life.advice.append("restore, to complete it")
        words = completions[-1]  # the earlier ones bring single files
        answer = ask(life, *words)
        texts.append(answer.text)
    return answer._replace(text="".join(texts)) if texts else answer


# ---- the status ------------------------------------------------------------------------------


def problems(life):
    done = life.real.site.run("status", "--check", "--json")
    found = [item for item in json.loads(done.stdout)["items"] if item["is_problem"]]
    assert done.returncode == bool(found), done
    life.real.note("status: %d" % done.returncode, ["[%(code)s] %(text)s %(example)s; remedy: %(remedy)s" % item for item in found])
    return found


def asks_for_disk(problem):
    return "Is the disk mounted?" in problem["remedy"]


def advice_of(problem):
    """follow() stops and starts the server. What gives something up comes last in a remedy."""
    remedy = problem["remedy"]
    commands = [command for command in problem["commands"] if command.startswith("knarr ")] + AT_WORKER.findall(remedy)
    return [Advice(problem["code"], problem["subject"], words_of(command), bool(GIVES_UP.search(remedy[:remedy.index(command)])))
            for command in commands]


def is_announced(life, problem):
    """For a moment after its return, a disk still counts as not mounted. She knows whether it is a new one."""
    code = "new_disk" if asks_for_disk(problem) else problem["code"]
    return not life.expected.isdisjoint({(code, problem["subject"]), (code, None)})


def unjustified(life, found):
    """Returns the codes of the problems that neither a step has announced, nor a fault in force explains."""
    others = [problem for problem in found if not is_announced(life, problem)
              and not (problem["code"] == "backup_down" and problem["subject"] in life.full | life.real.detached)]
    has_outage = life.has_outage() or any(problem["code"] == "backup_down" for problem in found)
    return {problem["code"] for problem in others} - (SIDE_EFFECTS if has_outage else set())


class Visit:
    """Her work on the problems of the status, until it is OK."""

    def __init__(self, life):
        self.life = life
        self.tries = collections.Counter()  # of each advice
        self.looks = collections.Counter()  # at each list of advice

    def fail(self, kind):
        self.life.fail(kind, self.life.real.run("status", "--check")[1])

    def rank(self, advice):
        """Of equal advice, she takes the first."""
        is_rushed = self.life.is_hasty and advice.gives_up and is_prune(advice.words)
        return self.tries[advice], not is_rushed, advice.gives_up

    def offers(self, found):
        """She knows that a disk which she has unplugged is not a new one."""
        return tuple(advice for problem in found if problem["subject"] not in self.life.real.detached for advice in advice_of(problem))

    def choose(self, found):
        """Returns the advice to follow now, or None if she must wait."""
        doubts = unjustified(self.life, found)
        if doubts & FINDINGS and "backup_down" not in doubts:
            self.fail("false alarm")
        offers = () if doubts else self.offers(found)
        self.looks[offers] += 1
        if not offers or self.looks[offers] % LOOKS != 1:
            return None
        if self.tries.total() == COMMANDS_MAX:
            self.fail("advice does not help")
        advice = min(offers, key=self.rank)
        self.tries[advice] += 1
        return advice

    def has_tried_all(self, found):
        return bool(found) and not unjustified(self.life, found) and all(self.tries[advice] for advice in self.offers(found))
