#!/usr/bin/python3
"""What is stored is encrypted, and nobody notices who may read it."""

import json
import os
import shutil
import signal

import paths  # noqa: F401
from envelope import opens, seal, unseal
from redirect_story import ROOT, ZIP, files, has_only, put
from support import backup, content_of, flaky, has, main, needs_no_worker, replace, same, until

MIB = 1 << 20
SECRET = "the-word-that-nobody-may-find"
READS = [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]


def configure(place, *items, agfs=None, on=True, **more):
    place.configure(list(items) or [backup("sealed", place.path("sealed")),
                                    backup("plain", place.path("plain"), encryption={"enabled": False})],
                    agfs=agfs, **more)
    with open(place.conf) as file:
        conf = json.load(file)
    conf["encryption"] = {"enabled": on, "provider": "local", "local": {"key_file": place.path("keys/master.key")}}
    place.write_conf(json.dumps(conf))


def begin(place, *items, **more):
    configure(place, *items, **more)
    place.start()


def key_of(place):
    return bytes.fromhex(content_of(place.path("keys/master.key")).decode())


def stored(place, where, name):
    root = {"primary": "data/viking"}.get(where, where)
    return content_of(place.path(root, "default/resources", name))


def finds_nothing(place, *where, what=SECRET):
    """No file below has it inside, whatever the file is for."""
    for top in where:
        for directory, _, names in os.walk(place.path(top)):
            for name in names:
                path = os.path.join(directory, name)
                if os.path.isfile(path):
                    assert what.encode() not in content_of(path), path


def refuses(place, *parts):
    done = place.run(name="knarrd")
    assert done.returncode != 0
    has(done.stderr.decode(), *parts)


# ---- what is stored ----------------------------------------------------------------------------


def sealed_once(place):
    """The same bytes are on all encrypted places; a plain one has the content."""
    begin(place)
    for name, size in (("small", 5), ("empty", 0), ("staged", 200000), ("large", 9 * MIB)):
        put(place, name, size, "x", "--wait")
        same(stored(place, "primary", name), stored(place, "sealed", name))
        same(stored(place, "plain", name), b"x" * size)
        same(unseal(key_of(place), "/default/resources/" + name, stored(place, "sealed", name)), b"x" * size)
    same(files(place), {"small": 5, "empty": 0, "staged": 200000, "large": 9 * MIB})
    same(place.knarr("read", ROOT + "large", "--offset", str(9 * MIB - 3), "--limit", "9"), "xxx")


def nothing_in_plain(place):
    """Not where it is stored, in no log, journal, catalog or stage, whatever was done and came between."""
    begin(place, agfs={"redirects": [{**ZIP, "target": ["sealed"]}]}, knarr={"checkpoint_interval_ms": 50})
    text = SECRET * 9000
    for round in range(3):
        put(place, "a", 1, SECRET)
        put(place, "b.zip", 1, text)
        put(place, "a", 1, text, "--mode", "append")
        put(place, "a", 1, SECRET, "--offset", "7")
        place.knarr("mv", ROOT + "a", ROOT + "c%d" % round)
        same(len(place.knarr("grep", "that-nobody-m", "-u", ROOT).splitlines()) >= round, True)
        place.stop(signal.SIGKILL if round else signal.SIGTERM)
        finds_nothing(place, "data", "sealed", "keys")
        place.start()
    place.in_sync()
    same(place.knarr("read", ROOT + "c2"), SECRET[:7] + SECRET + (SECRET + text)[7 + len(SECRET):])
    finds_nothing(place, "data", "sealed")
    assert SECRET.encode() not in content_of(place.path("log"))


def with_redirects(place):
    """Content that a target keeps is as safe there, and read for whom it is."""
    begin(place, backup("one", place.path("one")),
          backup("two", place.path("two"), encryption={"enabled": False}), agfs={"redirects": [ZIP]})
    put(place, "a.zip", 3)
    put(place, "b.zip", 9 * MIB, "y")
    has_only(place, "primary")
    place.in_sync()
    same(place.knarr("read", ROOT + "a.zip"), "xxx")
    same(stored(place, "two", "a.zip"), b"xxx")
    same(unseal(key_of(place), "/default/resources/a.zip", stored(place, "one", "a.zip")), b"xxx")
    put(place, "a.zip", 1, "z", "--mode", "append")
    same(place.knarr("read", ROOT + "a.zip"), "xxxz")
    same(place.knarr("read", ROOT + "b.zip", "--offset", str(8 * MIB), "--limit", "4"), "yyyy")


