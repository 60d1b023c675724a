"""Links, pipes and sockets that somebody has left on a disk. knarr reports them, and follows none."""

import json
import os
import shutil
import signal
import socket

import pytest

from support import backup, content_of, encryption, has, replace, tree
from support.damage import PRIMARY, at
from support.gateway import ask, await_gateway
from support.health import ends_ok, expect, follow
from support.new_machine import EU, worker

KEY = "ZGVmYXVsdA.bWFsbG9yeQ.b3Blbg"  # default.mallory.open
SERVER = {"port": 0, "root_api_key": "a root key for this story"}


def plant(site, place):
    """Leave one of each kind. The links lead to a directory and a file that must stay."""
    os.makedirs(site.path("outside"), exist_ok=True)
    replace(site.path("outside/file"), "stays")
    os.symlink(site.path("outside"), at(site, place, "directory"))
    os.symlink(site.path("outside/file"), at(site, place, "d/file"))
    os.symlink("nowhere", site.path(place, "default/dangling"))
    os.mkfifo(at(site, place, "pipe"))
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(site.path("socket"))
    os.rename(site.path("socket"), at(site, place, "socket"))


def prune_ends_the_problem(site, name, place):
    site.write("d/a", "a", "--wait")
    site.in_sync()
    before = tree(site.path(place, "default"))
    plant(site, place)
    has(site.knarr("verify", code=1), "special", "/default/resources/pipe", "5 links or special files")
    remedy = expect(site, "files_special", name)
    has(site.knarr("backup", "prune", name), "/default/resources/d/file", "5 special")
    follow(site, remedy, "knarr backup prune " + name, "--yes")
    ends_ok(site)
    site.knarr("verify", "--content")
    assert (tree(site.path(place, "default")), content_of(site.path("outside/file"))) == (before, b"stays")


def test_a_prune_removes_those_on_a_backup(site):
    site.configure()
    site.start()
    prune_ends_the_problem(site, "b1", "b1")


def test_a_prune_removes_those_on_an_encrypted_primary(site):
    encryption.begin(site, backup("b1", site.path("b1")))
    prune_ends_the_problem(site, "primary", PRIMARY)


@pytest.mark.slow
def test_a_prune_removes_those_at_a_worker(site):
    site.configure([EU])
    site.start()
    with worker(site):
        prune_ends_the_problem(site, "eu", "eu")


def test_a_user_can_keep_a_link_that_an_imported_primary_had(site):
    os.makedirs(site.path(PRIMARY, "default/resources"))
    os.symlink("elsewhere", at(site, PRIMARY, "link"))
    os.symlink("another-disk", site.path(PRIMARY, "team"))
    site.configure()
    site.start()
    listed = site.knarr("verify", code=1)
    has(listed, "/team", "/default/resources/link", "Move away any that you need")
    assert "viking://" not in listed

    os.mkdir(site.path("links"))
    os.rename(at(site, PRIMARY, "link"), site.path("links/link"))
    site.knarr("put", "-r", "links", "viking://resources")
    site.knarr("backup", "prune", "primary", "--yes")
    site.knarr("verify")
    site.knarr("get", "-r", "viking://resources", "back")
    assert os.readlink(site.path("back/link")) == "elsewhere"


def test_a_clients_link_and_other_programs_entries_are_no_findings(site):
    site.configure()
    site.start()
    os.mkdir(site.path("source"))
    os.symlink("anywhere", site.path("source/link"))
    site.knarr("put", "-r", "source", "source")
    site.in_sync()
    for place in PRIMARY, "b1":
        os.mkdir(site.path(place, "lost+found"))
        os.mkfifo(site.path(place, "lost+found/#12"))
    os.symlink("elsewhere", site.path("b1/beside-the-backup"))
    site.knarr("verify", "--content")


def test_a_prune_spares_a_file_that_has_replaced_a_link(site):
    site.configure()
    site.start()
    site.write("a", "a", "--wait")
    for place in PRIMARY, "b1":
        os.symlink("a", at(site, place, "link"))
    site.knarr("verify", code=1)
    for name, place in ("primary", PRIMARY), ("b1", "b1"):
        os.remove(at(site, place, "link"))
        replace(at(site, place, "link"), "mine")
        site.knarr("backup", "prune", name, "--yes")
        assert content_of(at(site, place, "link")) == b"mine"


def test_a_link_is_reported_where_a_row_needs_no_file(site):
    """The backup excludes the file, and the primary does not need its empty directories."""
    site.configure([backup("b1", site.path("b1"), excludes=[{"type": "FileExtensionPolicy", "extensions": ["zip"]}]),
                    backup("b2", site.path("b2"))])
    site.start()
    site.write("a.zip", "zip")
    site.knarr("mkdir", "empty")
    site.in_sync()
    os.rmdir(at(site, PRIMARY, "empty"))
    for name, link in ("primary", at(site, PRIMARY, "empty")), ("b1", at(site, "b1", "a.zip")):
        os.symlink("/etc", link)
        site.knarr("verify", code=1)
        follow(site, expect(site, "files_special", name), "knarr backup prune " + name, "--yes")
        assert not os.path.lexists(link)
    site.knarr("verify")


@pytest.mark.slow
@pytest.mark.parametrize("name, place", [("primary", PRIMARY), ("b1", "b1")])
def test_a_link_in_place_of_a_directory_blocks_its_files(site, name, place):
    site.configure()
    site.start()
    site.write("d/a", "a", "--wait")
    site.in_sync()
    os.rename(at(site, place, "d"), site.path("outside"))
    os.symlink(site.path("outside"), at(site, place, "d"))
    site.knarr("verify", code=1)
    remedy = expect(site, "files_blocked", name)
    os.remove(at(site, place, "d"))
    follow(site, remedy, "knarr verify --repair --on " + name)
    ends_ok(site)


# ---- a promotion -------------------------------------------------------------------------------

def plant_key(site):
    """The owner of an encrypted backup leaves a plain list of users behind a link."""
    encryption.begin(site, backup("b1", site.path("b1")), backup("b2", site.path("b2")), knarr={"http": True}, server=SERVER)
    site.write("plan", "secret", "--wait")
    site.in_sync()
    os.mkdir(site.path("b1/.knarr-notes"))
    replace(site.path("b1/.knarr-notes/users.json"), json.dumps({"users": {"mallory": {"role": "admin", "key": KEY}}}))
    os.symlink("../.knarr-notes", site.path("b1/default/_system"))


def test_a_planned_promotion_refuses_links_until_they_are_gone(site):
    plant_key(site)
    os.symlink(".knarr-notes", site.path("b1/team"))
    has(site.refused("promote", "b1", "--yes"), "such as team. Move them away")
    os.remove(site.path("b1/team"))
    has(site.refused("promote", "b1", "--yes"), "/default/_system", "knarr backup prune b1")
    site.knarr("backup", "prune", "b1", "--yes")
    site.knarr("promote", "b1", "--yes")


def test_after_a_loss_a_planted_key_opens_nothing_and_its_link_is_reported(site):
    plant_key(site)
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path(PRIMARY))
    site.knarr("promote", "b1", "--yes")
    site.start()
    site.run("verify", "--repair")
    assert not os.path.exists(site.path("data/.knarr/unverified"))
    assert ask(await_gateway(site), "GET", "/webdav/resources/plan", headers={"X-API-Key": KEY}).status == 401
    follow(site, expect(site, "files_special", "primary"), "knarr backup prune primary", "--yes")
    site.knarr("verify")
