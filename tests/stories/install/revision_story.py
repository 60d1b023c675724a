"""knarr's own programs refuse another version, say which side to upgrade, and then go on. Other clients outlive upgrades."""

import os
import re
import signal
import subprocess
import sys

import knarr
import msgpack
import pytest
import zmq
from support import REVISION, ROOT, TIMEOUT_SECONDS, content_of, has, project_path, until
from support.folders import folder, keeping, mirrored
from support.health import ends_ok, expect, problems
from support.relay import Relay
from support.trees import URI, make, serve
from support.workers import FAR, Server, Worker

GREET_REVISION, WELCOME_REVISION, HELLO_REVISION = 8, 7, 1  # positions in these messages

older_and_newer = pytest.mark.parametrize("revision", [REVISION - 1, REVISION + 1])


def sentence(program, revision):
    older, newer = (program, "the server") if revision < REVISION else ("the server", program)
    return f"{older} has an older version of knarr than {newer}, so upgrade {older} and start it again"


def pretend(relay, tag, position, revision):
    def edit(message):
        if message[0] == tag:
            message[position] = revision
    relay.edit = edit


def greet(endpoint, *more):
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        socket.connect(endpoint)
        socket.send(msgpack.packb(["GREET", 1, "story", "", "", *more]))
        return msgpack.unpackb(socket.recv())


# ---- workers ---------------------------------------------------------------------------------------


@older_and_newer
def test_a_worker_of_another_version_is_a_problem_even_with_away_days_and_goes_on_after_the_upgrade(site, revision):
    site.configure([{**FAR, "away_days": 3}])
    site.start()
    with Relay(site, "ipc://" + site.path("data/.knarr/workers.sock"), header_frame=1) as relay:
        worker = Worker(site, relay.endpoint)
        site.write(ROOT + "before", "1", "--wait")
        copy = os.stat(site.path("far/default/resources/before"))
        assert worker.stop() == 0
        expect(site, "backup_away", "far")

        pretend(relay, "HELLO", HELLO_REVISION, revision)
        worker.start()
        site.write(ROOT + "meanwhile", "2")
        expect(site, "backup_down", "far", sentence("the worker", revision))
        has(site.logged(), "not_admitted")
        assert site.logged().count("worker_refused") == 1
        assert not os.path.exists(site.path("far/default/resources/meanwhile"))

        pretend(relay, "HELLO", HELLO_REVISION, REVISION)
        site.in_sync()
        assert problems(site) == []
        assert content_of(site.path("far/default/resources/meanwhile")) == b"2"
        assert os.stat(site.path("far/default/resources/before")).st_ino == copy.st_ino


def test_a_later_worker_gets_the_reason_whatever_fields_it_adds(site):
    site.configure([FAR])
    site.start()
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger, socket.rcvtimeo = 0, 1000 * TIMEOUT_SECONDS
        socket.connect("ipc://" + site.path("data/.knarr/workers.sock"))
        socket.send_multipart([bytes(32), msgpack.packb(["HELLO", REVISION + 1, "story", "far", 5, 0, "more"])])
        assert msgpack.unpackb(socket.recv_multipart()[1]) == ["ADMIT", REVISION, 0, 2, sentence("the worker", REVISION + 1)]


def test_a_worker_says_which_side_to_upgrade_even_if_the_server_does_not(site):
    with Server(site) as server:
        Worker(site, server.endpoint)
        server.socket.send_multipart([server.await_greeting(), bytes(32), msgpack.packb(["ADMIT", 1, 0, 2, "no"])])
        until(lambda: sentence("the worker", REVISION + 1) in site.logged(), "the worker logs the refusal")


# ---- watchers and commands -------------------------------------------------------------------------


def start_watcher(site, relay):
    return site.start_client("--endpoint", relay.endpoint, "folder", "watch", "source")


def assert_refusal(command, *parts):
    has(command.communicate(timeout=TIMEOUT_SECONDS)[1].decode(), *parts)
    assert command.returncode == 1


