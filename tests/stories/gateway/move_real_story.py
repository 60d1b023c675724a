#!/usr/bin/python3
"""docs/users/openviking.md with the real OpenViking: from PyPI, unless $KNARR_OPENVIKING_0_5_2 names its openviking-server."""

import io
import os
import zipfile

import paths  # noqa: F401
import registries
from http_support import ask
from moved import Installation
from real_openviking import log_tail, listed, models, await_idle, when_free
from support import LeftOut, backup, content_of, has, main, same, until

TOP = "viking://resources/"
MEMORIES = "viking://user/ann/memories"


def write(it, uri, content):
    when_free(it, "POST", "content/write", {"uri": uri, "content": content, "mode": "create", "wait": True})


def add_directory(it, word):
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        files.writestr("one.txt", "about zq" + word)
        files.writestr("two.txt", "about other things")
    form = b'--cut\r\nContent-Disposition: form-data; name="file"; filename="d.zip"\r\n\r\n%s\r\n--cut--\r\n' % archive.getvalue()
    upload = ask(it, "POST", "/api/v1/resources/temp_upload", form,
                 headers={**it.headers, "Content-Type": "multipart/form-data; boundary=cut"}).result()
    when_free(it, "POST", "resources", {"temp_file_id": upload["temp_file_id"], "to": TOP + word, "wait": True})


def work(it, word):
    add_directory(it, word)
    write(it, TOP + word + "+@é.md", "a note")
    when_free(it, "POST", "content/set_tags", {"uri": TOP + word + "+@é.md", "tags": ["animal=" + word]})
    when_free(it, "POST", "sessions", {"session_id": word})
    when_free(it, "POST", "sessions/%s/messages" % word, {"role": "user", "content": "I like zq" + word})
    task = when_free(it, "POST", "sessions/%s/commit" % word, {})["task_id"]
    until(lambda: when_free(it, "GET", "tasks/" + task)["status"] in ("completed", "failed"), "the memories are extracted")
    await_idle(it)
    when_free(it, "POST", "snapshot/commit", {"message": word, "paths": [TOP + word]})


def found(it, word, target=TOP, **more):
    hits = when_free(it, "POST", "search/find", {"query": "zq" + word, "target_uri": target, "limit": 30, **more})
    return " ".join(hit["uri"] for hit in hits["resources"] + hits["memories"] if more or hit["score"] > 0.8)


def check(it, *words):
    until(lambda: ask(it, "GET", "/ready").status == 200, "OpenViking is ready")
    for word in words:
        has(found(it, word), TOP + word + "/one")
        has(found(it, word, MEMORIES), word + ".md")
        same(found(it, word, tags=["animal=" + word]), TOP + word + "+@é.md")
        same(when_free(it, "GET", "content/read", uri=TOP + word + "+@é.md"), "a note")
        has(when_free(it, "GET", "content/read", uri="viking://user/ann/sessions/%s/history/archive_001/messages.jsonl" % word),
            "I like zq" + word)
        has(str(when_free(it, "GET", "snapshot/log", paths=TOP + word)), word)


def waits_for_the_backup(it):
    write(it, TOP + "safe+@é.md", "safe")
    same(content_of(it.site.path("b/_knarr/default/buckets/openviking/default/resources/safe+@é.md"))[:4], b"OVE1")
    when_free(it, "POST", "fs/mv", {"from_uri": TOP + "safe+@é.md", "to_uri": TOP + "moved.md"})
    assert "moved.md" in listed(it, TOP)
    await_idle(it)
    it.knarr("sync", "pause", "b")
    wish = {"uri": TOP + "unsafe.md", "content": "x", "mode": "create", "wait": True}
    assert ask(it, "POST", "/api/v1/content/write", wish, headers=it.headers).status >= 500
    it.knarr("sync", "resume", "b")


def commit_sessions(it):
    """A commit writes two files into a new directory at once. Without service_run(), a fifth of the commits failed."""
    for number in range(30):
        when_free(it, "POST", "sessions", {"session_id": "s%d" % number})
        when_free(it, "POST", "sessions/s%d/messages" % number, {"role": "user", "content": "hello"})
        task = when_free(it, "POST", "sessions/s%d/commit" % number, {})["task_id"]
        until(lambda: when_free(it, "GET", "tasks/" + task)["status"] in ("completed", "failed"), "the commit ends")


def journey(it, program):
    it.start(program)
    it.headers = {"X-API-Key": "root"}
    user = when_free(it, "POST", "admin/accounts/default/users", {"user_id": "ann", "role": "admin"})
    it.headers = {"X-API-Key": user["user_key"]}
    work(it, "otter")
    check(it, "otter")

    has(it.init(), "OpenViking runs")
    check(it, "otter")
    waits_for_the_backup(it)
    commit_sessions(it)
    work(it, "heron")
    check(it, "heron")
    it.await_snapshot()
    it.knarr("write", "s3://openviking/default/resources/late.md", "--content", "zqlate")  # newer than the index

    it.lose_disk()
    it.knarr("restore")
    it.init()
    it.start(program)
    check(it, "otter", "heron")
    when_free(it, "POST", "content/reindex", {"uri": TOP})
    has(found(it, "late"), "late.md")

    has(it.init("--undo"), "OpenViking runs")
    it.kill("knarr")
    check(it, "otter", "heron")
    write(it, TOP + "back.md", "back")


def story(site):
    program = os.environ.get("KNARR_OPENVIKING_0_5_2") or registries.openviking_server("0.5.2", site.directory)
    if not program:
        raise LeftOut("PyPI does not give OpenViking 0.5.2")
    backups = {"sync_type": "sync", "write_ack_count": 1, "write_ack_timeout_ms": 3000, "items": [backup("b", site.path("b"))]}
    with Installation(site, {"backend": "local", "backups": backups}, **models(), server={"root_api_key": "root"},
                      encryption={"enabled": True, "local": {"key_file": site.path("master.key")}}) as it:
        try:
            journey(it, program)
        except Exception:
            print(log_tail(it))
            raise


main([("OpenViking moves to knarr, loses its disk, finds everything again, and moves back", story)])
