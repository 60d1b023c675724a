"""paths - lets a story import the helpers, other stories, the services and the Python client.

Every folder of stories has a link to this file, so a story needs no PYTHONPATH: it imports `paths` first.
"""

import os
import sys

STORIES = os.path.dirname(os.path.realpath(__file__))
sys.path[1:1] = [os.path.normpath(os.path.join(STORIES, folder))
                 for folder in (".", "cluster", "commands", "faults", "gateway", "health", "large", "promotion", "recovery",
                                "redirects", "server", "setup", "workers", "../services", "../../client/python",
                                "../../packaging/examples/cluster")]
