#!/usr/bin/env python3
"""Each command that a message advises is marked, so that its reader gets sudo and --config (base/health/remedy.h).

This finds "run knarr verify" and "To go on: knarr verify". A request for --help needs no mark.
"""

import glob
import re
import sys

LITERAL = r'"(?:[^"\\\n]|\\.)*"'
TOKEN = re.compile(r"/\*.*?\*/|'(?:[^'\\]|\\.)+'|((?:(?:%s|\b[A-Z][A-Za-z_0-9]+\b(?!\())[\s\\]*)+)" % LITERAL, re.S)
SERVER_SIDE = "actors backends base cli client conf".split()  # HTTP errors are not adapted
COMMANDS = set(re.findall(r'\{ "knarr ([a-z]+)', open("base/health/remedy.c").read()))
UNMARKED = re.compile(r"(?:: |\b[Rr]un |\b[Ss]ee |\b[Tt]hen )knarr (?:%s)\b(?![a-z ]* --help)" % "|".join(COMMANDS))
MARKS = {"CMD": "\2", "CMD_AS_IS": "\2", "CMD_END": "\3"}

failures = []
for name in (name for top in SERVER_SIDE for ending in ("c", "h", "def") for name in glob.glob(top + "/**/*." + ending, recursive=True)):
    source = "" if name.startswith("base/health/remedy.") else open(name).read()
    for token in TOKEN.finditer(source):
        text = "".join(part[1:-1] if part[0] == '"' else MARKS.get(part, "") for part in re.findall(LITERAL + r"|\w+", token[1] or ""))
        rest = re.sub("\2[^\2\3]*\3", "COMMAND", text)
        if UNMARKED.search(rest) or re.search("[\2\3]", rest):
            failures.append("%s:%d: enclose the command in CMD and CMD_END: %r" % (name, source.count("\n", 0, token.start()) + 1, text))
sys.exit("\n".join(failures) or 0)
