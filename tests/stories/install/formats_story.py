"""State in a format that knarr does not know is refused, and stays as it is."""

import base64
import contextlib
import glob
import hashlib
import hmac
import json
import os
import shutil
import signal
import sqlite3
import struct

import msgpack

from support import backup, content_of, gateway, has, manifest, needs_no_worker, replace, s3_api
from support.attach import INDEX, installed
from support.buckets import bucket, store
from support.places import await_down, start_is_refused
from support.workers import FAR, Worker

ADVICE = "use the version of knarr that wrote"


def crashed(site):
    """Leave a record in the journal, and another in the backup's intake log."""
    site.configure(knarr={"checkpoint_interval_ms": 600000})
    site.start()
    site.write("a", "one")
    site.in_sync()
    site.write("b", "two", "--wait")
    site.stop(signal.SIGKILL)


def stored_in(directory):
    found = [os.path.join(parent, name) for parent, _, names in os.walk(directory) for name in names]
    return {path: hashlib.sha256(content_of(path)).hexdigest() for path in found if os.path.isfile(path)}


@contextlib.contextmanager
def untouched(*directories):
    before = [stored_in(directory) for directory in directories]
    yield
    for directory, files in zip(directories, before):
        assert sorted(stored_in(directory).items() ^ files.items()) == [], "changed files"


def commands_refuse(site, commands, *parts):
    for command in commands:
        done = site.run(*command.split())
        said = " ".join([command + ":", *(done.stdout + done.stderr).decode().split()])
        assert done.returncode == 1, said
        has(said, *parts)


def crc32c(data):
    crc = 0xffffffff
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82f63b78 if crc & 1 else 0)
    return crc ^ 0xffffffff


def renumber_log(directory):
    for segment in glob.glob(directory + "/*.wal"):
        with open(segment, "r+b") as file:
            page = file.read(508)
            if page.startswith(b"KNARRWAL"):
                page = page[:8] + struct.pack("<I", 2) + page[12:]
                os.pwrite(file.fileno(), page + struct.pack("<I", crc32c(page)), 0)


def renumber_marker(place):
    text = content_of(place + "/.knarr-place").decode()
    has(text, "\nformat 2\n")
    replace(place + "/.knarr-place", text.replace("\nformat 2\n", "\nformat 3\n"))


OFFLINE = ("doctor", "recover", "recover --from b1", "backup accept primary", "openviking export")


def test_a_catalog_in_an_unknown_format_stays_untouched(site):
    crashed(site)
    with contextlib.closing(sqlite3.connect(site.path("data/.knarr/catalog.db"))) as database:
        newer = database.execute("PRAGMA user_version").fetchone()[0] + 1
        database.execute(f"PRAGMA user_version = {newer}")
    with untouched(site.path("data"), site.path("b1")):
        start_is_refused(site, f"catalog.db has format {newer}", ADVICE)
        commands_refuse(site, OFFLINE, f"has format {newer}", ADVICE)
        commands_refuse(site, ["promote b1"], "are intact", "Start the server")


def test_a_journal_in_an_unknown_format_stays_untouched(site):
    crashed(site)
    renumber_log(site.path("data/.knarr/journal"))
    with untouched(site.path("data/.knarr/journal"), site.path("data/viking/default")):
        start_is_refused(site, "has format version 2", ADVICE)
        commands_refuse(site, OFFLINE, "has format version 2", ADVICE)


def test_a_primary_in_an_unknown_format_stays_untouched(site):
    crashed(site)
    renumber_marker(site.path("data/viking"))
    with untouched(site.path("data/viking")):
        start_is_refused(site, "has format 3", ADVICE)
        commands_refuse(site, OFFLINE, "has format 3", ADVICE)


def test_no_promotion_takes_a_primary_in_an_unknown_format_for_lost(site):
    needs_no_worker("only a backup on this machine is promoted in place")
    crashed(site)
    renumber_marker(site.path("data/viking"))
    with untouched(site.path("data"), site.path("b1")):
        commands_refuse(site, ["promote b1 --yes"], "are intact", "Start the server")


def test_a_primary_in_a_bucket_in_an_unknown_format_keeps_its_lease(site):
    with bucket(site) as service:
        site.configure(agfs={"backend": "s3", "s3": store(service)["s3"]})
        site.start()
        site.write("a", "one", "--wait")
        site.stop(signal.SIGKILL)
        marker = f"/{service.bucket}/openviking/.knarr-place"
        text = service.ask("GET", marker)[2].replace(b"\nformat 2\n", b"\nformat 3\n")
        assert service.ask("PUT", marker, "", text)[0] == 200
        before = service.stored(service.bucket)
        assert any(name.endswith("knarr-lease") for name in before)
        start_is_refused(site, "has format 3", ADVICE)
        commands_refuse(site, ["backup accept primary", "recover"], "has format 3", ADVICE)
        assert service.stored(service.bucket) == before


def backup_stays_down(site, *parts):
    site.start()
    site.write("a", "three")
    await_down(site, "b1", *parts, ADVICE)
    for command in "backup accept b1 --yes", "backup prune b1 --yes", "verify --repair":
        site.run(*command.split())
    await_down(site, "b1", *parts, ADVICE)
    assert site.stop() == 0


def backup_is_not_restored(site, *parts):
    for command in "recover", "recover --from b1 --unlisted", "recover --location " + site.path("b1"):
        shutil.rmtree(site.path("data"), ignore_errors=True)
        commands_refuse(site, [command], *parts)