def read_from_backups(place):
    begin(place, backup("one", place.path("one"), operations=READS),
          backup("two", place.path("two"), operations=READS, encryption={"enabled": False}))
    put(place, "a", 3 * MIB, "x", "--wait")
    for lost in ("two", "one"):
        place.knarr("get", ROOT + "a", place.path("got"))
        same(content_of(place.path("got")), b"x" * 3 * MIB)
        os.unlink(place.path(lost, "default/resources/a"))


# ---- what is not believed --------------------------------------------------------------------------


def planted(place):
    """Somebody at the disk puts in what is not sealed, or was for another account; and there is no other copy."""
    begin(place, {"name": "nowhere", "backend": "null"})
    for name in ("a", "b", "c"):
        put(place, name, 100, "x", "--wait")
    root = place.path("data/viking/default/resources")
    with open(os.path.join(root, "a"), "wb") as file:
        file.write(b"y" * 200)
    with open(os.path.join(root, "b"), "wb") as file:
        file.write(seal(key_of(place), "/other/resources/b", b"y" * 100))
    with open(os.path.join(root, "c"), "r+b") as file:
        file.seek(-1, os.SEEK_END)
        file.write(b"!")
    has(place.refused("read", ROOT + "a"), "not encrypted")
    has(place.refused("read", ROOT + "b"), "the key of account 'default' does not open the file")
    has(place.refused("read", ROOT + "c"), "damaged")


def keys_that_do_not_fit(place):
    begin(place)
    put(place, "a", 1, "x", "--wait")
    same(place.stop(), 0)
    key = place.path("keys/master.key")
    os.chmod(key, 0o644)
    refuses(place, "encryption.local.key_file", "others could read the key file", "chmod 600")
    os.rename(key, key + ".away")
    refuses(place, "the key file", "is missing, and what is stored at", "is encrypted")
    os.unlink(place.path("data/viking/backend_meta.json"))
    refuses(place, "the key file", "is missing, and what is stored at", "is encrypted")
    replace(key, os.urandom(32).hex())
    os.chmod(key, 0o600)
    refuses(place, "encrypted with another root key")
    os.rename(key + ".away", key)
    os.chmod(key, 0o600)
    configure(place, on=False)
    with open(place.conf) as file:
        conf = file.read().replace('"encryption": {"enabled": false}', '"excludes": []')
    place.write_conf(conf)
    refuses(place, "what is stored at", "is encrypted, and the configuration says that it is not")


def no_new_key(place):
    needs_no_worker("a start does not wait for workers")
    def makes_none(where):
        has(place.refused("key", "init"), place.path(where), "is encrypted", "Bring back your copy of the key")
        place.refused("key", "rotate")
        same(os.listdir(place.path("keys")), [])

    configure(place)
    place.knarr("key", "init")
    has(place.refused("key", "init"), "exists")
    place.start()
    put(place, "a", 1, "x", "--wait")
    os.remove(place.path("keys/master.key"))
    makes_none("data")
    same(place.stop(), 0)
    shutil.rmtree(place.path("data/.knarr"))
    makes_none("data")
    shutil.rmtree(place.path("data"))
    refuses(place, place.path("sealed"), "is encrypted")
    makes_none("sealed")
    os.remove(place.path("sealed/backend_meta.json"))
    makes_none("sealed")
    os.rename(place.path("sealed"), place.path("away"))
    place.knarr("key", "init")


def from_plain(place):
    """Files that were there before are taken as they are only if that is wanted."""
    place.configure([backup("sealed", place.path("sealed"))])
    place.start()
    put(place, "old", 3)
    place.in_sync()
    same(place.stop(), 0)
    configure(place, backup("sealed", place.path("sealed")))
    refuses(place, "is not encrypted, and the configuration says that it is", "legacy_plaintext")
    os.unlink(place.path("data/viking/backend_meta.json"))
    for _ in range(2):  # what a guard does not say, the files do, each time
        refuses(place, "is not encrypted, and the configuration says that it is")
    configure(place, backup("sealed", place.path("sealed")), knarr={"legacy_plaintext": "allow"})
    place.start()
    put(place, "new", 4, "x", "--wait")
    same(files(place), {"old": 3, "new": 4})
    same(place.knarr("read", ROOT + "old"), "xxx")
    put(place, "old", 1, "y", "--mode", "append", "--wait")
    same(unseal(key_of(place), "/default/resources/old", stored(place, "sealed", "old")), b"xxxy")


