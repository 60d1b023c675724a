#!/usr/bin/python3
"""Store a file, wait for the backups, and read the file again.  docs/reference/python.md has more."""

import knarr

with knarr.Client() as store:
    with store.open("examples/hello.txt", "w", wait=True) as file:
        file.write("hello\n")
    for entry in store.ls("examples"):
        print(entry.uri, entry.size)
    with store.open("examples/hello.txt", "r") as file:
        print(file.read(), end="")
    store.rm("examples/hello.txt")
