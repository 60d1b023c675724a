"""Stored files are encrypted, and clients see no difference."""

import json
import os
import shutil
import signal

import pytest

from support import MIB, ROOT, backup, content_of, flaky, has, needs_no_worker, replace, until
from support.encryption import SECRET, begin, configure, damage, finds_nothing, key_of, stored
from support.envelope import can_decrypt, decrypt, encrypt_v1
from support.redirects import ZIP, files, has_only, put

READS = [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]


def start_is_refused(site, *parts):
    done = site.run(name="knarrd")
    assert done.returncode != 0
    has(done.stderr.decode(), *parts)


# ---- what is stored ----------------------------------------------------------------------------


def test_a_file_is_encrypted_once_for_all_places(site):
    """The same bytes are on all encrypted places; a plain one has the content."""
    begin(site)
    for name, size in (("small", 5), ("empty", 0), ("staged", 200000), ("large", 9 * MIB)):
        put(site, name, size, "x", "--wait")
        assert stored(site, "primary", name) == stored(site, "sealed", name)
        assert stored(site, "plain", name) == b"x" * size
        assert decrypt(key_of(site), "/default/resources/" + name, stored(site, "sealed", name)) == b"x" * size
    assert files(site) == {"small": 5, "empty": 0, "staged": 200000, "large": 9 * MIB}
    assert site.knarr("read", ROOT + "large", "--offset", str(9 * MIB - 3), "--limit", "9") == "xxx"


def test_an_encrypted_place_has_no_plain_text(site):
    """Neither the files nor the log, journal, catalog or stage have the text, also after crashes."""
    begin(site, agfs={"redirects": [{**ZIP, "target": ["sealed"]}]}, knarr={"checkpoint_interval_ms": 50})
    text = SECRET * 9000
    for round in range(3):
        put(site, "a", 1, SECRET)
        put(site, "b.zip", 1, text)
        put(site, "a", 1, text, "--mode", "append")
        put(site, "a", 1, SECRET, "--offset", "7")
        site.knarr("mv", ROOT + "a", ROOT + "c%d" % round)
        assert len(site.knarr("grep", "that-nobody-m", "-u", ROOT).splitlines()) >= round
        site.write(ROOT + "last", SECRET)  # the journal has reused the space of the earlier records
        site.stop(signal.SIGKILL if round else signal.SIGTERM)
        finds_nothing(site, "data", "sealed", "keys")
        site.start()
    site.in_sync()
    assert site.knarr("read", ROOT + "c2") == SECRET[:7] + SECRET + (SECRET + text)[7 + len(SECRET):]
    finds_nothing(site, "data", "sealed")
    assert SECRET.encode() not in content_of(site.path("log"))


def test_a_redirected_file_has_the_encryption_of_its_target(site):
    begin(site, backup("one", site.path("one")),
          backup("two", site.path("two"), encryption={"enabled": False}), agfs={"redirects": [ZIP]})
    put(site, "a.zip", 3)
    put(site, "b.zip", 9 * MIB, "y")
    has_only(site, "primary")
    site.in_sync()
    assert site.knarr("read", ROOT + "a.zip") == "xxx"
    assert stored(site, "two", "a.zip") == b"xxx"
    assert decrypt(key_of(site), "/default/resources/a.zip", stored(site, "one", "a.zip")) == b"xxx"
    put(site, "a.zip", 1, "z", "--mode", "append")
    assert site.knarr("read", ROOT + "a.zip") == "xxxz"
    assert site.knarr("read", ROOT + "b.zip", "--offset", str(8 * MIB), "--limit", "4") == "yyyy"


def test_backups_answer_reads_encrypted_or_not(site):
    begin(site, backup("one", site.path("one"), operations=READS),
          backup("two", site.path("two"), operations=READS, encryption={"enabled": False}))
    put(site, "a", 3 * MIB, "x", "--wait")
    for lost in ("two", "one"):
        site.knarr("get", ROOT + "a", site.path("got"))
        assert content_of(site.path("got")) == b"x" * 3 * MIB
        os.unlink(site.path(lost, "default/resources/a"))


# ---- files and keys that are refused --------------------------------------------------------------------------


