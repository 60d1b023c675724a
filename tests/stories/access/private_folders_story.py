"""A watched folder is private: two users share a machine and its server, and only one of them owns the folder."""

import glob
import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess

import msgpack
import pytest
import zmq

from services import free_ports
from support import backup, content_of, encryption, has, health, needs_root, until
from support.gateway import addresses, ask, await_gateway, dav, download, user_key
from support.site import REVISION
from support.trees import make
from support.versions import now

SERVER, ANN, BOB = 1934, 1501, 1502
URI = "viking://resources/docs"
PATH = "/default/resources/docs"
SECRET = b"dear diary"
FILES = {"letters/lover.txt": SECRET, "gone/lover.txt": SECRET + b", again"}
CURL = "import sys, urllib.request as r, urllib.error as e\ntry: print(r.urlopen(sys.argv[1]).read())\nexcept e.HTTPError as x: print(x.code)"


def run(site, user, *words):
    return site.run(*words, user=user, group=user, extra_groups=[SERVER], cwd="/")


def said(done):
    return (done.stdout + done.stderr).decode(errors="replace")


def start(site, server=None, **settings):
    """As the package does: the socket is open to the server's group."""
    needs_root()
    os.chown(site.directory, SERVER, SERVER)
    site.as_user = {"user": SERVER, "group": SERVER, "extra_groups": [], "umask": 0o007}
    site.configure([backup("a", site.path("a"), keep_days=30)], knarr={"http": True, **settings}, server={"port": 0, **(server or {})})
    site.start()
    await_gateway(site)


def make_folder(site, name="ann/docs", user=ANN):
    needs_root()
    make(site, FILES, name)
    subprocess.run(["chown", "-R", f"{user}:{user}", site.path(name.split("/")[0])], check=True)
    os.chmod(site.path(name.split("/")[0]), 0o700)
    return site.path(name)


def watch(site, folder, user=ANN):
    environment = {**site.environment(), "HOME": os.path.dirname(folder)}
    watcher = subprocess.Popen([os.path.join(site.programs, "knarr"), "folder", "watch", folder], env=environment, cwd="/",
                               stderr=site.log, user=user, group=SERVER, extra_groups=[user])
    site.clients.append(watcher)
    return watcher


def household(site, **more):
    start(site, **more)
    folder = make_folder(site)
    site.knarr("folder", "add", folder, "--external")
    watcher = watch(site, folder)
    until(lambda: site.run("stat", URI + "/letters/lover.txt").returncode == 0, "the copy")
    site.write("open.txt", "a diary for all")
    site.in_sync()
    return folder, watcher


def expect_private(site, uri=URI):
    assert run(site, ANN, "cat", uri + "/letters/lover.txt").stdout == SECRET
    has(said(run(site, BOB, "cat", uri + "/letters/lover.txt")), "private")


def request(site, user, *messages):
    """Send messages of the protocol as this user, and return the answers as text."""
    packed = [msgpack.packb(message).hex() for message in messages]
    script = ("import sys, zmq\nd = zmq.Context().socket(zmq.DEALER); d.connect(sys.argv[1])\n"
              "for m in sys.argv[2:]: d.send(bytes.fromhex(m)); print(d.recv_multipart())")
    return subprocess.run(["/usr/bin/python3", "-c", script, site.endpoint(), *packed], user=user, group=SERVER, extra_groups=[],
                          capture_output=True, text=True, timeout=30, check=True).stdout


def version_of(site, path):
    with zmq.Context() as context, context.socket(zmq.DEALER) as dealer:
        dealer.connect(site.endpoint())
        for message in ["GREET", 1, "story", "", ""], ["LIST_PAST", 1, path, "", "", 0, 1, 0, 0, b""]:
            dealer.send(msgpack.packb(message))
            frames = dealer.recv_multipart()
    unpacker = msgpack.Unpacker()
    unpacker.feed(frames[-1])
    return next(message[8] for message in unpacker if message[0] == "PAST_ENTRY")


