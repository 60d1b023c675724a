"""A primary in a bucket: concurrency, the lease, redirects and `config apply`."""

import concurrent.futures
import json
import os
import re
import shutil
import signal
import socket
import threading
import time

import pytest

from proxy import Proxy
from services import Ceph
from support import ROOT, Site, backup, config_apply, files_in, has, redirects, replace, seconds_of, tree, until
from support.buckets import objects, store
from support.marks import with_primary_in_bucket
from support.reads import reading
from support.trees import attributes, make
from support.uploads import without_a_disk

AT_ONCE = 6
BACKLOG = 400
TIMEOUT_SECONDS = 20
SILENT_SECONDS = 15  # of a lease, until another machine may take the primary
DENIED = lambda ask: (403, [], b"<?xml version='1.0'?><Error><Code>AccessDenied</Code></Error>")


def execute_and_fail(ask):
    ask()
    return 500, [], b""


def test_clients_do_not_wait_for_each_other(site):
    """The proxy holds each request until AT_ONCE requests wait. A server that sends them one by one would hang."""
    with Ceph() as service, Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        for i in range(AT_ONCE):
            site.write(ROOT + str(i), "before")
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as clients:
            for awaited, words in (("HEAD", ("stat",)), ("GET", ("read",)), ("HEAD", ("write", "--content", "x")),
                                   ("PUT", ("write", "--content", "y")), ("GET", ("write", "--mode", "append", "--content", "z"))):
                together = threading.Barrier(AT_ONCE)

                def choose_fault(method, path):
                    if method == awaited and "/resources/" in path and "list-type" not in path:
                        together.wait(TIMEOUT_SECONDS)
                proxy.choose_fault = choose_fault
                for done in [clients.submit(site.knarr, words[0], ROOT + str(i), *words[1:]) for i in range(AT_ONCE)]:
                    done.result()
                proxy.choose_fault = lambda method, path: None
        assert site.knarr("read", ROOT + "0") == "yz"


def test_a_new_small_file_is_one_request(site):
    """After a restart, only the catalog knows the directory."""
    with Ceph() as service, Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        site.write(ROOT + "deep/below/first", "x")
        site.stop()
        site.start()
        for name in ("second", "third"):
            proxy.count()
            site.write(ROOT + "deep/below/" + name, "x")
            asked = [(line.split()[0], line.rsplit("/", 1)[1], times) for line, times in proxy.count().items()
                     if ".knarr" not in line and "uploads" not in line]
            assert asked == [("PUT", name, 1)]


def test_a_second_import_sends_nothing_and_times_and_modes_come_back(site):
    """The list of a bucket has neither the times nor the modes."""
    with Ceph() as service:
        site.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
        site.start()
        make(site, {"keys/k": b"k", "large": os.urandom(100_000)})
        os.chmod(site.path("source/keys"), 0o700)
        os.chmod(site.path("source/keys/k"), 0o600)
        site.knarr("put", "-r", "source", ROOT + "copy")
        has(site.knarr("put", "-r", "source", ROOT + "copy"), "0 sent")
        site.knarr("get", "-r", ROOT + "copy", "got")
        assert attributes(site.path("got"), False) == attributes(site.path("source"), False)


def test_a_listing_sends_no_request_to_the_bucket(site):
    with Ceph() as service, Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        site.write(ROOT + "d/a", "x")
        asked = []
        proxy.choose_fault = lambda method, path: asked.append(path)
        for words in ("stat", "d/a"), ("ls", "d"), ("tree", "d"), ("du", "d"), ("glob", "**"):
            site.knarr(*words)
        assert [path for path in asked if "default" in path] == []


def test_a_directory_that_the_service_does_not_list_holds_up_nothing_else(site):
    """The service refuses to list a directory, but the rows still name its files."""
    old, new = backup("old", site.path("old")), reading(backup("new", site.path("new")))
    copied = lambda: set(files_in(site.path("new/default/resources")))
    with Ceph() as service, Proxy(service) as proxy:
        primary = {"backend": "s3", "s3": store(proxy)["s3"]}
        site.configure([old], agfs=primary)
        site.start()
        for name in ("a", "shut/b", "z/c"):
            site.write(ROOT + name, "x")
        site.in_sync(30)
        proxy.choose_fault = lambda method, path: DENIED if "list-type" in path and "shut" in path else None
        site.configure([old, new], agfs=primary)
        site.knarr("config", "reload")
        until(lambda: {"a", "z/c"} <= copied(), "all else is copied", 30)
        site.knarr("config", "apply", "--wait")
        proxy.choose_fault = lambda method, path: None
        site.in_sync(60)
        assert copied() == {"a", "shut/b", "z/c"}


