"""A small request does little work, however large the file or the store is."""

import json
import os
import random
import shutil
import signal

import pytest

import knarr
from support import MIB, ROOT, TIMEOUT_SECONDS, backup, content_of, files_in, gateway, s3_api, until
from support.costs import make_files
from support.damage import PRIMARY, Clients, at, rot
from support.processes import bytes_moved, children
from support.versions import keeping, moment

KIB = 1024
FILM = random.Random(1).randbytes(MIB + 1) * 51  # each of its ranges has 512 KiB
TAGS = b"<Tagging><TagSet><Tag><Key>colour</Key><Value>red</Value></Tag></TagSet></Tagging>"


def bytes_read(site):
    """Count what the server, the workers and the gateways have read."""
    counters = [content_of("/proc/%d/io" % pid) for pid in children(site.servers[-1].pid)]
    return bytes_moved(site, "read") + sum(int(text.split()[1]) for text in counters)


def cost_of(site, act):
    before = bytes_read(site)
    act()
    return bytes_read(site) - before


def tables(site, place=PRIMARY):
    directory = site.path(place, ".knarr-blocks")
    return [os.path.join(directory, name) for name in os.listdir(directory)] if os.path.isdir(directory) else []


def restart(site):
    assert site.stop() == 0
    site.start()


def cost_of_range(site, name, offset, content=FILM):
    def read():
        assert site.run("read", name, "--offset", str(offset), "--limit", "4096").stdout == content[offset:offset + 4096]

    return cost_of(site, read)


# ---- ranges --------------------------------------------------------------------------------------


def test_the_first_read_of_a_range_reads_one_block_through_each_interface(site):
    clients = Clients(site, [])
    site.knarr("put", "-", "film", stdin=FILM)
    site.knarr("mv", "film", "s3://photos/film")
    for number, name in enumerate(reversed(clients.NAMES)):
        part = slice(number * MIB + 70000, number * MIB + 74096)
        for _ in range(2 if name == "s3" else 1):  # a gateway's first request reads its libraries' files
            part = slice(part.start + 8 * MIB, part.stop + 8 * MIB)
            before = bytes_read(site)
            assert getattr(clients, name)("film", part) == FILM[part], name
        assert bytes_read(site) - before < 256 * KIB, name
        if name == "s3":
            site.knarr("mv", "s3://photos/film", "film")


@pytest.mark.slow
def test_a_table_follows_an_append_and_goes_with_its_file(site):
    site.configure(knarr={"checkpoint_interval_ms": 100})
    site.start()
    site.knarr("put", "-", "old/film", "--wait", stdin=FILM)
    site.knarr("write", "old/film", "-", "--append", "--wait", stdin=FILM[:3 * MIB])
    restart(site)
    site.in_sync()
    for offset in len(FILM) - 100, len(FILM) + 2 * MIB:
        assert cost_of_range(site, "old/film", offset, FILM + FILM[:3 * MIB]) < 256 * KIB
    for change in ("put", "-", "old/film"), ("mv", "note", "old/film"), ("rm", "old/film"), ("rm", "-r", "old"):
        site.knarr("put", "-", "old/film", "--wait", stdin=FILM)
        site.write("note", "text")
        until(lambda: len(tables(site)) == len(tables(site, "b1")) == 1, "only the new file has a table")
        site.knarr(*change, "--wait", stdin=b"short")
        until(lambda: tables(site) == tables(site, "b1") == [], "the tables are gone")


@pytest.mark.slow
def test_a_range_stays_verified_whatever_becomes_of_the_table(site):
    site.configure([])
    site.start()
    site.knarr("put", "-", "film", stdin=FILM)
    restart(site)
    (table,) = tables(site)
    rot(at(site, PRIMARY, "film"), 5 * MIB + 10)
    assert "is damaged" in site.refused("read", "film", "--offset", str(5 * MIB), "--limit", "4096")
    rot(at(site, PRIMARY, "film"), 5 * MIB + 10)
    for spoil in lambda: rot(table, 4 * 16 * 7), lambda: os.truncate(table, 10), lambda: shutil.rmtree(os.path.dirname(table)):
        spoil()  # the last is a file from knarr 1.2
        restart(site)
        assert cost_of_range(site, "film", 7 * MIB) >= 512 * KIB
        site.knarr("verify", "--content")
        restart(site)
        assert cost_of_range(site, "film", 7 * MIB) < 256 * KIB