def all_of_it(place):
    """While it serves, through a crash; and back again."""
    items = [backup("one", place.path("one")), backup("two", place.path("two"))]
    names = ["a", "d/b", "large"]
    place.configure(items)
    place.start()
    for name, size in zip(names, (3, 70000, 9 * MIB)):
        put(place, name, size)
    place.in_sync()
    for is_on in (True, False):
        same(place.stop(), 0)
        configure(place, *items, on=is_on, knarr={"legacy_plaintext": "allow"})
        place.start()
        same(json.loads(place.knarr("plan", "--apply", "--json"))["status"], "moving")
        place.stop(signal.SIGKILL)
        place.start()
        same(files(place), {"a": 3, "d/b": 70000, "large": 9 * MIB})
        place.knarr("plan", "--apply", "--wait")
        for where in ("primary", "one", "two"):
            same([stored(place, where, name)[:4] == b"OVE1" for name in names], [is_on] * 3, where)
        same(place.stop(), 0)
        configure(place, *items, on=is_on)
        place.start()
        same(files(place), {"a": 3, "d/b": 70000, "large": 9 * MIB})
        same(len(content_of(place.path("data/viking/backend_meta.json"))), 100 if is_on else 0)


def no_version_of_a_form(place):
    needs_no_worker("a worker keeps every replaced file")
    item = backup("one", place.path("one"), keep_days=30)
    place.configure([item])
    place.start()
    place.write(ROOT + "a", SECRET, "--wait")
    versions = place.knarr("versions", "a")
    for step in "init", "rotate":
        same(place.stop(), 0)
        configure(place, item, knarr={"legacy_plaintext": "allow"})
        place.knarr("key", step)
        place.start()
        place.knarr("plan", "--apply", "--wait")
        assert "retired" not in place.knarr("key", "audit")
        same(place.knarr("versions", "a"), versions)
    same(place.stop(), 0)
    finds_nothing(place, "one")


def rotated(place):
    """A new root key: only the heads of files change, and the old one is not needed any more."""
    begin(place, backup("one", place.path("one")))
    sizes = {"a": 3, "b": 70000, "large": 9 * MIB}
    for name, size in sizes.items():
        put(place, name, size, "x", "--wait")
    was = {name: stored(place, "one", name) for name in sizes}
    same(place.stop(), 0)
    has(place.run("key", "rotate", name="knarrd").stdout.decode(), "new root key", "keys/master.key")
    place.start()
    put(place, "new", 3, "x", "--wait")
    same(files(place), {**sizes, "new": 3})
    has(place.knarr("key", "audit"), "3 files", "(retired)", "1 files", "(current)")
    place.knarr("plan", "--apply", "--wait")
    assert "retired" not in place.knarr("key", "audit")
    for name in sizes:
        for where in ("primary", "one"):
            same(stored(place, where, name)[84:] == was[name][84:], True, name)
    same(place.stop(), 0)
    os.unlink(place.path("keys/master.key.retired"))
    place.start()
    for name, size in sizes.items():
        same(place.knarr("read", ROOT + name), "x" * size)
    found = json.loads(place.knarr("key", "audit", "--json"))["keys"]
    same([(f["place"], f["files"], f["current"]) for f in found], [("primary", 4, True), ("one", 4, True)])


def unread(place):
    """What cannot be read may need the old key, and whoever wants to throw that away is told."""
    begin(place, flaky("one", place.path("one"), place.say("control", "")))
    for name in "ab":
        put(place, name, 3, "x", "--wait")
    has(place.knarr("key", "audit"), "one", "2 files")
    place.say("control", "read fail retry io path=/b")
    for words in ((), ("--json",)):
        done = place.run("key", "audit", *words)
        same(done.returncode, 1)
        has(done.stdout.decode(), "unread", ROOT + "b", "1 file that the server cannot read")
    place.say("control", "")
    place.knarr("key", "audit")


def maps_rotated(place):
    """The maps of redirected files, too, are OpenViking's to read with the new key."""
    begin(place, backup("one", place.path("one")), agfs={"redirects": [{**ZIP, "target": ["one"]}]})
    path = "/default/resources/.redirect.json"
    put(place, "a.zip", 3, "x")
    has_only(place, "primary")
    same(place.knarr("key", "audit").split()[:3], ["one", "2", "files"])  # under its name, and kept
    until(lambda: os.path.exists(place.path("data/viking" + path)), "the map is there")
    same(place.stop(), 0)
    same(place.run("key", "rotate", name="knarrd").returncode, 0)
    place.start()
    has(place.knarr("key", "audit"), "(retired)")
    place.knarr("plan", "--apply", "--wait")
    until(lambda: "retired" not in place.knarr("key", "audit"), "what is kept needs the new key only")
    same(place.stop(), 0)
    same(opens(key_of(place), path, content_of(place.path("data/viking" + path))), True)


def damage(path, *places):
    """Other bytes, and the time as it was: nothing but the content tells."""
    found = os.stat(path)
    with open(path, "r+b") as file:
        for at in places:
            file.seek(at)
            was = file.read(1)
            file.seek(at)
            file.write(bytes([was[0] ^ 1]))
    os.utime(path, ns=(found.st_atime_ns, found.st_mtime_ns))


