"""Runs the commands of docs/users/openviking.md with the real OpenViking.

It comes from PyPI, unless $KNARR_OPENVIKING_0_5_2 names its openviking-server.
"""

import datetime
import io
import json
import os
import pathlib
import re
import shutil
import signal
import zipfile

from support import LeftOut, backup, content_of, has, registries, replace, until
from support.attach import Installation
from support.gateway import ask
from support.real_openviking import await_idle, listed, log_tail, models, when_free
from support.transcript import Shell, is_equal, steps_of

PAGE = pathlib.Path(__file__).parents[3] / "docs/users/openviking.md"
TOP = "viking://resources/"
MEMORIES = "viking://user/ann/memories"


class Reader:
    """Ann, who types the page's blocks of commands."""

    def __init__(self, installation, program):
        self.installation, self.program = installation, program
        self.blocks = [(section.split("\n")[0], kind, text) for section in PAGE.read_text().split("\n## ")
                       for kind, text in re.findall(r"^```(\w*)\n(.*?)^```", section, re.M | re.S)]

    def type(self, command, stand_ins=()):
        installation, site = self.installation, self.installation.site
        if command == "sudo systemctl restart openviking":  # openviking_service_story.py has systemd
            installation.kill("OpenViking", how=signal.SIGTERM)
            return installation.start(self.program)
        replace(installation.home + "/ovcli.settings.conf", '{"language": "en"}')
        replace(installation.home + "/ovcli.conf", json.dumps({"url": installation.url, "api_key": installation.headers["X-API-Key"]}))
        environment = {"HOME": site.path("ann"), "PATH": "%s:%s:/usr/bin:/bin" % (site.programs, os.path.dirname(self.program))}
        stand_ins = {"/home/ann": site.path("ann"), "/mnt/backup": site.path("b"), **dict(stand_ins)}
        with Shell(["bash"], stand_ins, cwd=installation.home, env=environment) as shell:
            status, output = shell.run(command)
        installation.note_servers(output)
        assert status == 0, "$ %s\n%s" % (command, output)
        return output

    def follow(self, heading, stand_ins=()):
        """Type the next block, which must be under this heading, and compare the output if the page shows it."""
        found, kind, text = self.blocks.pop(0)
        assert found == heading
        for command in text.splitlines() if kind != "console" else ():
            self.type(command, stand_ins)
        for step in steps_of(text):
            output = self.type(step.command, stand_ins)
            assert is_equal(step.output, output), "$ %s\n%sbut the page has:\n%s" % (step.command, output, step.output)


def write(installation, uri, content):
    when_free(installation, "POST", "content/write", {"uri": uri, "content": content, "mode": "create", "wait": True})


def add_directory(installation, word):
    archive = io.BytesIO()
    with zipfile.ZipFile(archive, "w") as files:
        files.writestr("one.txt", "about zq" + word)
        files.writestr("two.txt", "about other things")
    form = b'--cut\r\nContent-Disposition: form-data; name="file"; filename="d.zip"\r\n\r\n%s\r\n--cut--\r\n' % archive.getvalue()
    upload = ask(installation, "POST", "/api/v1/resources/temp_upload", form,
                 headers={**installation.headers, "Content-Type": "multipart/form-data; boundary=cut"}).result()
    when_free(installation, "POST", "resources", {"temp_file_id": upload["temp_file_id"], "to": TOP + word, "wait": True})


def work(installation, word):
    add_directory(installation, word)
    write(installation, TOP + word + "+@é.md", "a note")
    when_free(installation, "POST", "content/set_tags", {"uri": TOP + word + "+@é.md", "tags": ["animal=" + word]})
    when_free(installation, "POST", "sessions", {"session_id": word})
    when_free(installation, "POST", "sessions/%s/messages" % word, {"role": "user", "content": "I like zq" + word})
    task = when_free(installation, "POST", "sessions/%s/commit" % word, {})["task_id"]
    until(lambda: when_free(installation, "GET", "tasks/" + task)["status"] in ("completed", "failed"), "the memories are extracted")
    await_idle(installation)
    when_free(installation, "POST", "snapshot/commit", {"message": word, "paths": [TOP + word]})


def found(installation, word, target=TOP, **more):
    hits = when_free(installation, "POST", "search/find", {"query": "zq" + word, "target_uri": target, "limit": 30, **more})
    return " ".join(hit["uri"] for hit in hits["resources"] + hits["memories"] if more or hit["score"] > 0.8)


