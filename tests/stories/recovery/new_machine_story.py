#!/usr/bin/python3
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

import paths  # noqa: F401
from envelope import decrypt, encrypt_v1, key_id
from services import free_ports
from support import backup, content_of, has, main, needs_private_mounts, needs_root, replace, same, terminate_or_kill, tree, until
from vault_server import VaultServer
from versions_story import moment

ZIP_TO_B = {"redirects": [{"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b"]}]}
RESOURCES = "default/resources"


def configure(site, *items, encrypts=False, **more):
    """Write an ov.conf with a comment. Everything of the server lies below `machine`."""
    site.conf = site.path("machine/ov.conf")
    os.makedirs(site.path("machine"), exist_ok=True)
    site.configure(list(items) or [backup("a", site.path("a"), keep_days=365)], **more)
    conf = json.loads(content_of(site.conf))
    conf["storage"]["workspace"] = site.path("machine/data")
    conf["encryption"] = {"enabled": encrypts, "local": {"key_file": site.path("machine/keys/master.key")}}
    site.write_conf("// my own comment\n" + json.dumps(conf, indent=1))


def copy_key(site):
    """Keep the key as a person would: on a stick without modes, and with a line end."""
    replace(site.path("copy.key"), content_of(site.path("machine/keys/master.key")).decode() + "\n")
    return site.path("copy.key")


def burn(site, how=signal.SIGTERM):
    site.stop(how)
    shutil.rmtree(site.path("machine"))


def recover(site, *words, code=0, source="a", stdin=None):
    done = site.run("recover", "--location", site.path(source), *words, stdin=stdin)
    said = (done.stdout + done.stderr).decode()
    same(done.returncode, code, said)
    return said


def everything(directory):
    """Return each file and directory with its content and its time of change, also the internal files."""
    return {os.path.join(top, name): (os.lstat(os.path.join(top, name)).st_ctime_ns,
                                      name in files and content_of(os.path.join(top, name)))
            for top, directories, files in os.walk(directory) for name in directories + files}


def kits_in(place):
    return sorted(name for name in os.listdir(place) if name.startswith(".knarr-kit-"))


def kit_of(site, place):
    """Open the kit as docs/reference/manifest.md says."""
    key = bytes.fromhex(content_of(site.path("machine/keys/master.key")).decode())
    return json.loads(decrypt(key, "/.knarr-kit/kit", content_of(site.path(place, ".knarr-kit-" + key_id(key).hex()))))


def store_kit(site, place, kit):
    key = bytes.fromhex(content_of(site.path("machine/keys/master.key")).decode())
    with open(site.path(place, ".knarr-kit-" + key_id(key).hex()), "wb") as file:
        file.write(encrypt_v1(key, "/.knarr-kit/kit", json.dumps(kit).encode()))


def forge_kit(site, place, change):
    """Change the settings in a backup's kit, as an intruder with the root key can."""
    kit = kit_of(site, place)
    conf = json.loads(base64.b64decode(kit["settings"]).split(b"\n", 1)[1])
    change(conf)
    kit["settings"] = base64.b64encode(json.dumps(conf).replace('"$BARE"', "$BARE").encode()).decode()
    store_kit(site, place, kit)
    return base64.b64decode(kit["settings"])


# ---- a server ----------------------------------------------------------------------------------

def later_kit(site):
    configure(site, backup("a", site.path("a")))
    site.start()
    site.write("x", "x")
    site.in_sync()
    same(site.stop(), 0)
    store_kit(site, "a", {**kit_of(site, "a"), "format": 2})
    key, before = copy_key(site), everything(site.path("a"))
    shutil.rmtree(site.path("machine"))
    has(recover(site, "--key", key, code=1), "the recovery kit has another format")
    same(everything(site.path("a")), before)


