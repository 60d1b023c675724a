"""key_copy - gives an encrypted site the record that `knarr drill --key` leaves. Without it, no such site would be OK.

A real drill would read the backups, and so disturb the stories that count requests or plant faults.
"""

import contextlib
import hmac
import json
import os
import re

from support.files import content_of


def key_id(root):
    """The first bytes of an HKDF, as in base/crypto/keys.c."""
    return hmac.digest(hmac.digest(b"knarr-key-id-v1", root, "sha256"), b"\x01", "sha256")[:8]


def note_tested_key(site):
    """Does nothing without encryption, or if the story has broken the settings, the key or the workspace."""
    with contextlib.suppress(OSError, ValueError, KeyError, TypeError):
        conf = json.loads(re.sub(rb"(?m)^\s*//.*", b"", content_of(site.conf)))
        if not conf["encryption"]["enabled"]:
            return
        key_file = site.path(conf["encryption"].get("local", {}).get("key_file", ".openviking/master.key"))
        tested = key_id(bytes.fromhex(content_of(key_file).decode())).hex().encode()
        state = site.path(conf["storage"]["workspace"], ".knarr")
        record, owner = os.path.join(state, "key-copy"), os.stat(state)
        if os.path.exists(record) and content_of(record) == tested:
            return
        with open(record, "wb") as file:
            file.write(tested)
            os.fchown(file.fileno(), owner.st_uid, owner.st_gid)
