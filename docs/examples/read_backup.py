#!/usr/bin/python3
"""Read a plain backup without knarr, as docs/reference/manifest.md specifies. Pause the backup first.

    read_backup.py DIRECTORY /default/resources/a.txt             list the versions, the oldest first
    read_backup.py DIRECTORY /default/resources/a.txt 2 > a.txt   get a version; -1 is the newest
"""
import collections, hashlib, io, msgpack, os, pathlib, sys, time

SEGMENT = dict(format=1, number=2, first=3, previous=4, series=5)
ITEM = dict(path=1, position=2, seq=3, changed_ns=4, kind=5, size=6, hash=9, state=13, series=14, copy=15, copy_hash=19,
            origin=27, arrival=31, since_ns=32, chain=33, copy_chain=34, content_id=40, content_path=42)
FILE, DIRECTORY, TOMBSTONE, NO_ROW = range(4)
ANNOUNCED, APPLIED, FAILED = range(3)
Segment, Item = collections.namedtuple("Segment", SEGMENT), collections.namedtuple("Item", ITEM)


def parse(data):
    """Return the SEGMENT and the ITEMs. A missing field is 0."""
    head, *items = (record + [0] * 42 for record in msgpack.Unpacker(io.BytesIO(data), raw=True))
    return Segment(*(head[n] for n in SEGMENT.values())), [Item(*(item[n] for n in ITEM.values())) for item in items]


def read_segment(file):
    """Return the SEGMENT, the ITEMs and the checksum; or None after damage."""
    data = file.read_bytes() if file.exists() else b""
    return (*parse(data[:-32]), data[-32:]) if hashlib.sha256(data[:-32]).digest() == data[-32:] else None


def segments(directory):
    """Yield the series and the items of each segment. A crash may have torn the highest file."""
    valid = list(filter(None, map(read_segment, sorted(directory.glob("[0-9a-f]" * 16))[-2:])))
    if not valid or valid[-1][0].format != 1:
        sys.exit("%s has no manifest of format 1" % directory)
    head, checksum = valid[-1][0], None
    for number in range(head.first, head.number + 1):
        segment, items, own = read_segment(directory / ("%016x" % number)) or (None, None, None)
        if not segment or segment.number != number or checksum not in (None, segment.previous):
            sys.exit("segment %x is damaged" % number)
        checksum = own
        yield segment.series, items
    if (directory / "redone").exists():
        segment, items = parse((directory / "redone").read_bytes())
        yield head.series, items if head.number <= segment.number else []


def old_row_stays(old, new, series):
    if old.state != ANNOUNCED:
        return (old.state, new.state, old.position) == (FAILED, ANNOUNCED, new.position)
    if new.kind == NO_ROW:
        return 0 < new.arrival < old.arrival
    if old.series != new.series and old.series and new.series and series in (old.series, new.series):
        return old.series == series
    return old.position > new.position


def replay(place):
    """Return {path: row} and {path: the hash and the chain of its copy, or None}."""
    rows, copies = {}, {}
    for series, items in segments(place / ".knarr-manifest"):
        for item in items:
            if item.state == ANNOUNCED and not item.series:
                item = item._replace(series=series)
            if item.copy or item.state != ANNOUNCED:
                copies[item.path] = (item.hash if item.copy == 1 else item.copy_hash, item.copy_chain) if item.copy else None
            if item.path not in rows or not old_row_stays(rows[item.path], item, series):
                rows[item.path] = item
    return rows, copies


def candidates(place, row, versions, copies):
    """Return the files that may have the content of the row, perhaps as their head."""
    paths = [path for path, copy in copies.items() if copy and (copy[0] == row.hash or 0 < row.chain == copy[1])]
    paths += [row.content_path, row.origin or row.path]
    paths += [b"/.knarr-prior/" + other.hash.hex().encode() for other in versions if other is row or 0 < row.chain == other.chain]
    files = [place / os.fsdecode(path).lstrip("/") for path in paths if path and b".." not in path.split(b"/")]
    return [file for file in files + list(place.glob(".knarr-kept/%016x-*" % row.content_id)) if file.is_file()]


def pass_head(file, size, write):
    with open(file, "rb") as source:
        while piece := source.read(min(size - source.tell(), 1 << 20)):
            write(piece)


def main(directory, path, number=None):
    place = pathlib.Path(directory)
    rows, copies = replay(place)
    versions = sorted((row for row in rows.values() if row.kind == FILE and (row.origin or row.path) == os.fsencode(path)),
                      key=lambda row: (not row.origin, row.arrival, row.seq))
    if not -len(versions) <= int(number or 0) < len(versions):
        sys.exit("the backup has no such version of " + path)
    if number is None:
        for index, row in enumerate(versions):
            print(index, time.ctime((row.since_ns or row.changed_ns) / 1e9), row.size, "bytes", "(ended)" * bool(row.origin))
        return
    row = versions[int(number)]
    for file in candidates(place, row, versions, copies):
        digest = hashlib.sha256()
        pass_head(file, row.size, digest.update)
        if digest.digest() == row.hash:
            return pass_head(file, row.size, sys.stdout.buffer.write)
    sys.exit("no file of the backup has the content of that version")


if __name__ == "__main__":
    main(*sys.argv[1:]) if len(sys.argv) in (3, 4) else sys.exit(__doc__)
