"""site - a server and its clients in a directory of their own.

With KNARR_STORY_WORKERS=1, every backup in a directory gets a worker of its own.
"""

import contextlib
import json
import os
import re
import select
import shutil
import signal
import subprocess
import tempfile
import time
import traceback

from support.expect import AT_WORKERS, TIMEOUT_SECONDS, LeftOut, same, until
from support.files import content_of, files_in, project_path, replace
from support.key_copy import note_tested_key

REVISION = int(re.search(rb"REVISION = (\d+)", content_of(project_path("transport/revision.h"))).group(1))
END_SECONDS = 20
DISK = project_path("tests/services/disk")
LOG_BYTES = 6000  # of the log's end, printed after a failure


def has_marks(output):
    """True if a mark of base/health/remedy.h has leaked.  Output with a NUL is the content of a file."""
    text = output if isinstance(output, str) else output.decode("latin-1")
    return "\0" not in text and re.search(r"(\x7f|\\x7f|\\u007f)//[<=>{}~|!^]", text)


def item_with(keep_days=0, **settings):
    """A story's backup keeps no versions unless the story asks for them. With keep_days=None, it gets knarr's default."""
    return settings if keep_days is None else {**settings, "keep_days": keep_days}


def backup(name, directory, **more):
    return item_with(**{"name": name, "backend": "local", "local": {"local_dir": directory}, **more})


def flaky(name, directory, control):
    """A local backup that does as the file `control` says (backends/flaky.c)."""
    return item_with(name=name, backend="flaky", flaky={"place": "local:%s?%s" % (directory, control)})