def test_no_command_shows_another_member_a_name_or_a_byte(site):
    folder, _ = household(site)
    before = now()
    shutil.rmtree(folder + "/gone")
    site.in_sync()
    expect_private(site)
    file, target = URI + "/letters/lover.txt", site.path("bob")
    os.mkdir(target)
    os.chown(target, BOB, BOB)
    for words in [("cat", file), ("cat", URI + "/nothing"), ("stat", file), ("ls", URI), ("ls", "-r", "viking://resources"),
                  ("versions", file), ("cat", file, "--at", before), ("ls", URI, "--at", before),
                  ("ls", URI, "--deleted"), ("get", "-r", "viking://resources", target + "/now"), ("grep", "diary", "-u", URI),
                  ("get", "-r", "viking://resources", target + "/then", "--at", before), ("cp", file, "mine.txt"),
                  ("cp", "-r", URI, "mine"), ("mv", URI, "mine"), ("rm", "-r", URI), ("status", file), ("changes", URI)]:
        done = run(site, BOB, *words)
        assert done.returncode == 1, words
        has(said(done), "private")
        assert "dear" not in said(done)
        assert "lover" not in said(done) or "lover" in str(words), words
    for words, shown in [(("ls", "viking://resources"), "docs"), (("stat", URI), "docs"), (("grep", "diary", "-u", "viking://resources"), "open.txt"),
                         (("glob", "**/*.txt"), "open.txt"), (("changes", "viking://resources"), "open.txt"),
                         (("status", "viking://resources"), "open.txt"), (("ls", "--deleted", "viking://resources"), "")]:
        done = run(site, BOB, *words)
        assert done.returncode == 0 and "lover" not in said(done) and "gone" not in said(done), (words, said(done))
        has(said(done), shown)
    assert subprocess.run(["grep", "-rsl", "-e", "dear", "-e", "lover", site.directory], user=BOB, group=SERVER, extra_groups=[],
                          capture_output=True).stdout.split() in ([], [site.path("log").encode()])


def test_no_message_gets_around_the_mark(site):
    household(site)
    greet, watcher = ["GREET", 1, "story", "", "default"], ["GREET", 1, "story", "", "", 1, 0, 0, REVISION]
    row = version_of(site, PATH + "/letters/lover.txt")
    assert "dear" in request(site, ANN, greet, ["READ_PAST", 1, PATH + "/letters/lover.txt", "", row, 0, 100])
    for messages in [(greet, ["READ_PAST", 1, "/default/resources/open.txt", "", row, 0, 100]),
                     (greet, ["LIST", 1, "viking://resources", ">docs/letters", 0, 0, 1]),
                     (greet, ["STATUS", 1, "viking://resources", PATH + "/l", 1]),
                     (greet, ["LIST_CATALOG", 1, ""]),
                     (greet, ["READ_COPY", 1, "/default/_system/users.json", "primary", 0, 100, 0]),
                     (greet, ["READ_COPY", 1, PATH + "/letters/lover.txt", "a", 0, 100, 0]),
                     (greet, ["LIST_COPY", 1, PATH, "a", "", 100]),
                     ([*greet, 0, 0, 0, 0, 0, 0, 1, 4], ["READ", 1, URI + "/letters/lover.txt", 0, 100, 0, 0, 0, 0]),
                     (watcher, ["DELETE", 1, URI + "/letters", 1, 0, 0, 0])]:
        answers = request(site, BOB, *messages)
        assert "permission_denied" in answers and "dear" not in answers, messages
    assert "dear" not in request(site, BOB, greet, ["GREP", 1, "viking://resources", "diary", 0, "0 0 0 docs/letters/lover.txt", 0, 0])


@pytest.mark.parametrize("claim", [b"User-Id", b"Peer-Address"])
def test_a_peer_cannot_name_itself_in_the_handshake(site, claim):
    def field(name, value):
        return bytes([len(name)]) + name + len(value).to_bytes(4) + value

    household(site)
    ready = b"\x05READY" + field(b"Socket-Type", b"DEALER") + field(claim, b"localhost:0:0:1")
    messages = [msgpack.packb(message) for message in (["GREET", 1, "story", "", ""], ["READ", 1, URI + "/gone/lover.txt", 0, 99, 0, 0, 0, 0])]
    steps = [(b"\xff" + bytes(8) + b"\x7f\x03\x00" + b"NULL".ljust(52, b"\0"), b"READY"), (bytes([4, len(ready)]) + ready, b""),
             (b"".join(bytes([0, len(message)]) + message for message in messages), b"private")]
    script = (f"import socket, sys\ns = socket.socket(socket.AF_UNIX); s.connect(sys.argv[1]); got = b''\nfor sent, end in {steps}:\n"
              " s.sendall(sent)\n while end not in got and b'dear' not in got and (more := s.recv(999)): got += more\nprint(got)")
    answers = subprocess.run(["/usr/bin/python3", "-c", script, site.endpoint().removeprefix("ipc://")], user=BOB, group=SERVER,
                             extra_groups=[], capture_output=True, text=True, timeout=30, check=True).stdout
    assert "permission_denied" in answers


