"""The server's machine is lost with ov.conf and all keys. A backup and a copy of the root key bring everything back."""

import base64
import contextlib
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess

import pytest

from services import free_ports
from support import backup, content_of, flaky, has, health, needs_private_mounts, needs_root, project_path, replace, tree, until
from support.new_machine import RESOURCES, burn, configure, copy_key, everything, joined_worker, kit_of, recover, store_kit
from support.vault_server import VaultServer
from support.versions import moment

ZIP_TO_B = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b"]}]}


def kits_in(place):
    return sorted(name for name in os.listdir(place) if name.startswith(".knarr-kit-"))


def forge_kit(site, place, change):
    """Change the settings in a backup's kit, as an intruder with the root key can."""
    kit = kit_of(site, place)
    conf = json.loads(base64.b64decode(kit["settings"]).split(b"\n", 1)[1])
    change(conf)
    kit["settings"] = base64.b64encode(json.dumps(conf).replace('"$BARE"', "$BARE").encode()).decode()
    store_kit(site, place, kit)
    return base64.b64decode(kit["settings"])


# ---- a server ----------------------------------------------------------------------------------

def test_a_kit_in_an_unknown_format_is_refused_and_stays(site):
    configure(site, backup("a", site.path("a")))
    site.start()
    site.write("x", "x")
    site.in_sync()
    assert site.stop() == 0
    store_kit(site, "a", {**kit_of(site, "a"), "format": 2})
    key, before = copy_key(site), everything(site.path("a"))
    shutil.rmtree(site.path("machine"))
    has(recover(site, "--key", key, code=1), "the recovery kit has another format")
    assert everything(site.path("a")) == before


def test_settings_that_an_older_server_has_ignored_do_not_stop_the_recovery(site):
    configure(site, backup("a", site.path("a")), encrypts=True)
    site.start()
    site.write("x", "x")
    site.in_sync()
    assert site.stop() == 0
    kit = kit_of(site, "a")
    settings = base64.b64decode(kit["settings"]).replace(b'"key_file"', b'"root_key": "%s", "novel": 1, "key_file"' % (b"ab" * 32))
    store_kit(site, "a", {**kit, "settings": base64.b64encode(settings).decode()})
    key = copy_key(site)
    site.write_conf(settings.decode())
    has(site.refused("config", "get", "storage.workspace", code=2), "encryption.local.root_key", "only from a file", "'novel' is not a key")
    shutil.rmtree(site.path("machine"))
    recover(site, "--key", key)
    site.start()
    assert site.knarr("cat", "x") == "x"


def all_settings(site, encrypts):
    site.has_key_copy = False
    os.mkdir(site.path("photos"))
    replace(site.path("photos/1.jpg"), "photo")
    configure(site, backup("a", site.path("a"), keep_days=365), backup("b", site.path("b"), keep_days=7), encrypts=encrypts,
              agfs=ZIP_TO_B, knarr={"folders": [{"path": site.path("photos"), "uri": "viking://resources/photos"}]})
    site.start()
    for name in "x", "y.zip":
        site.write(name, name)
    site.knarr("config", "set", "backup.b.away_days", "3")
    site.in_sync()
    key, text = copy_key(site), content_of(site.conf)
    until(lambda: base64.b64decode(kit_of(site, "a")["settings"]) == text, "the kit has the change")
    burn(site)
    shutil.rmtree(site.path("photos"))
    other = everything(site.path("b"))
    said = recover(site, "--key", key)
    has(said, "a: %s, versions for 365 days and 12 months\n" % site.path("a"), "; paused", "knarr backup resume b", "recovered",
        "knarr restore " + site.path("photos"))
    assert (content_of(site.conf), os.stat(site.conf).st_mode & 0o777) == (text + b"\n", 0o600)
    has(recover(site, "--key", key), "stays as it is")
    site.start()
    site.write("new", "new", "--acks", "1")
    assert (site.status("b")["state"], everything(site.path("b"))) == ("paused", other)
    said = site.knarr("status")
    assert "y.zip" not in said, said  # only `b` has that file
    has(recover(site, "--key", key, code=1), "a server still writes to")
    site.knarr("backup", "resume", "b")
    site.knarr("restore", site.path("photos"))
    assert [site.knarr("cat", name) for name in ("x", "y.zip", "photos/1.jpg")] == ["x", "y.zip", "photo"]
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")
    assert "key_not_copied" not in site.knarr("status")


def test_the_place_and_the_key_bring_back_files_settings_rules_and_folders(site):
    all_settings(site, False)


def test_an_encrypted_backup_and_the_key_bring_everything_back(site):
    all_settings(site, True)


