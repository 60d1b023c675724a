"""The backup `c` is dishonest, and has no key. With encryption, `c` cannot outvote the honest backup `a`."""

import datetime
import hashlib
import hmac
import os
import re
import shutil
import struct

import msgpack

from support import backup, content_of, has, replace, until
from support.encryption import configure, key_of
from support.envelope import account_key
from support.manifest import FILE, NO_ROW, SEGMENT, TOMBSTONE, head_of, items_of, records_of, segment_files
from support.versions import moment

TOP, ROOT = "/default/resources/", "viking://resources"
PATH, POSITION, SEQ, KIND, MTIME, HASH, STATE, COPY, CONTENT_PATH, MAC = 1, 2, 3, 5, 8, 9, 13, 15, 42, 43  # in an ITEM
RECOVERY_SEQ, POINT_NS, RECOVERY_MAC = 9, 18, 24  # in a SEGMENT
FILES = {"one": "one", "two": "two", "six": "six"}


def begin(site, **more):
    configure(site, backup("a", site.path("a"), keep_days=9), backup("c", site.path("c"), keep_days=9), **more)
    site.start()
    for name, content in FILES.items():
        site.write(name, content)
    site.in_sync()


def lose_primary(site):
    assert site.stop() == 0
    shutil.rmtree(site.path("data"))


def last_items(site):
    """{path: the last record of the path in c}"""
    return {item[PATH]: item for file in segment_files(site.path("c")) for item in records_of(file)[1:]}


def add_segment(site, items, change_head=lambda head: None):
    """Append a valid segment to the manifest of c."""
    last = segment_files(site.path("c"))[-1]
    head = records_of(last)[0]
    head[SEGMENT.index("number")] += 1
    head[SEGMENT.index("previous")] = content_of(last)[-32:]
    change_head(head)
    text = b"".join(map(msgpack.packb, (head, *items)))
    with open(site.path("c/.knarr-manifest/%016x" % head[SEGMENT.index("number")]), "wb") as file:
        file.write(text + hashlib.sha256(text).digest())


def later(item, **fields):
    """Return the item as a change after all real changes."""
    item = list(item)
    item[POSITION] += 1000
    item[SEQ] += 1000
    for name, value in fields.items():
        item[globals()[name.upper()]] = value
    return item


def forgotten(item):
    """Return an item that takes the path out of the manifest."""
    return ["ITEM", item[PATH], 0, 0, 0, NO_ROW, 0, 0, 0, b"", b"", 0, 0, 1]


def swap(site):
    """Let c say that `one` has got the content of `two`."""
    shutil.copy2(site.path("c" + TOP + "two"), site.path("c" + TOP + "one"))
    return later(last_items(site)[TOP + "two"], path=TOP + "one")


def ends_with(site, files):
    site.start()
    assert {name: site.knarr("cat", name) for name in site.knarr("ls", ROOT).split()} == files


# ---- the newest state --------------------------------------------------------------------------

def test_rows_and_recovery_points_have_the_documented_macs(site):
    """Compute the MACs as docs/reference/manifest.md says."""
    def mac(*numbers, strings=()):
        text = struct.pack(">%dQ" % len(numbers), *numbers) + b"".join(struct.pack(">Q", len(s)) + s for s in strings)
        return int.from_bytes(hmac.digest(account_key(key_of(site), "/mac"), text, "sha256")[:8], "big") | 1

    begin(site)
    site.knarr("mv", "six", "d/seven")
    site.in_sync()
    assert site.stop() == 0
    digest, head = 0, head_of(site.path("c"))
    for path, row in items_of(site.path("c")).items():
        if row["kind"] == FILE and not row.get("origin"):
            digest ^= mac(2, row["seq"], strings=[path.encode()])
            numbers = [row[name] for name in ("seq", "changed_ns", "kind", "size", "mode", "mtime_ns", "label", "excluded")]
            assert last_items(site)[path][MAC] == mac(1, *numbers, 0, strings=[path.encode(), row["hash"], row["attributes"]])
    assert records_of(segment_files(site.path("c"))[-1])[0][RECOVERY_MAC] == mac(3, head["recovery_seq"], head["recovery_ns"], digest)


def test_a_recovery_names_and_ignores_swapped_added_and_removed_files(site):
    begin(site)
    lose_primary(site)
    items = last_items(site)
    shutil.copy2(site.path("c" + TOP + "two"), site.path("c" + TOP + "added"))
    add_segment(site, [swap(site), later(items[TOP + "two"], path=TOP + "added", mac=0),
                       later(items[TOP + "six"], kind=TOMBSTONE)], lambda head: head.__setitem__(RECOVERY_SEQ, head[RECOVERY_SEQ] + 2000))
    has(site.knarr("drill", code=1), "forged")
    has(site.knarr("recover", code=1), "viking://resources/one (on 'c')", "viking://resources/added (on 'c')", "the recovery point of 'c'")
    ends_with(site, FILES)