def test_the_status_and_the_page_name_a_private_file_only_to_its_owner(site):
    folder, _ = household(site)
    os.chmod(folder + "/letters/lover.txt", 0)
    with open(folder + "/letters/lover.txt", "ab") as file:
        file.write(b"!")
    health.poll(site, lambda: "lover" in said(run(site, ANN, "status")), "the owner sees the unreadable file")
    for words in [("status",), ("status", "--check", "--json"), ("folder", "list"), ("wait", "--timeout", "5")]:
        assert "lover" not in said(run(site, BOB, *words)), words
    assert run(site, BOB, "status", "--check").returncode == 1

    def get(user, path):
        return subprocess.run(["/usr/bin/python3", "-c", CURL, site.url + path], user=user, group=SERVER, extra_groups=[],
                              capture_output=True, text=True, check=True).stdout

    os.chmod(site.endpoint().removeprefix("ipc://"), 0o777)  # these users have no account, so HTTP cannot look up their groups
    until(lambda: "lover" in get(ANN, "/api/v1/observer/backups"), "the page of the owner")
    assert "lover" not in get(BOB, "/api/v1/observer/backups") + get(BOB, "/api/v1/observer/system") + get(BOB, "/metrics")
    for path in "/api/v1/content/download?uri=" + URI + "/gone/lover.txt", "/webdav/resources/docs/gone/lover.txt":
        has(get(ANN, path), "dear")
        assert get(BOB, path) == "403\n"


def test_http_keys_reach_a_folder_by_their_users_name_or_as_administrators(site):
    start(site, server={"root_api_key": "a root key"},
          folders=[{"path": make_folder(site), "uri": URI, "external": True, "owner": "ann"}])
    watch(site, site.path("ann/docs"), user=0)
    until(lambda: site.run("stat", URI + "/letters/lover.txt").returncode == 0, "the copy")
    site.in_sync()
    file = URI + "/letters/lover.txt"
    for user, options, status in [("ann", ["--read-only"], 200), ("carl", ["--admin"], 200), ("bob", [], 403), ("prometheus", ["--read-only"], 403)]:
        key = {"X-API-Key": user_key(site, user, *options)}
        answers = [download(site, file, **key), download(site, file, **key), dav(site, "GET", "docs/letters/lover.txt", **key),
                   ask(site, "GET", "/api/v1/fs/ls", query={"uri": URI}, headers=key),
                   ask(site, "GET", "/api/v1/fs/versions", query={"uri": file}, headers=key),
                   ask(site, "POST", "/api/v1/pack/export", {"uri": "viking://resources"}, headers=key)]
        for at in "now", now():
            answers += [ask(site, "GET", "/past/%s/resources%s" % (at, path), headers=key) for path in ("", "/docs", "/docs/letters/lover.txt")]
            answers += [ask(site, "GET", "/api/v1/fs/past", query={"uri": URI, "at": at}, headers=key)]
            ticket = ask(site, "POST", "/api/v1/fs/ticket", {"uri": URI, "at": at}, headers=key)
            answers += [ask(site, "GET", "/" + ticket.result()["url"]) if ticket.status == 200 else ticket]
        if not options or "--admin" in options:
            link = ask(site, "POST", "/api/v1/fs/share", {"uri": file}, headers=key).result()["url"]
            answers += [ask(site, "GET", "/" + link), ask(site, "POST", "/api/v1/fs/cp", {"from_uri": file, "to_uri": "viking://resources/" + user}, headers=key)]
        assert [answer.status for answer in answers] == [status] * len(answers), user
        assert dav(site, "PROPFIND", "docs", Depth="1", **key).status == (207 if status == 200 else 403)
    has(site.refused("share", file), "private", "--shared")


