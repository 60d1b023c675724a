"""support - a server and its clients in a directory of their own, for stories.

    Site    a directory with an ov.conf; start(), stop(), knarr(...), status(...)
    stories a list of (sentence, function of a Site); main(stories) runs them

    story.py PROGRAMS [PART OF A SENTENCE]

With KNARR_STORY_WORKERS=1, every backup in a directory is at a worker of its own.

A site ends every process that it starts. A wait polls a condition, with a deadline that only a hang reaches:
a busy machine may be a hundred times slower, so no story should depend on a duration.
"""

import contextlib
import ctypes
import functools
import json
import os
import re
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback

# How long one step may take.
TIMEOUT_SECONDS = int(os.environ.get("KNARR_STORY_TIMEOUT", 240))
SEED = int(os.environ.get("KNARR_SEED", 1))  # ./check --long sets a fresh seed
SAMPLE_STEP = int(os.environ.get("KNARR_TEST_SAMPLE", 1))  # a sweep tries one of so many cases: cmake/stories.cmake
LINK_PROTOCOL = 1  # as in transport/link.h
AT_WORKERS = bool(os.environ.get("KNARR_STORY_WORKERS"))
END_SECONDS = 20
CLONE_NEWNS = 0x20000
DISK = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../services/disk")
LOG_BYTES = 6000  # of the log's end, printed after a failure


def backup(name, directory, **more):
    return {"name": name, "backend": "local", "local": {"local_dir": directory}, **more}


def flaky(name, directory, control):
    """A local backup that does as the file `control` says (backends/flaky.c)."""
    return {"name": name, "backend": "flaky", "flaky": {"place": "local:%s?%s" % (directory, control)}}


class LeftOut(Exception):
    """This machine or this user cannot run the story."""


def needs_root():
    if os.geteuid() != 0:
        raise LeftOut("needs root")


@functools.cache  # only once: running threads, such as those of ZeroMQ, would stay in the old namespace
def needs_private_mounts():
    """Enter a new mount namespace. Otherwise another test's new namespace may copy a mount, and the file system then
    outlives `umount`: after a power cut, the next `mount` returns the dead file system."""
    needs_root()
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        raise LeftOut("needs a mount namespace")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def needs_no_worker(reason):
    if AT_WORKERS:
        raise LeftOut("not at a worker: " + reason)


def until(condition, what, seconds=TIMEOUT_SECONDS):
    """Poll the condition, and return its first true result. `what` describes the condition in a failure.
    A condition that starts a program gets longer pauses, which leave the processor to other tests."""
    end = time.monotonic() + seconds
    while True:
        began = time.monotonic()
        found = condition()
        if found:
            return found
        if time.monotonic() > end:
            raise AssertionError("not within %d s: %s" % (seconds, what))
        time.sleep(min(max(0.02, 6 * (time.monotonic() - began)), 0.2))


def seconds_of(act):
    began = time.monotonic()
    act()
    return time.monotonic() - began


def same(found, expected, what=""):
    assert found == expected, "%s: %r, expected %r" % (what, found, expected)


def has(text, *parts):
    for part in parts:
        assert part in text, "%r is not in:\n%s" % (part, text)


class Workers:
    """The workers for KNARR_STORY_WORKERS. They run while the server or a command runs."""

    OWN = ("backend", "local", "flaky", "keep_days")  # the settings that move to the worker

    def __init__(self, site):
        self.site = site
        self.wanted = []  # the text of each configuration
        self.running = {}  # by that text

    def take(self, items):
        """Move the local backups to workers, and return the items for the server's configuration."""
        taken = [item for item in items if "local" in item or item.get("flaky", {}).get("place", "").startswith("local:")]
        self.wanted = [json.dumps({"server": "ipc://" + self.site.path("data/.knarr/workers.sock"), "backup": {
            "keep_days": 0, **{key: item[key] for key in ("name", *self.OWN) if key in item}}}) for item in taken]
        return [{**{key: item[key] for key in item if key not in self.OWN}, "backend": "remote"} if item in taken else item
                for item in items]

    def start(self):
        site = self.site
        self.stop(signal.SIGKILL, spared=self.wanted)  # a replaced worker may hang
        for text in set(self.wanted) - set(self.running):
            conf = site.path("worker-%s.conf" % json.loads(text)["backup"]["name"])
            replace(conf, text)
            self.running[text] = subprocess.Popen(
                [os.path.join(site.programs, "knarr-worker"), "--config", conf], cwd=site.directory,
                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=site.log,
                env={**site.environment(), **site.server_environment}, **site.as_user)

    def stop(self, how=signal.SIGTERM, spared=()):
        for text, worker in list(self.running.items()):
            if text not in spared or worker.poll() is not None:
                self.running.pop(text).send_signal(how)
                terminate_or_kill(worker)


