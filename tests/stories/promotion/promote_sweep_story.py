"""A fault at any step of a promotion loses nothing, and the same command finishes the work.

A sweep repeats one promotion with a fault at its first step, at its second, and so on. KNARR_FAULT freezes the process that
takes the step, so the test can also kill the others at exactly that moment. Encryption alternates from step to step, and
KNARR_SEED decides which steps get it.
"""

import concurrent.futures
import contextlib
import dataclasses
import functools
import os
import shutil
import signal
import subprocess
import tempfile

import knarr
from support import SEED, TIMEOUT_SECONDS, Site, content_of, encryption, has, until
from support.processes import children, has_ended, send, state_of
from support.promotion import backups, is_healthy, two_backups

JOBS = 8  # many runs only wait for one of the promotion's timeouts
LARGE_BYTES = 100_000  # too large for the journal and the intake log


class Run:
    """One promotion with one fault."""

    def __init__(self, site, is_encrypted):
        self.site = site
        self.files = {}  # what the clients were promised
        self.words = ["promote", "new", "--yes"]
        self.backups = ["usb", "former-primary"]  # afterwards
        self.primary = site.path("new")
        self.is_lost = False
        self.command = self.faulty_server = None
        encryption.configure(site, *two_backups(site), on=is_encrypted)

    # ---- clients ---------------------------------------------------------------------------

    def client(self):
        return knarr.Client(self.site.endpoint(), timeout=TIMEOUT_SECONDS)

    def write(self, sizes, **options):
        with self.client() as client:
            for name, size in sizes.items():
                self.files[name] = os.urandom(size)
                with client.open(name, "wb", **options) as file:
                    file.write(self.files[name])

    def fill(self):
        self.write({"kept": 10, "dir/changed": 10, "dir/large": LARGE_BYTES, "gone": 10, "log": LARGE_BYTES})
        self.site.in_sync()

    def change(self):
        self.write({"dir/changed": 20, "late/large": LARGE_BYTES})
        with self.client() as client:
            client.rm("gone")
            client.mv("log", "log.1")
        del self.files["gone"]
        self.files["log.1"] = self.files["log"]
        self.write({"log": 10})

    def has_every_write(self):
        with self.client() as client:
            names = [entry.uri.removeprefix("viking://resources/") for entry in client.ls(recursive=True) if not entry.is_directory]
            assert sorted(names) == sorted(self.files)
            for name in names:
                with client.open(name) as file:
                    assert file.read() == self.files[name], name

    # ---- processes -------------------------------------------------------------------------

    def start_server(self, rule):
        self.site.server_environment["KNARR_FAULT"] = rule
        server = self.site.start()
        self.site.server_environment.clear()
        self.faulty_server = rule and server.pid

    def start_command(self, rules):
        site = self.site
        self.command = subprocess.Popen([os.path.join(site.programs, "knarr"), *self.words], stdin=subprocess.DEVNULL,
                                        stdout=site.log, stderr=site.log, env={**site.environment(), "KNARR_FAULT": rules})
        site.clients.append(self.command)

    def pids(self, roles="server command child"):
        known = {"server": [server.pid for server in self.site.servers if server.poll() is None],
                 "command": [self.command.pid] if self.command and self.command.poll() is None else []}
        known["child"] = [child for pid in known["command"] for child in children(pid)]
        return [pid for role in roles.split() for pid in known[role]]

    def await_freeze(self):
        """Return False if the command ends first."""
        until(lambda: self.command.poll() is not None or "T" in map(state_of, self.pids()), "a process freezes")
        return self.command.poll() is None

    def strike(self, sweep):
        """Send the sweep's signal at the first freeze, and let the command end. Return False if no fault has struck."""
        has_frozen = self.await_freeze()
        if has_frozen:
            everybody, victims = self.pids(), self.pids(sweep.victims)
            orphans = self.pids("child") if "command" in sweep.victims else []
            send(sweep.signal, victims)
            send(signal.SIGCONT, everybody)
            if sweep.signal == signal.SIGKILL:
                until(lambda: all(map(has_ended, victims + orphans)), "the killed processes release their locks")
        while self.await_freeze():  # the command counts its steps apart from its child
            send(signal.SIGCONT, self.pids())
        return has_frozen or "fault: E" in self.site.logged()

    def serves(self):
        """Start a server, unless one has survived. It may only refuse if it names the command."""
        def has_answered_or_ended():
            with contextlib.suppress(OSError), knarr.Client(site.endpoint(), timeout=0.2) as client:
                return client.ls()
            return site.servers[-1].poll() is not None

        site = self.site
        if site.servers:
            until(has_answered_or_ended, "the server answers or ends")
        if self.pids("server"):
            return True
        known = len(site.logged())
        if b"ready" in site.spawn().stdout.readline():
            return True
        site.stop()
        has(site.logged()[known:], "knarr promote" if os.path.exists(site.path("data/.knarr/recovering")) or not self.is_lost else "knarr recover")
        return False

    def finish(self):
        """Do what an operator would do after the fault."""
        site = self.site
        if self.serves():
            self.has_every_write()
            self.write({"between": LARGE_BYTES})
        if self.command.returncode != 0 and "The primary is now at " + self.primary not in site.logged():
            if self.faulty_server in self.pids("server"):  # its rule would strike again
                assert site.stop() == 0
                site.start()
            has(site.knarr(*self.words), "The primary is now at " + self.primary)
        assert self.serves()
        assert backups(site) == self.backups
        has(content_of(os.path.join(self.primary, ".knarr-place")).decode(), "role primary")
        self.has_every_write()
        site.in_sync()
        self.write({"afterwards": 10}, wait=True)
        is_healthy(site)