def test_the_mark_outlives_the_folder_a_rename_and_a_fire(site):
    folder, watcher = household(site)
    watcher.kill()
    site.knarr("folder", "remove", folder)
    expect_private(site)
    has(site.refused("folder", "add", make_folder(site, "bob/docs", BOB), "--external"), "private to 1501")
    has(site.refused("folder", "add", folder, "--external", "--shared"), "--yes")
    site.knarr("folder", "add", site.path("bob/docs"), "mine", "--external")
    site.knarr("folder", "remove", site.path("bob/docs"))
    site.write("mine/a", "of bob")
    site.knarr("mv", URI, "old")
    has(site.refused("mv", "mine", URI), "another owner")
    expect_private(site, "viking://resources/old")
    site.in_sync()
    site.stop()
    shutil.rmtree(site.path("data"))
    assert site.run("recover", **site.as_user).returncode == 0
    site.start()
    expect_private(site, "viking://resources/old")
    has(said(run(site, BOB, "versions", URI + "/letters/lover.txt")), "private")


def test_a_private_copy_cannot_move_into_a_bucket(site):
    remove_folder(site)
    site.knarr("mkdir", "s3://photos")
    site.knarr("mv", URI, "above/docs")
    for source in "above/docs", "above":
        has(site.refused("mv", source, "s3://photos/docs"), "cannot move into a bucket", "knarr cp -r")
    site.knarr("cp", "-r", "above/docs", "s3://photos/docs")
    assert site.run("cat", "s3://photos/docs/letters/lover.txt").stdout == SECRET


def remove_folder(site):
    folder, watcher = household(site)
    watcher.kill()
    site.knarr("folder", "remove", folder)
    site.write("open.txt", "the record precedes this change")
    site.in_sync()
    return folder


def record_file(site, name="a"):
    return site.path(name, ".knarr-manifest/watched-folders")


def forge_record(site, name, owners):
    record = b"".join(map(msgpack.packb, [["FOLDER_RECORD", 1, 1, 0], *(["FOLDER_OWNER", *pair] for pair in owners.items())]))
    with open(record_file(site, name), "wb") as file:
        file.write(record + hashlib.sha256(record).digest())


def lose_catalog(site, lost=".knarr/catalog.db*"):
    """Keep the rest of the workspace. With a backup in ov.conf, the server would insist on a recovery."""
    for name in glob.glob(site.path("data", lost)):
        os.remove(name)
    text = content_of(site.conf).decode()
    conf = json.loads(text)
    del conf["storage"]["agfs"]["backups"]
    site.write_conf(json.dumps(conf))
    if lost.endswith("place"):
        assert site.run("backup", "accept", "primary", **site.as_user).returncode == 0
    site.start()
    expect_private(site)
    site.stop()
    site.write_conf(text)


@pytest.mark.parametrize("lost", [".knarr/catalog.db*", "viking/.knarr-place"])  # without the marker, .knarr is set aside
def test_a_new_catalog_takes_the_marks_of_the_workspaces_list(site, lost):
    remove_folder(site)
    site.stop()
    os.remove(record_file(site))
    os.remove(site.path("data/viking/.knarr-private"))
    lose_catalog(site, lost)
    site.start()
    if lost.endswith("place"):
        site.knarr("backup", "accept", "a", "--yes")
    until(lambda: os.path.exists(record_file(site)) and PATH.encode() in content_of(record_file(site)), "the backup has the mark")


def lose_both_lists(site):
    """Only the backups still know which copies are private."""
    os.remove(site.path("data/viking/.knarr-private"))
    site.import_without_backups()


