#!/usr/bin/python3
"""`knarr export` prepares a workspace for OpenViking of any version, and loses no file."""

import json
import os
import signal

import paths  # noqa: F401
from envelope import opens, seal
from support import backup, content_of, flaky, has, main, same, tree, until

ROOT = "viking://resources/"
ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
ACCOUNTS = '{"accounts":{"default":{"deletion":null}}}'
LARGE = b"x" * (3 << 20)


def in_primary(place, name):
    return place.path("data/viking", name)


def put(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(text if isinstance(text, bytes) else text.encode())


def portable(place, name="b1"):
    """A backup whose directory every version of OpenViking finds."""
    return {"name": name, "backend": "local", "local": {"workspace": place.path(name)}}


def exported(place):
    """The warnings."""
    done = place.run("export")
    same(done.returncode, 0, done.stderr.decode())
    has(done.stdout.decode(), '"reconcile_existing_data": true')
    return done.stderr.decode()


def the_next_start_takes_over(place):
    """Also after an OpenViking without backups, which leaves no sign."""
    put(in_primary(place, "_system/accounts.json"), ACCOUNTS)
    place.configure([portable(place)])
    place.start()
    place.write(ROOT + "a.txt", "a")
    place.in_sync()
    same(place.stop(), 0)
    for _ in range(2):
        same(exported(place), "")
    put(in_primary(place, "default/resources/a.txt"), "A")
    put(in_primary(place, "default/resources/b.txt"), "b")
    place.start()
    same(place.knarr("read", ROOT + "a.txt"), "A")
    place.in_sync()
    same(tree(place.path("b1/default/resources")), {b"a.txt": b"A", b"b.txt": b"b"})


def redirected_files_come_back_first(place):
    place.configure(agfs=ZIP, knarr={"checkpoint_interval_ms": 100})
    place.start()
    place.write(ROOT + "d/a.zip", "the only copy")
    until(lambda: not os.path.exists(in_primary(place, "default/resources/d/a.zip")), "it is redirected")
    same(place.stop(), 0)
    place.configure()  # the policy does not matter, only the place of the file
    has(place.refused("export"), ROOT + "d/a.zip is redirected", "1 redirected files", "knarr plan --apply --wait", "export` again")
    place.start()
    place.knarr("plan", "--apply", "--wait")
    place.in_sync()
    same(place.stop(), 0)
    exported(place)
    same(content_of(in_primary(place, "default/resources/d/a.zip")), b"the only copy")
    same(os.listdir(in_primary(place, "default/resources/d")), ["a.zip"])
    same(tree(place.path("b1/default")), tree(in_primary(place, "default")))


def only_a_clean_stop_is_exported(place):
    place.configure()
    has(place.refused("export"), "Start knarr")
    place.start()
    has(place.refused("export"), "stop the server first")
    place.write(ROOT + "a.txt", "a")
    place.stop(signal.SIGKILL)
    has(place.refused("export"), "Start knarr")
    place.start()
    same(place.stop(), 0)
    put(in_primary(place, "_system/.multiwrite.global.json"), '{"version":1,"next_seq":99}')
    has(place.refused("export"), "Start knarr")  # OpenViking may have redirected a file


def an_unknown_redirect_stops_the_export(place):
    control = place.say("control", "all down")
    put(in_primary(place, "default/resources/.redirect.json"),
        '{"version":1,"entries":{"a.zip":{"targets":["b1"]}}}')
    put(place.path("b1/default/resources/a.zip"), "the only copy")
    place.configure([flaky("b1", place.path("b1"), control)], agfs=ZIP)
    place.start()
    same(place.stop(), 0)
    has(place.refused("export"), "all backups are reachable")
    has(place.said(), 'redirect_lost path="/default/resources/a.zip"')


def backups_must_be_idle(place):
    place.configure([flaky("b1", place.path("b1"), place.say("control", "change fail retry io"))])
    place.start()
    place.write(ROOT + "a.txt", "a")
    same(place.stop(), 0)
    has(place.refused("export"), "'b1' has", "pending paths", "knarr sync wait")
    place.say("control", "")
    place.start()
    place.knarr("sync", "retry", "--wait")
    same(place.stop(), 0)
    exported(place)
    place.configure([portable(place, "new")])
    has(place.refused("export"), "Start knarr")


def findings_are_mended_first(place):
    place.configure()
    run_knarr(place, ("write", "a", "--content", "a"))
    for name, directory in ("primary", "data/viking"), ("b1", "b1"):
        place.start()
        os.remove(place.path(directory, "default/resources/a"))
        place.knarr("verify", code=1)
        same(place.stop(), 0)
        has(place.refused("export"), f"missing or damaged on '{name}'")
        run_knarr(place, ("verify", "--repair"))
    exported(place)


def risks_are_named(place):
    put(in_primary(place, "default/resources/a.txt"), "a")
    put(place.path("b2/default/resources/extra.txt"), "the only copy")
    place.configure([backup("b1", place.path("b1"), keep_days=1), portable(place, "b2")])
    place.start()
    place.in_sync()
    same(place.stop(), 0)
    has(exported(place), "does not name the account 'default'", "'b2' has 1 files that the primary does not have",
        "'b1' keeps versions", "_backups/b1", '"local": {"workspace": "%s"}' % place.path("b1"))
    same(content_of(place.path("b2/default/resources/extra.txt")), b"the only copy")


# ---- files that OpenViking cannot read ----------------------------------------------------------


def configure(place, is_on=True, agfs=None, **knarr):
    place.configure([portable(place)], agfs=agfs, knarr={"envelope_segments_from_bytes": 1 << 20, **knarr})
    conf = json.loads(content_of(place.conf))
    conf["encryption"] = {"enabled": is_on, "local": {"key_file": place.path("keys/master.key")}}
    place.write_conf(json.dumps(conf))


def key_of(place):
    return bytes.fromhex(content_of(place.path("keys/master.key")).decode())


def run_knarr(place, *commands):
    place.start()
    for words in commands:
        place.knarr(*words, stdin=LARGE)
    place.in_sync()
    same(place.stop(), 0)


def openviking_reads(place, *names):
    """Version 1 of the format, with the current key, on the primary and on the backup."""
    for name in names:
        for root in ("data/viking", "b1")[:1 if name.startswith("/_system") else 2]:
            stored = content_of(place.path(root + name))
            same((stored[:5], opens(key_of(place), name, stored)), (b"OVE1\1", True), root + name)


APPLY = ("plan", "--apply", "--wait")


def large_encrypted_files_are_converted(place):
    configure(place, agfs=ZIP)
    run_knarr(place, ("put", "-", ROOT + "large.txt"), ("put", "-", ROOT + "large.zip"), ("put", "-", "s3://bucket/large"),
              ("write", ROOT + "small.txt", "--content", "small"), APPLY)
    configure(place, agfs=ZIP, envelope="v1")
    has(place.refused("export"), "large.zip is redirected")
    configure(place)
    run_knarr(place, APPLY)
    said = place.refused("export")
    has(said, ROOT + "large.txt is encrypted in segments", "large.zip", "s3://bucket/large", '"envelope": "v1"', "3 files")
    configure(place, envelope="v1")
    has(place.refused("export"), "3 files")  # the setting alone converts no file
    run_knarr(place, APPLY)
    exported(place)
    openviking_reads(place, *("/default/resources/" + name for name in ("large.txt", "large.zip", "small.txt")))


def a_redirected_file_is_converted_in_place(place):
    configure(place, agfs=ZIP)
    run_knarr(place, ("put", "-", ROOT + "large.zip"), APPLY)
    configure(place, agfs=ZIP, envelope="v1")
    run_knarr(place, APPLY)
    same(content_of(place.path("b1/default/resources/large.zip"))[:5], b"OVE1\1")


def retired_keys_are_replaced(place):
    """Also in OpenViking's own files, which the server does not change."""
    configure(place)
    run_knarr(place, ("write", ROOT + "a.txt", "--content", "a"))
    put(in_primary(place, "_system/accounts.json"), seal(key_of(place), "/_system/accounts.json", ACCOUNTS.encode()))
    place.knarr("key", "rotate")
    has(place.refused("export"), ROOT + "a.txt is encrypted with a retired key", "knarr plan --apply --wait")
    run_knarr(place, APPLY)
    same(exported(place), "")
    openviking_reads(place, "/default/resources/a.txt", "/_system/accounts.json")


def a_change_of_encryption_is_completed(place):
    put(in_primary(place, "_system/accounts.json"), ACCOUNTS)
    configure(place, False)
    run_knarr(place, ("write", ROOT + "a.txt", "--content", "a"))
    for is_on in True, False:
        configure(place, is_on, legacy_plaintext="allow")
        run_knarr(place)
        has(place.refused("export"), ROOT + "a.txt is not stored as encryption.enabled says")
        run_knarr(place, APPLY)
        has(place.refused("export"), "Start knarr")  # a start gives the places their guards
        run_knarr(place)
        same(exported(place), "")
        for name in ("data/viking/backend_meta.json", "b1/backend_meta.json", "data/viking/_system/accounts.json"):
            same(content_of(place.path(name)).startswith(b"OVE1"), is_on, name)


def names_must_be_text(place):
    put(os.fsencode(in_primary(place, "default/resources")) + b"/caf\xe9.txt", "a")
    place.configure()
    run_knarr(place)
    has(place.refused("export"), "has a name that is not UTF-8", "knarr mv")
    run_knarr(place, ("mv", ROOT.encode() + b"caf\xe9.txt", ROOT + "cafe.txt"))
    exported(place)


main([
    ("the start after an export takes the files over", the_next_start_takes_over),
    ("redirected files come back first", redirected_files_come_back_first),
    ("only a clean stop is exported", only_a_clean_stop_is_exported),
    ("an unknown redirect stops the export", an_unknown_redirect_stops_the_export),
    ("backups must be idle", backups_must_be_idle),
    ("findings are mended first", findings_are_mended_first),
    ("risks are named", risks_are_named),
    ("large encrypted files are converted first", large_encrypted_files_are_converted),
    ("a redirected file is converted, too", a_redirected_file_is_converted_in_place),
    ("retired keys are replaced first", retired_keys_are_replaced),
    ("a change of the encryption is completed first", a_change_of_encryption_is_completed),
    ("names must be UTF-8", names_must_be_text),
])