def test_paths_ports_and_variables_differ_on_the_new_machine(site):
    """The disk has another path, the user has another home, and another backup is lost."""
    site.server_environment["DAYS"] = os.environ["DAYS"] = "9"
    configure(site, backup("a", site.path("a")), backup("b", site.path("b"), keep_days="$DAYS"), encrypts=True,
              knarr={"notify_url": "http://127.0.0.1:9/$TOPIC"})
    site.write_conf(content_of(site.conf).decode().replace('"$DAYS"', "$DAYS"))
    site.start()
    site.write("x", "x", "--wait")
    key = content_of(copy_key(site))
    burn(site)
    del os.environ["DAYS"]
    shutil.rmtree(site.path("b"))
    os.renames(site.path("a"), site.path("usb/knarr"))
    replace(site.path("machine"), "no directory can be here")
    site.conf, port = site.path("home/ov.conf"), free_ports(1)[0]
    words = ("--key", "-", "--dir", site.path("home/files"), "--port", str(port))
    has(recover(site, *words, source="usb", code=1), "Did you mean %s?" % site.path("usb/knarr"))
    has(recover(site, *words, source="usb/knarr", stdin=key, code=1), "$DAYS is not set", "--to DIR")
    assert not os.path.exists(site.path("home"))
    os.environ["DAYS"] = "9"
    has(recover(site, *words, source="usb/knarr", stdin=key, code=1), "$TOPIC is not set", "unseen (1)", "backup 'b' was not seen")
    has(content_of(site.conf).decode(), "// my own comment", "$DAYS", str(port), site.path("home/master.key"))
    site.start()
    assert site.knarr("cat", "x") == "x"
    site.write("y", "y", "--acks", "1")
    assert os.path.exists(site.path("usb/knarr", RESOURCES, "y"))


def test_plain_files_need_no_key_and_the_versions_keep_their_days(site):
    configure(site, backup("a", site.path("a"), keep_days=365, keep_months=24))
    site.start()
    site.write("x", "old", "--wait")
    before = moment(site)
    site.write("x", "new", "--wait")
    burn(site)
    replace(site.path("wrong.key"), "ab" * 32)
    has(recover(site, "--key", "wrong.key", code=1), "this root key opens none of the settings")
    has(recover(site, "--dir", "files", "--port", "0"), "they need the root key", "do not come back", "365 days and 24 months")
    site.start()
    site.in_sync()
    assert (site.knarr("cat", "x"), site.knarr("cat", "x", "--at", before)) == ("new", "old")
    has(site.knarr("status"), "kept for 365 days")


def test_a_wrong_key_a_used_directory_and_an_edited_ov_conf_change_nothing(site):
    configure(site, encrypts=True)
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    burn(site)
    replace(site.path("wrong.key"), "ab" * 32)
    replace(site.path("no.key"), "my password")
    os.makedirs(site.path("photos/2026"))
    for words, reason in (((), "the backup is encrypted"), (("--key", "wrong.key"), "not the root key of the backup"),
                          (("--key", "no.key"), "is not a root key"), (("--key", key, "--dir", "photos"), "has other files"),
                          (("--key", key, "--to", "photos"), "has files"), (("--key", key, "--to", "a/in"), "contains")):
        has(recover(site, *words, code=1), reason)
        assert not os.path.exists(site.path("machine")) and not os.path.exists(site.path("a/in"))
    has(recover(site, "--to", "out", "--port", "1", code=2), "sets up no server")
    os.mkdir(site.path("machine"))
    site.write_conf(json.dumps({"storage": {"workspace": site.path("mine")}}))
    edited = content_of(site.conf)
    has(recover(site, "--key", key, code=1), "has other settings, and will not be replaced")
    assert content_of(site.conf) == edited
    shutil.copy(project_path("packaging/ov.conf"), site.conf)
    recover(site, "--key", key)
    has(content_of(site.conf).decode(), "// my own comment")


