"""The Python client of knarr.  docs/reference/python.md is the guide.

    with knarr.Client() as store:
        store.put("a.jpg", "photos/a.jpg", wait=True)
        with store.open("photos/a.jpg") as file:
            file.read(16)
"""

from .client import Change, Client, Entry
from .connection import CursorExpired, Error
from .files import Receipt

__all__ = ["Change", "Client", "CursorExpired", "Entry", "Error", "Receipt"]
__version__ = "1.2.0"
