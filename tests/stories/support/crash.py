"""crash - a server and its clients, for tests that kill the server.

    Lane   one workspace with its backups, a history, and the rounds on it:

           start ──ready──▶ snapshot ──▶ workload ──▶ death ──▶ snapshot of backups
             ▲                                                       │
             └───────────────────────────────────────────────────────┘
           finish: start, wait until the backups have all, check the history

A lane ends every server that it starts.  Times are CLOCK_MONOTONIC, as in the history.
"""

import contextlib
import datetime
import glob
import itertools
import json
import os
import pathlib
import select
import shutil
import signal
import subprocess
import time

from support import manifest, rows, tree

# Only a hang takes this long, even on a busy machine.
TIMEOUT_SECONDS = int(os.environ.get("KNARR_STORY_TIMEOUT", 240))
LAST_LINES = 20
ROWS_SECONDS = 20  # for the rows of changes that have failed


class Broken(Exception):
    """A promise is broken. The message has the details."""


STORE = "store"  # the backup that is in an object store, if there is one
PART_MIB, LARGEST_MIB = 5, 12  # so that some uploads have several parts
READ_AND_WRITE = [{"operation": "read", "priority": 1}, {"operation": "write", "priority": 1}]


def configuration(directory, backups, acks, ack_timeout_ms=5000, reads=0,
                  redirect_mib=None, key_file=None, store=None, keep_days=0, **knarr):
    backup_conf = {
        "sync_type": "sync" if acks else "async",
        "retry_interval_ms": 50,
        "retry_backoff_base_ms": 10,
        "items": [
            {"name": name, "keep_days": 0, **({"backend": "s3", "s3": store} if name == STORE else
                              {"backend": "local", "local": {"local_dir": place}}),
             **({"operations": READ_AND_WRITE} if reads else {})}
            for name, place in backups
        ],
    }
    if keep_days:  # the other backups keep no versions
        backup_conf["items"][0]["keep_days"] = keep_days
    if acks:
        backup_conf["write_ack_count"] = acks
        backup_conf["write_ack_timeout_ms"] = ack_timeout_ms
    redirects = [] if redirect_mib is None else [
        {"type": "FileOverSizePolicy", "max_size_mb": redirect_mib,
         "target": [name for name, _ in backups]}]
    return {
        "encryption": {"enabled": key_file is not None, "local": {"key_file": key_file or os.path.join(directory, "unused.key")}},
        "storage": {
            "workspace": os.path.join(directory, "data"),
            "agfs": {
                "backend": "local",
                "backups": backup_conf,
                "redirects": redirects,
                "knarr": {
                    "endpoint": "ipc://" + os.path.join(directory, "socket"),
                    "http": False,
                    "journal_segment_bytes": 1 << 20,
                    "breaker_max_ms": 50,
                    "quarantine_ms": 100,
                    **knarr,
                },
            },
        }
    }


def show_redirected(place):
    """Give redirected content the path and the mode of its row. A bucket has the content only under its id.

    Until the content of a row has arrived, the path shows the newest earlier version, unless that version was removed.
    """
    def contents(row):
        return glob.glob("%s/.knarr-kept/%016x-*" % (place, row.get("content_id", 0)))

    for path, row in manifest.rows_of(place).items():
        if row["kind"] == manifest.FILE and row["state"] != manifest.APPLIED and not contents(row):
            versions = itertools.takewhile(lambda old: old["kind"] == manifest.FILE, manifest.history_of(place, path))
            row = next(filter(contents, versions), row)
        file = place + os.fsdecode(path)
        for content in contents(row)[:1]:
            with contextlib.suppress(FileExistsError, NotADirectoryError):  # an older version has not gone yet
                os.makedirs(os.path.dirname(file), exist_ok=True)
                with open(file, "xb") as copy:
                    copy.write(pathlib.Path(content).read_bytes())
                os.chmod(file, row["mode"])


