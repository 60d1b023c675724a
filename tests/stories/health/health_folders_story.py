#!/usr/bin/python3
"""The verdict about watched folders, and about OpenViking's snapshots: each problem, and its remedy."""

import os
import shutil
import signal
import subprocess

import paths  # noqa: F401
import move_story
from folders_story import MANY, URI, folder, make, mirrored
from health_story import begin
from health_support import ends_ok, expect, follow, restart
from notify_story import children
from support import LeftOut, has, main

SNAPSHOTS = "s3://openviking-state"
WATCHES = "/proc/sys/user/max_inotify_watches"  # of the user namespace


def troubles(place):
    make(place, MANY)
    begin(place, knarr=folder(place))
    ends_ok(place)
    make(place, {".sync_log.json": b"a reserved name"})
    has(expect(place, "folder_failing", URI, ".sync_log.json"), "fix the cause")
    os.remove(place.path("source/.sync_log.json"))
    ends_ok(place)
    os.rename(place.path("source"), place.path("unmounted"))
    has(expect(place, "folder_unreadable", URI), "mount the folder's disk")
    os.rename(place.path("unmounted"), place.path("source"))
    ends_ok(place)
    for name in "d0", "d1", "d2":
        shutil.rmtree(place.path("source", name))
    follow(place, expect(place, "folder_lost_files", URI), "knarr sync confirm " + URI)
    ends_ok(place)


def silent_watchers(place):
    make(place, MANY)
    begin(place, knarr=folder(place))
    users = place.begin("import", "source", URI + "-2", "--watch")
    next(line for line in users.stderr if b"watching" in line)
    ends_ok(place)
    users.kill()
    os.kill(int(children(place.servers[-1])[0]), signal.SIGSTOP)
    follow(place, expect(place, "watcher_missing", URI + "-2"), "knarr sync confirm %s-2" % URI)
    restart(place, expect(place, "watcher_failed", URI))
    ends_ok(place)


def comparing(place):
    """strace slows the watcher's listings down, and lets go of the watcher at its own end."""
    make(place, {"d%d/f" % number: b"x" for number in range(300)})
    begin(place)
    watcher = subprocess.Popen(["strace", "-D", "-I1", "-fo/dev/null", "-etrace=getdents64", "-einject=getdents64:delay_enter=200000",
                                "knarr", "import", "source", URI, "--watch"],
                               cwd=place.directory, env=place.environment(), stdout=place.log, stderr=place.log)
    place.clients.append(watcher)
    has(expect(place, "folder_comparing", URI), "wait")
    with open("/proc/%d/status" % watcher.pid) as status:
        tracer = next(int(line.split()[1]) for line in status if line.startswith("TracerPid"))
    assert tracer > 0
    os.kill(tracer, signal.SIGKILL)
    ends_ok(place)
    mirrored(place)


def few_watches(place):
    place.before = ["unshare", "-Ur", "sh", "-c", 'echo 2 >%s && exec "$@"' % WATCHES, "sh"]
    if subprocess.run([*place.before, "true"], capture_output=True).returncode != 0:
        raise LeftOut("needs a user namespace")
    make(place, MANY)
    begin(place, knarr=folder(place))
    has(expect(place, "folder_polled", URI), "max_user_watches")
    subprocess.run(["nsenter", "-U", "--preserve-credentials", "-t", str(place.servers[-1].pid), "sh", "-c", "echo 1000 >" + WATCHES], check=True)
    ends_ok(place)


def snapshots(place):
    with move_story.installed(place) as it:
        it.init()
        it.lose_disk()
        it.knarr("restore")
        move_story.put(it.data + move_story.INDEX, b"of an OpenViking that started too early", 0o644)
        place.conf = it.own
        server = place.start()
        has(expect(place, "snapshots_failing", SNAPSHOTS, "knarr init --openviking"), "remove the cause")
        it.init()
        ends_ok(place)
        os.kill(int(subprocess.check_output(["pgrep", "-oxP", str(server.pid), "knarrd"])), signal.SIGKILL)
        restart(place, expect(place, "snapshots_stopped", SNAPSHOTS))
        ends_ok(place)


main([
    ("a refused name, a missing folder and lost files are problems", troubles),
    ("a watcher that hangs or was killed is a problem", silent_watchers),
    ("a folder is not well before its first comparison", comparing),
    ("a lack of watches is a problem until the limit is higher", few_watches),
    ("failed or stopped snapshots of OpenViking are a problem", snapshots),
])
