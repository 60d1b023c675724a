"""transcript - runs the commands of a Markdown document in a shell, and compares or records the output.

To run the commands in some shell, and write their output into the document:

    PYTHONPATH=tests/stories python3 -m support.transcript DOCUMENT SHELL...

The shell may be on a new machine with knarr, as in `ssh ann@machine bash`.  The commands change that machine.
documents_story.py runs the same commands in a temporary directory, and compares the output.

A document has four kinds of steps:

    $ COMMAND                  in a `console` block.  The lines below are the output, with "[exit status N]" unless N is 0
    <!-- run: COMMAND -->      an event that the reader does not type, such as a disk that dies; must succeed
    <!-- until: COMMAND -->    is repeated until the command succeeds
    <!-- file: PATH -->        saves the block on the next lines, as the text tells the reader to do

After `knarrd ... &`, the next step begins when the server is ready.

Two outputs are equal if they differ only in the parts that VARYING names, in the number of blanks, and in the sudo of a remedy.  In a document, the
line "..." stands for any lines, but not for an exit status.
"""

import collections
import os
import re
import select
import signal
import subprocess
import sys
import time

from support import END_SECONDS, TIMEOUT_SECONDS, until

VARYING = re.compile("|".join([
    r"(?<!\S)\S{40}(?!\S)",  # keys
    r"\d{4}-\d\d-\d\d", r"\d+:\d\d(:\d\d(\.\d{9}([-+]\d{4})?)?)?\b",  # dates and times
    r"-?[\d.]+ m?s\b",  # durations
    r"\b\d+\.\d+\.\d+\b",  # versions
]))
NEXT_PROBE = re.compile(r"^ +next try in .*\n", re.M)  # missing during a probe
ONE_DISK = re.compile("|".join([  # a test has a single disk
    r"^knarr: warning: (.* is on the primary's disk|nothing is mounted at).*\n",
    r"^ +note: .* \[same_disk\]\n.*\n", r"; note: backup \S+ is on the primary's disk",
]), re.M)
NEEDS_YES = re.compile(r"\bknarr (init|backup add|config set(?= \S*(local_dir|backups\.items)))\b")  # for the same reason
ANY_LINES = r"(?:(?!\[exit status).*\n)*"
END = "\x1e"  # follows the output of a command, with the exit status

Step = collections.namedtuple("Step", "kind command output span")  # span: of the output, in the text
STEP = re.compile(r"^<!-- (run|until): (.*) -->$|^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ |```).*\n)*)"
                  r"|^<!-- file: (?P<path>.*) -->\n```.*\n(?P<content>(?:(?!```).*\n)*)", re.M)


def steps_of(text):
    return [Step("run", "cat >%s <<'END'\n%sEND" % m.group("path", "content"), None, None) if m["path"]
            else Step(m[1] or "shown", m[2] or m[3], m[4], m.span(4)) for m in STEP.finditer(text)]


def is_equal(expected, found):
    def plain(text):
        return re.sub(" +", " ", VARYING.sub("*", NEXT_PROBE.sub("", text).replace("sudo knarr", "knarr")))

    lines = plain(expected).splitlines(keepends=True)
    return re.fullmatch("".join(ANY_LINES if line == "...\n" else re.escape(line) for line in lines), plain(found)) is not None


class Shell:
    """A single bash for all steps.  `stand_ins` has pairs: a text of the document, and the text for this machine."""

    def __init__(self, words, stand_ins=(), **more):
        self.stand_ins = dict(stand_ins)
        self.unread = ""
        self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                        start_new_session=True, bufsize=0, **more)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        try:
            self.process.communicate(b"kill $(jobs -p); wait\n", END_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def _read(self, pattern, command):
        end = time.monotonic() + TIMEOUT_SECONDS
        while not re.search(pattern, self.unread):
            is_readable = select.select([self.process.stdout], [], [], max(0, end - time.monotonic()))[0]
            more = self.process.stdout.read(65536) if is_readable else b""
            assert more, "no end of: %s\n%s" % (command, self.unread)
            self.unread += more.decode(errors="replace").replace("\r", "")

    def run(self, command):
        """The exit status, and the output as a document shows the output."""
        typed = NEEDS_YES.sub(r"\g<0> --yes", replaced(command, self.stand_ins))
        self.process.stdin.write(("{ %s\n} </dev/null; echo %s$?\n" % (typed, END)).encode())
        self._read(END + r"\d+\n", command)
        if re.search(r"\b(knarrd|openviking-server) .*&$", command):
            self._read(r"is ready.*\n", command)
        before, status, after = re.split(END + r"(\d+)\n", self.unread)
        self.unread = ""
        output = replaced(before + after, {here: text for text, here in self.stand_ins.items()})
        output = ONE_DISK.sub("", output)
        output += "\n" if output and not output.endswith("\n") else ""
        return int(status), output + ("[exit status %s]\n" % status if status != "0" else "")

    def take(self, step):
        """The output of the step."""
        if step.kind == "until":
            return until(lambda: self.run(step.command)[0] == 0, step.command)
        status, output = self.run(step.command)
        assert step.kind == "shown" or status == 0, "%s\n%s" % (step.command, output)
        return output

    def compare(self, text):
        for step in steps_of(text):
            output = self.take(step)
            assert step.kind != "shown" or is_equal(step.output, output), "$ %s\n%sbut the document has:\n%s" % (
                step.command, output, step.output)

    def record(self, text):
        """The text with the new output.  An output with "..." stays, if that output is still right."""
        pieces, done = [], 0
        for step in steps_of(text):
            output = self.take(step)
            if step.kind == "shown" and not ("...\n" in step.output and is_equal(step.output, output)):
                pieces += [text[done:step.span[0]], output]
                done = step.span[1]
        return "".join(pieces) + text[done:]


def replaced(text, pairs):
    longest_first = sorted(pairs, key=len, reverse=True)
    return re.sub("|".join(map(re.escape, longest_first)), lambda found: pairs[found[0]], text) if pairs else text


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    with open(sys.argv[1]) as document, Shell(sys.argv[2:]) as shell:
        recorded = shell.record(document.read())
    with open(sys.argv[1], "w") as document:
        document.write(recorded)