@pytest.mark.parametrize("is_running", [True, False])
def test_a_copy_stays_private_without_the_workspace_and_without_a_backup(site, is_running):
    remove_folder(site)
    site.stop()
    shutil.rmtree(site.path("data/.knarr"))
    site.configure([])
    if is_running:
        site.start()
        expect_private(site)
        assert run(site, BOB, "cat", "open.txt").returncode == 0
    own = make_folder(site, "bob/docs", BOB)
    has(site.refused("folder", "add", own, "--external"), "whose folder it was")
    site.knarr("folder", "add", own, "--external", "--shared", "--yes")
    if not is_running:
        site.start()
    site.knarr("folder", "remove", own)
    site.stop()
    shutil.rmtree(site.path("data/.knarr"))
    site.start()
    assert run(site, BOB, "cat", URI + "/letters/lover.txt").stdout == SECRET


@pytest.mark.slow
@pytest.mark.parametrize("site", ["bucket"], indirect=True)
@pytest.mark.parametrize("options", [[], ["--shared"]])
def test_a_primary_in_a_bucket_keeps_the_marks(site, options):
    make(site, FILES, "docs")
    site.configure([])
    site.start()
    site.knarr("folder", "add", site.path("docs"), "--external", "--yes")
    site.knarr("folder", "remove", site.path("docs"))
    site.stop()
    shutil.rmtree(site.path("data/.knarr"))
    adding = "folder", "add", make_folder(site, "bob/docs", BOB), "--external", *options
    site.knarr(*adding)
    remedy = re.search("somebody else's private copy. Run 'knarr (.*)', start", said(site.run(name="knarrd")))
    site.knarr(*shlex.split(remedy[1]))
    site.start()
    assert PATH.encode() in content_of(site.path("data/.knarr/private/marks"))
    has(site.refused(*adding), "whose folder it was")


def test_a_new_catalog_takes_the_marks_of_a_backups_record(site):
    remove_folder(site)
    site.stop()
    for _ in range(2):  # the record that replaces the first one has the mark, too
        lose_both_lists(site)
        site.start()
        assert run(site, BOB, "versions", URI + "/letters/lover.txt").returncode == 1
        site.in_sync()
        expect_private(site)
        assert "folder_unwatched" not in site.knarr("status")
        site.stop()


@pytest.mark.parametrize("user, options", [(ANN, []), (BOB, []), (ANN, ["--shared"])])
def test_a_new_machine_asks_before_a_folder_gets_another_users_past(site, user, options):
    remove_folder(site)
    site.stop()
    shutil.rmtree(site.path("data"))
    site.configure([])
    site.start()
    site.knarr("folder", "add", make_folder(site, "new/docs", user), "--external", "--yes", *options)
    site.stop()
    conf = json.loads(content_of(site.conf))
    conf["storage"]["agfs"]["backups"] = {"items": [backup("a", site.path("a"), keep_days=30)]}
    site.write_conf(json.dumps(conf))
    site.start()
    if user == BOB or options:
        has(site.refused("backup", "accept", "a"), "private copy at " + URI, "knarr backup accept a --yes")
        assert "lover" not in said(run(site, BOB, "ls", "--deleted", "-r", URI))
    site.knarr("backup", "accept", "a", *["--yes"] * bool(user == BOB or options))


def test_a_closed_backup_shows_its_marks_before_its_past(site):
    remove_folder(site)
    site.stop()
    lose_both_lists(site)
    subprocess.run(["chmod", "-R", "a-w", site.path("a")], check=True)
    site.start()
    assert "lover" not in said(run(site, BOB, "ls", "-r", URI, "--at", now()))
    expect_private(site)


def test_the_versions_of_a_promoted_primary_stay_private_under_a_new_catalog(site):
    remove_folder(site)
    before = now()
    site.knarr("rm", "-r", URI, "--wait")
    site.in_sync()
    site.knarr("promote", "a", "--yes")
    site.stop()
    conf = json.loads(content_of(site.conf))
    del conf["storage"]["agfs"]["backups"]
    site.write_conf(json.dumps(conf))
    shutil.rmtree(site.path("data/.knarr"))
    os.remove(site.path("a/.knarr-private"))
    site.start()
    for words in ("ls", "-r", "viking://resources", "--at", before), ("ls", "--deleted", "-r", "viking://resources"):
        assert "lover" not in said(run(site, BOB, *words))
    has(said(run(site, BOB, "cat", URI + "/letters/lover.txt", "--at", before)), "private")
    assert run(site, ANN, "cat", URI + "/letters/lover.txt", "--at", before).stdout == SECRET