class Workers:
    """The workers for KNARR_STORY_WORKERS. They run while the server or a command runs."""

    OWN = ("backend", "local", "flaky", "keep_days", "keep_months")  # the settings that move to the worker

    def __init__(self, site):
        self.site = site
        self.wanted = []  # the text of each configuration
        self.running = {}  # by that text

    def take(self, items):
        """Move the local backups to workers, and return the items for the server's configuration."""
        taken = [item for item in items if "local" in item or item.get("flaky", {}).get("place", "").startswith("local:")]
        self.wanted = [json.dumps({"server": "ipc://" + self.site.path("data/.knarr/workers.sock"), "backup": {
            key: item[key] for key in ("name", *self.OWN) if key in item}}) for item in taken]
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
        self.closers = []  # functions for the end
        self.workers = Workers(self)
        self.server_environment = {}
        self.shared_environment = {}  # of the server and of all commands
        self.as_user = {}  # arguments of Popen; see run_as_nobody()
        self.wrapper = []  # a command that runs the server
        self.disks = []
        self.confirms_risks = True  # all its directories are on one disk, so run() answers that refusal with --yes
        self.has_key_copy = True  # with encryption, as if a drill had tested it
        self.items = []  # the backups of the last configure()
        # buckets.primary_in_bucket() replaces these two.
        self.primary = {"backend": "local"}
        self.on_primary = lambda: files_in(self.path("data/viking/default/resources"))
        self.log = open(os.path.join(directory, "log"), "wb")

    def path(self, *parts):
        return os.path.join(self.directory, *parts)

    def environment(self):
        return dict({name: value for name, value in os.environ.items() if name != "SUDO_UID"}, OPENVIKING_CONFIG_FILE=self.conf, HOME=self.directory, XDG_CACHE_HOME="",
                    PATH=self.programs + os.pathsep + os.environ["PATH"], **self.shared_environment)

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
        self.items = items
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

    def note_key_copy(self):
        if self.has_key_copy:
            note_tested_key(self)

    def spawn(self, name="knarrd", more=()):
        self.note_key_copy()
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
        """Start a server, and wait until it is ready. An empty new installation has also filled its new backups by then.
        That takes only a moment, but during it the status, the doctor and a drill would rightly complain."""
        new_backups = [] if self.logged() or self.wrapper or self.server_environment else self.new_backups()
        server = self.spawn(name)
        end = time.monotonic() + TIMEOUT_SECONDS
        output = b""
        while b"ready" not in output:
            left = end - time.monotonic()
            assert left > 0 and select.select([server.stdout], [], [], left)[0], "never ready"
            more = os.read(server.stdout.fileno(), 4096)
            assert more, "the server ended: %s" % self.log_tail()
            output += more
        self.note_key_copy()
        if re.search(r"new_workspace .* adopted directories=\d+ files=0\n", self.logged(), re.DOTALL):
            for new in new_backups:
                until(lambda: re.search("backup_(filled|down) backup=%s " % re.escape(new), self.logged()), new + " is filled")
        return server

    def new_backups(self):
        """Return the names of the ordinary backups for which the server will make a directory at the top of the site."""
        conf = content_of(self.conf).decode(errors="replace") if self.items else ""
        places = {item["name"]: item.get("local", {}).get("local_dir", "") for item in self.items if "operations" not in item}
        return [name for name, place in places.items() if json.dumps(name) in conf and json.dumps(place) in conf
                and os.path.dirname(place) == self.directory and not os.path.lexists(place)]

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

    def post_mortem(self):
        """Return the text that follows a failure."""
        ends = ["A server ended with status %d.\n" % server.poll() for server in self.servers if server.poll() is not None]
        return "%s\n%sThe files are kept in %s" % (self.log_tail(), "".join(ends), self.directory)

    # ---- its clients -----------------------------------------------------------------------

    def run(self, *words, stdin=None, name="knarr", timeout=TIMEOUT_SECONDS, **more):
        is_alone = all(server.args[0].endswith("knarr-worker") for server in self.servers)
        if is_alone or "reload" in words:
            self.workers.start()
        try:
            done = subprocess.run(
                [os.path.join(self.programs, name), *words], input=stdin,
                stdin=subprocess.DEVNULL if stdin is None else None, capture_output=True,
                timeout=timeout, **{"cwd": self.directory, "env": self.environment(), **more})
            assert not has_marks(done.stdout) and not has_marks(done.stderr), done
            if "key" in words:
                self.note_key_copy()
        finally:
            if is_alone:
                self.workers.stop()
        if self.confirms_risks and b"With --yes, knarr would:" in done.stderr:
            return self.run(*words, "--yes", stdin=stdin, name=name, timeout=timeout, **more)
        return done

    def knarr(self, *words, code=0, stdin=None, name="knarr"):
        """Run a command, assert its exit status, and return its standard output."""
        __tracebackhide__ = True
        done = self.run(*words, stdin=stdin, name=name)
        assert done.returncode == code, "%s: exit status %d, expected %d\n%s%s" % (
            " ".join(map(str, words)), done.returncode, code, done.stdout.decode(errors="replace"),
            done.stderr.decode(errors="replace"))
        return done.stdout.decode(errors="surrogateescape")

    def refused(self, *words, code=1):
        """Run a command that must fail, and return its standard error."""
        __tracebackhide__ = True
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
        for close in self.closers:
            close()
        self.log.close()
        for path in self.disks:
            subprocess.run([DISK, "off", path], check=True)
        assert not (os.path.exists(self.log.name) and has_marks(content_of(self.log.name))), self.logged()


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


def new_site(programs):
    """The directory has a short name, because the path of a Unix socket may have only 107 bytes."""
    directory = tempfile.mkdtemp(prefix="knarr-story-")
    os.chmod(directory, 0o755)
    return Site(programs, directory)


def scene(set_up):
    """Make a decorator for stories from a generator that prepares the site and yields the story's arguments:

        @scene
        def with_receiver(site, port=0):
            with Receiver(port) as receiver:
                yield site, receiver

        @with_receiver()
        def test_a_failure_is_reported(site, receiver): ...

    Unlike a fixture, a scene takes arguments, and its checks after `yield` run only if the story has passed.
    """
    def with_options(*options, **named_options):
        def decorate(story):
            def test(site):
                with contextlib.contextmanager(set_up)(site, *options, **named_options) as arguments:
                    story(*arguments)
            test.place_as = story  # pytest orders and locates a test by this function
            return test
        return decorate
    return with_options


def run_story(programs, title, story):
    """Run story(site) without pytest, as the stress tests and the benchmarks do. Returns False after a failure."""
    site = new_site(programs)
    try:
        story(site)
        print("ok", title, flush=True)
    except LeftOut as reason:
        print("left out (%s): %s" % (reason, title), flush=True)
    except Exception:
        print("FAILED %s\n%s%s" % (title, traceback.format_exc(), site.post_mortem()), flush=True)
        return False
    finally:
        site.close()
    shutil.rmtree(site.directory, ignore_errors=True)
    return True