def check(installation, *words):
    until(lambda: ask(installation, "GET", "/ready").status == 200, "OpenViking is ready")
    for word in words:
        has(found(installation, word), TOP + word + "/one")
        has(found(installation, word, MEMORIES), word + ".md")
        assert found(installation, word, tags=["animal=" + word]) == TOP + word + "+@é.md"
        assert when_free(installation, "GET", "content/read", uri=TOP + word + "+@é.md") == "a note"
        has(when_free(installation, "GET", "content/read", uri="viking://user/ann/sessions/%s/history/archive_001/messages.jsonl" % word),
            "I like zq" + word)
        has(str(when_free(installation, "GET", "snapshot/log", paths=TOP + word)), word)


def waits_for_the_backup(installation):
    write(installation, TOP + "safe+@é.md", "safe")
    assert content_of(installation.site.path("b/_knarr/default/buckets/openviking/default/resources/safe+@é.md"))[:4] == b"OVE1"
    when_free(installation, "POST", "fs/mv", {"from_uri": TOP + "safe+@é.md", "to_uri": TOP + "moved.md"})
    assert "moved.md" in listed(installation, TOP)
    await_idle(installation)
    installation.knarr("backup", "pause", "b")
    body = {"uri": TOP + "unsafe.md", "content": "x", "mode": "create", "wait": True}
    assert ask(installation, "POST", "/api/v1/content/write", body, headers=installation.headers).status >= 500
    installation.knarr("backup", "resume", "b")


def commit_sessions(installation):
    """A commit writes two files into a new directory at once. Without service_run(), a fifth of the commits failed."""
    for number in range(30):
        when_free(installation, "POST", "sessions", {"session_id": "s%d" % number})
        when_free(installation, "POST", "sessions/s%d/messages" % number, {"role": "user", "content": "hello"})
        task = when_free(installation, "POST", "sessions/s%d/commit" % number, {})["task_id"]
        until(lambda: when_free(installation, "GET", "tasks/" + task)["status"] in ("completed", "failed"), "the commit ends")


def deleted_resource(installation, reader, word):
    installation.knarr("wait")
    before = datetime.datetime.now(datetime.timezone.utc).isoformat()
    when_free(installation, "DELETE", "fs", uri=TOP + word, recursive="true")
    await_idle(installation)
    assert word not in listed(installation, TOP) and TOP + word + "/" not in found(installation, word)
    reader.follow("A deleted resource", {"handbook": word, "--at 2h": "--at " + before})
    has(found(installation, word), TOP + word + "/one")
    assert word in listed(installation, TOP)


def dead_disk(installation, reader):
    """The configurations and the root key are lost, too."""
    key = content_of(installation.home + "/master.key").decode()
    installation.kill()
    shutil.rmtree(installation.home)
    os.mkdir(installation.home)
    replace(installation.home + "/my-copy.key", key)
    reader.follow("After a dead disk")
    assert content_of(installation.home + "/master.key").endswith(b"\n")  # OpenViking reads this file after the way back


def journey(installation, program):
    reader = Reader(installation, program)
    installation.start(program)
    installation.headers = {"X-API-Key": "root"}
    user = when_free(installation, "POST", "admin/accounts/default/users", {"user_id": "ann", "role": "admin"})
    installation.headers = {"X-API-Key": user["user_key"]}
    work(installation, "otter")
    check(installation, "otter")

    reader.follow("The move")
    check(installation, "otter")
    waits_for_the_backup(installation)
    commit_sessions(installation)
    work(installation, "heron")
    check(installation, "heron")
    deleted_resource(installation, reader, "heron")
    installation.await_snapshot()
    installation.knarr("write", "s3://openviking/default/resources/late.md", "--content", "zqlate")  # newer than the index

    dead_disk(installation, reader)
    installation.start(program)
    check(installation, "otter", "heron")
    reader.type("ov reindex viking://resources && ov reindex viking://user/ann")
    has(found(installation, "late"), "late.md")

    reader.follow("The way back")
    installation.kill("knarr")
    check(installation, "otter", "heron")
    write(installation, TOP + "back.md", "back")
    assert reader.blocks == [], "the page has commands that this story does not run"


def test_openviking_moves_to_knarr_gets_a_deleted_resource_back_loses_its_disk_finds_everything_again_and_moves_back(site):
    program = os.environ.get("KNARR_OPENVIKING_0_5_2") or registries.openviking_server("0.5.2", site.directory)
    if not program:
        raise LeftOut("PyPI does not give OpenViking 0.5.2")
    backups = {"sync_type": "sync", "write_ack_count": 1, "write_ack_timeout_ms": 3000, "items": [backup("b", site.path("b"), keep_days=None)]}
    with Installation(site, {"backend": "local", "backups": backups}, "ann/.openviking", **models(), server={"root_api_key": "root"},
                      encryption={"enabled": True, "local": {"key_file": site.path("ann/.openviking/master.key")}}) as installation:
        try:
            journey(installation, program)
        except Exception:
            if os.path.exists(installation.log):
                print(log_tail(installation))
            raise