@older_and_newer
def test_a_watcher_of_another_version_is_a_problem_even_with_away_days_and_goes_on_after_the_upgrade(site, revision):
    make(site, {"before": b"1"})
    serve(site, keeping(site), knarr=folder(site, external=True, away_days=3))
    with Relay(site, site.endpoint()) as relay:
        watcher = start_watcher(site, relay)
        site.in_sync()
        copy = os.stat(site.path("b1/default/resources/copy/before"))
        watcher.send_signal(signal.SIGTERM)
        expect(site, "folder_away", URI)

        pretend(relay, "GREET", GREET_REVISION, revision)
        make(site, {"meanwhile": b"2"})
        assert_refusal(start_watcher(site, relay), sentence("the watcher", revision))
        expect(site, "watcher_refused", URI, sentence("the watcher", revision))
        has(site.logged(), sentence("the watcher", revision))
        site.refused("wait")

    site.start_client("folder", "watch", "source")
    mirrored(site)
    ends_ok(site)
    assert os.stat(site.path("b1/default/resources/copy/before")).st_ino == copy.st_ino


def test_a_running_watcher_ends_with_the_reason_when_its_server_is_upgraded(site):
    make(site, {"a": b"a"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    with Relay(site, site.endpoint()) as relay:
        watcher = start_watcher(site, relay)
        site.in_sync()
        pretend(relay, "GREET", GREET_REVISION, REVISION - 1)
        assert site.stop() == 0
        site.start()
        assert_refusal(watcher, sentence("the watcher", REVISION - 1))
    expect(site, "watcher_refused", URI, sentence("the watcher", REVISION - 1))


def test_the_upgrade_of_a_machine_ends_the_refusal_of_all_its_folders(site):
    make(site, {"a": b"a"})
    make(site, {"b": b"b"}, "usb")
    usb = {"path": site.path("usb"), "uri": URI + "-usb", "external": True, "away_days": 3}
    serve(site, keeping(site), knarr={"folders": [usb, *folder(site, external=True)["folders"]]})
    watcher = site.start_client("folder", "watch", "usb")
    site.knarr("wait", usb["uri"])
    watcher.send_signal(signal.SIGTERM)
    assert watcher.wait(TIMEOUT_SECONDS) == 0
    with Relay(site, site.endpoint()) as relay:
        pretend(relay, "GREET", GREET_REVISION, REVISION - 1)
        assert_refusal(start_watcher(site, relay))
    expect(site, "watcher_refused", usb["uri"])
    site.start_client("folder", "watch", "source")
    ends_ok(site, "folder_away")


def test_a_refused_program_is_blamed_only_where_a_watcher_is_missing(site):
    """A watcher of 1.2 begins like any other command."""
    make(site, {"a": b"a"})
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = site.start_client("folder", "watch", "source")
    site.in_sync()
    assert greet(site.endpoint(), 1, 0, 0, 2)[4] == sentence("the watcher", 2)
    assert problems(site) == []

    watcher.send_signal(signal.SIGTERM)
    assert watcher.wait(TIMEOUT_SECONDS) == 0
    greet(site.endpoint(), 1, 0, 1, 2, 12345)  # from another machine
    assert "watcher_refused" not in problems(site)
    assert greet(site.endpoint(), 0, 0, 1, 2)[:4] == ["ANSWER", 0, 2, "config"]
    expect(site, "watcher_refused", URI, "may be a client that was refused", sentence("the client", 2))


@pytest.mark.parametrize("words", ["ls", "status", "write a --content x", "backup pause b1"])
def test_a_command_refuses_a_server_that_tells_no_revision(site, words):
    site.configure()
    site.start()
    with Relay(site, site.endpoint()) as relay:
        pretend(relay, "WELCOME", WELCOME_REVISION, 0)
        done = site.run("--endpoint", relay.endpoint, *words.split())
    has((done.stdout + done.stderr).decode(), sentence("the client", REVISION + 1))
    assert done.returncode != 0 and site.on_primary() == [] and site.status()["state"] != "paused"


def test_an_older_command_takes_the_server_neither_for_stopped_nor_for_hung(site):
    site.configure()
    site.start()
    with Relay(site, site.endpoint()) as relay:
        pretend(relay, "GREET", GREET_REVISION, REVISION - 1)
        site.configure(knarr={"endpoint": relay.endpoint})  # only for the commands
        has(expect(site, "other_version", "", sentence("the client", REVISION - 1)), "upgrade")
        has(site.refused("promote", "b1", "--yes"), sentence("the client", REVISION - 1))


def test_a_command_names_the_version_even_if_another_node_is_dead(site):
    site.configure()
    site.start()
    with Relay(site, site.endpoint()) as relay:
        pretend(relay, "GREET", GREET_REVISION, REVISION - 1)
        nodes = f"{relay.endpoint},ipc://{site.path('dead.sock')}"
        has(site.refused("--endpoint", nodes, "ls"), sentence("the client", REVISION - 1))


# ---- other clients ---------------------------------------------------------------------------------


def test_other_clients_need_no_revision(site):
    """libknarr sends that of its own version, and a monitor follows zeromq-client.md."""
    site.configure()
    site.start()
    for more in [], [0, 1], [0, 0, 0, 2], [0, 0, 0, REVISION + 1]:
        assert greet(site.endpoint(), *more)[0] == "WELCOME"


def add_fields(message):
    """Append two fields to each answer, behind its optional fields, which we fill with zeros."""
    sender, fields = FIELDS[message[0]]
    if sender != "CLIENT":
        message += [EMPTY.get(kind, 0) for kind in fields[len(message) - 1:]] + [7, "of a later version"]


def read_fields():
    """Return {tag: (sender, the types of its fields)}."""
    table = content_of(project_path("transport/messages/client.def")).decode()
    return {tag: (sender, re.findall(r"(?:FIELD|OPTIONAL)\((\w+),", rows))
            for tag, sender, rows in re.findall(r"(?ms)^MESSAGE\((\w+), \w+, *([\w|]+),(.*?)^END", table)}


FIELDS, EMPTY = read_fields(), {"TEXT": "", "BYTES": b""}


@pytest.fixture
def later_server(site):
    site.configure(knarr={"credit_bytes": 1 << 20})
    site.start()
    make(site, {"large": os.urandom((3 << 20) + 1)})
    with Relay(site, site.endpoint()) as relay:
        relay.edit = add_fields
        yield relay.endpoint


def test_libknarr_ignores_further_fields(site, later_server):
    def run(*words):
        return site.knarr("--endpoint", later_server, *words)

    run("put", "source/large", ROOT + "a", "--wait")
    run("get", ROOT + "a", "got")
    assert content_of(site.path("got")) == content_of(site.path("source/large"))
    for words in ["ls", "-l", ROOT], ["stat", ROOT + "a"], ["changes"], ["verify"]:
        assert run(*words) == site.knarr(*words)
    has(run("status"), "b1")


def test_the_python_client_ignores_further_fields(site, later_server):
    content = content_of(site.path("source/large"))
    with knarr.Client(later_server, timeout=TIMEOUT_SECONDS) as store:
        with store.open("a", "wb", wait=True) as file:
            file.write(content)
        with store.open("a", "rb") as file:
            assert file.read() == content
        assert [entry.size for entry in store.ls("")] == [store.stat("a").size] == [len(content)]
        assert [change.size for change in store.changes() if change.kind == "file"] == [len(content)]


def test_the_example_client_ignores_further_fields(site, later_server):
    def run(*words):
        return subprocess.check_output([sys.executable, project_path("docs/examples/knarr_client.py"), later_server, *words],
                                       cwd=site.directory, text=True, timeout=TIMEOUT_SECONDS)

    run("put", "source/large", ROOT + "a")
    run("get", ROOT + "a", "got")
    assert content_of(site.path("got")) == content_of(site.path("source/large"))
    assert run("ls", ROOT).split() == [str((3 << 20) + 1), ROOT + "a"]