def test_a_record_neither_hands_over_a_copy_nor_closes_a_shared_one(site):
    folder = remove_folder(site)
    site.write("shared/a", "for all")
    site.knarr("folder", "add", folder, "shared", "--external", "--shared", "--yes")
    site.stop()
    forge_record(site, "a", {PATH: str(BOB), "/default/resources/shared": str(ANN), "/default/resources": str(ANN), PATH + "2": str(ANN)})
    lose_catalog(site)
    site.start()
    until(lambda: "private" in said(run(site, BOB, "cat", URI + "2/a")), "the server has read the record")
    expect_private(site)
    assert run(site, BOB, "cat", "shared/a").stdout == b"for all"


@pytest.mark.parametrize("is_signed", [True, False])
def test_with_encryption_only_a_signed_record_counts(site, is_signed):
    make(site, FILES, "docs")
    encryption.begin(site, backup("a", site.path("a")))
    site.knarr("folder", "add", site.path("docs"), "--external")
    site.knarr("folder", "remove", site.path("docs"))
    site.write("open.txt", "the record precedes this change")
    site.in_sync()
    site.stop()
    lose_both_lists(site)
    if not is_signed:
        forge_record(site, "a", {PATH: str(BOB)})
    site.start()
    site.in_sync()
    assert (PATH.encode() in content_of(site.path("data/.knarr/private/marks"))) == is_signed


def test_a_mark_that_was_taken_off_does_not_come_back_with_a_backup(site):
    folder = remove_folder(site)
    site.stop()
    lose_both_lists(site)
    os.chmod(site.path("a"), 0)
    site.start()
    site.knarr("folder", "add", folder, "--external", "--shared", "--yes")
    site.knarr("folder", "remove", folder)
    os.chmod(site.path("a"), 0o700)
    site.in_sync()
    assert run(site, BOB, "cat", URI + "/letters/lover.txt").stdout == SECRET


def test_a_folder_that_was_lost_with_the_catalog_and_the_settings_is_reported(site):
    household(site)[1].kill()
    site.stop()
    site.configure([backup("a", site.path("a"), keep_days=30)])
    site.import_without_backups()
    site.start()
    health.expect(site, "folder_unwatched", URI)
    expect_private(site)


def test_a_folder_without_the_setting_belongs_to_its_directorys_owner_until_it_is_shared(site):
    folder = make_folder(site)
    start(site)
    site.write("docs/older.txt", "from before")
    site.knarr("config", "set", "knarr.folders", json.dumps([{"path": folder, "uri": URI, "external": True}]))
    revision = ["GREET", 1, "story", "", "", 1, 0, 0, REVISION]
    has(request(site, BOB, revision, ["FOLDER_REPORT", 1, URI, 7, 0, "", "", 0, "", 0, 0, 0, 0, 0, 0, 0, ""]), "permission_denied")
    watcher = watch(site, folder)
    until(lambda: site.run("stat", URI + "/letters/lover.txt").returncode == 0, "the copy")
    expect_private(site)
    site.knarr("folder", "accept", folder, "--yes")
    site.in_sync()
    watcher.kill()
    cursor = run(site, BOB, "changes", "viking://resources", "--json").stdout
    assert b"docs" not in cursor
    site.knarr("folder", "add", folder, "--shared")
    has(said(run(site, BOB, "changes", "viking://resources", "--cursor", json.loads(cursor.splitlines()[-1])["cursor"])), "expired")
    assert run(site, BOB, "cat", URI + "/letters/lover.txt").stdout == SECRET
    site.knarr("config", "unset", "knarr.folders[0].shared")  # like a folder of 1.2, whose top has recorded its owner
    expect_private(site)


@pytest.mark.parametrize("has_folder", [True, False])
def test_a_list_of_marks_that_cannot_be_written_neither_opens_nor_closes_anything(site, has_folder):
    (household if has_folder else start)(site)
    site.write("open.txt", "for all")
    site.stop()
    shutil.rmtree(site.path("data/.knarr/private"))
    make(site, {"private": b""}, "data/.knarr")
    site.start()
    until(lambda: run(site, BOB, "cat", "open.txt").stdout == b"for all", "the other files are open")
    if has_folder:
        expect_private(site)


