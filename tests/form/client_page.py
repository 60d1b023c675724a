#!/usr/bin/env python3
"""The messages and causes in docs/reference/zeromq-client.md agree with the tables that define them.

The page writes a message as ["STAT", id, uri:str, detailed?], and may leave out its last optional fields.
"""

import pathlib
import re
import sys

PAGE = pathlib.Path("docs/reference/zeromq-client.md").read_text()
MESSAGES = pathlib.Path("transport/messages/client.def").read_text()
CAUSES = pathlib.Path("base/causes.def").read_text()
SUFFIXES = {"U64": "", "FLAG": "", "OUTCOME": "", "TEXT": ":str", "CAUSE": ":str", "BYTES": ":bin"}


def defined_messages():
    """Return the fields of each message, in the notation of the page."""
    return {tag: [name + SUFFIXES[kind] + ("" if macro == "FIELD" else "?")
                  for macro, kind, name in re.findall(r"(?m)^ +(FIELD|OPTIONAL)\((\w+), +(\w+),", rows)]
            for tag, rows in re.findall(r"(?ms)^MESSAGE\((\w+),(.*?)^END", MESSAGES)}


def differences():
    defined = defined_messages()
    shown = re.findall(r'(?m)^[→← ] \["(\w+)", (.*)\]$', PAGE)
    count = len(dict(shown))
    if "the %d messages" % count not in PAGE:
        yield "the page shows %d messages, but announces another number" % count
    for tag, text in shown:
        fields, wanted = text.split(", "), defined.get(tag, [])
        left_out = wanted[len(fields):]
        if fields != wanted[:len(fields)] or not all(field.endswith("?") for field in left_out):
            yield "%s\n    the page:  %s\n    the table: %s" % (tag, text, ", ".join(wanted) or "no such message")
    table = PAGE.split("| `cause` |")[1].split("\n\n")[0]
    for cell in re.findall(r"(?m)^\| (`.*?) \|", table):
        for cause in re.findall(r"`(\w+)`", cell):
            if ", %s," % cause not in CAUSES:
                yield "there is no cause %s" % cause


sys.exit("\n".join(differences()) or 0)
