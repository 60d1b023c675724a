"""A cache in memory, for the command and the gateway: filling, eviction, limits and freshness."""

import json
import os
import random
import shutil

from support import MIB, ROOT, backup, content_of, has, until, without_checksums
from support.gateway import ask, download, serve

READ = [{"operation": "read", "priority": 10}]
WRITE = [{"operation": "write", "priority": 10}]


def cache(operations=READ, max_bytes=None, **more):
    limit = {"memory": {"max_bytes": max_bytes}} if max_bytes else {}
    return {"name": "cache", "backend": "memfs", "operations": operations, **limit, **more}


def disk(site, name="b1", **more):
    return backup(name, site.path("b1"), **more)


def encrypt(site):
    encryption = {"enabled": True, "local": {"key_file": site.path("key")}}
    site.write_conf(json.dumps({**json.loads(content_of(site.conf)), "encryption": encryption}))


def put(site, name, size):
    content = random.Random(name).randbytes(size // 2).hex()
    site.knarr("write", ROOT + name, "-", "--wait", stdin=content.encode())
    return content


def is_cached(site, name, content, *options):
    """Read a file, and return true if the cache has answered every piece."""
    before = site.status("cache")["reads"]
    assert site.knarr("read", ROOT + name, *options) == content, name
    after = site.status("cache")["reads"]
    return after["misses"] == before["misses"] and after["hits"] > before["hits"]


def twice(*arguments):
    return is_cached(*arguments), is_cached(*arguments)


def fills(site, is_encrypted=False):
    zips = {"type": "FileExtensionPolicy", "extensions": ["zip"], "target": ["b1"]}
    site.configure([cache(excludes=[{"type": "FileExtensionPolicy", "extensions": ["mp4"]}]), disk(site)], agfs={"redirects": [zips]})
    if is_encrypted:
        encrypt(site)
    site.start()
    for name, size in ("small", 10), ("block", MIB), ("large", 3 * MIB + 2), ("far.zip", MIB + 2):
        content = put(site, name, size)
        until(lambda: not os.path.exists(site.path("data/viking/default/resources/far.zip")), "the primary has no redirected file")
        assert twice(site, name, content) == (False, True), name
    assert twice(site, "a.mp4", put(site, "a.mp4", 10)) == (False, False)
    content = put(site, "ranges", 4 * MIB)
    assert twice(site, "ranges", content[3 * MIB - 5:], "--offset", str(3 * MIB - 5)) == (False, True)
    assert twice(site, "ranges", content) == (False, True)
    assert json.loads(site.knarr("config", "explain", ROOT + "small", "--json"))["read"] == "cache, primary"
    site.knarr("status", "--check")
    assert site.run("backup", "remove", "b1").returncode != 0, "a cache is no holder of far.zip"


def test_a_miss_fills_the_cache_small_large_and_redirected_files_and_ranges(site):
    fills(site)


def test_a_cache_fills_with_encrypted_files_too(site):
    fills(site, True)


def test_a_cache_never_answers_with_a_replaced_or_removed_file(site):
    """Both versions have the same size and time."""
    site.configure([cache()])
    site.start()
    for text in "one", "two", "one":
        os.utime(site.steer("a", text), (1e9, 1e9))
        site.knarr("put", site.path("a"), ROOT + "a")
        assert twice(site, "a", text + "\n", "--consistency", "any") == (False, True)
    site.write(ROOT + "a", "more", "--mode", "append")
    assert twice(site, "a", "one\nmore") == (False, True)
    site.knarr("mv", ROOT + "a", ROOT + "b")
    has(site.refused("read", ROOT + "a"), "NOT_FOUND")
    assert site.knarr("read", ROOT + "b") == "one\nmore"
    site.knarr("rm", ROOT + "b")
    has(site.refused("read", ROOT + "b"), "NOT_FOUND")


def evicts(site, operations):
    site.configure([cache(operations, max_bytes=350_000), disk(site)])
    site.start()
    files = {name: put(site, name, 100_000) for name in ("hot", *"abcde")}
    assert twice(site, "hot", files["hot"]) == (False, True)
    for name in "abcde":
        assert (is_cached(site, name, files[name]), is_cached(site, "hot", files["hot"])) == (False, True), name
    assert twice(site, "huge", put(site, "huge", 400_000)) == (False, False)
    assert (is_cached(site, "hot", files["hot"]), is_cached(site, "a", files["a"])) == (True, False)
    assert twice(site, "hot", put(site, "hot", 350_000)) == (False, False)
    site.knarr("mv", ROOT + "b", ROOT + "evicted")
    site.in_sync()
    status = site.status("cache")
    assert (status["state"], status["pending"], status["refused"]) == ("idle", 0, 0)
    site.knarr("verify")
    site.knarr("status", "--check")


def test_the_least_recently_used_file_leaves_and_a_huge_file_is_no_fault(site):
    evicts(site, READ)


def test_written_files_and_read_files_share_the_limit(site):
    evicts(site, READ + WRITE)


def test_large_files_that_arrive_together_are_no_fault(site):
    """The cache has space for only one of the files that arrive together."""
    site.configure([cache(READ + WRITE, max_bytes=4 * MIB), disk(site)])
    site.start()
    site.knarr("backup", "pause", "cache")
    for number in range(8):
        site.knarr("write", ROOT + str(number), "-", stdin=bytes([number]) * 3 * MIB)
    site.knarr("backup", "resume", "cache")
    site.in_sync()
    assert [line for line in site.logged().splitlines() if "no space" in line] == []
    site.knarr("status", "--check")


def test_damage_on_the_primary_does_not_enter_the_cache(site):
    site.configure([cache(), disk(site)])
    site.start()
    for name, size in ("small", 100), ("large", 2 * MIB):
        content = put(site, name, size)
        path = without_checksums(site.path("data/viking/default/resources", name))
        times = os.stat(path)
        with open(path, "r+") as file:
            file.write("rot")
        os.utime(path, ns=(times.st_atime_ns, times.st_mtime_ns))
        until(lambda: is_cached(site, name, content), "the cache has the right content")


def test_grep_and_the_gateway_use_the_cache_and_the_status_counts_the_hits(site):
    serve(site, items=[cache(), disk(site)])
    content = put(site, "a", 100)
    for _ in range(2):
        has(site.knarr("grep", content[:20], "-u", ROOT), content)
    assert download(site, ROOT + "a").body == content.encode()
    assert download(site, ROOT + "a", Range="bytes=5-9").body == content[5:10].encode()
    has(site.knarr("status"), "reads: 3 hits, 1 miss")
    until(lambda: b'knarr_backup_reads_total{backup="cache",result="hit"} 3' in ask(site, "GET", "/metrics").body, "the metrics show the hits")


def test_a_reload_empties_only_a_changed_cache(site):
    site.configure([cache()])
    site.start()
    content = put(site, "a", 100)
    assert not is_cached(site, "a", content)
    for item, keeps_blocks in (cache(), True), (cache(max_bytes=MIB), False):
        site.configure([disk(site), item])
        site.knarr("config", "reload")
        assert twice(site, "a", content) == (keeps_blocks, True)


def former_backup(site, is_encrypted=False):
    """Also a copy of the backup's directory, under another name."""
    def start(item):
        site.configure([item])
        if is_encrypted:
            encrypt(site)
        site.start()

    start(disk(site))
    for name in "same", "changed", "removed":
        site.write(ROOT + name, "old", "--wait")
    site.stop()
    shutil.copytree(site.path("b1"), site.path("copy"))
    for name in "b1", "copy":
        start(backup(name, site.path(name), operations=READ))
        site.write(ROOT + "changed", "new")
        site.run("rm", ROOT + "removed")
        for consistency in "fresh", "any":
            has(site.refused("read", ROOT + "removed", "--consistency", consistency), "NOT_FOUND")
            assert site.knarr("read", ROOT + "changed", "--consistency", consistency) == "new"
        assert site.knarr("read", ROOT + "same") == "old"
        assert site.status(name)["reads"] == {"hits": 1, "misses": 4, "failures": 0, "stale": 0, "rested": 0}
        site.stop()


def test_a_backup_that_has_lost_write_answers_only_with_the_recorded_hash(site):
    former_backup(site)


def test_an_encrypted_backup_without_write_needs_the_recorded_hash_too(site):
    former_backup(site, True)