def test_another_file_does_not_pass_as_an_older_version(site):
    """No MAC covers the fields of a copy. c calls the content of `two` an older version of `one`."""
    begin(site)
    lose_primary(site)
    os.remove(site.path("a" + TOP + "one"))
    one, two = last_items(site)[TOP + "one"], last_items(site)[TOP + "two"]
    shutil.copy2(site.path("c" + TOP + "two"), site.path("c" + TOP + "one"))
    stored = content_of(site.path("c" + TOP + "one"))
    one[COPY:COPY + 6] = 2, len(stored), hashlib.sha256(stored).digest(), one[SEQ] - 1, two[HASH], two[MTIME]
    add_segment(site, [one])
    has(site.knarr("recover", code=1), "missing (1)")
    ends_with(site, {"two": "two", "six": "six"})


def outranks_catalog(site, forge, *words, code=0):
    """c is old. Its marker claims that the last run has ended before its first change, or belongs to another workspace."""
    begin(site)
    site.knarr("backup", "pause", "c")
    site.write("one", "newer")
    site.knarr("wait", "--on", "a")
    assert site.stop() == 0
    replace(site.path("c/.knarr-place"), forge(content_of(site.path("c/.knarr-place")).decode()))
    site.knarr("recover", *words, code=code)
    ends_with(site, {**FILES, "one": "newer"})


def test_a_marker_does_not_make_old_rows_newer_than_the_catalog(site):
    outranks_catalog(site, lambda text: text.rstrip() + " 1\n")


def test_the_marker_of_a_named_backup_does_not_make_old_rows_newer_than_the_catalog(site):
    """Nothing dates the rows of another workspace, so the recovery keeps c's version aside, and says so."""
    outranks_catalog(site, lambda text: text + "workspace other\n", "--from", "c", code=1)


def test_attributes_come_from_a_row_and_not_from_a_copy(site):
    """Only c gets the file, and lists no row for it. The row of `a` is right, but has no attributes."""
    configure(site, backup("a", site.path("a"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["zip"]}]),
              backup("c", site.path("c"), encryption={"enabled": False}))
    site.start()
    os.mkdir(site.path("files"))
    os.symlink("anywhere", site.path("files/link.zip"))
    replace(site.path("files/file.zip"), "file")
    site.knarr("put", "-r", "files", "files")
    site.in_sync()
    lose_primary(site)
    os.setxattr(site.path("c" + TOP + "files/file.zip"), "user.knarr", b"symlink: true\n")
    add_segment(site, [forgotten(last_items(site)[TOP + "files/file.zip"])])
    killed = site.run("recover", env={**site.environment(), "KNARR_FAULT": "call=unlink path=recovering do=kill"})
    assert killed.returncode != 0 and os.path.exists(site.path("data/.knarr/recovering"))
    has(site.knarr("recover", code=1), "the recovery point of 'c'", "without their attributes", "files/file.zip (c)")
    site.start()
    site.knarr("get", "-r", "files", "back")
    assert [os.path.islink(site.path("back", name)) for name in ("link.zip", "file.zip")] == [True, False]


def test_the_excluded_row_of_an_encrypted_backup_has_the_attributes(site):
    """Only c has the content, and only `a` a row, as when c has just been the primary."""
    configure(site, backup("a", site.path("a"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["zip"]}]),
              backup("c", site.path("c")))
    site.start()
    os.mkdir(site.path("files"))
    os.symlink("anywhere", site.path("files/link.zip"))
    site.knarr("put", "-r", "files", "files")
    site.in_sync()
    lose_primary(site)
    add_segment(site, [forgotten(last_items(site)[TOP + "files/link.zip"])])
    site.knarr("recover", code=1)
    site.start()
    site.knarr("get", "-r", "files", "back")
    assert os.path.islink(site.path("back/link.zip"))


