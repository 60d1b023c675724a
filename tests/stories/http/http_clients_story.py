"""OpenViking's own command line and Python SDK, every command that a storage server can serve.

Exit status 77: no registry can be reached, so no story has run.
"""

import atexit
import functools
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

from support import TIMEOUT_SECONDS, LeftOut, content_of, flaky, has, registries, until
from support.gateway import serve, user_key

R = "viking://resources"
A = R + "/docs/a.txt"


@functools.cache
def download(fetch):
    directory = tempfile.mkdtemp(prefix="knarr-clients-")
    atexit.register(shutil.rmtree, directory, ignore_errors=True)
    return fetch(directory)


def fetched(fetch):
    """Return the path of a client from its registry. All stories share one download."""
    if not download(fetch):
        raise LeftOut("the registry cannot be reached")
    return download(fetch)


class CommandLine:
    """`ov` as its users have it: a home with a configuration."""

    def __init__(self, site, **settings):
        self.site = site
        self.home = site.path("home")
        os.makedirs(os.path.join(self.home, ".openviking"), exist_ok=True)
        self.configure("ovcli.conf", url=site.url, timeout=60, **settings)
        self.configure("ovcli.settings.conf", language="en")

    def configure(self, name, **settings):
        with open(os.path.join(self.home, ".openviking", name), "w") as file:
            json.dump(settings, file)

    def run(self, *words, code=0):
        done = subprocess.run([fetched(registries.command_line), *words], cwd=self.site.directory, stdin=subprocess.DEVNULL, capture_output=True,
                              timeout=TIMEOUT_SECONDS, env=dict(os.environ, HOME=self.home))
        assert done.returncode == code, "%s\n%s%s" % (words, done.stdout.decode(), done.stderr.decode())
        return (done.stdout if code == 0 else done.stderr).decode()

    def result(self, *words):
        """Run a command, and return the server's result."""
        output = self.run("-o", "json", *words)
        return json.loads(output[output.index('{"ok"'):])["result"]

    def refused(self, code, *words):
        """Check that the server refuses the command with this code."""
        has(self.run(*words, code=1), "[%s]" % code)


def test_ov_shows_the_servers_health_and_tasks(site):
    serve(site)
    ov = CommandLine(site)
    has(ov.run("health"), "Connected (Healthy)")
    has(ov.run("version"), "Server:")
    has(ov.run("config", "validate"), "reachable")
    assert ov.result("system", "status") == {"initialized": True, "user": "default"}
    for wait in (("wait",), ("system", "wait", "--timeout", "60")):
        assert ov.result(*wait)["Semantic"]["error_count"] == 0
    assert ov.result("task", "list") == []
    ov.refused("NOT_FOUND", "task", "status", "x")
    ov.refused("NOT_FOUND", "task", "cancel", "x")
    ov.refused("UNIMPLEMENTED", "admin", "list-accounts")


def test_ov_writes_reads_and_gets(site):
    serve(site)
    ov = CommandLine(site)
    assert ov.result("write", A, "--content", "one\ntwo\n", "--wait", "--timeout", "60")["written_bytes"] == 8
    assert content_of(site.path("b1/default/resources/docs/a.txt")) == b"one\ntwo\n"
    ov.run("write", A, "--content", "three", "--append")
    assert ov.run("read", A) == "one\ntwo\nthree\n"
    ov.run("write", R + "/new.md", "--content", "new", "--mode", "create")
    ov.refused("ALREADY_EXISTS", "write", R + "/new.md", "--content", "x", "--mode", "create")
    ov.run("write", A, "--content", "x", "--tags", "a=b")
    with open(site.path("from"), "w") as file:
        file.write("zwölf Boxkämpfer\n" * 200000)
    ov.run("write", R + "/large.txt", "--from-file", site.path("from"))
    assert site.knarr("read", R + "/large.txt") == "zwölf Boxkämpfer\n" * 200000
    binary = os.urandom(5000000)
    with open(site.path("binary"), "wb") as file:
        file.write(binary)
    site.knarr("put", site.path("binary"), R + "/binary")
    ov.run("get", R + "/binary", site.path("got"))
    assert content_of(site.path("got")) == binary
    ov.refused("NOT_FOUND", "read", R + "/nothing")
    ov.refused("INVALID_ARGUMENT", "read", R + "/docs")