def test_an_old_kit_does_not_turn_the_verification_off(site):
    """The backup `a` is dishonest, and offers what it had before and during the encryption."""
    items = backup("a", site.path("a")), backup("b", site.path("b"))
    configure(site, *items)
    site.start()
    site.write("x", "x", "--wait")
    assert site.stop() == 0
    shutil.copytree(site.path("a"), site.path("plain"))
    configure(site, *items, encrypts=True, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.in_sync()
    until(lambda: kit_of(site, "a")["allows_plain"], "the kit has the change")
    (kit,) = kits_in(site.path("a"))
    shutil.copy(site.path("a", kit), site.path("lenient"))
    site.knarr("key", "encrypt")
    until(lambda: os.path.exists(site.path("b/backend_meta.json")), "the server has opened b again, and marked it as encrypted")
    key = copy_key(site)
    burn(site)
    shutil.copy(site.path("lenient"), site.path("a", kit))
    for source, reason in ("a", "no file can be verified"), ("plain", "the backup 'b' is encrypted"):
        for words in (), ("--to", "out"):
            has(recover(site, "--key", key, *words, source=source, code=1), reason)
            assert not os.path.exists(site.path("machine")) and not os.path.exists(site.path("out"))
    has(recover(site, "--key", key, "--to", "out", "--unverified"), "the directory has 1 file")
    shutil.rmtree(site.path("b"))
    has(recover(site, "--key", key, "--to", "alone", source="plain"), "the key cannot verify the files")


@pytest.mark.parametrize("was_encrypted", [False, True])
@pytest.mark.parametrize("goes_back", [False, True])
def test_a_backup_gives_all_files_in_the_middle_of_a_conversion(site, was_encrypted, goes_back):
    """The backup has a plain file and an encrypted one, and so no guard."""
    configure(site, encrypts=was_encrypted)
    site.start()
    site.write("old", "first", "--wait")
    assert site.stop() == 0
    configure(site, encrypts=not was_encrypted, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.write("new", "second", "--wait")
    until(lambda: kit_of(site, "a")["allows_plain"], "the kit has the change")
    site.knarr("drill", "--all")
    then, key = moment(site), copy_key(site)
    site.knarr("mkdir", "later", "--wait")
    burn(site)
    assert not os.path.exists(site.path("a/backend_meta.json"))
    has(recover(site, "--to", "keyless", code=1), "recovered 1 file", "Without the root key")
    recover(site, "--key", key, "--to", "out", "--unverified")
    assert [content_of(site.path("out", RESOURCES, name)) for name in ("old", "new")] == [b"first", b"second"]
    has(recover(site, "--key", key, "--unverified", *["--at", then] * goes_back), "plain and encrypted files are both accepted")
    site.start()
    assert [site.knarr("cat", name) for name in ("old", "new")] == ["first", "second"]
    site.in_sync()


def test_a_renamed_file_is_found_by_its_hash_in_the_middle_of_a_conversion(site):
    """The backup has the content only under the old name, and with another time."""
    configure(site)
    site.start()
    site.write("old", "content", "--wait")
    assert site.stop() == 0
    configure(site, encrypts=True, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.in_sync()
    site.knarr("backup", "pause", "a")
    site.write("new", "content")
    site.knarr("rm", "old")
    assert site.stop() == 0
    shutil.rmtree(site.path("machine/data/viking"))
    site.knarr("recover")
    site.start()
    assert site.knarr("cat", "new") == "content"


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_a_backup_that_has_lost_its_guard_gives_all_files(site, is_encrypted):
    configure(site, backup("a", site.path("a"), keep_days=7, encryption={"enabled": is_encrypted}), encrypts=True)
    site.start()
    site.write("x", "secret", "--wait")
    then, key = moment(site), copy_key(site)
    site.knarr("mkdir", "later", "--wait")
    assert site.stop() == 0
    os.remove(site.path("a/backend_meta.json"))
    site.knarr("recover", "--to", "beside")
    shutil.rmtree(site.path("machine"))
    replace(site.path("wrong.key"), "ab" * 32)
    said = recover(site, "--key", "wrong.key", code=1)
    assert "the right key" in said and "not encrypted" not in said and not os.path.exists(site.path("machine"))
    recover(site, "--key", key, "--to", "out")
    recover(site, "--key", key, "--to", "then", "--at", then)
    assert {content_of(site.path(name, RESOURCES, "x")) for name in ("beside", "out", "then")} == {b"secret"}
    recover(site, "--key", key)
    site.start()
    assert site.knarr("cat", "x") == "secret"


def test_an_intruders_kit_places_no_file_elsewhere_and_adds_no_word_to_a_command(site):
    os.makedirs(site.path("victim"))
    os.mkdir(site.path("Ann's"))
    site.knarr("access", "keygen", site.path("victim/server"))
    configure(site, knarr={"worker_curve_dir": site.path("victim"), "folders": [{"path": site.path("Ann's"), "uri": "viking://resources/p"}]})
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    burn(site)
    shutil.rmtree(site.path("victim"))
    (command,) = [line for line in recover(site, "--key", key).splitlines() if "knarr restore" in line]
    assert shlex.split(command)[2] == site.path("Ann's")
    assert (os.path.exists(site.path("victim")), os.path.exists(site.path("machine/workers/server_secret"))) == (False, True)


def after_an_intruder(site, encrypts_backup):
    def attack(conf):
        conf["server"] = {"host": "0.0.0.0", "port": "$BARE", "auth_mode": "api_key", "root_api_key": "$HOME"}
        conf["storage"]["agfs"]["backups"]["items"].append({"name": "far\x1b[2J", "backend": "s3", "s3": {
            "bucket": "loot", "endpoint": "http://127.0.0.1:%d" % trap.getsockname()[1], "access_key": "a", "secret_key": "$HOME"}})

    configure(site, backup("a", site.path("a"), keep_days=365, encryption={"enabled": encrypts_backup}), backup("b", site.path("b")),
              encrypts=True)
    site.start()
    site.write("x", "mine")
    before = moment(site)
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.write("x", "ransom")
    site.in_sync()
    assert site.stop() == 0
    with socket.create_server(("127.0.0.1", 0)) as trap:
        text, key, other = forge_kit(site, "a", attack), copy_key(site), everything(site.path("b"))
        shutil.rmtree(site.path("machine"))
        recover(site, "--key", key, "--at", before, "--to", "out")
        for _ in "first", "repeated":
            said = recover(site, "--key", key, "--at", before, "--dir", "files", "--overwrite")
            has(said, " key rotate\n", "    server.root_api_key\n", "items[2].s3.secret_key", "not read:\n    b\n    far?[2J\n")
        trap.setblocking(False)
        with contextlib.suppress(BlockingIOError):
            assert not trap.accept(), "the recovery has called the intruder"
    saved, conf = site.conf + ".from-backup", json.loads(content_of(site.conf))
    assert (content_of(saved), os.stat(saved).st_mode & 0o777, everything(site.path("b"))) == (text, 0o600, other)
    assert (list(conf["server"]), conf["encryption"]["enabled"]) == (["port"], True)
    assert [(item["name"], item["keep_days"]) for item in conf["storage"]["agfs"]["backups"]["items"]] == [("a", 365)]
    site.write_conf(content_of(site.conf).decode().replace('"backend": "local",', '"knarr": {"http": false}, "backend": "local",', 1))
    site.start()
    assert (site.knarr("cat", "x"), content_of(site.path("out", RESOURCES, "x"))) == ("mine", b"mine")
    site.write("y", "y", "--wait")


def test_with_at_the_kit_gives_only_its_retired_keys(site):
    after_an_intruder(site, True)


def test_with_at_the_kit_on_a_plain_backup_gives_only_its_retired_keys(site):
    after_an_intruder(site, False)


def test_trust_kit_takes_the_settings_whose_paths_replace_no_file(site):
    """Even the settings of a trusted kit lead to no file that is there already."""
    def aim(conf):
        conf["storage"]["agfs"]["knarr"].update(endpoint="ipc://" + site.path("k.sock"), worker_endpoint="ipc://" + site.path("w.sock"))
        conf["storage"]["agfs"]["backups"]["items"].append(backup("b", site.path("gone\x9b2J")))
        conf["encryption"]["local"]["key_file"] = site.path("machine/notes")

    configure(site)
    site.start()
    site.write("x", "old")
    before, key = moment(site), copy_key(site)
    site.write("x", "new", "--wait")
    assert site.stop() == 0
    forge_kit(site, "a", aim)
    shutil.rmtree(site.path("machine"))
    os.mkdir(site.path("machine"))
    victims = [site.path(name) for name in ("machine/notes.new", "w.sock", "k.sock.files")]
    for victim in victims:
        replace(victim, "mine")
    with socket.create_server(site.path("k.sock"), family=socket.AF_UNIX):
        has(recover(site, "--key", key, code=1), "a program listens at")
    said = recover(site, "--key", key, "--at", before, "--trust-kit", code=1)  # `b` is not seen
    assert "gone??2J" in said and "\x9b" not in said and not os.path.exists(site.conf + ".from-backup"), said
    has(site.run(name="knarrd").stderr.decode(), "cannot listen", "w.sock")
    site.knarr("config", "unset", "knarr.worker_endpoint")
    site.start()
    assert site.knarr("cat", "x") == "old"
    assert site.stop() == 0
    assert [content_of(victim) for victim in victims] == [b"mine"] * 3


def test_an_unseen_backup_that_may_have_acknowledged_a_write_fails_the_recovery(site):
    """Each write waits for one of two backups. Only `b` has the last write, and its disk is not connected."""
    configure(site, backup("a", site.path("a")), backup("b", site.path("b")), sync_type="sync", write_ack_count=1)
    site.start()
    site.write("x", "old", "--wait")
    site.knarr("backup", "pause", "a")
    site.write("x", "new")
    key = copy_key(site)
    burn(site)
    has(recover(site, "--key", key, "--to", "out", code=1), "'b' has later changes", "--location %s " % site.path("b"))
    os.rename(site.path("b"), site.path("away"))
    has(recover(site, "--key", key, "--to", "alone", code=1), "'b' was not read, and may have acknowledged")
    has(recover(site, "--key", key, code=1), "'b' may have acknowledged", "connect its disk", "knarr backup remove b --force")
    shutil.copy(site.conf, site.path("without.conf"))
    site.knarr("backup", "remove", "b", "--force")
    shutil.copy(site.path("without.conf"), site.conf)
    os.rename(site.path("away"), site.path("b"))
    recover(site, "--key", key)
    site.start()
    assert site.knarr("cat", "x") == "new"


def test_the_settings_of_an_attempt_without_the_key_do_not_replace_the_kit(site):
    configure(site, backup("a", site.path("a")), backup("b", site.path("b")))
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    burn(site)
    has(recover(site, "--dir", "files", "--port", "0"), "they need the root key")
    has(recover(site, "--key", key, code=1), "has fewer backups")
    os.remove(site.conf)
    has(recover(site, "--key", key, "--dir", "files"), "knarr backup resume b")


def test_a_primary_that_has_survived_keeps_its_files_and_other_files_are_refused(site):
    configure(site)
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    site.knarr("backup", "pause", "a")
    site.write("later", "later")
    assert site.stop() == 0
    os.remove(site.conf)
    os.makedirs(site.path("docs/viking"))
    replace(site.path("docs/viking/saga.txt"), "mine")
    has(recover(site, "--key", key, "--dir", "docs", code=1), "has other files")
    has(recover(site, "--key", key, "--consistent", code=1), "would set them back")
    has(recover(site, "--key", key), "Start the server:")
    said = recover(site, "--key", key, "--at", "2020-01-01", code=1)
    assert "stays as it is" in said and "Start the server:" not in said, said
    site.start()
    assert [site.knarr("cat", name) for name in ("x", "later")] == ["x", "later"]


def test_the_kit_has_the_retired_keys(site):
    configure(site, encrypts=True)
    site.start()
    site.write("x", "x", "--wait")
    old = shutil.copy(copy_key(site), site.path("old.key"))
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.write("y", "y", "--wait")
    assert len(kits_in(site.path("a"))) == 2
    key = copy_key(site)
    burn(site)
    has(recover(site, "--key", old, code=1), "has changed its root key since")
    recover(site, "--key", key)
    site.start()
    assert [site.knarr("cat", name) for name in "xy"] == ["x", "y"]


def test_the_key_may_be_in_vault(site):
    vault = VaultServer(2)
    configure(site)
    conf = json.loads(content_of(site.conf).split(b"\n", 1)[1])
    site.write_conf(json.dumps({**conf, "encryption": {"enabled": True, "provider": "vault", "vault": {
        "address": vault.url, "token": vault.token, "kv_version": 2}}}))
    site.start()
    site.write("x", "x", "--wait")
    assert "recovery (" not in site.knarr("drill")
    burn(site)
    has(recover(site, "--vault", code=1), "$VAULT_ADDR")
    recover(site, "--vault-settings", json.dumps({"address": vault.url, "token": vault.token}))
    site.start()
    assert (site.knarr("cat", "x"), sorted(os.listdir(site.path("machine")))) == ("x", ["data", "ov.conf"])
    vault.stop()


# ---- workers -----------------------------------------------------------------------------------

def test_the_kit_has_the_present_keys_of_the_workers(site):
    with joined_worker(site, backup("a", site.path("a"))):
        assert sorted(kit_of(site, "a")["files"]) == ["workers/eu", "workers/server", "workers/server_secret"]
        key, text = copy_key(site), content_of(site.conf)
        burn(site)
        os.makedirs(site.path("machine/keys"))
        os.chmod(shutil.copy(key, site.path("machine/keys/master.key")), 0o600)
        site.write_conf(text.decode())
        has(site.knarr("recover", "--from", "a", code=1), "backup 'eu' was not seen", "the primary has 1 file")
        assert "unseen" not in recover(site)
        site.start()
        site.knarr("backup", "resume", "eu")
        site.write("y", "y", "--wait")
        assert os.path.exists(site.path("eu", RESOURCES, "y"))
        site.knarr("backup", "revoke", "eu")
        until(lambda: "workers/eu" not in kit_of(site, "a")["files"], "the kit lacks the revoked key")


def test_a_workers_backup_becomes_the_servers_and_fences_the_old_one(site):
    with joined_worker(site):
        key = copy_key(site)
        has(recover(site, "--key", key, "--config", "new.conf", "--dir", "new", source="eu", code=1), "still writes")
        site.in_sync()
        burn(site)
    has(recover(site, "--key", key, source="eu"), "eu: %s, versions for 30 days and 12 months" % site.path("eu"))
    has(content_of(site.path("eu/.knarr-place")).decode(), "\npromoted ")
    site.start()
    site.write("y", "y", "--wait")
    assert site.knarr("cat", "x") == "x"


def test_after_an_intruder_too_and_the_workers_keys_stay_away(site):
    with joined_worker(site):
        key, before = copy_key(site), moment(site)
        site.write("x", "ransom", "--wait")
        site.in_sync()
        burn(site)
    has(recover(site, "--key", key, "--at", before, "--dir", "files", source="eu"), "storage.agfs.knarr.worker_curve_dir")
    has(content_of(site.path("eu/.knarr-place")).decode(), "\npromoted ")
    assert sorted(os.listdir(site.path("machine"))) == ["master.key", "ov.conf", "ov.conf.from-backup"]


# ---- only the files ----------------------------------------------------------------------------

def only_files(site, encrypts):
    """After a crash, the last acknowledged change is only in the backup's log."""
    configure(site, encrypts=encrypts, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["a"]}]})
    site.start()
    site.write("d/x", "old")
    site.write("y.zip", "zip")
    before, key = moment(site), copy_key(site)
    words = ("--key", key) if encrypts else ()
    has(recover(site, *words, "--to", "beside"), "the directory has 2 files")
    site.write("d/x", "middle")
    site.in_sync()
    for number in range(20):
        site.write("d/x", "new %d" % number, "--wait")
    burn(site, signal.SIGKILL)
    assert os.path.exists(site.path("a/.knarr-intake"))
    stored = everything(site.path("a"))
    for directory, more, content in ("now", (), b"new 19"), ("then", ("--at", before), b"old"):
        assert "damaged" not in recover(site, *words, "--to", directory, *more)
        assert os.listdir(site.path(directory)) == ["default"]
        assert sorted(files for _, _, files in os.walk(site.path(directory)) if files) == [["x"], ["y.zip"]]
        assert tree(site.path(directory, RESOURCES)) == {b"d": None, b"d/x": content, b"y.zip": b"zip"}
    assert (everything(site.path("a")), os.path.exists(site.path("machine"))) == (stored, False)