def all_settings(site, encrypts):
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
    has(said, "a: %s, versions for 365 days\n" % site.path("a"), "; paused", "knarr backup resume b", "recovered",
        "knarr get -r viking://resources/photos ")
    same((content_of(site.conf), os.stat(site.conf).st_mode & 0o777), (text + b"\n", 0o600))
    has(recover(site, "--key", key), "stays as it is")
    site.start()
    site.write("new", "new", "--acks", "1")
    same((site.status("b")["state"], everything(site.path("b"))), ("paused", other))
    said = site.knarr("status")
    assert "y.zip" not in said, said  # only `b` has that file
    has(recover(site, "--key", key, code=1), "a server still writes to")
    site.knarr("backup", "resume", "b")
    site.knarr("get", "-r", "photos", "photos", "--ignore-existing")
    same([site.knarr("cat", name) for name in ("x", "y.zip", "photos/1.jpg")], ["x", "y.zip", "photo"])
    until(lambda: site.run("status", "--check").returncode == 0, "everything is healthy")
    assert "key_not_copied" not in site.knarr("status")


def another_machine(site):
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
    has(recover(site, *words, source="usb/knarr", stdin=key), "$TOPIC is not set", "unseen (1)", "backup 'b' was not seen")
    has(content_of(site.conf).decode(), "// my own comment", "$DAYS", str(port), site.path("home/master.key"))
    site.start()
    same(site.knarr("cat", "x"), "x")
    site.write("y", "y", "--acks", "1")
    assert os.path.exists(site.path("usb/knarr", RESOURCES, "y"))


def without_a_key(site):
    configure(site)
    site.start()
    site.write("x", "old", "--wait")
    before = moment(site)
    site.write("x", "new", "--wait")
    burn(site)
    replace(site.path("wrong.key"), "ab" * 32)
    has(recover(site, "--key", "wrong.key", code=1), "this root key opens none of the settings")
    has(recover(site, "--dir", "files", "--port", "0"), "they need the root key", "do not come back", "365 days")
    site.start()
    site.in_sync()
    same((site.knarr("cat", "x"), site.knarr("cat", "x", "--at", before)), ("new", "old"))
    has(site.knarr("status"), "kept for 365 days")


def refusals(site):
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
    same(content_of(site.conf), edited)
    shutil.copy(os.path.join(os.path.dirname(os.path.realpath(__file__)), "../../../packaging/ov.conf"), site.conf)
    recover(site, "--key", key)
    has(content_of(site.conf).decode(), "// my own comment")


def old_kits(site):
    """The backup `a` is dishonest, and offers what it had before and during the encryption."""
    items = backup("a", site.path("a")), backup("b", site.path("b"))
    configure(site, *items)
    site.start()
    site.write("x", "x", "--wait")
    same(site.stop(), 0)
    shutil.copytree(site.path("a"), site.path("plain"))
    configure(site, *items, encrypts=True, knarr={"legacy_plaintext": "allow"})
    site.start()
    site.in_sync()
    until(lambda: kit_of(site, "a")["allows_plain"], "the kit has the change")
    (kit,) = kits_in(site.path("a"))
    shutil.copy(site.path("a", kit), site.path("lenient"))
    site.knarr("key", "encrypt")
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


def intruders_kit(site):
    os.makedirs(site.path("victim"))
    os.mkdir(site.path("Ann's"))
    site.knarr("access", "keygen", site.path("victim/server"))
    configure(site, knarr={"worker_curve_dir": site.path("victim"), "folders": [{"path": site.path("Ann's"), "uri": "viking://resources/p"}]})
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    burn(site)
    shutil.rmtree(site.path("victim"))
    (command,) = [line for line in recover(site, "--key", key).splitlines() if "get -r" in line]
    same(shlex.split(command)[4], site.path("Ann's"))
    same((os.path.exists(site.path("victim")), os.path.exists(site.path("machine/workers/server_secret"))), (False, True))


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
    same(site.stop(), 0)
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.write("x", "ransom")
    site.in_sync()
    same(site.stop(), 0)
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
    same((content_of(saved), os.stat(saved).st_mode & 0o777, everything(site.path("b"))), (text, 0o600, other))
    same((list(conf["server"]), conf["encryption"]["enabled"]), (["port"], True))
    same([(item["name"], item["keep_days"]) for item in conf["storage"]["agfs"]["backups"]["items"]], [("a", 365)])
    site.write_conf(content_of(site.conf).decode().replace('"backend": "local",', '"knarr": {"http": false}, "backend": "local",', 1))
    site.start()
    same((site.knarr("cat", "x"), content_of(site.path("out", RESOURCES, "x"))), ("mine", b"mine"))
    site.write("y", "y", "--wait")