def test_ov_lists_directories_in_its_own_order(site):
    serve(site)
    ov = CommandLine(site)
    ov.run("mkdir", R + "/docs/deep", "--description", "what is deep")
    assert ov.run("abstract", R + "/docs/deep") == "what is deep\n"
    has(ov.run("overview", R + "/docs"), "not ready")
    for name in ("b.txt", "A.txt", "c.txt", ".hidden"):
        ov.run("write", R + "/docs/" + name, "--content", name)
    assert [entry["uri"].split("/")[-1] for entry in ov.result("ls", R + "/docs")] == ["deep", "A.txt", "b.txt", "c.txt"]
    assert ov.result("ls", "-s", "-a", R + "/docs")[1] == R + "/docs/.hidden"
    page = ("--offset", "1", "--limit", "2", "--sort-by", "name", "--sort-order", "desc")
    assert ov.result("ls", "-s", R + "/docs", *page) == [R + "/docs/c.txt", R + "/docs/b.txt"]
    assert ov.result("ls", "-r", "-s", R) == [R + "/docs", R + "/docs/deep", *(R + "/docs/" + n for n in ("A.txt", "b.txt", "c.txt"))]
    has(ov.run("ls", "-f", "name,size,mode,mtime,locked,count,id,tags", R), "docs/", "drwxr-xr-x", " 5 ")
    assert ov.result("ls", "--tags", "a=b", R) == []
    has(ov.run("tree", R), "docs/", "  deep/", "  A.txt")
    assert (ov.result("stat", R + "/docs")["count"], ov.result("stat", R + "/docs/A.txt")["size"]) == (5, 5)
    assert ov.result("attrs", "get", R + "/docs/A.txt")["attrs"] == {"tags": []}


def test_ov_moves_copies_and_removes(site):
    serve(site)
    ov = CommandLine(site)
    ov.run("write", A, "--content", "a")
    ov.run("mv", A, R + "/docs/b.txt")
    ov.refused("NOT_FOUND", "read", A)
    ov.run("cp", R + "/docs/b.txt", A)
    ov.run("cp", R + "/docs/b.txt", A)
    ov.refused("INVALID_ARGUMENT", "cp", R + "/docs", R + "/copy")
    ov.refused("INVALID_ARGUMENT", "cp", "-r", R + "/docs", R + "/docs/copy")
    ov.refused("NOT_FOUND", "cp", "-r", R + "/docs", R + "/none/copy")
    ov.run("cp", "-r", R + "/docs", R + "/copy")
    assert ov.result("ls", "-r", "-s", "-a", R + "/copy") == [R + "/copy/a.txt", R + "/copy/b.txt"]
    ov.refused("INVALID_ARGUMENT", "rm", R + "/docs")
    has(ov.run("rm", "-r", R + "/docs", "--wait", "--timeout", "60"), "(3 items)")
    assert not os.path.exists(site.path("b1/default/resources/docs"))
    has(ov.run("rm", R + "/docs"), "(0 items)")


def test_ov_searches_names_and_text(site):
    serve(site)
    ov = CommandLine(site)
    ov.run("write", A, "--content", "first\nSecond line")
    ov.run("write", R + "/docs/sub/b.md", "--content", "second file")
    assert ov.result("glob", "**/*.md", "-u", R) == {"matches": [R + "/docs/sub/b.md"], "count": 1}
    has(ov.run("glob", "*/*.txt", "-u", R, "-f", "name,size"), "a.txt", "17 B")
    found = ov.result("grep", "second", "-u", R, "-i")
    assert [(match["uri"], match["line"]) for match in found["matches"]] == [(A, 2), (R + "/docs/sub/b.md", 1)]
    assert ov.result("grep", "second", "-u", R, "-i", "-x", R + "/docs/sub", "-L", "4")["count"] == 1


def test_ov_status_shows_what_the_backups_lack(site):
    """`ov` reads these numbers from a table."""
    serve(site, items=[flaky("b2", site.path("b2"), site.steer("control", ""))])
    ov = CommandLine(site)
    site.in_sync()
    until(lambda: re.search(r"Pending +0\n +In progress +0\n +Errors +0\n", ov.run("status")), "nothing is pending")
    site.steer("control", "all down")
    site.write(A, "a")
    until(lambda: re.search(r"Pending +[1-9]", ov.run("status")), "b2 lacks something")
    until(lambda: "backup 'b2' is down" in ov.run("status", "--verbose"), "b2 is down")
    has(ov.run("status", "--verbose"), "[b2] (unhealthy)")
    has(ov.run("observer", "queue"), "TOTAL")


def test_ov_exports_imports_backs_up_and_restores(site):
    serve(site)
    ov = CommandLine(site)
    ov.run("write", R + "/docs/a.md", "--content", "a")
    ov.run("export", R + "/docs", site.path("docs.ovpack"))
    ov.refused("CONFLICT", "import", site.path("docs.ovpack"), R)
    assert ov.result("import", site.path("docs.ovpack"), R + "/in") == {"uri": R + "/in/docs"}
    assert ov.run("read", R + "/in/docs/a.md") == "a\n"
    ov.run("backup", site.path("all.ovpack"))
    ov.run("rm", "-r", R + "/docs")
    ov.run("restore", site.path("all.ovpack"), "--on-conflict", "overwrite")
    assert ov.run("read", R + "/docs/a.md") == "a\n"


