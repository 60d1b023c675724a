"""`knarr openviking export` prepares a workspace for OpenViking of any version, and loses no file."""

import json
import os
import signal

from support import ROOT, backup, content_of, flaky, has, tree, until
from support.envelope import can_decrypt, encrypt_v1

ZIP = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}]}
ACCOUNTS = '{"accounts":{"default":{"deletion":null}}}'
LARGE = b"x" * (3 << 20)


def in_primary(site, name):
    return site.path("data/viking", name)


def put(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as file:
        file.write(text if isinstance(text, bytes) else text.encode())


def portable(site, name="b1"):
    """A backup whose directory every version of OpenViking finds."""
    return {"name": name, "backend": "local", "keep_days": 0, "local": {"workspace": site.path(name)}}


def exported(site):
    """The warnings."""
    done = site.run("openviking", "export")
    assert done.returncode == 0, done.stderr.decode()
    has(done.stdout.decode(), '"reconcile_existing_data": true')
    return done.stderr.decode()


def test_the_start_after_an_export_imports_the_files(site):
    """Also after an OpenViking without backups, which leaves no sign."""
    put(in_primary(site, "_system/accounts.json"), ACCOUNTS)
    site.configure([portable(site)])
    site.start()
    site.write(ROOT + "a.txt", "a")
    site.in_sync()
    assert site.stop() == 0
    for _ in range(2):
        assert exported(site) == ""
    put(in_primary(site, "default/resources/a.txt"), "A")
    put(in_primary(site, "default/resources/b.txt"), "b")
    site.start()
    assert site.knarr("read", ROOT + "a.txt") == "A"
    site.in_sync()
    assert tree(site.path("b1/default/resources")) == {b"a.txt": b"A", b"b.txt": b"b"}


def test_redirected_files_come_back_first(site):
    site.configure(agfs=ZIP, knarr={"checkpoint_interval_ms": 100})
    site.start()
    site.write(ROOT + "d/a.zip", "the only copy")
    until(lambda: not os.path.exists(in_primary(site, "default/resources/d/a.zip")), "the file is redirected")
    assert site.stop() == 0
    site.configure()  # the policy does not matter, only the place of the file
    has(site.refused("openviking", "export"), ROOT + "d/a.zip is redirected", "1 redirected files", "knarr config apply --wait", "export` again")
    site.start()
    site.knarr("config", "apply", "--wait")
    site.in_sync()
    assert site.stop() == 0
    exported(site)
    assert content_of(in_primary(site, "default/resources/d/a.zip")) == b"the only copy"
    assert os.listdir(in_primary(site, "default/resources/d")) == ["a.zip"]
    assert tree(site.path("b1/default")) == tree(in_primary(site, "default"))


def test_only_a_clean_stop_is_exported(site):
    site.configure()
    has(site.refused("openviking", "export"), "Start knarr")
    site.start()
    has(site.refused("openviking", "export"), "stop the server first")
    site.write(ROOT + "a.txt", "a")
    site.stop(signal.SIGKILL)
    has(site.refused("openviking", "export"), "Start knarr")
    site.start()
    assert site.stop() == 0
    put(in_primary(site, "_system/.multiwrite.global.json"), '{"version":1,"next_seq":99}')
    has(site.refused("openviking", "export"), "Start knarr")  # OpenViking may have redirected a file


def test_an_unknown_redirect_stops_the_export(site):
    control = site.steer("control", "all down")
    put(in_primary(site, "default/resources/.redirect.json"),
        '{"version":1,"entries":{"a.zip":{"targets":["b1"]}}}')
    put(site.path("b1/default/resources/a.zip"), "the only copy")
    site.configure([flaky("b1", site.path("b1"), control)], agfs=ZIP)
    site.start()
    assert site.stop() == 0
    has(site.refused("openviking", "export"), "all backups are reachable")
    has(site.logged(), 'redirect_lost path="/default/resources/a.zip"')


def test_backups_must_be_idle(site):
    site.configure([flaky("b1", site.path("b1"), site.steer("control", "change fail retry io"))])
    site.start()
    site.write(ROOT + "a.txt", "a")
    assert site.stop() == 0
    has(site.refused("openviking", "export"), "'b1' has", "pending paths", "knarr wait")
    site.steer("control", "")
    site.start()
    site.knarr("backup", "retry", "--wait")
    assert site.stop() == 0
    exported(site)
    site.configure([portable(site, "new")])
    has(site.refused("openviking", "export"), "Start knarr")


def test_findings_are_repaired_first(site):
    site.configure()
    run_knarr(site, ("write", "a", "--content", "a"))
    for name, directory in ("primary", "data/viking"), ("b1", "b1"):
        site.start()
        os.remove(site.path(directory, "default/resources/a"))
        site.knarr("verify", code=1)
        assert site.stop() == 0
        has(site.refused("openviking", "export"), f"missing or damaged on '{name}'")
        run_knarr(site, ("verify", "--repair"))
    exported(site)


def test_risks_are_named(site):
    put(in_primary(site, "default/resources/a.txt"), "a")
    put(site.path("b2/default/resources/extra.txt"), "the only copy")
    site.configure([backup("b1", site.path("b1"), keep_days=1), portable(site, "b2")])
    site.start()
    site.in_sync()
    assert site.stop() == 0
    has(exported(site), "does not name the account 'default'", "'b2' has 1 file that the primary does not have",
        "'b1' keeps versions", "_backups/b1", '"local": {"workspace": "%s"}' % site.path("b1"))
    assert content_of(site.path("b2/default/resources/extra.txt")) == b"the only copy"


# ---- files that OpenViking cannot read ----------------------------------------------------------


def configure(site, is_on=True, agfs=None, **knarr):
    site.configure([portable(site)], agfs=agfs, knarr={"envelope_segments_from_bytes": 1 << 20, **knarr})
    conf = json.loads(content_of(site.conf))
    conf["encryption"] = {"enabled": is_on, "local": {"key_file": site.path("keys/master.key")}}
    site.write_conf(json.dumps(conf))


def key_of(site):
    return bytes.fromhex(content_of(site.path("keys/master.key")).decode())


def run_knarr(site, *commands):
    site.start()
    for words in commands:
        site.knarr(*words, stdin=LARGE)
    site.in_sync()
    assert site.stop() == 0


def openviking_reads(site, *names):
    """Version 1 of the format, with the current key, on the primary and on the backup."""
    for name in names:
        for root in ("data/viking", "b1")[:1 if name.startswith("/_system") else 2]:
            stored = content_of(site.path(root + name))
            assert (stored[:5], can_decrypt(key_of(site), name, stored)) == (b"OVE1\1", True), root + name


APPLY = ("config", "apply", "--wait")


def test_large_encrypted_files_are_converted_first(site):
    configure(site, agfs=ZIP)
    run_knarr(site, ("put", "-", ROOT + "large.txt"), ("put", "-", ROOT + "large.zip"), ("put", "-", "s3://bucket/large"),
              ("write", ROOT + "small.txt", "--content", "small"), APPLY)
    configure(site, agfs=ZIP, envelope="v1")
    has(site.refused("openviking", "export"), "large.zip is redirected")
    configure(site)
    run_knarr(site, APPLY)
    output = site.refused("openviking", "export")
    has(output, ROOT + "large.txt is encrypted in segments", "large.zip", "s3://bucket/large", '"envelope": "v1"', "3 files")
    configure(site, envelope="v1")
    has(site.refused("openviking", "export"), "3 files")  # the setting alone converts no file
    run_knarr(site, APPLY)
    exported(site)
    openviking_reads(site, *("/default/resources/" + name for name in ("large.txt", "large.zip", "small.txt")))


def test_a_redirected_file_is_converted_too(site):
    configure(site, agfs=ZIP)
    run_knarr(site, ("put", "-", ROOT + "large.zip"), APPLY)
    configure(site, agfs=ZIP, envelope="v1")
    run_knarr(site, APPLY)
    assert content_of(site.path("b1/default/resources/large.zip"))[:5] == b"OVE1\1"


def test_retired_keys_are_replaced_first(site):
    """Also in OpenViking's own files, which the server does not change."""
    configure(site)
    run_knarr(site, ("write", ROOT + "a.txt", "--content", "a"))
    put(in_primary(site, "_system/accounts.json"), encrypt_v1(key_of(site), "/_system/accounts.json", ACCOUNTS.encode()))
    site.knarr("key", "rotate", "--key-only")
    has(site.refused("openviking", "export"), ROOT + "a.txt is encrypted with a retired key", "knarr config apply --wait")
    run_knarr(site, APPLY)
    assert exported(site) == ""
    openviking_reads(site, "/default/resources/a.txt", "/_system/accounts.json")


def test_a_change_of_the_encryption_is_completed_first(site):
    put(in_primary(site, "_system/accounts.json"), ACCOUNTS)
    configure(site, False)
    run_knarr(site, ("write", ROOT + "a.txt", "--content", "a"))
    for is_on in True, False:
        configure(site, is_on, legacy_plaintext="allow")
        run_knarr(site)
        has(site.refused("openviking", "export"), ROOT + "a.txt is not stored as encryption.enabled says")
        run_knarr(site, APPLY)
        has(site.refused("openviking", "export"), "Start knarr")  # a start writes backend_meta.json to each place
        run_knarr(site)
        assert exported(site) == ""
        for name in ("data/viking/backend_meta.json", "b1/backend_meta.json", "data/viking/_system/accounts.json"):
            assert content_of(site.path(name)).startswith(b"OVE1") == is_on, name


def test_names_must_be_utf_8(site):
    put(os.fsencode(in_primary(site, "default/resources")) + b"/caf\xe9.txt", "a")
    site.configure()
    run_knarr(site)
    has(site.refused("openviking", "export"), "has a name that is not UTF-8", "knarr mv")
    run_knarr(site, ("mv", ROOT.encode() + b"caf\xe9.txt", ROOT + "cafe.txt"))
    exported(site)
