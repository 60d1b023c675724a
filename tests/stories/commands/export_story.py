#!/usr/bin/python3
"""`knarr export` prepares a workspace for OpenViking of any version, and loses no file."""

import json
import os
import signal

import paths  # noqa: F401
from support import backup, content_of, flaky, has, main, same, tree, until

ROOT = "viking://resources/"
ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
STATUS = "_system/.multiwrite.json"
PARTITIONS = ("default/_system/partitions", "_system/_system/partitions")


def in_primary(place, name):
    return place.path("data/viking", name)


def put(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write(text)


def left_by_openviking(place):
    """The metadata of version 0.5.2."""
    put(in_primary(place, STATUS), '{"protocol_version":"V2","status":"stable"}')
    put(in_primary(place, "_system/accounts.json"), '{"accounts":{"default":{"deletion":null}}}')
    for partitions in PARTITIONS:
        put(in_primary(place, partitions + "/0/manifest.json"), '{"version":1,"partition_id":0,"epoch":1}')
    put(in_primary(place, "default/_system/users.json"), "{}")


def has_old_state(place):
    return [os.path.exists(in_primary(place, name)) for name in (STATUS, *PARTITIONS)]


def exported(place):
    """The warnings."""
    done = place.run("export")
    same(done.returncode, 0, done.stderr.decode())
    has(done.stdout.decode(), '"reconcile_existing_data": true')
    return done.stderr.decode()


def the_old_state_is_removed(place):
    left_by_openviking(place)
    place.configure()
    place.start()
    place.write(ROOT + "a.txt", "a")
    place.in_sync()
    same(place.stop(), 0)
    for _ in range(2):
        same(exported(place), "")
        same(has_old_state(place), [False] * 3)
    same(content_of(in_primary(place, "default/_system/users.json")), b"{}")
    place.start()  # the export is not final
    same(place.knarr("read", ROOT + "a.txt"), "a")


def redirected_files_come_back_first(place):
    left_by_openviking(place)
    place.configure(agfs=ZIP, knarr={"checkpoint_interval_ms": 100})
    place.start()
    place.write(ROOT + "d/a.zip", "the only copy")
    until(lambda: not os.path.exists(in_primary(place, "default/resources/d/a.zip")), "it is redirected")
    same(place.stop(), 0)
    place.configure()  # the policy does not matter, only the place of the file
    has(place.refused("export"), "1 redirected files", "knarr plan --apply --wait", "export` again")
    same(has_old_state(place), [True] * 3)
    place.start()
    place.knarr("plan", "--apply", "--wait")
    place.in_sync()
    same(place.stop(), 0)
    same(exported(place), "")
    same(content_of(in_primary(place, "default/resources/d/a.zip")), b"the only copy")
    same(os.listdir(in_primary(place, "default/resources/d")), ["a.zip"])
    same(tree(place.path("b1/default")), tree(in_primary(place, "default")))


def only_a_clean_stop_is_exported(place):
    left_by_openviking(place)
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
    same(has_old_state(place), [True] * 3)


def an_unknown_redirect_stops_the_export(place):
    control = place.say("control", "all down")
    put(in_primary(place, "default/resources/.redirect.json"),
        '{"version":1,"entries":{"a.zip":{"targets":["b1"]}}}')
    put(place.path("b1/default/resources/a.zip"), "the only copy")
    place.configure([flaky("b1", place.path("b1"), control)], agfs=ZIP)
    place.start()
    same(place.stop(), 0)
    has(place.refused("export"), "all backups are reachable")


def risks_are_named(place):
    control = place.say("control", "")
    place.configure([flaky("b1", place.path("b1"), control), backup("b2", place.path("b2"))])
    place.start()
    place.write(ROOT + "a.txt", "a")
    place.in_sync()
    same(place.stop(), 0)
    put(place.path("b2/default/resources/extra.txt"), "the only copy")
    put(in_primary(place, "_system/.multiwrite.global.json"), '{"version":1,"next_seq":99}')
    place.start()  # compares the backups
    place.in_sync()
    place.say("control", "change fail retry io")
    place.write(ROOT + "a.txt", "changed")
    same(place.stop(), 0)
    has(exported(place), "does not name the account 'default'", "'b1' has 1 pending paths",
        "'b2' has 1 files that the primary does not have")
    same(content_of(place.path("b2/default/resources/extra.txt")), b"the only copy")
    has(content_of(in_primary(place, "default/resources/.sync_log.json")).decode(), '"a.txt"')


def an_encrypted_primary_is_exported(place):
    place.configure([flaky("b1", place.path("b1"), place.say("control", "change fail retry io"))])
    conf = json.loads(content_of(place.conf))
    conf["encryption"] = {"enabled": True, "provider": "local", "local": {"key_file": place.path("keys/master.key")}}
    place.write_conf(json.dumps(conf))
    place.knarr("key", "init")
    place.start()
    place.write(ROOT + "secret.txt", "a")
    same(place.stop(), 0)
    assert b"secret" not in content_of(in_primary(place, "default/resources/.sync_log.json"))
    left_by_openviking(place)
    has(exported(place), "pending paths")
    same(has_old_state(place), [False] * 3)


main([
    ("the old state of OpenViking is removed", the_old_state_is_removed),
    ("redirected files come back first", redirected_files_come_back_first),
    ("only a clean stop is exported", only_a_clean_stop_is_exported),
    ("an unknown redirect stops the export", an_unknown_redirect_stops_the_export),
    ("risks are named", risks_are_named),
    ("an encrypted primary is exported", an_encrypted_primary_is_exported),
])