def test_ov_shows_the_sync_status_of_a_path(site):
    serve(site)
    ov = CommandLine(site)
    ov.run("write", A, "--content", "a", "--wait")
    status = ov.result("system", "backend", "sync-status", R)
    assert (status["path"], status["entry_count"], status["pending_target_count"]) == ("/default/resources", 1, 0)
    assert status["entries"][0]["targets"][0]["in_sync"] is True
    assert ov.result("system", "backend", "sync-retry", R)["failed"] == 0
    ov.refused("NOT_FOUND", "system", "backend", "sync-status", R + "/nothing")


def test_commands_that_need_an_index_are_refused_with_the_reason(site):
    """Each command fails. An empty result would mean that nothing was found."""
    serve(site)
    ov = CommandLine(site)
    for words in (("find", "x"), ("search", "x"), ("reindex", R), ("snapshot", "log"), ("acl", "get", R), ("session", "list"),
                  ("skills", "list"), ("task", "watch", "ls"), ("system", "consistency", R)):
        ov.refused("UNIMPLEMENTED", *words)


def test_ov_authenticates_with_a_key(site):
    serve(site, server={"root_api_key": "root"})
    ov = CommandLine(site, api_key=user_key(site, "ann", "--admin"))
    has(ov.run("health"), "ann", "admin")
    ov.run("write", A, "--content", "a")
    ov.run("system", "backend", "sync-status", R)
    ov = CommandLine(site, api_key="wrong")
    has(ov.run("read", A, code=1), "API")


SDK_SCRIPT = """
import os, sys
from openviking_sdk import SyncHTTPClient
from openviking_sdk import errors

R = "viking://resources"
client = SyncHTTPClient(url=sys.argv[1])
client.initialize()
assert client.health() is True
client.mkdir(R + "/docs")
written = client.write(R + "/docs/a.txt", "one\\ntwo\\nthree", wait=True)
assert written["written_bytes"] == 13, written
client.write(R + "/docs/a.txt", "\\nfour", mode="append")
assert client.read(R + "/docs/a.txt") == "one\\ntwo\\nthree\\nfour"
assert client.read(R + "/docs/a.txt", offset=1, limit=2) == "two\\nthree\\n"
binary = os.urandom(100000)
import base64
batch = client.batch_write(R + "/docs", [{"uri": R + "/docs/binary", "content_base64": base64.b64encode(binary).decode()},
                                         {"uri": R + "/docs/b.txt", "content": "b", "mode": "create"}])
assert sorted(batch["created"]) == [R + "/docs/b.txt", R + "/docs/binary"], batch
assert client.download_bytes(R + "/docs/binary") == binary
entries = client.ls(R + "/docs")
assert [(e["name"], e["size"], e["isDir"]) for e in entries] == [("a.txt", 18, False), ("b.txt", 1, False), ("binary", 100000, False)], entries
assert client.ls_page(R + "/docs", limit=2)["has_more"] is True
assert [e["rel_path"] for e in client.tree(R)] == ["docs", "docs/a.txt", "docs/b.txt", "docs/binary"]
assert client.stat(R + "/docs")["isDir"] is True
assert client.glob("**/*.txt", R)["count"] == 2
assert client.grep(R, "thr")["matches"][0]["line"] == 3
client.mv(R + "/docs/b.txt", R + "/docs/c.txt")
client.rm(R + "/docs/c.txt")
package = client.export_ovpack(R + "/docs", os.path.join(os.environ["HOME"], "docs.ovpack"))
assert client.import_ovpack(package, R + "/in") == R + "/in/docs"
assert client.download_bytes(R + "/in/docs/binary") == binary
client.wait_processed()
assert client.list_tasks() == [] and client.get_task("x") is None
try:
    client.read(R + "/nothing")
    raise SystemExit("a file that is not there was read")
except errors.NotFoundError as error:
    assert R + "/nothing" in str(error), error
try:
    client.write(R + "/docs/a.txt", "x", mode="create")
    raise SystemExit("a file was made twice")
except errors.AlreadyExistsError as error:
    assert R + "/docs/a.txt" in str(error), error
try:
    client.find("x")
    raise SystemExit("there is no index")
except errors.UnimplementedError:
    pass
client.close()
"""


def test_the_file_operations_of_the_python_sdk_work(site):
    serve(site)
    done = subprocess.run([sys.executable, "-c", SDK_SCRIPT, site.url], capture_output=True, timeout=TIMEOUT_SECONDS,
                          env=dict(os.environ, PYTHONPATH=fetched(registries.sdk), HOME=site.directory))
    assert done.returncode == 0, done.stderr.decode()