def test_a_backup_is_closed_to_the_servers_group_but_not_to_one_that_was_let_in(site):
    household(site)
    for group, mode in (SERVER, 0o700), (33, 0o710):
        site.stop()
        os.chown(site.path("a"), SERVER, group)
        os.chmod(site.path("a"), 0o711)
        site.start()
        until(lambda: os.stat(site.path("a")).st_mode & 0o777 == mode, "the backup is closed")  # noqa: B023


def test_another_member_neither_prunes_nor_adopts_what_he_cannot_see(site):
    household(site)
    make(site, {"default/resources/docs/lover.old": b"only here"}, "a")
    site.run("verify")
    for words in ("backup", "prune", "a", "--yes"), ("backup", "rescue", "a"), ("verify", "--repair"):
        done = run(site, BOB, *words)
        assert done.returncode != 0 and "lover" not in said(done), (words, said(done))
    for message in ["PRUNE", 1, "a"], ["VERIFY", 1, 7, 5, "", ""], ["RESCUED", 1, "a", PATH + "/lover.old"]:
        has(request(site, BOB, ["GREET", 1, "story", "", ""], message), "permission_denied")
    assert os.path.exists(site.path("a/default/resources/docs/lover.old"))


def test_a_folder_whose_name_begins_like_a_private_one_is_its_own_owners(site):
    household(site)
    own = make_folder(site, "bob/docs-C#", BOB)  # ov.conf and the server spell its URI differently
    site.knarr("folder", "add", own, "--external")
    watch(site, own, BOB)
    until(lambda: run(site, BOB, "stat", own + "/letters/lover.txt").returncode == 0, "the copy")
    has(said(run(site, BOB, "cat", own + "/nothing")), "/nothing")
    os.chmod(own + "/letters/lover.txt", 0)
    with open(own + "/letters/lover.txt", "ab") as file:
        file.write(b"!")
    health.poll(site, lambda: "lover" in said(run(site, BOB, "status")), "he sees his unreadable file")
    assert "lover" not in said(run(site, ANN, "status")) + said(run(site, ANN, "wait", "--timeout", "5"))


def test_plain_tcp_takes_only_a_shared_folder(site):
    site.configure(knarr={"endpoint": "tcp://127.0.0.1:%d" % free_ports(1)[0]})
    site.start()
    make(site, FILES, "docs")
    has(site.refused("folder", "add", site.path("docs")), "--shared")
    site.knarr("config", "set", "knarr.folders", json.dumps([{"path": site.path("docs"), "uri": URI}]))  # as after an upgrade
    health.poll(site, lambda: "knarr folder add %s --shared" % site.path("docs") in said(site.run("status")), "the remedy")
    site.knarr("folder", "add", site.path("docs"), "--shared")
    until(lambda: site.run("wait").returncode == 0, "the watcher is let in")
    assert site.run("cat", URI + "/letters/lover.txt").stdout == SECRET


@pytest.mark.parametrize("is_by_hand", [False, True])
def test_the_group_cannot_read_a_secret_that_would_open_the_folder(site, is_by_hand):
    household(site, server={"root_api_key": "a root key"} if is_by_hand else None)
    if is_by_hand:
        has(health.expect(site, "secrets_readable", "", "server.root_api_key"), "knarr config hide-secrets")
        site.knarr("config", "hide-secrets")
    known = len(addresses(site))
    key = user_key(site, "carl", "--admin")
    root_key = site.knarr("config", "get", "server.root_api_key").strip()
    assert len(root_key) > 8 and root_key.encode() not in content_of(site.conf)
    assert "secrets_readable" not in health.codes(site)
    until(lambda: is_by_hand or len(addresses(site)) > known, "the gateway asks for keys")
    assert download(await_gateway(site), URI + "/letters/lover.txt", **{"X-API-Key": key}).body == SECRET
    for words in ("config", "get", "server.root_api_key"), ("access", "add", "mine", "--admin"):
        done = run(site, BOB, *words)
        assert done.returncode == 1 and root_key not in said(done)
        has(said(done), "sudo")
    assert said(run(site, BOB, "cat", "open.txt")) == "a diary for all"