class Site:
    def __init__(self, programs, directory):
        self.programs = programs
        self.directory = directory
        self.conf = os.path.join(directory, "ov.conf")
        self.servers = []
        self.clients = []
        self.workers = Workers(self)
        self.server_environment = {}
        self.as_user = {}  # arguments of Popen; see run_as_nobody()
        self.wrapper = []  # a command that runs the server
        self.disks = []
        # s3_primary_story.py replaces these two.
        self.primary = {"backend": "local"}
        self.on_primary = lambda: files_in(self.path("data/viking/default/resources"))
        self.log = open(os.path.join(directory, "log"), "wb")

    def path(self, *parts):
        return os.path.join(self.directory, *parts)

    def environment(self):
        return dict({name: value for name, value in os.environ.items() if name != "SUDO_UID"}, OPENVIKING_CONFIG_FILE=self.conf, HOME=self.directory, XDG_CACHE_HOME="",
                    PATH=self.programs + os.pathsep + os.environ["PATH"])

    def endpoint(self):
        return "ipc://" + self.path("data/.knarr/knarr.sock")

    # ---- the configuration -------------------------------------------------------------

    def configure(self, items=None, knarr=None, agfs=None, server=None, **backups):
        """Write ov.conf. The defaults are one backup "b1" in b1/, quick retries, and no HTTP."""
        settings = {"http": False, "breaker_max_ms": 200, "journal_segment_bytes": 1 << 20,
                    "read_patience_ms": TIMEOUT_SECONDS * 1000, **(knarr or {})}
        if items is None:
            items = [backup("b1", self.path("b1"))]
        if AT_WORKERS:
            items = self.workers.take(items)
        both = {**self.primary, "knarr": settings, **(agfs or {})}
        if items:
            both["backups"] = {"retry_interval_ms": 50, "retry_backoff_base_ms": 10,
                               "write_ack_timeout_ms": TIMEOUT_SECONDS * 1000,
                               "items": items, **backups}
        self.write_conf(json.dumps({"server": server or {}, "storage": {
            "workspace": self.path("data"), "agfs": both}}, indent=1))

    def write_conf(self, text):
        replace(self.conf, text)

    def steer(self, control, line):
        """Write a flaky backup's control file, and return its path. An empty line makes the backup healthy."""
        replace(self.path(control), line + "\n")
        return self.path(control)

    # ---- the server ----------------------------------------------------------------------

    def spawn(self, name="knarrd", more=()):
        server = subprocess.Popen(
            [*self.wrapper, os.path.join(self.programs, name), "--config", self.conf, *more], cwd=self.directory,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self.log,
            env={**self.environment(), **self.server_environment}, **self.as_user)
        if all(other.poll() is not None for other in self.servers):
            self.workers.stop()
        self.servers.append(server)
        self.workers.start()
        return server

    def run_as_nobody(self):
        os.chown(self.directory, 65534, 65534)
        self.as_user = {"user": 65534, "group": 65534, "extra_groups": []}

    def disk(self, file_system, path):
        """Mount a new small disk (tests/services/disk) until close()."""
        self.disks.append(path)
        subprocess.run([DISK, file_system, path], check=True, stdout=subprocess.DEVNULL)

    def start(self, name="knarrd"):
        server = self.spawn(name)
        end = time.monotonic() + TIMEOUT_SECONDS
        output = b""
        while b"ready" not in output:
            left = end - time.monotonic()
            assert left > 0 and select.select([server.stdout], [], [], left)[0], "never ready"
            more = os.read(server.stdout.fileno(), 4096)
            assert more, "the server ended: %s" % self.log_tail()
            output += more
        return server

    def stop(self, how=signal.SIGTERM):
        """Stop the newest server, and return its exit status. The status is not 0 if the stop took over ten seconds."""
        server = self.servers.pop()
        server.send_signal(how)
        try:
            return server.wait(TIMEOUT_SECONDS)
        finally:
            if server.poll() is None:
                server.kill()
                server.wait()
            server.stdout.close()
            self.workers.stop(how)

    def rebuild_catalog(self, code=0):
        """Lose .knarr of a stopped server, and get it back from the backups."""
        shutil.rmtree(self.path("data/.knarr"))
        return self.knarr("recover", code=code)

    def import_without_backups(self):
        """Lose .knarr of a stopped server. The backups leave ov.conf for one start, so they later meet a new catalog."""
        shutil.rmtree(self.path("data/.knarr"))
        text = content_of(self.conf).decode()
        conf = json.loads(text)
        for key in "backups", "redirects":
            conf["storage"]["agfs"].pop(key, None)
        self.write_conf(json.dumps(conf))
        self.start()
        same(self.stop(), 0)
        self.write_conf(text)

    def frozen(self):
        """Suspend the servers and the workers, so that no file appears or vanishes while a story copies a directory."""
        return suspended([*self.servers, *self.workers.running.values()])

    def logged(self):
        """Return the log of all servers and workers."""
        return content_of(self.log.name).decode(errors="replace")

    def log_tail(self):
        return self.logged()[-LOG_BYTES:]

    # ---- its clients -----------------------------------------------------------------------

    def run(self, *words, stdin=None, name="knarr", timeout=TIMEOUT_SECONDS, **more):
        is_alone = all(server.args[0].endswith("knarr-worker") for server in self.servers)
        if is_alone or "reload" in words:
            self.workers.start()
        try:
            return subprocess.run(
                [os.path.join(self.programs, name), *words], input=stdin,
                stdin=subprocess.DEVNULL if stdin is None else None, capture_output=True,
                timeout=timeout, **{"cwd": self.directory, "env": self.environment(), **more})
        finally:
            if is_alone:
                self.workers.stop()

    def knarr(self, *words, code=0, stdin=None, name="knarr"):
        """Run a command, assert its exit status, and return its standard output."""
        done = self.run(*words, stdin=stdin, name=name)
        assert done.returncode == code, "%s: exit status %d, expected %d\n%s%s\n%s" % (
            " ".join(map(str, words)), done.returncode, code, done.stdout.decode(errors="replace"),
            done.stderr.decode(errors="replace"), self.log_tail())
        return done.stdout.decode(errors="surrogateescape")

    def refused(self, *words, code=1):
        """Run a command that must fail, and return its standard error."""
        done = self.run(*words)
        same(done.returncode, code, "%s: %s" % (" ".join(map(str, words)), done.stderr))
        return done.stderr.decode(errors="replace")

    def start_client(self, *words, **variables):
        client = subprocess.Popen(
            [os.path.join(self.programs, "knarr"), *words], cwd=self.directory,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            env={**self.environment(), **variables})
        self.clients.append(client)
        return client

    def write(self, uri, content, *more):
        return self.knarr("write", uri, "--content", content, *more)

    def status(self, name="b1", uri=None):
        found = json.loads(self.knarr("status", *([uri] if uri else []), "--json"))
        return next(backup for backup in found["backups"] if backup["name"] == name)

    def entries(self, uri):
        return json.loads(self.knarr("status", uri, "--json"))["entries"]

    def in_sync(self, seconds=TIMEOUT_SECONDS):
        done = self.run("wait", "--timeout", str(seconds), timeout=seconds + 10)
        assert done.returncode == 0, "%s%s" % (
            done.stderr.decode(), self.run("status").stdout.decode())

    # ---- a history ---------------------------------------------------------------------------

    def workload(self, *more):
        """Start conflicting clients, which record a history until check_history()."""
        clients = subprocess.Popen(
            [os.path.join(self.programs, "workload"), "--endpoint", self.endpoint(), "--history",
             self.path("history"), "--seconds", "3600", "--seed", "1", "--stay", *more],
            stdin=subprocess.DEVNULL)
        self.clients.append(clients)
        return clients

    def kill_and_restart(self):
        """Kill the server, record the kill in the history, and start the server again."""
        self.stop(signal.SIGKILL)
        with open(self.path("history"), "a") as file:
            file.write("m %d kill\n" % time.monotonic_ns())
        self.start()

    def check_history(self, clients, fetch=None, backup="b1"):
        """End the clients and the server, and check the history against the primary and the backup's directory.
        `fetch` downloads a primary in a bucket to data/viking."""
        same(clients.poll(), None, "the clients' status")
        clients.kill()
        clients.wait()
        self.in_sync()
        same(self.stop(), 0)
        if fetch:
            fetch()
        with open(self.path("history"), "a") as file:
            file.write("m %d stop\n" % time.monotonic_ns())
        checked = subprocess.run(
            [os.path.join(self.programs, "history_check"), self.path("history"),
             self.path("data/viking"), self.path(backup)], capture_output=True, text=True)
        same(checked.returncode, 0, checked.stdout)
        same(int(re.search(r"applied (\d+)", checked.stdout).group(1)) > 0, True, checked.stdout)
        return checked.stdout

    def close(self):
        for client in self.clients:
            if client.poll() is None:
                client.kill()
            client.communicate()
        for server in self.servers:
            terminate_or_kill(server)
            server.stdout.close()
        self.workers.stop()
        self.log.close()
        for path in self.disks:
            subprocess.run([DISK, "off", path], check=True)