def test_python_reads_ahead_only_while_it_reads_in_order(site, monkeypatch):
    content, lengths = FILM[:4 * MIB], []
    request = knarr.files.Reader._request
    monkeypatch.setattr(knarr.files.Reader, "_request", lambda *words: lengths.append(words[2]) or request(*words))
    site.configure([])
    site.start()
    site.knarr("put", "-", "film", stdin=content)
    with knarr.Client(site.endpoint(), timeout=TIMEOUT_SECONDS) as client, client.open(ROOT + "film") as file:
        assert b"".join(iter(lambda: file.read(1000), b"")) == content
        assert len(lengths) < 12 and sum(lengths) == 1 + len(content)
        lengths.clear()
        for offset in range(0, len(content), 100000):
            file.seek(offset)
            assert file.read(4096) == content[offset:offset + 4096]
        assert max(lengths) == 16 * KIB
        choice = random.Random(2)
        for _ in range(300):
            offset = choice.choice([file.tell(), file.tell(), max(0, file.tell() - 20000), choice.randrange(len(content))])
            length = choice.choice([1, 5000, 70000])
            file.seek(offset)
            assert file.read(length) == content[offset:offset + length]


# ---- attributes ----------------------------------------------------------------------------------


def with_object(site):
    """No checkpoint comes, so the upload's stage is still a second name of the file."""
    s3 = s3_api.with_bucket(site, items=[backup("b1", site.path("b1"), keep_days=7)], knarr={"checkpoint_interval_ms": 60000})
    s3.do("PUT", "/photos/a", FILM[:2 * MIB])
    site.in_sync()
    return s3


def test_new_tags_and_new_metadata_read_no_content(site):
    s3 = with_object(site)
    copy = {"x-amz-copy-source": "photos/a", "x-amz-metadata-directive": "REPLACE", "x-amz-meta-lens": "wide"}
    for request in ("PUT", TAGS, None, {"tagging": ""}), ("PUT", b"", copy, None), ("DELETE", b"", None, {"tagging": ""}):
        before = bytes_read(site)
        s3.do(request[0], "/photos/a", *request[1:])
        site.in_sync()
        assert bytes_read(site) - before < MIB, request
    site.knarr("verify", "--content")
    assert s3.do("GET", "/photos/a").headers["x-amz-meta-lens"] == "wide"


def test_the_tags_of_a_new_object_survive_a_crash(site):
    s3 = with_object(site)
    s3.do("PUT", "/photos/a", TAGS, query={"tagging": ""})
    site.stop(signal.SIGKILL)
    s3 = s3_api.after(site, site.start)
    assert s3.do("GET", "/photos/a", query={"tagging": ""}).texts("TagSet/Tag/Value") == ["red"]
    assert s3.do("GET", "/photos/a").body == FILM[:2 * MIB]
    site.in_sync()
    site.knarr("verify", "--content")


# ---- the past ------------------------------------------------------------------------------------


def pages_for_deleted(site, path, expected):
    before = len(site.logged())
    assert site.knarr("ls", "--deleted", "-r", path) == expected
    return site.logged()[before:].count("actor=router message=LIST")


def test_a_list_of_deleted_files_passes_over_those_that_exist(site):
    site.configure([keeping(site)], knarr={"log_level": "debug", "http": True}, server={"port": 0})
    site.start()
    make_files(site.path("tree"), 600)  # more than a page
    site.knarr("put", "-r", site.path("tree"), "tree", "--wait")
    site.knarr("rm", "tree/d7/f77", "--wait")
    site.in_sync()
    assert pages_for_deleted(site, "tree", "d7/f77\n") == pages_for_deleted(site, "tree/d7", "f77\n")
    gateway.await_gateway(site)
    listed = json.loads(gateway.ask(site, "GET", "/api/v1/fs/deleted", query={"uri": ROOT + "tree/d7"}).body)
    assert [entry["uri"] for entry in listed["result"]["entries"]] == [ROOT + "tree/d7/f77"]

    site.knarr("backup", "pause", "b")  # so it has no tombstones of these
    site.knarr("rm", "-r", "tree/d1", "tree/d2", "tree/d3", "tree/d4")
    assert len(site.knarr("ls", "--deleted", "-r", "tree", code=1).split()) == 1 + 4 * 11


def test_a_recovery_of_one_directory_finds_content_that_has_left_it(site):
    site.configure([keeping(site)])
    site.start()
    for name in "kept", "moved", "grown", "replaced":
        site.knarr("put", "-", "notes/" + name, "--wait", stdin=name.encode() * 20000)
    before = moment(site)
    site.write("notes/grown", "more", "--append", "--wait")
    site.knarr("mkdir", "other")
    site.knarr("mv", "notes/moved", "notes/grown", "other", "--wait")
    site.write("notes/replaced", "new", "--wait")
    site.in_sync()
    assert site.stop() == 0
    site.knarr("recover", "notes", "--at", before, "--to", site.path("then"))
    found = {os.path.basename(name): content_of(site.path("then", name)) for name in files_in(site.path("then"))}
    assert found == {name: name.encode() * 20000 for name in ("kept", "moved", "grown", "replaced")}
    assert "lacks" not in site.run("recover", "notes", "--to", site.path("now")).stderr.decode()
    assert sorted(os.path.basename(name) for name in files_in(site.path("now"))) == ["kept", "replaced"]