# ---- the promotions: each one starts the command, with rules for the server and for the command --


def start_and_freeze(run, rule):
    """The verification lets the backup catch up, so the last changes must follow it."""
    run.start_command("call=point:promotion_verified do=freeze;" + (rule and "after=point:promotion_verified " + rule))
    assert run.await_freeze()


def planned(run, server_rule, command_rule):
    """When the server stops, the backup lacks changes of every kind."""
    run.start_server(server_rule)
    run.fill()
    start_and_freeze(run, command_rule)
    run.site.knarr("backup", "limit", "new", "500K")
    run.change()
    run.command.send_signal(signal.SIGCONT)


def way_back(run, server_rule, command_rule):
    """The backup has changes in its intake log. The old primary takes its name, so a repetition must not swap the roles again."""
    site = run.site
    site.start()
    run.fill()
    site.knarr(*run.words)
    assert site.stop() == 0
    run.words[1], run.primary = "former-primary", site.path("data/viking")
    run.start_server(server_rule)
    start_and_freeze(run, command_rule)
    run.write({"logged": 10, "dir/changed": 20}, acks=2)
    assert os.path.exists(os.path.join(run.primary, ".knarr-intake"))
    run.command.send_signal(signal.SIGCONT)


def abandoned(run, _, command_rule):
    """The server dies once the record exists, so the command's child takes the last steps."""
    planned(run, "call=point:promotion_recorded do=kill", command_rule)


def lose(run, directory, rule):
    """The backup lags, and both backups have changes in their intake logs."""
    site = run.site
    site.start()
    run.fill()
    run.write({"logged": 10, "dir/logged": 10}, acks=2)
    site.knarr("backup", "pause", "new")
    run.change()
    until(lambda: site.status("usb")["pending"] == 0, "usb has all changes")
    run.write({"only-on-usb": 10}, acks=1)
    site.stop(signal.SIGKILL)
    shutil.rmtree(site.path(directory))
    run.backups, run.is_lost = ["usb"], True
    run.start_command(rule)


def lost_workspace(run, _, command_rule):
    lose(run, "data", command_rule)


def lost_files(run, _, command_rule):
    lose(run, "data/viking", command_rule)


def lost_catalog(run, _, command_rule):
    lose(run, "data/.knarr", command_rule)


# ---- the sweeps ------------------------------------------------------------------------------


@dataclasses.dataclass
class Sweep:
    promotion: object
    steps: tuple  # who takes them, and the words of a rule that select them
    victims: str = ""
    signal: int = signal.SIGKILL
    error: str = ""  # instead of a signal. With "+", all later steps fail, too

    def rules(self, step):
        who, words = self.steps
        rule = "%s when=%d%s do=%s" % (words, step, "+" * self.error.endswith("+"), self.error.rstrip("+") or "freeze")
        return (rule, "") if who == "server" else ("", rule)

    def __str__(self):
        fault = self.error or "%s to the %s" % (self.signal.name, " and the ".join(self.victims.split()))
        return "%s, steps of the %s: %s" % (self.promotion.__name__, " ".join(self.steps).strip(), fault)


SERVER = "server", "after=point:promotion_begun"
SERVER_POINTS = "server", "call=" + ",".join("point:promotion_" + name for name in
                                             ("begun", "caught_up", "recorded", "fenced", "committed", "marked"))