def test_planted_and_damaged_files_are_not_served(site):
    """One file is plain, one is encrypted for another account, and one is damaged. There is no other copy."""
    begin(site, {"name": "nowhere", "backend": "null"})
    for name in ("a", "b", "c"):
        put(site, name, 100, "x", "--wait")
    root = site.path("data/viking/default/resources")
    with open(os.path.join(root, "a"), "wb") as file:
        file.write(b"y" * 200)
    with open(os.path.join(root, "b"), "wb") as file:
        file.write(encrypt_v1(key_of(site), "/other/resources/b", b"y" * 100))
    with open(os.path.join(root, "c"), "r+b") as file:
        file.seek(-1, os.SEEK_END)
        file.write(b"!")
    has(site.refused("read", ROOT + "a"), "not encrypted")
    has(site.refused("read", ROOT + "b"), "the key of account 'default' does not open the file")
    has(site.refused("read", ROOT + "c"), "damaged")


def test_a_missing_wrong_or_world_readable_key_stops_the_start(site):
    begin(site)
    put(site, "a", 1, "x", "--wait")
    assert site.stop() == 0
    key = site.path("keys/master.key")
    os.chmod(key, 0o644)
    start_is_refused(site, "encryption.local.key_file", "others could read the key file", "chmod 600")
    os.rename(key, key + ".away")
    start_is_refused(site, "the key file", "is missing, and the files in", "are encrypted")
    os.unlink(site.path("data/viking/backend_meta.json"))
    start_is_refused(site, "the key file", "is missing, and the files in", "are encrypted")
    replace(key, os.urandom(32).hex())
    os.chmod(key, 0o600)
    start_is_refused(site, "encrypted with another root key")
    os.rename(key + ".away", key)
    os.chmod(key, 0o600)
    configure(site, on=False)
    with open(site.conf) as file:
        conf = file.read().replace('"encryption": {"enabled": false}', '"excludes": []')
    site.write_conf(conf)
    start_is_refused(site, "are encrypted, but encryption is off")


def test_no_new_key_is_made_while_a_place_has_encrypted_files(site):
    needs_no_worker("a start does not wait for workers")
    def makes_none(where):
        has(site.refused("key", "init"), site.path(where), "are encrypted", "Bring back your copy of the key")
        site.refused("key", "rotate")
        assert os.listdir(site.path("keys")) == []

    configure(site)
    site.knarr("key", "init")
    has(site.refused("key", "init"), "exists")
    site.start()
    put(site, "a", 1, "x", "--wait")
    os.remove(site.path("keys/master.key"))
    makes_none("data")
    assert site.stop() == 0
    shutil.rmtree(site.path("data/.knarr"))
    makes_none("data")
    shutil.rmtree(site.path("data"))
    start_is_refused(site, site.path("sealed"), "are encrypted")
    makes_none("sealed")
    os.remove(site.path("sealed/backend_meta.json"))
    makes_none("sealed")
    os.rename(site.path("sealed"), site.path("away"))
    site.knarr("key", "init")


def test_with_legacy_plaintext_old_files_are_encrypted_at_their_next_change(site):
    site.configure([backup("sealed", site.path("sealed"))])
    site.start()
    put(site, "old", 3)
    site.in_sync()
    assert site.stop() == 0
    configure(site, backup("sealed", site.path("sealed")))
    start_is_refused(site, "are not encrypted, but encryption is on", "run knarr key encrypt")
    os.unlink(site.path("data/viking/backend_meta.json"))
    for _ in range(2):  # without backend_meta.json, each start inspects the files
        start_is_refused(site, "are not encrypted, but encryption is on")
    configure(site, backup("sealed", site.path("sealed")), knarr={"legacy_plaintext": "allow"})
    site.start()
    put(site, "new", 4, "x", "--wait")
    assert files(site) == {"old": 3, "new": 4}
    assert site.knarr("read", ROOT + "old") == "xxx"
    put(site, "old", 1, "y", "--mode", "append", "--wait")
    assert decrypt(key_of(site), "/default/resources/old", stored(site, "sealed", "old")) == b"xxxy"