def test_clients_read_while_a_backup_is_filled(site):
    """The read must end before half of the backlog is copied."""
    with Ceph() as service, Proxy(service) as proxy:
        primary = {"backend": "s3", "s3": store(proxy)["s3"]}
        site.configure([], agfs=primary)
        site.start()
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as clients:
            list(clients.map(lambda i: site.write(ROOT + "many/%d" % i, "x"), range(BACKLOG)))
        site.write(ROOT + "a", "x")
        site.stop()
        fetched = []

        def choose_fault(method, path):
            if method == "GET" and "/resources/many/" in path:
                fetched.append(path)
                time.sleep(0.2)
        proxy.choose_fault = choose_fault
        site.configure([{"name": "b1", "backend": "memory"}], agfs=primary)
        site.start()
        until(lambda: len(fetched) > 1, "the fill has begun", TIMEOUT_SECONDS)
        assert site.knarr("read", ROOT + "a") == "x"
        assert len(fetched) < BACKLOG / 2
        site.in_sync()


def test_a_forecast_counts_the_files_of_a_bucket(site):
    """Before the first file, too."""
    with Ceph() as service:
        primary = {"backend": "s3", "s3": store(service)["s3"]}
        site.configure([backup("one", site.path("one"))], agfs=primary)
        new = site.path("new.conf")
        shutil.copy(site.conf, new)
        site.configure([], agfs=primary)
        assert json.loads(site.knarr("config", "plan", new, "--json"))["files"] == 0
        site.start()
        site.write(ROOT + "a", "xxx")
        found = json.loads(site.knarr("config", "plan", new, "--json"))
        assert (found["files"], found["backups"][0]["copy"]) == (1, {"files": 1, "bytes": 3})


def test_a_file_that_was_redirected_to_a_bucket_survives_the_loss_of_knarr(site):
    """After the loss of the catalog, only the bucket's manifest knows the file."""
    with Ceph() as service:
        site.configure([store(service, "one")], agfs={"redirects": [redirects.rule(redirects.extensions("zip"), "one")]})
        site.start()
        site.write(ROOT + "a.zip", "xxx")
        site.write(ROOT + "b.txt", "xxx")
        redirects.has_only(site, "primary", "b.txt")
        assert site.stop() == 0
        site.rebuild_catalog()
        site.start()
        until(lambda: site.run("read", ROOT + "a.zip").stdout == b"xxx", "the file can be read again")


@with_primary_in_bucket
def test_a_differing_copy_on_a_backup_is_replaced(site):
    """The copy has the right size. Only its time differs, and a listing of the bucket has no file times."""
    config_apply.begin(site)
    with open(site.path("one/default/resources/c.txt"), "w") as file:
        file.write("other")
    assert config_apply.apply(site, "--wait") == {"status": "done", "moved": 1}
    assert open(site.path("one/default/resources/c.txt")).read() == "xxxxx"


def leases(service):
    return [key for key in service.objects("") if key.endswith(".knarr-lease")]


def second_site(site, service):
    """A server with a workspace of its own for the same primary."""
    other = Site(site.programs, os.path.join(site.directory, "other"))
    other.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
    return other


def test_one_server_uses_a_primary_and_another_machine_gets_the_lease_only_from_the_operator(site):
    """Only one server uses a primary.  Another machine needs the operator, and the same workspace does not."""
    with Ceph() as service:
        site.configure([], agfs={"backend": "s3", "s3": store(service)["s3"]})
        site.start()
        site.write(ROOT + "a", "x")
        os.mkdir(site.path("other"))
        other = second_site(site, service)
        try:
            refused = other.spawn()
            assert refused.wait(TIMEOUT_SECONDS) == 1
            has(other.logged(), "another server (%s:%s) uses" % (socket.gethostname(), site.path("data")))
            has(other.refused("backup", "accept", "primary"), "another server")
            assert site.knarr("read", ROOT + "a") == "x"
            site.stop(signal.SIGKILL)
            assert seconds_of(site.start) < SILENT_SECONDS
            site.stop(signal.SIGKILL)
            assert other.spawn().wait(TIMEOUT_SECONDS) == 1
            has(other.logged(), "knarr backup accept primary")
            assert SILENT_SECONDS <= seconds_of(lambda: other.knarr("backup", "accept", "primary"))
            other.start()
            other.stop(signal.SIGKILL)
            other.wrapper = ["unshare", "--uts", "sh", "-c", 'hostname elsewhere && exec "$@"', "sh"]
            other.start()
            has(other.logged(), "it has 15 s to answer")
            assert other.knarr("read", ROOT + "a") == "x"
            assert other.stop() == 0
            assert leases(service) == []
            assert site.spawn().wait(TIMEOUT_SECONDS) == 1
            has(site.logged(), "another server (elsewhere:%s) uses" % other.path("data"))
        finally:
            other.close()


