#!/usr/bin/python3
"""The stories of watched folders that wait for the watcher's timers."""

import paths  # noqa: F401
from folders_story import slow_stories
from support import main

if __name__ == "__main__":
    main(slow_stories)