def test_to_writes_nothing_through_a_link(site):
    """Without encryption, c can invent rows below a link."""
    configure(site, backup("c", site.path("c")), on=False)
    site.start()
    os.makedirs(site.path("outside/d"))
    os.mkdir(site.path("files"))
    for name in "early", "late":
        os.symlink(site.path("outside"), site.path("files", name))
    site.knarr("put", "-r", "files", "files")
    site.in_sync()
    lose_primary(site)
    link, directory = last_items(site)[TOP + "files/early"], last_items(site)[TOP + "files"]
    add_segment(site, [later(row, path=TOP + "files/%s/%s" % (parent, name), seq=seq)
                       for parent, seq in (("early", 1), ("late", link[SEQ] + 9)) for name, row in (("x", link), ("d", directory))])
    before = os.stat(site.path("outside/d")).st_ctime_ns
    site.run("recover", "--location", site.path("c"), "--to", "out")
    assert os.path.islink(site.path("out" + TOP + "files/early"))
    assert (os.listdir(site.path("outside")), os.stat(site.path("outside/d")).st_ctime_ns) == (["d"], before)


def omitted_row(site, strips_mac):
    """Only c has the last change, and so the newest recovery point."""
    begin(site)
    site.knarr("backup", "pause", "a")
    site.write("last", "last", "--acks", "1")
    site.knarr("wait", "--on", "c")
    lose_primary(site)
    add_segment(site, [forgotten(last_items(site)[TOP + "six"])], lambda head: strips_mac and head.__setitem__(RECOVERY_MAC, 0))
    assert ("the recovery point of 'c'" in site.knarr("recover", code=0 if strips_mac else 1)) == (not strips_mac)
    ends_with(site, {**FILES, "last": "last"})


def test_a_recovery_point_that_omits_a_file_does_not_count(site):
    omitted_row(site, False)


def test_a_recovery_point_without_a_mac_does_not_count(site):
    omitted_row(site, True)


def test_a_removed_file_does_not_return_with_its_old_row(site):
    """The old row of a removed file has a right MAC. Two copies of that row must not cancel each other."""
    begin(site)
    old = last_items(site)[TOP + "six"]
    content = content_of(site.path("c" + TOP + "six"))
    site.knarr("rm", "six")
    site.in_sync()
    lose_primary(site)
    with open(site.path("c" + TOP + "six"), "wb") as file:
        file.write(content)
    twin = [*old[:PATH], "/.knarr-prior/rows/1", *old[PATH + 1:26], 1 << 50, old[PATH], *old[28:]]
    add_segment(site, [old, twin])
    has(site.knarr("recover", "--from", "c", "--consistent", code=1), "the recovery point of 'c'")
    ends_with(site, {"one": "one", "two": "two"})


def test_a_forged_marker_does_not_make_an_honest_backup_a_fork(site):
    """c is old, and claims a later recovery after which the changes of `a` would belong to a fork."""
    begin(site)
    site.knarr("backup", "pause", "c")
    site.write("one", "newer")
    site.knarr("wait", "--on", "a")
    lose_primary(site)
    marker = content_of(site.path("c/.knarr-place")).decode()
    seq = head_of(site.path("c"))["recovery_seq"]
    marker = re.sub(r"(life \w+ \d+)\n$", r"\1 %d\nlife 1234567812345678 %d\n" % (seq + 1, 5 << 32), marker)
    replace(site.path("c/.knarr-place"), re.sub(r"seq \d+", "seq %d" % ((5 << 32) + 9), marker))
    has(site.refused("recover"), "Choose the one to follow, for example: knarr recover --from a")
    has(site.knarr("recover", "--from", "a", code=1), "'c' has changes of another server")
    ends_with(site, {**FILES, "one": "newer"})


def test_the_recovery_of_a_catalog_takes_no_forged_row_of_a_redirected_file(site):
    """Without a catalog, a recovery takes the rows of redirected files from the manifests."""
    begin(site, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["c"]}]})
    site.write("real.zip", "real")
    site.in_sync()
    assert site.stop() == 0
    add_segment(site, [later(last_items(site)[TOP + "real.zip"], path=TOP + "added.zip")])
    has(site.rebuild_catalog(code=1), "forged (1)", "added.zip")
    site.start()
    site.in_sync()
    assert sorted(site.knarr("ls", ROOT).split()) == sorted([*FILES, "real.zip"])


def test_the_recovery_of_a_catalog_keeps_no_row_whose_content_was_swapped(site):
    """The rows are right, but c has given two redirected files the same content."""
    begin(site, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["c"]}]})
    site.write("ann.zip", "ann")
    site.write("bob.zip", "bob")
    until(lambda: not any(name.endswith(".zip") for name in os.listdir(site.path("data/viking") + TOP)), "c alone has the content")
    site.in_sync()
    assert site.stop() == 0
    ann, bob = (site.path("c" + last_items(site)[TOP + name][CONTENT_PATH]) for name in ("ann.zip", "bob.zip"))
    shutil.copy2(bob, ann)
    has(site.rebuild_catalog(code=1), "missing (1)", "ann.zip")
    site.start()
    has(site.refused("cat", "ann.zip"), "NOT_FOUND")
    assert site.knarr("cat", "bob.zip") == "bob"