@pytest.mark.slow
def test_config_apply_encrypts_and_decrypts_a_whole_workspace_while_the_server_runs(site):
    """Each conversion is interrupted by a crash."""
    items = [backup("one", site.path("one")), backup("two", site.path("two"))]
    names = ["a", "d/b", "large"]
    site.configure(items)
    site.start()
    for name, size in zip(names, (3, 70000, 9 * MIB)):
        put(site, name, size)
    site.in_sync()
    for is_on in (True, False):
        assert site.stop() == 0
        configure(site, *items, on=is_on, knarr={"legacy_plaintext": "allow"})
        site.start()
        assert json.loads(site.knarr("config", "apply", "--json"))["status"] == "moving"
        site.stop(signal.SIGKILL)
        site.start()
        assert files(site) == {"a": 3, "d/b": 70000, "large": 9 * MIB}
        site.knarr("config", "apply", "--wait")
        for where in ("primary", "one", "two"):
            assert [stored(site, where, name)[:4] == b"OVE1" for name in names] == [is_on] * 3, where
        assert site.stop() == 0
        configure(site, *items, on=is_on)
        site.start()
        assert files(site) == {"a": 3, "d/b": 70000, "large": 9 * MIB}
        assert len(content_of(site.path("data/viking/backend_meta.json"))) == (100 if is_on else 0)


def test_encryption_and_a_new_key_leave_no_version_in_the_old_form(site):
    needs_no_worker("a worker keeps every replaced file")
    item = backup("one", site.path("one"), keep_days=30)
    site.configure([item])
    site.start()
    site.write(ROOT + "a", SECRET, "--wait")
    versions = site.knarr("versions", "a")
    for step in "init", "rotate":
        assert site.stop() == 0
        configure(site, item, knarr={"legacy_plaintext": "allow"})
        site.knarr("key", step)
        site.start()
        site.knarr("config", "apply", "--wait")
        assert "retired" not in site.knarr("key", "audit")
        assert site.knarr("versions", "a") == versions
    assert site.stop() == 0
    finds_nothing(site, "one")


@pytest.mark.slow
def test_a_new_root_key_replaces_the_old_key_while_the_server_runs(site):
    """A new root key: only the heads of files change, and the old one is not needed any more."""
    begin(site, backup("one", site.path("one")))
    sizes = {"a": 3, "b": 70000, "large": 9 * MIB}
    for name, size in sizes.items():
        put(site, name, size, "x", "--wait")
    was = {name: stored(site, "one", name) for name in sizes}
    assert site.stop() == 0
    has(site.run("key", "rotate", "--key-only").stdout.decode(), "new root key", "keys/master.key")
    site.start()
    put(site, "new", 3, "x", "--wait")
    assert files(site) == {**sizes, "new": 3}
    has(site.knarr("key", "audit"), "3 files", "(retired)", "1 files", "(current)")
    site.knarr("config", "apply", "--wait")
    assert "retired" not in site.knarr("key", "audit")
    for name in sizes:
        for where in ("primary", "one"):
            assert stored(site, where, name)[84:] == was[name][84:], name
    assert site.stop() == 0
    os.unlink(site.path("keys/master.key.retired"))
    site.start()
    for name, size in sizes.items():
        assert site.knarr("read", ROOT + name) == "x" * size
    found = json.loads(site.knarr("key", "audit", "--json"))["keys"]
    assert [(f["storage"], f["files"], f["current"]) for f in found] == [("primary", 4, True), ("one", 4, True)]


def test_key_audit_names_the_files_that_it_cannot_read(site):
    """An unreadable file may need the old key, so the operator must not discard that key."""
    begin(site, flaky("one", site.path("one"), site.steer("control", "")))
    for name in "ab":
        put(site, name, 3, "x", "--wait")
    has(site.knarr("key", "audit"), "one", "2 files")
    site.steer("control", "read fail retry io path=/b")
    for words in ((), ("--json",)):
        done = site.run("key", "audit", *words)
        assert done.returncode == 1
        has(done.stdout.decode(), "unread", ROOT + "b", "1 file that the server cannot read")
    site.steer("control", "")
    site.knarr("key", "audit")