def trusted_kit(site):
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
    same(site.stop(), 0)
    forge_kit(site, "a", aim)
    shutil.rmtree(site.path("machine"))
    os.mkdir(site.path("machine"))
    victims = [site.path(name) for name in ("machine/notes.new", "w.sock", "k.sock.files")]
    for victim in victims:
        replace(victim, "mine")
    with socket.create_server(site.path("k.sock"), family=socket.AF_UNIX):
        has(recover(site, "--key", key, code=1), "a program listens at")
    said = recover(site, "--key", key, "--at", before, "--trust-kit")
    assert "gone??2J" in said and "\x9b" not in said and not os.path.exists(site.conf + ".from-backup"), said
    has(site.run(name="knarrd").stderr.decode(), "cannot listen", "w.sock")
    site.knarr("config", "unset", "knarr.worker_endpoint")
    site.start()
    same(site.knarr("cat", "x"), "old")
    same(site.stop(), 0)
    same([content_of(victim) for victim in victims], [b"mine"] * 3)


def acknowledged_elsewhere(site):
    """Each write waits for one of two backups. Only `b` has the last write, and its disk is not connected."""
    configure(site, backup("a", site.path("a")), backup("b", site.path("b")), sync_type="sync", write_ack_count=1)
    site.start()
    site.write("x", "old", "--wait")
    site.knarr("backup", "pause", "a")
    site.write("x", "new")
    key = copy_key(site)
    burn(site)
    has(recover(site, "--key", key, "--to", "out", code=1), "'b' was not read", "--location %s " % site.path("b"))
    os.rename(site.path("b"), site.path("away"))
    has(recover(site, "--key", key, code=1), "'b' may have acknowledged", "connect its disk", "knarr backup remove b --force")
    shutil.copy(site.conf, site.path("without.conf"))
    site.knarr("backup", "remove", "b", "--force")
    shutil.copy(site.path("without.conf"), site.conf)
    os.rename(site.path("away"), site.path("b"))
    recover(site, "--key", key)
    site.start()
    same(site.knarr("cat", "x"), "new")


def second_attempt(site):
    configure(site, backup("a", site.path("a")), backup("b", site.path("b")))
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    burn(site)
    has(recover(site, "--dir", "files", "--port", "0"), "they need the root key")
    has(recover(site, "--key", key, code=1), "has fewer backups")
    os.remove(site.conf)
    has(recover(site, "--key", key, "--dir", "files"), "knarr backup resume b")


def surviving_primary(site):
    configure(site)
    site.start()
    site.write("x", "x", "--wait")
    key = copy_key(site)
    site.knarr("backup", "pause", "a")
    site.write("later", "later")
    same(site.stop(), 0)
    os.remove(site.conf)
    os.makedirs(site.path("docs/viking"))
    replace(site.path("docs/viking/saga.txt"), "mine")
    has(recover(site, "--key", key, "--dir", "docs", code=1), "has other files")
    has(recover(site, "--key", key, "--consistent", code=1), "would set them back")
    has(recover(site, "--key", key), "Start the server:")
    said = recover(site, "--key", key, "--at", "2020-01-01", code=1)
    assert "stays as it is" in said and "Start the server:" not in said, said
    site.start()
    same([site.knarr("cat", name) for name in ("x", "later")], ["x", "later"])


def retired_keys(site):
    configure(site, encrypts=True)
    site.start()
    site.write("x", "x", "--wait")
    old = shutil.copy(copy_key(site), site.path("old.key"))
    same(site.stop(), 0)
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.write("y", "y", "--wait")
    same(len(kits_in(site.path("a"))), 2)
    key = copy_key(site)
    burn(site)
    has(recover(site, "--key", old, code=1), "has changed its root key since")
    recover(site, "--key", key)
    site.start()
    same([site.knarr("cat", name) for name in "xy"], ["x", "y"])