COMMAND = "command", ""  # with its children
COMMAND_AT_END = "command", "after=point:promotion_recovered"
ALL = "server command child"

PLANNED = [
    Sweep(planned, SERVER, "server"),
    Sweep(planned, SERVER, ALL),
    Sweep(planned, SERVER_POINTS, "command"),
    Sweep(planned, SERVER_POINTS, "server", signal.SIGTERM),
    Sweep(planned, COMMAND, "command"),
    Sweep(planned, COMMAND, "server"),
    Sweep(planned, COMMAND, ALL),
    Sweep(planned, COMMAND, "server", signal.SIGTERM),
    Sweep(way_back, SERVER, ALL),
    Sweep(way_back, COMMAND, "command"),
    Sweep(abandoned, COMMAND, "child"),
    Sweep(abandoned, COMMAND, ALL),
]
AFTER_LOSS = [
    Sweep(lost_workspace, COMMAND, ALL),
    Sweep(lost_files, COMMAND, "child"),
    Sweep(lost_catalog, COMMAND, "command"),
    Sweep(lost_workspace, COMMAND_AT_END, "command"),
]
ERRORS = [
    Sweep(planned, SERVER, error="EIO"),
    Sweep(way_back, SERVER, error="ENOSPC+"),
    Sweep(planned, COMMAND, error="EIO"),
    Sweep(abandoned, COMMAND, error="ENOSPC+"),
    Sweep(lost_workspace, COMMAND, error="EIO"),
    Sweep(lost_files, COMMAND, error="ENOSPC+"),
    Sweep(lost_workspace, COMMAND_AT_END, error="EIO"),
]


def try_step(outer, sweep, step):
    """Return False if the promotion has fewer steps."""
    is_encrypted = (step + SEED) % 2 == 0
    with tempfile.TemporaryDirectory(dir=outer.directory, ignore_cleanup_errors=True) as directory, \
            contextlib.closing(Site(outer.programs, directory)) as site:
        run = Run(site, is_encrypted)
        try:
            sweep.promotion(run, *sweep.rules(step))
            has_struck = run.strike(sweep)
            if sweep.error.endswith("+") and site.servers:
                site.stop()  # the disk has space again
            run.finish()
        except Exception as failure:
            send(signal.SIGKILL, run.pids())
            raise AssertionError("%s, step %d%s: %r\n%s" % (sweep, step, ", encrypted" * is_encrypted, failure, site.log_tail()))
    return has_struck


def every_step(site, sweeps):
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        for sweep in sweeps:
            struck = []
            while all(struck):
                struck += pool.map(functools.partial(try_step, site, sweep), range(len(struck) + 1, len(struck) + 1 + JOBS))
            print("%4d steps, %s" % (sum(struck), sweep), flush=True)
            assert any(struck)


def test_a_planned_promotion_survives_a_kill_at_every_step(site):
    every_step(site, PLANNED)


def test_a_promotion_after_a_loss_survives_a_kill_at_every_step(site):
    every_step(site, AFTER_LOSS)


def test_both_kinds_survive_an_error_at_every_step(site):
    every_step(site, ERRORS)


def test_both_kinds_survive_a_sample_of_the_faults(site):
    """The steps around ov.conf are the hardest, because two processes must agree there."""
    cases = [(Sweep(planned, SERVER_POINTS, ALL), 4), (Sweep(planned, COMMAND, "server", signal.SIGTERM), 5),
             (Sweep(way_back, SERVER_POINTS, "command"), 6), (Sweep(abandoned, COMMAND, "child"), 20),
             (Sweep(lost_workspace, COMMAND, ALL), 60), (Sweep(lost_files, COMMAND_AT_END, "command"), 8)]
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        assert all(pool.map(lambda case: try_step(site, *case), cases))


def test_every_client_goes_on_and_nothing_changes_if_the_backup_cannot_catch_up(site):
    run = Run(site, is_encrypted=False)
    site.start()
    run.fill()
    before = content_of(site.conf)
    start_and_freeze(run, "")
    site.knarr("backup", "limit", "new", "1K")
    run.write({"slow": 10 * LARGE_BYTES})
    run.command.send_signal(signal.SIGCONT)
    while run.command.poll() is None:  # one of these writes waits through the pause
        run.write({"meanwhile": 10})
    has(site.logged(), "could not catch up within 10 s")
    assert (run.command.returncode, content_of(site.conf), backups(site)) == (1, before, ["usb", "new"])
    site.knarr("backup", "limit", "new", "off")
    run.finish()