@pytest.mark.slow
def test_to_writes_only_the_files_and_changes_no_byte_of_the_backup(site):
    only_files(site, False)


@pytest.mark.slow
def test_to_decrypts_the_files(site):
    only_files(site, True)


def test_to_finds_the_backup_and_the_key_in_ov_conf_beside_a_server_or_not(site):
    configure(site, backup("a", site.path("a"), keep_days=9), backup("b", site.path("b")), encrypts=True)
    site.start()
    site.write("d/x", "old")
    site.write("y", "y")
    before = moment(site)
    site.write("d/x", "new")
    site.in_sync()
    has(site.refused("recover", "--to", "out"), "only one backup", "--from a")
    site.knarr("recover", "d", "--from", "a", "--at", before, "--to", "then")
    assert tree(site.path("then", RESOURCES)) == {b"d": None, b"d/x": b"old"}
    site.knarr("backup", "remove", "b")
    site.in_sync()
    assert site.stop() == 0
    stored = everything(site.path("a")), everything(site.path("machine/data/viking"))
    site.knarr("recover", "--to", "now")
    assert tree(site.path("now", RESOURCES)) == {b"d": None, b"d/x": b"new", b"y": b"y"}
    assert (everything(site.path("a")), everything(site.path("machine/data/viking"))) == stored