class Lane:
    def __init__(self, programs, directory, acks=0, backups=2, records=None, copies=None,
                 reads=0, service=None, **settings):
        self.reads = reads  # per cent of the steps; if not 0, backups serve reads
        self.name = os.path.basename(directory)
        self.programs = programs
        self.directory = directory  # has the workspace
        self.copies = copies or directory  # where the backups are
        self.records = records or directory  # has the test's own files, which must survive a power cut
        os.makedirs(self.directory, exist_ok=True)
        os.makedirs(self.records, exist_ok=True)
        self.history = os.path.join(self.records, "history")
        self.counters = os.path.join(self.records, "counters")
        self.backups = [
            ("backup%d" % i, os.path.join(self.copies, "backup%d" % i))
            for i in range(1, backups + 1)
        ]
        self.service = service  # of tests/services, or None
        if service:  # the bucket is downloaded to this directory, and checked like a local backup
            self.backups.append((STORE, os.path.join(self.copies, STORE)))
            settings["store"] = {
                "bucket": service.bucket, "region": "us-east-1", "endpoint": service.url, "prefix": self.name,
                "access_key": service.key, "secret_key": service.secret, "part_bytes": PART_MIB << 20}
        # The clients' view. With redirects, the primary lacks some of these files.
        self.is_redirected = settings.get("redirect_mib") is not None
        self.primary = os.path.join(self.records, "seen") if self.is_redirected else \
            os.path.join(directory, "data", "viking")
        self.endpoint = "ipc://" + os.path.join(directory, "socket")
        self.environment = dict(os.environ)
        if settings.pop("encrypts", False):
            settings["key_file"] = self.environment["KNARR_SNAPSHOT_KEY"] = \
                os.path.join(self.records, "master.key")
        self.conf = os.path.join(self.records, "ov.conf")
        with open(self.conf, "w") as file:
            json.dump(configuration(directory, self.backups, acks, reads=reads, **settings), file, indent=1)
        self.log = open(os.path.join(self.records, "server.log"), "ab")
        self.log_start = 0  # the log's size at the last start
        self.server = None
        self.workload = None
        self.runs = 0
        self.seed = None  # of the last workload
        self.snapshots = 0
        self.deaths = 0
        self.keeps_versions = bool(settings.get("keep_days"))
        self.marks = {}  # the clients' files, by time

    def program(self, name):
        return os.path.join(self.programs, name)

    def record(self, line):
        with open(self.history, "a") as file:
            file.write(line + "\n")

    # ---- the server ----------------------------------------------------------------

    def start(self, fault=None, kill_after=None, under=()):
        """Start the server, and return true when it is ready. Return false if the server ends first, or keeps waiting
        for a failing primary. `kill_after` is in seconds. `under` is a wrapper command, which must exec the server."""
        environment = dict(os.environ)
        environment.pop("KNARR_FAULT", None)
        if fault:
            if "ENOSPC" in fault or "EDQUOT" in fault:
                self.environment["KNARR_SNAPSHOT_FULL"] = "1"
            environment["KNARR_FAULT"] = fault
            environment["KNARR_FAULT_COUNT"] = os.path.join(self.records, "counts")
        self.log.write(b"---- start %s\n" % (fault or "").encode())
        self.log.flush()
        self.log_start = os.fstat(self.log.fileno()).st_size
        self.record("m %d start" % time.monotonic_ns())
        self.server = subprocess.Popen(
            [*under, self.program("knarrd"), "--config", self.conf],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=self.log,
            env=environment,
        )
        if kill_after is None:
            return self._is_ready()
        time.sleep(kill_after)
        self.server.kill()
        return self._is_ready()

    def _is_ready(self):
        end = time.monotonic() + TIMEOUT_SECONDS
        output = b""
        while b"ready" not in output:
            if not select.select([self.server.stdout], [], [], 1)[0]:
                if self.awaits_primary():
                    return False
                if time.monotonic() < end:
                    continue
                raise Broken("the server was not ready within %d s: %s"
                             % (TIMEOUT_SECONDS, self.log_tail()))
            more = os.read(self.server.stdout.fileno(), 4096)
            if not more:
                return False
            output += more
        return True

    def is_running(self):
        return self.server is not None and self.server.poll() is None

    def fired(self):
        """Return the faults that fired since the last start, as lines "fault: KIND at CALL N"."""
        with open(self.log.name, "rb") as file:
            file.seek(self.log_start)
            return [line.decode() for line in file.read().splitlines() if line.startswith(b"fault: ")]

    def awaits_primary(self):
        """Return true if the primary has failed at least twice, and the server will retry."""
        return self.times_logged("primary_away") > 1

    def times_logged(self, event):
        """Count the event in the log since the last start."""
        with open(self.log.name, "rb") as file:
            file.seek(self.log_start)
            return file.read().count(b" %s " % event.encode())

    def wait_for_death(self, seconds):
        try:
            self.server.wait(seconds)
            return True
        except subprocess.TimeoutExpired:
            return False

    def kill(self, how=signal.SIGKILL, mark="kill"):
        """End the server if it still runs, record the end in the history, and return the exit status."""
        if self.server is None:
            return None
        if self.is_running():
            self.server.send_signal(how)
        try:
            status = self.server.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self.server.kill()
            self.server.wait()
            raise Broken("the server did not end within %d s of signal %d: %s"
                         % (TIMEOUT_SECONDS, how, self.log_tail()))
        finally:
            self.server.stdout.close()
            self.record("m %d %s" % (time.monotonic_ns(), mark))
            self.end_workload()
            self.server = None
        self.deaths += 1
        return status

    # ---- its clients -----------------------------------------------------------------

    def begin_workload(self, seed, threads=4, count=1 << 20, large=2, acks=None, more=()):
        self.runs += 1
        self.seed = seed
        command = [
            self.program("workload"), "--endpoint", self.endpoint, "--history", self.history,
            "--seed", str(seed), "--run", str(self.runs), "--threads", str(threads),
            "--count", str(count), "--large", str(large), "--reads", str(self.reads),
            "--largest", str(LARGEST_MIB if self.service else 2), *more,
        ]
        if acks is not None:
            command += ["--acks", str(acks)]
        self.workload_start = os.path.getsize(self.history)
        self.workload = subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=self.log)

    def wait_for_answer(self):
        """Wait for the workload's first answer, so that even a slow machine has a change to lose."""
        end = time.monotonic() + TIMEOUT_SECONDS
        with open(self.history, "rb") as history:
            history.seek(self.workload_start)
            output = b""
            while (b"\ne " not in output and self.is_running() and self.workload.poll() is None
                   and time.monotonic() < end):
                time.sleep(0.005)
                output += history.read()

    def wait_for_workload(self, seconds):
        """Return the workload's exit status, or None after the timeout or the server's end."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            try:
                return self.workload.wait(0.01)
            except subprocess.TimeoutExpired:
                if not self.is_running():
                    return None
        return None

    def end_workload(self):
        if self.workload:
            self.workload.kill()
            self.workload.wait()
            self.workload = None

    # ---- snapshots ---------------------------------------------------------------

    def snapshot(self, places, letter="s"):
        """Take a snapshot of each (name, directory), and record it in the history. A file counts as a finished
        snapshot."""
        self.snapshots += 1
        command = [self.program("history_snapshot")]
        lines = []
        at = time.monotonic_ns()
        for name, place in places:
            file = place if os.path.isfile(place) else "shot-%d-%s" % (self.snapshots, name)
            if file != place:
                command += [place, os.path.join(self.records, file)]
            lines.append("%s %d %s %s" % (letter, at, name, file))
        if subprocess.run(command, stdin=subprocess.DEVNULL, env=self.environment).returncode != 0:
            raise Broken("no snapshot of %s" % places)
        self.record("\n".join(lines))

    def snapshot_primary(self):
        if not self.is_redirected or self._fetch_all():
            self.snapshot([("primary", self.primary)])
            self.check_rows()

    def check_rows(self):
        """Check that the catalog has the size, time and hash of every file, and no other file."""
        key_file = not self.is_redirected and self.environment.get("KNARR_SNAPSHOT_KEY")
        deadline = time.monotonic() + ROWS_SECONDS
        key = key_file and bytes.fromhex(pathlib.Path(key_file).read_text())
        while True:
            try:
                wrong = rows.differences(rows.recorded(self.endpoint, self.is_running), rows.on_disk(self.primary, key))
            except ConnectionError:
                return  # the next start is checked
            if not wrong or self.fired():
                return
            if time.monotonic() > deadline:
                raise Broken("rows differ from the primary: %s" % wrong)
            time.sleep(0.05)

    def _fetch_all(self):
        """Download all files into a tree with the primary's layout. Return false if a fault interrupts the download."""
        shutil.rmtree(self.primary, ignore_errors=True)
        os.makedirs(self.primary)
        if not os.path.isdir(os.path.join(self.directory, "data", "viking", "default", "resources")):
            return True  # a client gets an empty directory, which no place has before the first write
        os.mkdir(os.path.join(self.primary, "default"))
        client = [self.program("knarr"), "--endpoint", self.endpoint]
        list_all = "tree", "--all", "--json", "viking://resources"
        get = "get", "-r", "viking://resources", os.path.join(self.primary, "default", "resources")
        before, got, listing = (subprocess.run([*client, *words], stdin=subprocess.DEVNULL, capture_output=True, text=True)
                                for words in (list_all, get, list_all))
        if got.returncode == 0 and listing.returncode == 0:
            if before.stdout != listing.stdout:  # the server has just found a directory that a failed write had made
                return self._fetch_all()
            for one in json.loads(listing.stdout):  # modes that the umask took away
                os.chmod(os.path.join(self.primary, "default", one["uri"][len("viking://"):]), one["mode"])
            return True
        if not (self.fired() or self.wait_for_death(0.1)):
            raise Broken("a client cannot download the files: %s%s" % (got.stderr, listing.stderr))
        return False

    def fetch_store(self):
        """Download the bucket. The service may still execute requests of the dead server."""
        if not self.service:
            return
        place = os.path.join(self.copies, STORE)
        shutil.rmtree(place, ignore_errors=True)
        os.makedirs(place)
        try:
            self.service.fetch(self.name + "/", place)
        except OSError as error:
            raise Broken("the bucket's objects form no tree: %s" % error)
        if self.is_redirected and glob.glob(place + "/.knarr-manifest/*"):
            show_redirected(place)

    def snapshot_backups(self, after_cut=False):
        self.fetch_store()
        if not after_cut:
            self.snapshot(self.backups)
            return
        redone = [(name, self._redone(place)) for name, place in self.backups]
        self.snapshot(redone, "p")
        for _, copy in redone:
            shutil.rmtree(copy, ignore_errors=True)

    def _redone(self, place):
        """Return a copy of the place with its intake log replayed. The logged changes are durable, too."""
        copy = place + ".redone"
        shutil.rmtree(copy, ignore_errors=True)  # a power cut can bring back a removed copy
        if os.path.isdir(place):
            shutil.copytree(place, copy, symlinks=True)
            done = subprocess.run([self.program("redo_place"), copy], stdin=subprocess.DEVNULL,
                                  capture_output=True, text=True)
            if done.returncode != 0:
                raise Broken(done.stderr)
        return copy

    # ---- earlier times -----------------------------------------------------------------

    def mark(self):
        """Let the backups catch up, and note the time and the files of the last snapshot."""
        self.wait_until_in_sync()
        files = tree(os.path.join(self.primary, "default", "resources"))
        if files:
            self.marks[datetime.datetime.now(datetime.timezone.utc).strftime("%Y-%m-%dT%H:%M:%S.%fZ")] = files

    def check_marks(self):
        """Check that the backup with keep_days has the files of each mark."""
        target = os.path.join(self.records, "past")
        for at, files in self.marks.items():
            done = subprocess.run([self.program("knarr"), "--endpoint", self.endpoint, "get", "-r", "viking://resources", target,
                                   "--at", at, "--from", self.backups[0][0]],
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True)
            wrong = sorted({path for path, _ in files.items() ^ tree(target).items()})
            if wrong:
                raise Broken("the files of %s differ: %s\n%s" % (at, wrong, done.stderr))
            shutil.rmtree(target)

    # ---- the end -----------------------------------------------------------------------

    def restart_and_sync(self, may_be_torn=False):
        """Start a server without faults, and wait until all backups are in sync."""
        if not self.start():
            raise Broken("the server does not start again: %s" % self.log_tail())
        self.snapshot_primary()
        if may_be_torn:
            self.check_for_torn_files()
        self.wait_until_in_sync()
        if self.is_redirected and not self._fetch_all():
            raise Broken("a client cannot download the files: %s" % self.log_tail())
        self.note_counters()

    def sync_wait(self, seconds):
        return subprocess.run(
            [self.program("knarr"), "--endpoint", self.endpoint, "wait", "--timeout", str(seconds)],
            stdin=subprocess.DEVNULL, capture_output=True, text=True,
        )

    def check_for_torn_files(self):
        """Raise Broken if the primary has a torn file. No backup copies such a file, so a wait for the backups would
        hang."""
        for _ in range(TIMEOUT_SECONDS):
            if self.sync_wait(1).returncode == 0:
                return
            with open(self.log.name, "rb") as log:
                log.seek(self.log_start)
                if b"file_damaged place=primary" in log.read():
                    raise Broken("a file on the primary is torn: %s" % self.log_tail())

    def wait_until_in_sync(self):
        done = self.sync_wait(TIMEOUT_SECONDS)
        if done.returncode != 0:
            raise Broken("the backups do not catch up: %s%s%s"
                         % (done.stdout, done.stderr, self.log_tail()))

    def note_counters(self):
        """What became of all that each backup was promised, for the checker to add up."""
        done = subprocess.run(
            [self.program("knarr"), "--endpoint", self.endpoint, "status", "--json"],
            stdin=subprocess.DEVNULL, capture_output=True, text=True,
        )
        if done.returncode != 0:
            raise Broken("no status: %s" % done.stderr)
        with open(self.counters, "w") as file:
            for one in json.loads(done.stdout)["backups"]:
                print(one["name"], one["promised"], one["applied"], one["superseded"],
                      one["excluded"], one["refused"], one["pending"] - one["refused"], file=file)

    def check(self, at_rest=True, more=()):
        """Run history_check. Return its totals as a dict, and its complaints."""
        command = [self.program("history_check")]
        if os.path.exists(self.counters):
            command += ["--counters", self.counters]
        command.append(self.history)
        if at_rest:
            self.fetch_store()
            command += [self.primary] + [place for _, place in self.backups] + list(more)
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              env=self.environment)
        lines = done.stdout.splitlines()
        if done.returncode not in (0, 1) or not lines:
            raise Broken("the history cannot be checked: %s" % done.stderr)
        words = lines[-1].split()
        return dict(zip(words[::2], map(int, words[1::2]))), lines[:-1]

    def log_tail(self):
        self.log.flush()
        with open(self.log.name, "rb") as file:
            file.seek(self.log_start)
            lines = file.read().splitlines()[-LAST_LINES:]
        return b"\n    ".join([b""] + lines).decode(errors="replace")

    def close(self, remove):
        try:
            self.kill()
        finally:
            self.end_workload()
            self.log.close()
            if remove:
                for place in {self.directory, self.copies, self.records}:
                    shutil.rmtree(place, ignore_errors=True)
