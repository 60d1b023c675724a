"""manifest - reads a backup's manifest as docs/MANIFEST.md specifies it, without knarr's code."""

import hashlib
import io
import os

import msgpack

from support import content_of, same

SEGMENT = "tag format number first previous series since compares cursor complete_seq".split()
ITEM = "tag path position seq changed_ns kind size mode mtime_ns hash attributes label excluded state".split()
FILE, DIRECTORY, TOMBSTONE, NO_ROW = range(4)
ANNOUNCED, APPLIED, FAILED = range(3)


def segment_files(place):
    directory = os.path.join(place, ".knarr-manifest")
    return [os.path.join(directory, name) for name in sorted(os.listdir(directory)) if len(name) == 16]


def records_of(file):
    """The SEGMENT and the ITEMs, as lists."""
    content = content_of(file)
    same(hashlib.sha256(content[:-32]).digest(), content[-32:], file)
    return list(msgpack.Unpacker(io.BytesIO(content[:-32])))


def rows_of(place):
    """{path: row} for the files and directories. The backup must be paused."""
    files = segment_files(place)
    first = dict(zip(SEGMENT, records_of(files[-1])[0]))["first"]
    rows, checksum = {}, None
    for file in (file for file in files if int(os.path.basename(file), 16) >= first):
        head, *items = records_of(file)
        assert checksum in (None, dict(zip(SEGMENT, head))["previous"]), file
        checksum = content_of(file)[-32:]
        for item in items:
            new = {"state": ANNOUNCED, **dict(zip(ITEM, item))}
            old = rows.get(new["path"], new)
            if (old["state"], new["state"], old["position"]) == (FAILED, ANNOUNCED, new["position"]):
                continue
            if old["state"] != ANNOUNCED or old["position"] <= new["position"] or new["kind"] == NO_ROW:
                rows[new["path"]] = new
    return {path: row for path, row in rows.items() if row["kind"] in (FILE, DIRECTORY)}
