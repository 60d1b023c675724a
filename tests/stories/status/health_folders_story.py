"""The verdict about watched folders, and about OpenViking's snapshots: each problem, and its remedy."""

import os
import shlex
import shutil
import signal
import subprocess

from support import LeftOut, attach, has
from support.folders import MANY, folder, keeping, mirrored, start_watcher
from support.health import begin, ends_ok, expect, follow, restart
from support.processes import children
from support.trees import URI, make, on

WATCHES = "/proc/sys/user/max_inotify_watches"  # of the user namespace


def test_a_refused_name_a_missing_folder_a_new_exclude_and_lost_files_are_problems(site):
    make(site, MANY)
    begin(site, knarr=folder(site))
    has(expect(site, "folder_without_versions", URI), "knarr config set backup.b1.keep_days 30")
    site.knarr("config", "set", "backup.b1.keep_days", "30")
    ends_ok(site)
    make(site, {".sync_log.json": b"a reserved name"})
    has(expect(site, "folder_failing", URI, "folder %s: " % site.path("source"), ".sync_log.json"), "fix the cause")
    os.remove(site.path("source/.sync_log.json"))
    ends_ok(site)
    os.renames(site.path("source"), site.path("disk/unmounted"))
    has(expect(site, "folder_unreadable", URI), "mount the folder's disk")
    os.rename(site.path("disk/unmounted"), site.path("source"))
    ends_ok(site)
    make(site, {"a.tmp": b"t"})
    site.in_sync()
    site.configure([keeping(site)], knarr=folder(site, exclude=["*.tmp"]))
    site.knarr("config", "reload")
    follow(site, expect(site, "folder_excludes_changed", URI, "a.tmp"), "knarr folder accept " + site.path("source"), "--yes")
    ends_ok(site)
    for name in "d0", "d1", "d2":
        shutil.rmtree(site.path("source", name))
    follow(site, expect(site, "folder_lost_files", URI, "d0"), "knarr folder accept " + URI, "--yes")
    ends_ok(site)
    os.rename(site.path("source"), site.path("unmounted"))
    os.mkdir(site.path("source"))
    remedy = expect(site, "folder_differs", URI, "folder %s is new" % site.path("source"), "d3")
    assert URI not in site.knarr("status", "--check", code=1)
    has(remedy, "knarr folder accept " + site.path("source"))
    has(site.refused("folder", "accept", site.path("source")), "knarr restore " + site.path("source"))
    follow(site, remedy, "knarr restore " + site.path("source"))
    ends_ok(site)


def test_a_stored_exclude_that_begins_with_the_folders_path_keeps_its_meaning_and_is_noted(site):
    names = ["my diary/x", "home/x", "dot/x"]
    make(site, {name: b"x" for name in names + ["kept"]})
    begin(site, keeping(site), knarr=folder(site, exclude=["*.tmp", site.path("source/my diary"), "~/source/home/", "./dot", "~/other/x"]))
    for name in names:
        remedy = expect(site, "folder_exclude_is_path", URI, os.path.dirname(name))
        has(site.knarr("status", "--check"), "OK")
        assert os.path.exists(on(site, "b1", name))
        has(site.refused(*shlex.split(remedy)[1:]), "1 file", "--yes")
        site.knarr(*shlex.split(remedy)[1:], "--yes")
        site.in_sync()
        assert not os.path.exists(on(site, "b1", name))
    ends_ok(site)


def test_a_watcher_that_hangs_or_was_killed_is_a_problem(site):
    make(site, MANY)
    make(site, MANY, "other")
    site.configure([keeping(site)], knarr={"folders": [{"path": site.path("other"), "uri": URI + "-2"},
                                                       *folder(site, external=True)["folders"]]})
    site.start()
    users = start_watcher(site)
    ends_ok(site)
    users.kill()
    os.kill(children(site.servers[-1].pid)[0], signal.SIGSTOP)
    has(expect(site, "watcher_missing", URI), "knarr folder watch " + site.path("source"))
    start_watcher(site)
    restart(site, expect(site, "watcher_failed", URI + "-2"))
    ends_ok(site)


def test_a_folder_is_unhealthy_before_its_first_comparison(site):
    """strace slows the watcher's listings down, and lets go of the watcher at its own end."""
    make(site, {"d%d/f" % number: b"x" for number in range(300)})
    site.configure([keeping(site)], knarr=folder(site, external=True))
    site.start()
    watcher = subprocess.Popen(["strace", "-D", "-I1", "-fo/dev/null", "-etrace=getdents64", "-einject=getdents64:delay_enter=200000",
                                "knarr", "folder", "watch", "source"],
                               cwd=site.directory, env=site.environment(), stdout=site.log, stderr=site.log)
    site.clients.append(watcher)
    has(expect(site, "folder_comparing", URI, "the comparison is under way"), "wait")
    with open("/proc/%d/status" % watcher.pid) as status:
        tracer = next(int(line.split()[1]) for line in status if line.startswith("TracerPid"))
    assert tracer > 0
    os.kill(tracer, signal.SIGKILL)
    ends_ok(site)
    mirrored(site)


def test_a_lack_of_watches_is_a_problem_until_the_limit_is_higher(site):
    site.wrapper = ["unshare", "-Ur", "sh", "-c", 'echo 2 >%s && exec "$@"' % WATCHES, "sh"]
    if subprocess.run([*site.wrapper, "true"], capture_output=True).returncode != 0:
        raise LeftOut("needs a user namespace")
    make(site, MANY)
    begin(site, keeping(site), knarr=folder(site))
    has(expect(site, "folder_polled", URI), "max_user_watches")
    subprocess.run(["nsenter", "-U", "--preserve-credentials", "-t", str(site.servers[-1].pid), "sh", "-c", "echo 1000 >" + WATCHES], check=True)
    ends_ok(site)


def test_failed_or_stopped_snapshots_of_openviking_are_a_problem(site):
    with attach.installed(site) as it:
        it.init()
        it.lose_disk()
        it.knarr("recover")
        attach.put(it.data + attach.INDEX, b"of an OpenViking that started too early", 0o644)
        site.conf = it.own
        server = site.start()
        has(expect(site, "snapshots_failing", "", "knarr openviking attach"), "fix the cause")
        it.init()
        ends_ok(site)
        os.kill(int(subprocess.check_output(["pgrep", "-oxP", str(server.pid), "knarrd"])), signal.SIGKILL)
        restart(site, expect(site, "snapshots_stopped"))
        ends_ok(site)
