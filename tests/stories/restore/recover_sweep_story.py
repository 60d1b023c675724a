"""`knarr recover --location` can be interrupted at any step, and the same command finishes the work.

The command sets the machine up, and its child copies the files. Each counts its own steps. KNARR_FAULT freezes a process at
the chosen step, and the story then kills both, as a lost SSH session or a reboot would.
"""

import contextlib
import itertools
import os
import shutil
import signal
import subprocess

import pytest

from support import SAMPLE_STEP, SEED, content_of, has, replace, tree, until
from support.buckets import bucket, objects, store
from support.new_machine import burn, configure, copy_key, recover
from support.processes import children, has_ended, send, state_of
from support.promotion import fill, serves_files
from support.versions import moment


class Fire:
    """A machine that has burnt, with the backup `a`. Each step begins with the state just after the fire."""

    def __init__(self, site, *words, encrypts=False, primary_dir=None, service=None, goes_back=False):
        self.site, self.service, self.goes_back = site, service, goes_back
        if service:
            site.primary = {"backend": "s3", "s3": store(service)["s3"]}
        os.mkdir(site.path("disk"))
        configure(site, encrypts=encrypts, knarr={"primary_dir": primary_dir} if primary_dir else {})
        site.start()
        fill(site)
        site.in_sync()
        self.words = ["--key", copy_key(site), *words]
        if goes_back:
            self.words += ["--at", moment(site)]
            site.write("a", "ruined", "--wait")
        burn(site)
        subprocess.run(["cp", "-a", site.path("a"), site.path("saved")], check=True)

    def reset(self):
        site = self.site
        for name in "a", "machine", "disk", ".openviking":
            shutil.rmtree(site.path(name), ignore_errors=True)
        os.mkdir(site.path("disk"))
        subprocess.run(["cp", "-a", site.path("saved"), site.path("a")], check=True)
        for key in sorted(objects(self.service, "openviking/"), reverse=True) if self.service else ():
            self.service.ask("DELETE", "/%s/openviking/%s" % (self.service.bucket, key))

    def interrupt(self, who, rule):
        """Kill the command and its child once `who` has frozen. Return False if it has no such step."""
        command = self.site.start_client("recover", "--location", self.site.path("a"), *self.words, KNARR_FAULT=rule + " do=freeze")

        def frozen():
            return [pid for pid in [command.pid, *children(command.pid)] if state_of(pid) == "T"]

        while until(lambda: frozen() or command.poll() is not None, "a process freezes") and command.poll() is None:
            pids = frozen()
            if pids and (pids == [command.pid]) == (who == "command"):
                everybody = [command.pid, *children(command.pid)]
                send(signal.SIGKILL, everybody)
                until(lambda: all(map(has_ended, everybody)), "the killed processes release their locks")
                return True
            send(signal.SIGCONT, pids)
        assert command.returncode == 0, command.communicate()
        return False

    def finish(self):
        """Repeat the command. If the files were already complete, --at takes them for a primary in use, and asks."""
        site = self.site
        is_complete = self.goes_back and any(
            os.path.exists(site.path(state, "catalog.db")) and not os.path.exists(site.path(state, "recovering"))
            for state in ("machine/data/.knarr", "disk/new/.knarr"))
        if is_complete:
            has(recover(site, *self.words, code=1), "add --overwrite")
        said = recover(site, *self.words, *["--overwrite"] * is_complete)
        assert "aside" not in said and "unknown" not in said, said
        site.start()
        serves_files(site)
        site.write("afterwards", "x", "--wait")
        site.knarr("verify", "--content")
        assert site.stop() == 0

    def try_step(self, who, rule):
        self.reset()
        try:
            has_struck = self.interrupt(who, rule)
            if has_struck:
                self.finish()
        except AssertionError as failure:
            raise AssertionError("the %s, %s: %s" % (who, rule, failure)) from failure
        return has_struck


FIRES = {
    "plain": lambda site, _: Fire(site),
    "encrypted": lambda site, _: Fire(site, encrypts=True),
    "dir": lambda site, _: Fire(site, "--dir", site.path("disk/new"), encrypts=True),
    "primary_dir": lambda site, _: Fire(site, primary_dir=site.path("disk/primary")),
    "consistent": lambda site, _: Fire(site, "--consistent"),
    "at": lambda site, _: Fire(site, "--dir", site.path("disk/new"), encrypts=True, goes_back=True),
    "trusted_kit": lambda site, _: Fire(site, "--trust-kit", goes_back=True),
    "bucket": lambda site, stack: Fire(site, encrypts=True, service=stack.enter_context(bucket(site))),
}
AT_FENCE = "call=rename path=.knarr-place when=1"
AMID_FILES = "call=rename,link path=large when=1"


@pytest.mark.parametrize("kind", FIRES)
def test_a_recovery_on_a_new_machine_survives_a_kill_at_every_step(site, kind):
    with contextlib.ExitStack() as stack:
        fire = FIRES[kind](site, stack)
        for who in "command", "child":
            steps = itertools.count(1 + SEED % SAMPLE_STEP, SAMPLE_STEP)
            struck = list(itertools.takewhile(lambda step: fire.try_step(who, "when=%d" % step), steps))
            print("%4d steps of the %s" % (len(struck), who), flush=True)
            assert struck