def is_mended_by_a_read(place, name, size):
    """The server ignores new damage until the last repair of the file has ended, so one read may not be enough."""
    path = "/default/resources/" + name
    place.knarr("get", ROOT + name, place.path("got"))
    same(content_of(place.path("got")), b"x" * size)
    return opens(key_of(place), path, content_of(place.path("data/viking" + path)))


def primary_mended(place, sealed):
    """What the primary cannot open is read from a backup that only receives, encrypted or not, and written there again."""
    begin(place, backup("one", place.path("one"), encryption={"enabled": sealed}))
    sizes = {"small": 5, "staged": 200000, "large": 9 * MIB}
    for name, size in sizes.items():
        put(place, name, size, "x", "--wait")
    for name, size in sizes.items():
        path = place.path("data/viking/default/resources", name)
        for at in (0, 20, 90, os.path.getsize(path) - 1):
            damage(path, at)
            until(lambda: is_mended_by_a_read(place, name, size), "it is written again")
    same(files(place), sizes)
    has(content_of(place.path("log")).decode(), "mending", "/default/resources/staged")


def mended(place):
    """A copy that a backup has and that is damaged is skipped, and made anew."""
    begin(place, backup("one", place.path("one"), operations=READS))
    put(place, "a", 70000, "x", "--wait")
    damage(place.path("one/default/resources/a"), 500)
    same(place.knarr("read", ROOT + "a"), "x" * 70000)
    until(lambda: stored(place, "one", "a") == stored(place, "primary", "a"), "it is made anew")


def from_openviking(place):
    """Its encrypted workspace starts as it is: files, metadata, the guard."""
    os.makedirs(place.path("keys"))
    root = os.urandom(32)
    with open(place.path("keys/master.key"), "w") as file:
        file.write("\n" + root.hex().upper() + "\n")
    os.chmod(place.path("keys/master.key"), 0o600)

    def write(path, plain):
        name = place.path("data/viking" + path)
        os.makedirs(os.path.dirname(name), exist_ok=True)
        with open(name, "wb") as file:
            file.write(seal(root, path, plain))

    write("/default/resources/a", b"as it was")
    write("/default/resources/large", b"z" * 20 * MIB)
    write("/_system/.multiwrite.global.json", b'{"version":1,"next_seq":8}')
    stage = "/default/temp/.encrypt_stage/571a25aab6e6bca05a60a6e4aec646389a9ac38237daf55ceda4f72f3d1b4afe.encrypt"
    write(stage, b"half")  # of /default/resources/note.md
    begin(place)
    same(os.listdir(place.path("data/viking/default/temp")), [])
    same(files(place), {"a": 9, "large": 20 * MIB})
    until(lambda: os.path.exists(place.path("sealed/default/resources/a")), "what was owed arrives")
    same(stored(place, "sealed", "a"), stored(place, "primary", "a"))
    place.knarr("get", ROOT + "large", place.path("got"))
    same(content_of(place.path("got")), b"z" * 20 * MIB)
    same(place.stop(), 0)
    same(opens(root, "/backend_meta.json", content_of(place.path("data/viking/backend_meta.json"))), True)


def checked(place):
    """doctor says how each place is, and what does not fit."""
    begin(place)
    same(place.stop(), 0)
    found = place.run("doctor", name="knarrd").stdout.decode()
    has(found, "encrypted, as configured", "plain, as configured")


if __name__ == "__main__":
    main([
        ("a file is sealed once for all places", sealed_once),
        ("nothing is stored in plain where it is to be encrypted", nothing_in_plain),
        ("what is redirected is encrypted where it is kept", with_redirects),
        ("backups answer reads, encrypted or not", read_from_backups),
        ("what somebody planted or damaged is not read", planted),
        ("a key that is missing, open or another one is told", keys_that_do_not_fit),
    ("no new key is made while a place has encrypted files", no_new_key),
        ("a workspace in plain is encrypted file by file, if that is wanted", from_plain),
        ("a workspace is encrypted as a whole while it serves, and back", all_of_it),
        ("a new root key takes the place of the old one while it serves", rotated),
        ("encryption and a new key leave no kept version of the old form", no_version_of_a_form),
        ("an audit tells of files that it cannot read", unread),
        ("OpenViking's maps have the new key, too", maps_rotated),
        ("a damaged copy is skipped and made anew", mended),
        ("a file that is damaged on the primary is read from an encrypted backup, and mended",
         lambda place: primary_mended(place, True)),
        ("and from one in plain", lambda place: primary_mended(place, False)),
        ("OpenViking's encrypted workspace starts as it is", from_openviking),
        ("doctor looks at encryption", checked),
    ])