@contextlib.contextmanager
def suspended(processes):
    """Run the block after all threads of the child processes have stopped."""
    try:
        for process in processes:
            process.send_signal(signal.SIGSTOP)
            os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        yield
    finally:
        for process in processes:
            process.send_signal(signal.SIGCONT)


def terminate_or_kill(server):
    """End a process, by SIGTERM if possible: a killed process reports neither coverage nor leaks."""
    server.terminate()
    try:
        server.wait(END_SECONDS)
    except subprocess.TimeoutExpired:
        server.kill()
        server.wait()


def replace(path, text):
    """Replace the file atomically, because a program may read the file at any time."""
    with open(path + ".new", "w") as file:
        file.write(text)
    os.rename(path + ".new", path)


def without_checksums(path):
    """Clear the file's checksums, and return the path. Files from other programs have no checksums either."""
    os.setxattr(path, "user.knarr.sums", b"")
    return path


def content_of(path):
    with open(path, "rb") as file:
        return file.read()


def content_if_there(path):
    try:
        return content_of(path)
    except FileNotFoundError:
        return None


FAILURES = ("network", "timeout", "unavailable", "io")  # of the service; "not_found" is an answer


def failed_operations(path, run=0):
    """Return the number of changes in that run of a history, and the failed changes. A client's last change may lack
    an answer, because the client was killed."""
    begun, failed, count = {}, [], 0
    with open(path) as history:
        for words in map(str.split, history):
            if words[0] not in "be" or int(words[2]) >> 32 != run:
                continue
            client = int(words[2]) >> 24 & 0xff
            if words[0] == "b":
                count += 1
                failed += [begun[client]] if client in begun else []
                begun[client] = " ".join(words)
            else:
                begin = begun.pop(client, "")
                if words[3] != "done" and words[-1] in FAILURES:
                    failed.append("%s: %s" % (begin, " ".join(words)))
    return count, failed