@pytest.mark.parametrize("kind", ["primary_dir", "at"])
def test_it_survives_a_sample_of_the_kills(site, kind):
    fire = FIRES[kind](site, None)
    assert fire.try_step("command", "call=rename path=ov.conf when=2")
    assert fire.try_step("child", AMID_FILES)
    assert fire.try_step("child", "call=point:recovery_committed")


@pytest.mark.parametrize("has_key", [True, False], ids=["with the kit", "without it"])
def test_other_files_at_the_path_of_an_interrupted_attempt_are_still_refused(site, has_key):
    """The operator has interrupted the command to mount a disk, but has taken the wrong one."""
    fire = FIRES["primary_dir"](site, None)
    fire.reset()
    assert fire.interrupt("child", AMID_FILES)
    os.rename(site.path("disk/primary"), site.path("disk/hidden"))
    os.mkdir(site.path("disk/primary"))
    replace(site.path("disk/primary/thesis"), "mine")
    if not has_key:
        shutil.rmtree(site.path("machine/keys"))
    has(recover(site, *fire.words if has_key else (), code=1), "has other files")
    assert os.listdir(site.path("disk/primary")) == ["thesis"]


def test_no_empty_server_starts_before_the_first_file(site):
    """The machine has rebooted, and nobody has mounted the backup's disk yet."""
    fire = FIRES["encrypted"](site, None)
    assert fire.interrupt("child", AT_FENCE)
    os.rename(site.path("a"), site.path("away"))
    done = site.run(name="knarrd", timeout=20)
    has(done.stderr.decode(), "repeat that command")
    os.rename(site.path("away"), site.path("a"))
    fire.finish()


def make_stranger(site):
    """Leave the workspace and the backup of another server in `stranger`."""
    os.mkdir(site.path("stranger"))
    configure(site)
    site.start()
    site.write("a", "theirs", "--wait")
    site.stop()
    for name in "machine/data", "a":
        os.rename(site.path(name), site.path("stranger", os.path.basename(name)))
    shutil.rmtree(site.path("machine"))


def test_an_attempt_with_the_wrong_disk_is_not_continued(site):
    make_stranger(site)
    fire = Fire(site, "--dir", site.path("disk/new"))
    assert fire.interrupt("child", AMID_FILES)
    shutil.rmtree(site.path("a"))
    os.rename(site.path("stranger/a"), site.path("a"))
    has(recover(site, "--dir", site.path("disk/new"), code=1), "has other settings")
    os.remove(site.conf)
    has(recover(site, "--dir", site.path("disk/new"), code=1), "has other files")
    recover(site, "--dir", site.path("disk/other"))
    site.start()
    assert site.knarr("ls", "viking://resources").split() == ["a"]


@pytest.mark.parametrize("how", ["with its primary", "without it", "by --dir"])
def test_another_servers_workspace_stays_untouched(site, how):
    make_stranger(site)
    if how != "with its primary":
        shutil.rmtree(site.path("stranger/data/viking"))
    fire = Fire(site, *["--dir", site.path("machine/data")] * (how == "by --dir"))
    os.mkdir(site.path("machine"))
    if how != "by --dir":
        assert fire.interrupt("child", AMID_FILES)
        shutil.rmtree(site.path("machine/data"))
    os.rename(site.path("stranger/data"), site.path("machine/data"))
    before = content_of(site.path("machine/data/.knarr/catalog.db")), tree(site.path("machine/data"))
    for _ in range(2):
        has(recover(site, *fire.words, code=1), "Name a new or empty directory with --dir")
    assert (content_of(site.path("machine/data/.knarr/catalog.db")), tree(site.path("machine/data"))) == before
    fire.words = [*fire.words[:2], "--dir", site.path("disk/new")]
    fire.finish()


def test_at_drops_the_settings_that_an_attempt_took_from_the_kit(site):
    """The operator learns of the intruder while the files are on their way."""
    fire = Fire(site, encrypts=True, goes_back=True)
    fire.words, with_time = fire.words[:2], fire.words
    assert fire.interrupt("child", AMID_FILES)
    has(recover(site, *with_time), "An intruder may have written the settings", "the earlier attempt has copied")
    assert b"my own comment" not in content_of(site.conf)
    site.start()
    serves_files(site)


@pytest.mark.parametrize("how", ["killed", "refused"])
def test_a_repetition_does_not_fence_its_own_server(site, how):
    fire = FIRES["encrypted"](site, None)
    recover(site, *fire.words)
    if how == "killed":
        recover(site, *fire.words, code=137, env={**site.environment(), "KNARR_FAULT": "call=create path=recovery.log do=kill"})
    else:
        has(recover(site, *fire.words, "--at", "2001-01-01", "--overwrite", code=1), "nothing can be recovered")
    site.start()
    site.write("afterwards", "x", "--wait")


def test_a_partly_recovered_primary_does_not_pass_for_a_survivor(site):
    fire = FIRES["primary_dir"](site, None)
    fire.reset()
    assert fire.interrupt("child", AMID_FILES)
    shutil.rmtree(site.path("machine"))
    has(recover(site, source="disk/primary", code=1), "Name a backup instead")
    assert not os.path.exists(site.conf)
    has(recover(site, "--to", "out", source="disk/primary", code=1), "was interrupted")
