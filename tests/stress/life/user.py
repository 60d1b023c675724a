"""user - the obedient user. She knows nothing about knarr, and runs what it prints.

    a command fails           she runs its first advice, and tries again
    the status has a problem  she runs the first command of the remedy. Only if the problem stays does she go on to the next one
    a command shows a list    and offers itself with --yes, so she runs that

She would also cure a false alarm, and so hide it. That is why she acts only on the problems that a step has announced in
Life.expected. All others must pass by themselves.
"""

import collections
import json
import re
import shlex

COMMANDS_MAX = 8  # until the status is OK
REPEATS_MAX = 4  # of a command that fails
LOOKS = 3  # at the status, before she believes that a command has not helped
PLACEHOLDER = re.compile("[A-Z_]+")

# These never pass by themselves.
FINDINGS = {"files_lost", "files_unknown", "files_unreplicated"}

Answer = collections.namedtuple("Answer", "code text advice")


def ask(life, *words):
    """Runs a command. knarr repeats --config in each command that is marked as advice, and nowhere else, so we know these by it."""
    site = life.real.site
    environment = {name: value for name, value in site.environment().items() if name != "OPENVIKING_CONFIG_FILE"}
    code, text = life.real.run(*words, "--config", site.conf, env=environment)
    marked = re.findall(r"\bknarr ((?:(?!\sknarr ).)+?) --config " + re.escape(site.conf), text)
    commands = [tuple(shlex.split(command)) for command in marked]
    return Answer(code, text, [command for command in commands if not any(map(PLACEHOLDER.fullmatch, command))])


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
    elif (*words, "--yes") in ask(life, *words).advice:
        ask(life, *words, "--yes")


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


def problems(life):
    done = life.real.site.run("status", "--check", "--json")
    found = [item for item in json.loads(done.stdout)["items"] if item["is_problem"]]
    assert done.returncode == bool(found), done
    life.real.note("status: %d" % done.returncode, ["[%(code)s] %(text)s %(example)s; remedy: %(remedy)s" % item for item in found])
    return found


def commands_of(problem):
    """follow() starts the server."""
    return [tuple(shlex.split(command)[1:]) for command in problem["commands"] if command.startswith("knarr ")]


def asks_for_disk(problem):
    return "Is the disk mounted?" in problem["remedy"]


def is_expected(life, problem):
    """For a moment after its return, a disk still counts as not mounted. She knows whether it is a new one."""
    code = "new_disk" if asks_for_disk(problem) else problem["code"]
    return bool(commands_of(problem)) and not life.expected.isdisjoint({(code, problem["subject"]), (code, None)})


class Visit:
    """Her work on the problems of the status, until it is OK."""

    def __init__(self, life):
        self.life = life
        self.looks = collections.Counter()  # at each remedy
        self.commands = 0

    def fail(self, kind):
        self.life.fail(kind, self.life.real.run("status", "--check")[1])

    def look_at(self, found):
        life = self.life
        others = {problem["code"] for problem in found if not is_expected(life, problem)}
        if "backup_down" in others:  # it comes back by itself, and a remedy may need it
            return
        problem = next((problem for problem in found if is_expected(life, problem)), None)
        if problem:
            self.work_on(problem)
        elif others & FINDINGS:
            self.fail("false alarm")

    def work_on(self, problem):
        commands, key = commands_of(problem), (problem["code"], problem["subject"], problem["remedy"])
        turn, is_waiting = divmod(self.looks[key], LOOKS)
        self.looks[key] += 1
        if is_waiting:
            return
        if self.commands == COMMANDS_MAX:
            self.fail("advice does not help")
        self.commands += 1
        follow(self.life, *commands[turn % len(commands)])