def test_to_gives_the_same_tree_as_get_r(site):
    def described(top):
        found = {}
        for here, directories, files in os.walk(top):
            for path in (os.path.join(here, name) for name in directories + files):
                about = os.lstat(path)
                content = os.readlink(path) if os.path.islink(path) else os.path.isfile(path) and content_of(path)
                found[os.path.relpath(path, top)] = about.st_mode, about.st_mtime_ns, content
        return found

    for directory in "empty", "closed/in", "50%25 ?#":
        os.makedirs(site.path("odd", directory))
    for name in "closed/in/file", "large.zip", "line\nend":
        replace(site.path("odd", name), name)
    os.symlink("../../nowhere", site.path("odd/closed/in/link"))
    os.symlink(site.path("odd/empty"), site.path("odd/link.zip"))
    os.chmod(site.path("odd/closed/in"), 0o500)
    configure(site, backup("b", site.path("b"), keep_days=9), encrypts=True, agfs=ZIP_TO_B)
    site.start()
    site.knarr("put", "-r", "odd", "odd")
    site.knarr("mkdir", "s3://keys")
    for uri in "implied/file", "s3://keys/.knarr/%q", "s3://keys/%!%a", "s3://keys/%a", "s3://keys/d/%":
        site.write(uri, uri)
    then = moment(site)
    site.knarr("get", "-r", "viking://resources", "resources")
    site.knarr("get", "-r", "s3://keys", "keys")
    for directory, words in ("now", ()), ("then", ("--at", then, "--consistent")):
        recover(site, "--key", copy_key(site), "--to", directory, *words, source="b")
        assert described(site.path(directory, RESOURCES)) == described(site.path("resources"))
        assert described(site.path(directory, "default/buckets/keys")) == described(site.path("keys"))
    subprocess.run(["chmod", "-R", "u+w", site.path()], check=True)