def test_a_backup_in_an_unknown_format_stays_untouched(site):
    crashed(site)
    renumber_marker(site.path("b1"))
    with untouched(site.path("b1")):
        backup_stays_down(site, "has format 3")
        backup_is_not_restored(site, "has format 3", ADVICE)


def test_a_worker_prunes_nothing_in_an_unknown_format(site):
    site.configure([FAR])
    site.start()
    worker = Worker(site, backup=backup("far", site.path("far"), keep_days=7))
    for content in "one", "two":
        site.write("a", content, "--wait")
    assert worker.stop() == 0
    renumber_marker(site.path("far"))
    with untouched(site.path("far")):
        worker.start()
        await_down(site, "far", "has format 3", ADVICE)
        for words in ["status"], ["--versions-before", "0s"], ["--versions-before", "0s", "--yes"]:
            done = site.run("--config", worker.conf, *words, name="knarr-worker")
            assert done.returncode == 1, words
            has(done.stderr.decode(), "has format 3", ADVICE)


def test_an_intake_log_in_an_unknown_format_stays_untouched(site):
    needs_no_worker("a worker outlives the kill, and empties its log")
    crashed(site)
    renumber_log(site.path("b1/.knarr-intake"))
    with untouched(site.path("b1/.knarr-intake"), site.path("b1/default")):
        backup_stays_down(site, "has format version 2")
        backup_is_not_restored(site, "has format version 2", ADVICE)


def test_a_manifest_in_an_unknown_format_stays_untouched(site):
    site.configure()
    site.start()
    site.write("a", "one")
    site.in_sync()
    assert site.stop() == 0
    last = manifest.segment_files(site.path("b1"))[-1]
    content = msgpack.packb(["SEGMENT", 9, *manifest.records_of(last)[0][2:], "a new field"])
    with open(last, "wb") as file:
        file.write(content + hashlib.sha256(content).digest())
    with untouched(site.path("b1/.knarr-manifest"), site.path("b1/default")):
        site.start()
        site.write("a", "two")
        await_down(site, "b1", "the manifest has format 9")
        assert site.stop() == 0
        backup_is_not_restored(site, "the manifest has format 9")


ROOT_KEY = "a long and secret root key"
GATEWAYS = ("--account", "knarr.gateway")


def http_key_of(name, record):
    """Derive the key of a record, as conf/gateway/key_list.h describes."""
    text = f"knarr listed key 1\n{json.dumps(record, sort_keys=True, separators=(',', ':'))}\n{name}"
    secret = hmac.new(ROOT_KEY.encode(), text.encode(), "sha256").hexdigest()[:40]
    parts = record["account"], record["user"], f"{secret}:{name}"
    return ".".join(base64.urlsafe_b64encode(part.encode()).decode().rstrip("=") for part in parts)


def test_a_key_with_an_unknown_role_or_field_opens_nothing_and_stays(site):
    gateway.serve(site, server={"root_api_key": ROOT_KEY})
    usual = {"role": "user", "account": "default", "user": "ann", "end": 0, "salt": "1"}
    records = {"usual": usual, "role": {**usual, "role": "list-only"}, "field": {**usual, "below": "photos"}}
    site.knarr(*GATEWAYS, "write", "keys", "--content", json.dumps(records))
    site.knarr("access", "add", "bob")
    statuses = {name: gateway.dav(site, "PUT", name, b"x", **{"X-API-Key": http_key_of(name, record)}).status
                for name, record in records.items()}
    assert statuses == {"usual": 201, "role": 401, "field": 401}
    states = {key["name"]: key["state"] for key in json.loads(site.knarr("access", "list", "--json"))}
    assert states == {"usual": "active", "role": "unknown", "field": "unknown", "bob": "active"}
    kept = json.loads(site.knarr(*GATEWAYS, "read", "keys"))
    assert {name: kept[name] for name in records} == records


def test_the_settings_of_a_bucket_keep_unknown_fields_and_an_unknown_policy_grants_nothing(site):
    s3 = s3_api.serve(site)
    s3.do("PUT", "/photos")
    s3.do("PUT", "/photos/a", b"private")
    s3.do("PUT", "/photos", s3_api.policy(), query={"policy": ""})
    assert s3.send("GET", "/photos/a").status == 200
    settings = json.loads(site.knarr(*GATEWAYS, "read", "s3://settings/photos"))
    policy = json.loads(settings["policy"])
    policy["Statement"][0]["Condition"] = {"Bool": {"aws:SecureTransport": "true"}}
    settings.update(policy=json.dumps(policy), later="a new setting")
    site.knarr(*GATEWAYS, "write", "s3://settings/photos", "--content", json.dumps(settings))
    assert s3.send("GET", "/photos/a").status == 403
    s3.do("DELETE", "/photos", query={"policy": ""})
    del settings["policy"]
    assert json.loads(site.knarr(*GATEWAYS, "read", "s3://settings/photos")) == settings


def test_a_snapshot_of_openviking_with_an_unknown_entry_is_not_restored(site):
    with installed(site) as installation:
        installation.init()
        installation.await_snapshot()
        index = content_of(installation.data + INDEX)
        os.rmdir(installation.data + "/.knarr-state")  # the workspace now counts as lost
        files = json.loads(installation.knarr("read", "s3://openviking-state/list"))
        files[INDEX[1:]] = {"compressed": files[INDEX[1:]]["pieces"]}
        installation.knarr("write", "s3://openviking-state/list", "--content", json.dumps(files))
        has(installation.init(code=1), "has an unknown format", ADVICE)
        assert content_of(installation.data + INDEX) == index