def frozen(site, successor_stays=True):
    """The server freezes before the retry of a removal. After that, the lease cannot be read for a while."""
    def freeze(method, path):
        if method == "DELETE" and path.endswith("/resources/a"):
            first.send_signal(signal.SIGSTOP)
            return "refuse"

    with Ceph() as service, Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        first = site.start()
        site.write(ROOT + "a", "old")
        os.mkdir(site.path("other"))
        other = second_site(site, service)
        try:
            proxy.choose_fault = freeze
            site.start_client("rm", ROOT + "a")
            until(lambda: proxy.failed, "the server is frozen")
            other.knarr("backup", "accept", "primary")
            other.start()
            other.write(ROOT + "a", "newer")
            if not successor_stays:
                assert other.stop() == 0
            proxy.choose_fault = lambda method, path: ".knarr-lease" in path and "cut"
            proxy.count()
            first.send_signal(signal.SIGCONT)
            site.refused("write", ROOT + "b", "--content", "x")
            proxy.choose_fault = lambda method, path: None
            assert first.wait(TIMEOUT_SECONDS) == 1
            assert [request for request in proxy.count() if not re.search(r"^GET .*knarr-(lease|place)", request)] == []
            has(site.logged(), "another server (%s:%s) uses" % (socket.gethostname(), other.path("data")))
            assert (objects(service)["a"], len(leases(service))) == (5, successor_stays)
        finally:
            first.send_signal(signal.SIGCONT)
            other.close()


def test_a_server_that_was_replaced_while_it_was_frozen_has_no_lease_and_ends(site):
    frozen(site)


def test_a_replaced_server_also_ends_if_its_successor_has_given_up_the_lease(site):
    frozen(site, False)


def test_a_server_sends_no_request_while_its_lease_is_not_renewed(site):
    with Ceph() as service, Proxy(service) as proxy:
        site.configure([], agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        proxy.choose_fault = lambda method, path: ".knarr-lease" in path and DENIED
        time.sleep(SILENT_SECONDS)
        proxy.count()
        has(site.refused("write", ROOT + "a", "--content", "x"), "the lease of the primary is not renewed")
        # After a denial, one read of the marker tells whether the keys are at fault.
        assert [request for request in proxy.count() if not re.search(r"\.knarr-lease|^GET .*\.knarr-place$", request)] == []
        site.knarr("status")
        proxy.choose_fault = lambda method, path: None
        until(lambda: site.run("write", ROOT + "a", "--content", "x").returncode == 0, "the server goes on")


def test_a_move_that_fails_halfway_loses_no_content(site):
    """The bucket deletes the source of a move, but answers with an error. Only a hash tells the two files apart."""
    with Ceph() as service, Proxy(service) as proxy:
        site.configure(agfs={"backend": "s3", "s3": store(proxy)["s3"]})
        site.start()
        os.mkdir(site.path("tree"))
        olds = {"equal": "old text", "longer": "old, longer text"}
        for name, content in {**olds, **{name + ".new": "new text" for name in olds}}.items():
            replace(site.path("tree", name), content)
            os.utime(site.path("tree", name), (1700000000, 1700000000))
        site.knarr("put", "-r", "tree", "tree", "--wait")
        proxy.choose_fault = lambda method, path: execute_and_fail if method == "DELETE" and path.endswith(".new") else None
        for name in olds:
            site.refused("mv", "tree/%s.new" % name, "tree/" + name)
        proxy.choose_fault = lambda method, path: None
        site.in_sync()
        assert tree(site.path("b1/default/resources/tree")) == {b"equal": b"new text", b"longer": b"new text"}
        assert [site.knarr("read", "tree/" + name) for name in olds] == ["new text"] * 2


@pytest.mark.parametrize("awaited", [(), ("tree",), ("tree/a",)], ids=["everything", "directory", "file"])
def test_a_wait_includes_the_result_of_a_failed_change(site, awaited):
    """The bucket removes a file, but answers with an error. Only during the wait can the server see that the file is gone."""
    def hide_the_removal(method, path):
        if "/tree/a" in path and method == "DELETE":
            removed.set()
            return execute_and_fail
        return DENIED if "/tree/a" in path and removed.is_set() else None

    removed = threading.Event()
    with Ceph() as service, Proxy(service) as primary, Proxy(service) as copy:
        site.configure([store(copy, prefix="copy")], agfs={"backend": "s3", "s3": store(primary)["s3"]})
        site.start()
        for name in "ab":
            site.write(ROOT + "tree/" + name, name)
        site.in_sync()
        copy.choose_fault = lambda method, path: "refuse" if "/tree/a" in path else None
        primary.choose_fault = hide_the_removal
        site.refused("rm", "tree/a")
        waiting = site.start_client("wait", *awaited)
        time.sleep(1)
        assert waiting.poll() is None, "the wait has ended before the server knew the result"
        primary.choose_fault = lambda method, path: None
        until(lambda: copy.failed["refuse"], "the backup tries to remove its copy")
        time.sleep(1)
        assert waiting.poll() is None, "the wait has ended before the backup had the result"
        copy.choose_fault = lambda method, path: None
        assert waiting.wait() == 0
        assert "a" not in objects(service, "copy/default/resources/tree/")


@with_primary_in_bucket
def test_parts_become_an_object_and_the_server_copies_the_object(site):
    without_a_disk(site)