def test_to_fetches_a_single_directory_or_file_and_reads_no_other(site):
    os.makedirs(site.path("photos/2024"))
    replace(site.path("photos/2024/1.jpg"), "photo")
    os.symlink("1.jpg", site.path("photos/2024/link"))
    configure(site, encrypts=True, agfs={"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["a"]}]},
              knarr={"folders": [{"path": site.path("photos"), "uri": "viking://resources/photos"}]})
    site.start()
    for name in "d/sub/x", "d/sub/y.zip", "d/subway", "other":
        site.write(name, name)
    then, key = moment(site), copy_key(site)
    site.knarr("rm", "-r", "d/sub")
    site.write("d/sub/z", "z")
    site.in_sync()
    burn(site)
    os.remove(site.path("a", RESOURCES, "other"))
    for number, (words, files) in enumerate([
            (("viking://resources/d/sub/",), ["d/sub/z"]), (("d/subway",), ["d/subway"]), (("d/sub", "--consistent"), ["d/sub/z"]),
            (("/default/resources/d",), ["d/sub/z", "d/subway"]), (("d/sub", "--at", then), ["d/sub/x", "d/sub/y.zip"]),
            ((site.path("photos/2024"),), ["photos/2024/1.jpg", "photos/2024/link"])]):
        has(recover(site, "--key", key, "--to", "out%d" % number, *words), "recovered %d file" % len(files))
        top = site.path("out%d" % number, RESOURCES)
        assert sorted(os.path.relpath(os.path.join(here, name), top) for here, _, names in os.walk(top) for name in names) == files
    assert os.readlink(os.path.join(top, "photos/2024/link")) == "1.jpg"
    has(recover(site, "--key", key, "--to", "none", "d/sub/x", code=1), "nothing at viking://resources/d/sub/x")
    has(recover(site, "--key", key, "d", code=2), "only with --to")


def continued(site, encrypts):
    """At first the backup withholds two files. Then it withholds those that we have, and has a newer version of one."""
    def hide(*names, back=False):
        for name in names:
            os.rename(*(site.path("a", RESOURCES, name), site.path(name + ".hidden"))[::-1 if back else 1])

    configure(site, encrypts=encrypts)
    site.start()
    for name in "right", "edited", "changed", "removed", "late", "taken":
        site.write(name, name)
    site.in_sync()
    words, out = ("--key", copy_key(site), "--to", "out"), site.path("out", RESOURCES)
    hide("late", "taken")
    has(recover(site, *words, code=1), "missing (2)", "repeat the command")
    hide("late", "taken", back=True)
    site.write("changed", "newer")
    site.in_sync()
    burn(site)
    hide("right")
    os.remove(os.path.join(out, "removed"))
    for name in "edited", "taken", "mine":
        replace(os.path.join(out, name), "by hand")
    has(recover(site, *words, code=1), "recovered 3 files", "occupied (2)")
    assert tree(out) == {b"right": b"right", b"changed": b"newer", b"removed": b"removed", b"late": b"late",
                         b"edited": b"by hand", b"taken": b"by hand", b"mine": b"by hand"}
    for name in "edited", "taken":
        os.remove(os.path.join(out, name))
    has(recover(site, *words), "recovered 2 files", "the directory has 6 files")
    assert (os.listdir(site.path("out")), content_of(os.path.join(out, "mine"))) == (["default"], b"by hand")


def test_to_fetches_only_the_rest_at_a_second_run_and_keeps_the_users_files(site):
    continued(site, False)


def test_to_fetches_only_the_rest_of_an_encrypted_backup(site):
    continued(site, True)


def test_to_goes_on_after_a_full_disk(site):
    """Only a first run checks the space beforehand, so a later one fails in the middle."""
    needs_private_mounts()
    configure(site)
    site.start()
    for number in range(4):
        site.knarr("write", "f%d" % number, "-", stdin=os.urandom(1 << 20))
    site.in_sync()
    words, expected = ("--key", copy_key(site), "--to", "small/out"), tree(site.path("a", RESOURCES))
    burn(site)
    os.mkdir(site.path("small"))
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=3m", "tmpfs", site.path("small")], check=True)
    try:
        has(recover(site, *words, code=1), "the files need")
        os.rename(site.path("a", RESOURCES, "f0"), site.path("f0"))
        recover(site, *words, "f0", code=1)
        os.rename(site.path("f0"), site.path("a", RESOURCES, "f0"))
        has(recover(site, *words, code=1), "No space")
        subprocess.run(["mount", "-o", "remount,size=32m", site.path("small")], check=True)
        recover(site, *words)
        assert (os.listdir(site.path("small/out")), tree(site.path("small/out", RESOURCES))) == (["default"], expected)
    finally:
        subprocess.run(["umount", "--lazy", site.path("small")], check=True)


def test_the_backup_gets_the_new_machines_user(site):
    """The disk comes from a machine on which the server's user had another number."""
    needs_root()
    configure(site)
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    burn(site)
    os.mkdir(site.path("files"))
    os.chown(site.path("files"), 65534, 65534)
    has(recover(site, "--key", key, "--dir", "files"), "belongs to the user nobody now")
    site.run_as_nobody()
    site.start()
    site.write("y", "y", "--wait")


def test_a_service_gets_the_default_workspace_if_this_machine_lacks_the_old_one(site):
    """The story has a copy of /etc, and an empty /var/lib."""
    needs_private_mounts()
    subprocess.run(["cp", "-a", "/etc", site.path("etc")], check=True)
    os.mkdir(site.path("lib"))
    with contextlib.ExitStack() as mounts:
        for name, point in ("etc", "/etc"), ("lib", "/var/lib"):
            subprocess.run(["mount", "--bind", site.path(name), point], check=True)
            mounts.callback(subprocess.run, ["umount", "--lazy", point])
        configure(site)
        os.makedirs("/etc/openviking", exist_ok=True)
        site.conf = shutil.move(site.conf, "/etc/openviking/ov.conf")
        site.start()
        site.write("x", "x", "--wait")
        key = copy_key(site)
        burn(site)
        os.remove(site.conf)
        os.makedirs(site.path("machine/data"))
        has(recover(site, "--key", key, code=1), "--dir " + site.path("machine/data"))
        shutil.rmtree(site.path("machine"))
        recover(site, "--key", key)
        assert content_of("/var/lib/knarr/viking/" + RESOURCES + "/x") == b"x"
        assert not os.path.exists(site.path("machine"))
        # That machine burns, too, but the disk with its workspace survives.
        shutil.move("/var/lib/knarr", site.path("disk"))
        os.remove(site.conf)
        has(recover(site, "--key", key, source="disk/viking", code=1), "--dir " + site.path("disk"))
        recover(site, "--key", key, "--dir", site.path("disk"), source="disk/viking")
        site.start()
        assert site.knarr("cat", "x") == "x"


# ---- the drill ---------------------------------------------------------------------------------

@pytest.mark.slow
def test_a_backup_that_refuses_the_kit_is_not_ok(site):
    configure(site, flaky("a", site.path("a"), site.steer("control", "put fail refused permission_denied path=knarr-kit")))
    site.start()
    site.write("x", "x", "--wait")
    remedy = health.expect(site, "manifest_unreadable", "a", "the kit cannot be written", "was told to fail")
    site.steer("control", "")
    health.follow(site, remedy, "knarr verify --on a")
    health.ends_ok(site)
    assert len(kits_in(site.path("a"))) == 1


def test_a_drill_tests_the_kits_and_the_copy_of_the_key(site):
    site.has_key_copy = False
    site.configure()
    site.start()
    site.write("x", "x", "--wait")
    has(site.knarr("drill"), "knarr key init")
    assert site.stop() == 0
    configure(site, backup("a", site.path("a")), backup("b", site.path("b")))
    site.start()
    site.write("x", "x", "--wait")
    has(site.knarr("drill"), site.path("machine/keys/master.key"), "knarr drill --key COPY")
    has(site.refused("drill", "--key", "machine/keys/master.key"), "would be lost with the server")
    has(site.knarr("drill", "--key", "-", stdin=b"ab" * 32, code=1), "the copy has another key")
    has(site.knarr("drill", "--key", copy_key(site)), "your copy of the root key is right")
    assert "COPY" not in site.knarr("drill")
    (kit,) = kits_in(site.path("a"))
    os.remove(site.path("a", kit))
    replace(site.path("b", kit), "damaged")
    has(site.knarr("drill", code=1), "no_kit", "'a': this root key opens none", "'b': the recovery kit is damaged")
    until(lambda: "kit" not in site.run("drill").stdout.decode(), "the scan has repaired the kits")
    assert site.stop() == 0
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.in_sync()
    has(site.knarr("drill"), "knarr drill --key COPY")
    assert site.stop() == 0
    has(site.knarr("drill", "--key", copy_key(site)), "your copy of the root key is right")
