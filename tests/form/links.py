#!/usr/bin/env python3
"""Each link in a document leads to a file of the project, and to a heading of that file."""

import glob
import pathlib
import re
import sys


def anchors(page):
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"(?m)^#+ (.*)", page.read_text())}


def broken_links(page):
    for file, anchor in re.findall(r"\]\(([^)#: ]*)#?([\w-]*)\)", page.read_text()):
        target = page.parent / file if file else page
        if not target.exists() or (anchor and anchor not in anchors(target)):
            yield "%s: %s#%s" % (page, file, anchor)


pages = glob.glob("*.md") + glob.glob("doc*/**/*.md", recursive=True)
sys.exit("\n".join(link for page in pages for link in broken_links(pathlib.Path(page))) or 0)