def test_unverified_takes_the_rows_of_a_removed_key(site):
    """The rows of a plain backup may outlive their key. The operator can still vouch for the backup."""
    configure(site, backup("a", site.path("a"), encryption={"enabled": False}))
    site.start()
    site.write("one", "one", "--wait")
    lose_primary(site)
    replace(site.path("keys/master.key"), "ab" * 32)
    os.chmod(site.path("keys/master.key"), 0o600)
    has(site.refused("recover"), "no file is signed with your root key", "--unverified")
    site.knarr("recover", "--unverified")
    ends_with(site, {"one": "one"})


# ---- an earlier time ---------------------------------------------------------------------------

def with_changed_past(site, change):
    """Return a time, after c has changed its manifest and has lost its index."""
    begin(site)
    then = moment(site)
    site.write("two", "later")
    site.in_sync()
    assert site.stop() == 0
    change(int(datetime.datetime.fromisoformat(then).timestamp() * 1e9))
    shutil.rmtree(site.path("data/.knarr/index-keyed"))
    return then


def test_a_row_from_before_the_encryption_does_not_count_as_forged_after_its_end(site):
    """A file was lost with the catalog before the encryption. Its last row has neither a MAC nor a successor."""
    configure(site, backup("a", site.path("a"), keep_days=9), on=False)
    site.start()
    for name in "one", "lost":
        site.write(name, name)
    site.in_sync()
    assert site.stop() == 0
    os.remove(site.path("data/viking") + TOP + "lost")
    site.import_without_backups()
    site.start()
    site.knarr("wait")
    site.knarr("backup", "accept", "a")
    until(lambda: site.run("backup", "prune", "a", "--yes") and site.run("status", "--check").returncode == 0, "the file is given up")
    site.knarr("key", "encrypt")
    site.in_sync()
    then = moment(site)
    site.write("two", "two", "--wait")
    assert site.knarr("ls", ROOT, "--at", then).split() == ["one"]


def test_the_versions_from_before_the_encryption_survive_a_recovery(site):
    """Only the marker knows when the encryption began, and a backup cannot change that time."""
    def restore():
        assert site.stop() == 0
        shutil.rmtree(site.path("data"))
        site.knarr("recover")
        site.start()
        site.in_sync()

    configure(site, backup("a", site.path("a"), keep_days=9), on=False)
    site.start()
    site.write("file", "plain")
    before = moment(site)
    site.write("file", "converted", "--wait")
    site.knarr("key", "encrypt")
    site.in_sync()
    for _ in range(2):
        restore()
        assert (len(site.knarr("versions", "file").splitlines()), site.knarr("cat", "file", "--at", before)) == (2, "plain")
    site.knarr("backup", "pause", "a")
    marker = site.path("a/.knarr-place")
    replace(marker, content_of(marker).decode().replace("encrypted 1", "encrypted 2"))
    restore()
    has(site.refused("cat", "file", "--at", before), "cannot be authenticated")


def test_a_recovery_of_an_earlier_time_takes_no_forged_version(site):
    def change(then_ns):
        items = last_items(site)
        add_segment(site, [[*items[TOP + "one"][:HASH], items[TOP + "six"][HASH], *items[TOP + "one"][HASH + 1:]]])

    then = with_changed_past(site, change)
    has(site.knarr("recover", "--at", then, "--overwrite", code=1), "the versions of 'c'")
    has(site.refused("recover", "--from", "c", "--at", then, "--overwrite"), "--unverified")
    ends_with(site, FILES)


def test_a_running_server_restores_no_forged_version(site):
    def change(then_ns):
        item = last_items(site)[TOP + "one"]
        add_segment(site, [[*item[:PATH], TOP + "added", *item[PATH + 1:]]])

    then = with_changed_past(site, change)
    site.start()
    done = site.run("ls", ROOT, "--at", then)
    assert sorted(done.stdout.decode().split()) == sorted(FILES)
    has(done.stderr.decode(), "'c' was not seen", "cannot be authenticated", "--from c")


def test_a_backup_cannot_hide_a_version_that_another_backup_is_certain_of(site):
    """c omits a file, and dates its point later than the point of `a`."""
    def change(then_ns):
        add_segment(site, [forgotten(last_items(site)[TOP + "six"])], lambda head: head.__setitem__(POINT_NS, then_ns - 10000))

    then = with_changed_past(site, change)
    has(site.knarr("recover", "--at", then, "--overwrite", code=1), "uncertain", "viking://resources/six")
    ends_with(site, FILES)