OPENVIKINGS = (b"backend_meta.json", b"_system", b".sync_log.json", b".redirect.json")


def is_internal(name):
    return name.startswith(b".knarr") or name in OPENVIKINGS


def tree(directory):
    """Return {relative path: content, or None for a directory}, without internal files."""
    found = {}
    for here, directories, files in os.walk(os.fsencode(directory)):
        directories[:] = [name for name in directories if not is_internal(name)]
        for name in directories + [name for name in files if not is_internal(name)]:
            path = os.path.join(here, name)
            inside = os.path.relpath(path, os.fsencode(directory))
            try:
                found[inside] = None if os.path.isdir(path) else content_of(path)
            except FileNotFoundError:
                pass  # removed during the walk
    return found


def files_in(directory):
    """Return the relative paths of the files, without internal files."""
    return [os.fsdecode(path) for path, content in tree(directory).items() if content is not None]


def run_story(programs, sentence, story):
    directory = tempfile.mkdtemp(prefix="knarr-story-")
    os.chmod(directory, 0o755)
    site = Site(programs, directory)
    try:
        story(site)
        print("ok", sentence, flush=True)
        return True
    except LeftOut as reason:
        print("left out (%s): %s" % (reason, sentence), flush=True)
        return True
    except Exception as failure:  # the other stories still run
        print("FAILED", sentence, flush=True)
        lines = [str(frame.lineno) for frame in traceback.extract_tb(failure.__traceback__)
                 if frame.filename.endswith("_story.py")]
        print("    line", ", ".join(lines), end=":")
        print("", type(failure).__name__, str(failure).replace("\n", "\n    "), flush=True)
        for server in site.servers:
            if server.poll() is not None:
                print("    the server ended with status", server.poll(), flush=True)
        print("    the server's log:", site.log_tail().replace("\n", "\n    "), flush=True)
        return False
    finally:
        site.close()
        shutil.rmtree(directory, ignore_errors=True)


def main(stories):
    if len(sys.argv) not in (2, 3):
        sys.exit("usage: %s PROGRAMS [PART OF A SENTENCE]" % sys.argv[0])
    programs = os.path.abspath(sys.argv[1])
    part = sys.argv[2] if len(sys.argv) == 3 else ""
    chosen = [(sentence, story) for sentence, story in stories if part in sentence]
    if not chosen:
        sys.exit("no sentence has '%s' in it" % part)
    results = [run_story(programs, sentence, story) for sentence, story in chosen]
    sys.exit(0 if all(results) else 1)
