"""The follower of docs/examples/knarr_client.rb, which was written from docs/reference/zeromq-client.md alone.

Its list is right after each event in the table of docs/reference/changes.md, and its cursor expires only where that table says so.
"""

import contextlib
import io
import os
import shutil
import signal
import subprocess

import msgpack

from support import (ROOT, LeftOut, clocks, content_if_there, content_of, project_path, promotion, same, scene, suspended,
                     terminate_or_kill, until)
from support.cluster import NAMES, in_cluster, lose_etcd
from support.follower import Follower, checkpoint, client_of, put, take_snapshot, work
from support.recovery import lose_primary


class RubyFollower(Follower):
    """The program runs in the background, and has to find the server again by itself."""

    def __init__(self, site, client, endpoints):
        if not shutil.which("ruby"):
            raise LeftOut("needs ruby, ruby-ffi-rzmq and ruby-msgpack")
        super().__init__(client)
        self.site, self.endpoints = site, endpoints
        self.start()

    def start(self):
        with open(self.site.path("ruby.log"), "a") as log:
            self.process = subprocess.Popen(
                ["ruby", project_path("docs/examples/knarr_client.rb"), "--endpoint", ",".join(self.endpoints), "follow", ROOT, "list"],
                cwd=self.site.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def close(self):
        terminate_or_kill(self.process)

    def log(self):
        return content_of(self.site.path("ruby.log")).decode(errors="replace")

    def saved(self):
        assert self.process.poll() is None, self.log()
        content = content_if_there(self.site.path("list"))
        return msgpack.unpackb(content, unicode_errors="surrogateescape")[0] if content else {}

    def check(self, expiries=0):
        """Write one more file. The first list that has this file must already be the server's."""
        __tracebackhide__ = True
        last = os.urandom(4).hex()
        with self.client() as store:
            store.put(io.BytesIO(b""), last)
        files = until(lambda: last in (files := self.saved()) and files, "the follower has the last file")
        same(files, {uri.removeprefix(ROOT): digest for uri, _, _, digest in self.served() if digest})
        same(self.log().count("(cursor_expired)"), expiries, self.log())


@scene
def with_follower(site, start=lambda site: site.start(), **settings):
    site.configure(**{"items": promotion.two_backups(site), **settings})
    start(site)
    put(site, "a", "doomed", ".hidden", "grüße/bad \udcff name")
    with contextlib.closing(RubyFollower(site, lambda: client_of(site), [site.endpoint()])) as follower:
        follower.check()
        yield site, follower


@with_follower()
def test_it_gets_several_pages_and_a_directory_in_place_of_a_file(site, follower):
    with suspended([follower.process]):
        site.knarr("rm", "a")
        put(site, "a/b", *("many/%d" % number for number in range(2100)))
    follower.check()


@with_follower(items=[])
def test_it_goes_on_after_a_restart_and_a_crash_of_the_server_or_of_itself(site, follower):
    for how in signal.SIGTERM, signal.SIGKILL:
        work(site)
        site.stop(how)
        site.start()
        work(site)
        follower.check()
    follower.close()
    site.knarr("rm", "doomed")
    checkpoint(site)
    follower.start()
    follower.check()


@with_follower()
def test_it_goes_on_after_a_planned_promotion(site, follower):
    for name in "new", "former-primary":
        with suspended([follower.process]):
            work(site)
            site.in_sync()
            site.knarr("promote", name, "--yes")
        follower.check()


def lose_last_changes(site, follower):
    """The follower sees changes that no backup gets, and then the server's disk dies."""
    site.in_sync()
    for name in "usb", "new":
        site.knarr("backup", "pause", name)
    work(site)
    site.knarr("rm", "doomed")
    follower.check()
    site.stop(signal.SIGKILL)
    lose_primary(site, catalog=True)


@with_follower()
def test_it_begins_again_after_a_recovery(site, follower):
    lose_last_changes(site, follower)
    site.knarr("recover")
    site.start()
    follower.check(expiries=1)
    assert "doomed" in follower.saved()


@with_follower()
def test_it_begins_again_after_a_promotion_that_follows_a_loss(site, follower):
    lose_last_changes(site, follower)
    site.knarr("promote", "new", "--yes")
    site.start()
    follower.check(expiries=1)
    assert "doomed" in follower.saved()


@with_follower(items=[])
def test_it_begins_again_after_the_disk_was_set_back(site, follower):
    set_back = take_snapshot(site)
    site.knarr("mv", "doomed", "moved")
    follower.check()
    with suspended([follower.process]):
        set_back()
        work(site)  # more changes than were lost
    follower.check(expiries=1)
    assert "doomed" in follower.saved()


def start_with_false_clock(site):
    if not clocks.LIBRARIES:
        raise LeftOut("libfaketime is not installed")
    clocks.start(site)


@with_follower(start_with_false_clock, items=[])
def test_it_begins_again_if_it_was_away_for_longer_than_removals_are_kept(site, follower):
    follower.close()
    site.knarr("rm", "doomed")
    clocks.set_clock(site, "+50h")
    checkpoint(site)
    follower.start()
    follower.check(expiries=1)


@in_cluster()
def test_it_goes_on_after_a_failover_and_begins_again_after_the_loss_of_etcds_data(rig):
    def change(number):
        rig.client(rig.write("new/%d" % number, b"x")).mv("first" if number == 1 else "%d" % (number - 1), "%d" % number)

    rig.write("first", b"old")
    leader = rig.await_complete()
    sockets = ["ipc://" + rig.path(name, "data/.knarr/knarr.sock") for name in NAMES]
    with contextlib.closing(RubyFollower(rig.site, lambda: rig.client(rig.leader()), sockets)) as follower:
        follower.check()
        change(1)
        rig.stop(leader)
        change(2)
        follower.check()
        rig.start_node(leader)
        rig.await_complete()
        lose_etcd(rig)
        change(3)
        follower.check(expiries=1)