def test_openvikings_maps_have_the_new_key_too(site):
    begin(site, backup("one", site.path("one")), agfs={"redirects": [{**ZIP, "target": ["one"]}]})
    path = "/default/resources/.redirect.json"
    put(site, "a.zip", 3, "x")
    has_only(site, "primary")
    assert site.knarr("key", "audit").split()[:3] == ["one", "2", "files"]  # under its path, and in .knarr-kept
    until(lambda: os.path.exists(site.path("data/viking" + path)), "the map is there")
    assert site.stop() == 0
    assert site.run("key", "rotate", "--key-only").returncode == 0
    site.start()
    has(site.knarr("key", "audit"), "(retired)")
    site.knarr("config", "apply", "--wait")
    until(lambda: "retired" not in site.knarr("key", "audit"), "the redirected content has the new key")
    assert site.stop() == 0
    assert can_decrypt(key_of(site), path, content_of(site.path("data/viking" + path))) is True


def is_repaired_by_a_read(site, name, size):
    """Read the file, and return true if the primary's copy is intact now. One read may not be enough: the server
    ignores new damage until the file's last repair has ended."""
    path = "/default/resources/" + name
    site.knarr("get", ROOT + name, site.path("got"))
    assert content_of(site.path("got")) == b"x" * size
    return can_decrypt(key_of(site), path, content_of(site.path("data/viking" + path)))


def primary_repaired(site, is_encrypted):
    """The backup is not configured to serve reads."""
    begin(site, backup("one", site.path("one"), encryption={"enabled": is_encrypted}))
    sizes = {"small": 5, "staged": 200000, "large": 9 * MIB}
    for name, size in sizes.items():
        put(site, name, size, "x", "--wait")
    for name, size in sizes.items():
        path = site.path("data/viking/default/resources", name)
        for at in (0, 20, 90, os.path.getsize(path) - 1):
            damage(path, at)
            until(lambda: is_repaired_by_a_read(site, name, size), "the file is repaired")
    assert files(site) == sizes
    has(content_of(site.path("log")).decode(), "repairing", "/default/resources/staged")


@pytest.mark.slow
def test_a_damaged_file_on_the_primary_is_read_and_repaired_from_an_encrypted_backup(site):
    primary_repaired(site, True)


@pytest.mark.slow
def test_a_damaged_file_on_the_primary_is_read_and_repaired_from_a_plain_backup(site):
    primary_repaired(site, False)


def test_a_damaged_copy_on_a_backup_is_skipped_and_repaired(site):
    begin(site, backup("one", site.path("one"), operations=READS))
    put(site, "a", 70000, "x", "--wait")
    damage(site.path("one/default/resources/a"), 500)
    assert site.knarr("read", ROOT + "a") == "x" * 70000
    until(lambda: stored(site, "one", "a") == stored(site, "primary", "a"), "the copy is repaired")


def test_openvikings_encrypted_workspace_starts_as_it_is(site):
    os.makedirs(site.path("keys"))
    root = os.urandom(32)
    with open(site.path("keys/master.key"), "w") as file:
        file.write("\n" + root.hex().upper() + "\n")
    os.chmod(site.path("keys/master.key"), 0o600)

    def write(path, plain):
        name = site.path("data/viking" + path)
        os.makedirs(os.path.dirname(name), exist_ok=True)
        with open(name, "wb") as file:
            file.write(encrypt_v1(root, path, plain))

    write("/default/resources/a", b"as it was")
    write("/default/resources/large", b"z" * 20 * MIB)
    write("/_system/.multiwrite.global.json", b'{"version":1,"next_seq":8}')
    stage = "/default/temp/.encrypt_stage/571a25aab6e6bca05a60a6e4aec646389a9ac38237daf55ceda4f72f3d1b4afe.encrypt"
    write(stage, b"half")  # of /default/resources/note.md
    begin(site)
    assert os.listdir(site.path("data/viking/default/temp")) == []
    assert files(site) == {"a": 9, "large": 20 * MIB}
    until(lambda: os.path.exists(site.path("sealed/default/resources/a")), "the backup gets the file")
    assert stored(site, "sealed", "a") == stored(site, "primary", "a")
    site.knarr("get", ROOT + "large", site.path("got"))
    assert content_of(site.path("got")) == b"z" * 20 * MIB
    assert site.stop() == 0
    assert can_decrypt(root, "/backend_meta.json", content_of(site.path("data/viking/backend_meta.json"))) is True


def test_doctor_checks_the_encryption_of_each_place(site):
    begin(site)
    assert site.stop() == 0
    found = site.run("doctor", name="knarrd").stdout.decode()
    has(found, "encrypted, as configured", "plain, as configured")