def from_vault(site):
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
    same((site.knarr("cat", "x"), sorted(os.listdir(site.path("machine")))), ("x", ["data", "ov.conf"]))
    vault.stop()


# ---- workers -----------------------------------------------------------------------------------

@contextlib.contextmanager
def joined_worker(site, *items):
    """Start a server with the backup `eu`, whose worker has joined with an invitation."""
    configure(site, *items, {"name": "eu", "backend": "remote"}, encrypts=True, knarr={
        "worker_endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0], "worker_curve_dir": site.path("machine/workers")})
    site.knarr("access", "keygen", site.path("machine/workers/server"))
    line = site.knarr("backup", "invite", "eu", "--host", "127.0.0.1").strip()
    site.start()
    site.knarr("join", line, "--dir", site.path("eu"), "--config", site.path("eu.conf"), name="knarr-worker")
    worker = subprocess.Popen([os.path.join(site.programs, "knarr-worker"), "--config", site.path("eu.conf")],
                              stdout=site.log, stderr=site.log)
    try:
        site.write("x", "x", "--wait")
        yield
    finally:
        terminate_or_kill(worker)


def with_a_worker(site):
    with joined_worker(site, backup("a", site.path("a"))):
        same(sorted(kit_of(site, "a")["files"]), ["workers/eu", "workers/server", "workers/server_secret"])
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


def at_a_worker(site):
    with joined_worker(site):
        key = copy_key(site)
        has(recover(site, "--key", key, "--config", "new.conf", "--dir", "new", source="eu", code=1), "still writes")
        site.in_sync()
        burn(site)
    has(recover(site, "--key", key, source="eu"), "eu: %s, versions for 30 days" % site.path("eu"))
    has(content_of(site.path("eu/.knarr-place")).decode(), "\npromoted ")
    site.start()
    site.write("y", "y", "--wait")
    same(site.knarr("cat", "x"), "x")


def worker_after_an_intruder(site):
    with joined_worker(site):
        key, before = copy_key(site), moment(site)
        site.write("x", "ransom", "--wait")
        site.in_sync()
        burn(site)
    has(recover(site, "--key", key, "--at", before, "--dir", "files", source="eu"), "storage.agfs.knarr.worker_curve_dir")
    has(content_of(site.path("eu/.knarr-place")).decode(), "\npromoted ")
    same(sorted(os.listdir(site.path("machine"))), ["master.key", "ov.conf", "ov.conf.from-backup"])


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
        same(os.listdir(site.path(directory)), ["default"])
        same(sorted(files for _, _, files in os.walk(site.path(directory)) if files), [["x"], ["y.zip"]])
        same(tree(site.path(directory, RESOURCES)), {b"d": None, b"d/x": content, b"y.zip": b"zip"})
    same((everything(site.path("a")), os.path.exists(site.path("machine"))), (stored, False))


def files_with_settings(site):
    configure(site, backup("a", site.path("a"), keep_days=9), backup("b", site.path("b")), encrypts=True)
    site.start()
    site.write("d/x", "old")
    site.write("y", "y")
    before = moment(site)
    site.write("d/x", "new")
    site.in_sync()
    has(site.refused("recover", "--to", "out"), "only one backup", "--from a")
    site.knarr("recover", "d", "--from", "a", "--at", before, "--to", "then")
    same(tree(site.path("then", RESOURCES)), {b"d": None, b"d/x": b"old"})
    site.knarr("backup", "remove", "b")
    site.in_sync()
    same(site.stop(), 0)
    stored = everything(site.path("a")), everything(site.path("machine/data/viking"))
    site.knarr("recover", "--to", "now")
    same(tree(site.path("now", RESOURCES)), {b"d": None, b"d/x": b"new", b"y": b"y"})
    same((everything(site.path("a")), everything(site.path("machine/data/viking"))), stored)


def odd_tree(site):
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
        same(described(site.path(directory, RESOURCES)), described(site.path("resources")))
        same(described(site.path(directory, "default/buckets/keys")), described(site.path("keys")))
    subprocess.run(["chmod", "-R", "u+w", site.path()], check=True)


def one_path(site):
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
        same(sorted(os.path.relpath(os.path.join(here, name), top) for here, _, names in os.walk(top) for name in names), files)
    same(os.readlink(os.path.join(top, "photos/2024/link")), "1.jpg")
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
    same(tree(out), {b"right": b"right", b"changed": b"newer", b"removed": b"removed", b"late": b"late",
                     b"edited": b"by hand", b"taken": b"by hand", b"mine": b"by hand"})
    for name in "edited", "taken":
        os.remove(os.path.join(out, name))
    has(recover(site, *words), "recovered 2 files", "the directory has 6 files")
    same((os.listdir(site.path("out")), content_of(os.path.join(out, "mine"))), (["default"], b"by hand"))


def full_disk(site):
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
        same((os.listdir(site.path("small/out")), tree(site.path("small/out", RESOURCES))), (["default"], expected))
    finally:
        subprocess.run(["umount", "--lazy", site.path("small")], check=True)


def as_another_user(site):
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


def moved_workspace_of_a_service(site):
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
        same(content_of("/var/lib/knarr/viking/" + RESOURCES + "/x"), b"x")
        assert not os.path.exists(site.path("machine"))


# ---- the drill ---------------------------------------------------------------------------------

def drill(site):
    site.configure()
    site.start()
    site.write("x", "x", "--wait")
    has(site.knarr("drill"), "knarr key init")
    same(site.stop(), 0)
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
    same(site.stop(), 0)
    site.knarr("key", "rotate", "--key-only")
    site.start()
    site.in_sync()
    has(site.knarr("drill"), "knarr drill --key COPY")
    same(site.stop(), 0)
    has(site.knarr("drill", "--key", copy_key(site)), "your copy of the root key is right")


if __name__ == "__main__":
    main([
        ("the place and the key bring back files, settings, rules and folders", lambda site: all_settings(site, False)),
        ("the same with encryption", lambda site: all_settings(site, True)),
        ("paths, ports and variables differ on the new machine", another_machine),
        ("plain files need no key, and the versions keep their days", without_a_key),
        ("a wrong key, a used directory and an edited ov.conf change nothing", refusals),
        ("a kit in an unknown format is refused, and stays", later_kit),
        ("an old kit does not turn the verification off", old_kits),
        ("an intruder's kit places no file elsewhere, and adds no word to a command", intruders_kit),
        ("with --at, the kit gives only its retired keys", lambda site: after_an_intruder(site, True)),
        ("the same for the kit on a plain backup of an encrypted server", lambda site: after_an_intruder(site, False)),
        ("--trust-kit takes the settings, whose paths replace no file", trusted_kit),
        ("an unseen backup that may have acknowledged a write fails the recovery", acknowledged_elsewhere),
        ("the settings of an attempt without the key do not replace the kit", second_attempt),
        ("a primary that has survived keeps its files, and other files are refused", surviving_primary),
        ("the kit has the retired keys", retired_keys),
        ("the key may be in Vault", from_vault),
        ("the kit has the present keys of the workers", with_a_worker),
        ("a worker's backup becomes the server's, and fences the old one", at_a_worker),
        ("after an intruder, too, and the workers' keys stay away", worker_after_an_intruder),
        ("--to writes only the files, and changes no byte of the backup", lambda site: only_files(site, False)),
        ("--to decrypts the files", lambda site: only_files(site, True)),
        ("--to finds the backup and the key in ov.conf, beside a server or not", files_with_settings),
        ("--to gives the same tree as get -r", odd_tree),
        ("--to fetches a single directory or file, and reads no other", one_path),
        ("--to fetches only the rest at a second run, and keeps the user's files", lambda site: continued(site, False)),
        ("--to goes on after a full disk", full_disk),
        ("the same second run with encryption", lambda site: continued(site, True)),
        ("the backup gets the new machine's user", as_another_user),
        ("a service gets the default workspace if this machine lacks the old one", moved_workspace_of_a_service),
        ("a drill tests the kits and the copy of the key", drill),
    ])
