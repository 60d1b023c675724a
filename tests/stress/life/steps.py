"""steps - what clients, operators and faults do to an installation and its model.

A step is a function of the life and of some words. A step that makes no sense in the present state is skipped, so any
part of a script is a script, too. To add a step, write the function, add a row to table.py, and use the step in
TOUR (script.py).
"""

import concurrent.futures
import contextlib
import errno
import itertools
import json
import os
import pathlib
import random
import re
import shutil
import stat
import time

import checks
import day
import folder
import owners
import past
import healing
import user
from feed import Feed
from installation import CACHE, NO_VERSIONS, poll
from model import RULES, Files, Mark, is_within
from race import Race, Write
from healing import heal, heal_and_apply_config, restart
from rescue import Rescue
from support import clocks, content_of, until
from upload import Upload

import knarr

CHECKED_MARKS = 5
AIM_SECONDS = 5
BLOCKS_FOR_AN_ATTACK = [60, 150]  # it fills the disk, but only after some good copies have become versions
LOST_FILES = "files_lost files_unknown"  # they become unknown when the user gives them up


class Skipped(Exception):
    """The step makes no sense in the present state."""


def require(condition):
    if not condition:
        raise Skipped


# ---- the first and the last step -------------------------------------------------------------


def begin(life, names, form, *extras):
    """The extras are "images" for real file systems instead of directories, "s3" for the S3 API, a "follower" of the changes,
    a "hasty" user, and "no_copy" for a watched folder without a second copy."""
    life.keeps_copy = "no_copy" not in extras
    life.is_hasty = "hasty" in extras
    life.model.backups = set(names)
    life.model.is_encrypted = form == "encrypted"
    life.real.create(names, life.model.is_encrypted, "images" in extras and life.allows_images, "s3" in extras)
    write(life, "note", "5")
    heal(life)
    if "follower" in extras:
        life.feed = Feed(life)


def end(life):
    heal(life)
    checks.backups_restore_the_model(life)
    if life.needs_plan:
        heal_and_apply_config(life)
        checks.backups_restore_the_model(life)
    checks.verify_finds_nothing(life)
    checks.copies_follow_the_rules(life)
    if life.feed:
        life.feed.check()
    for earlier in life.marks[-CHECKED_MARKS:]:
        past.download(life, earlier)
    if life.marks:
        write(life, "note", "8")  # without a server, only a later change shows that a backup has reached a time
        life.real.site.in_sync()
        past.recover_without_primary(life, life.marks[len(life.marks) // 2])


# ---- clients ---------------------------------------------------------------------------------


def check_refusal(life, reason):
    """A change may fail only if the change needs content that is damaged, redirected to an absent backup, or missing since a recovery."""
    life.transcript.append("    refused: " + reason)
    is_missing = "missing on the primary" in reason and reason.partition("viking://resources/")[2] in life.missing
    if not life.has_damage and not is_missing and not (life.has_done("redirect") and "redirected to a backup" in reason):
        life.fail("change is refused", reason)


def is_accepted(life, request):
    try:
        with life.real.client() as client:
            request(client)
    except knarr.Error as error:
        check_refusal(life, str(error))
        return False
    return True


def require_target(life, path):
    require(not life.model.files.has_file_above(path) and not life.real.is_directory(path))


def require_source_and_target(life, source, target):
    files = life.model.files
    require(files.within(source) and not is_within(target, source))
    require(source in files or target not in files)  # a directory replaces no file
    require_target(life, target)


def write(life, path, size, mode="wb"):
    """While a backup is full, the client also asks for an acknowledgement, which is then hardest to keep."""
    def request(client):
        change.send(client, mode, asks_for_ack=bool(life.full))

    require_target(life, path)
    files = life.model.files
    change = Write(path, random.Random(len(life.done)).randbytes(int(size)))
    if is_accepted(life, request):
        files[path] = files.get(path, b"") + change.content if mode == "ab" else change.content
        if change.is_acknowledged:
            life.note_acknowledged(path)


def append(life, path, size):
    write(life, path, size, "ab")


def move(life, source, target):
    require_source_and_target(life, source, target)
    if is_accepted(life, lambda client: client.mv(source, target)):
        life.model.files.copy_tree(source, target)
        life.model.files.remove_tree(source)


def copy(life, source, target):
    require_source_and_target(life, source, target)
    code, text = life.real.run("cp", "-r", source, target)
    if code == 0:
        life.model.files.copy_tree(source, target)
        return
    check_refusal(life, text)
    if source not in life.model.files:  # some files of the directory may have arrived
        life.model.files.copy_tree(source, target)
        life.recent.append(Files(life.model.files))
        remove(life, target)


def mkdir(life, path):
    require(path not in life.model.files)
    require_target(life, path)
    is_accepted(life, lambda client: client.mkdir(path))


def chmod(life, path, mode):
    require(path in life.real.modes())
    code, text = life.real.run("chmod", mode, path)
    if code != 0:
        check_refusal(life, text)
    elif stat.S_IMODE(life.real.modes()[path]) != int(mode, 8):
        life.fail("present differs", "%s has another mode" % path)


def remove(life, path):
    require(life.model.files.within(path) or life.real.is_directory(path))
    with life.real.client() as client:
        client.rm(path, recursive=True)
    life.model.files.remove_tree(path)


def run_race(life, fault=None):
    race = Race(life, fault)
    for reason in race.refusals:
        check_refusal(life, reason)
    return race


def overwrite(life):
    run_race(life).find_winners()


def begin_upload(life, path, style):
    require("s3_api" in life.real.conf() and path not in life.uploads)
    require_target(life, path)
    life.uploads[path] = Upload(life, path, style)


def finish_upload(life, path):
    require(path in life.uploads)
    require_target(life, path)
    life.model.files[path] = life.uploads.pop(path).finish(life)


# ---- programs in a watched folder ------------------------------------------------------------


def watch(life):
    """The watcher's changes may need redirected content, and would then fail until the end of an outage."""
    require(not (life.has_done("redirect") and (life.has_outage() or life.has_damage)))
    require(NO_VERSIONS not in life.real.disks)  # a folder needs versions, whatever the rules are
    if not folder.is_watched(life):
        folder.add(life)


@contextlib.contextmanager
def daily_change(life, server):
    """The block changes the folder, with or without a running watcher. The copy must follow without an operator."""
    watch(life)
    if server == "killed":
        life.real.kill()
    else:
        folder.await_watcher(life)
    yield
    if server == "killed":
        life.real.start()
    # After a recovery, the watcher keeps the server's files until a first comparison. The kill may come before that.
    folder.settle(life, may_be_held=server == "killed" and life.has_recovered())


def save(life, path, size, server="running"):
    """Without a second copy, the large files are the interesting ones."""
    more = folder.SMALL_BYTES if not life.keeps_copy and int(size) > 10 else 0
    with daily_change(life, server):
        folder.put(life, path, random.Random(len(life.done)).randbytes(int(size) + more))


def choose_copy(life, option):
    """The folder gets its "copy" back, or has "no-copy" again, as after a promotion."""
    require(folder.may_lack_copy(life))
    with daily_change(life, "running"):
        life.real.knarr("folder", "add", folder.TOP, "--" + option)


def tidy(life, server):
    """A program moves most of the folder's files into a new directory, one by one."""
    watch(life)
    if not folder.photos(life):
        with daily_change(life, "running"):
            for number in range(folder.PHOTOS):
                folder.put(life, "folder/photos/%d.jpg" % number, b"photo %d" % number)
        life.real.stop()
        life.real.start()
    with daily_change(life, server):
        old, new = folder.local(life, folder.photos(life)), folder.local(life, "folder/photos-%d" % len(life.done))
        for name in os.listdir(old):
            os.renames(os.path.join(old, name), os.path.join(new, name))


def dump(life, name, server):
    """A nightly job removes the old dump, and then writes the new one."""
    with daily_change(life, server):
        for path in folder.dumps(life):
            os.unlink(folder.local(life, path))
        folder.put(life, "folder/" + name, b"dump %d" % len(life.done))


def mount_excluded(life, path, size):
    """A mount in an excluded directory comes and goes between the starts, and the user edits a file meanwhile."""
    require(life.allows_images)
    save(life, path, "10")
    life.real.kill()
    with folder.mounted(life, "folder/%s/doc" % folder.EXCLUDED):
        life.real.start()
        folder.await_watcher(life)
        life.real.kill()
        folder.put(life, path, b"e" * int(size))
    shutil.rmtree(folder.local(life, "folder/" + folder.EXCLUDED))
    life.real.start()
    folder.settle(life, may_be_held=life.has_recovered())


def mount_disk(life):
    """A disk in the folder leaves and returns. Its file stays on the server meanwhile, and nobody accepts anything."""
    require(life.allows_images)
    watch(life)
    with folder.mounted(life, "folder/usb"), daily_change(life, "running"):
        with open(folder.local(life, "folder/usb/film.txt"), "wb") as file:
            file.write(b"film %d" % len(life.done))
    poll(lambda: folder.is_held(life), "the watcher holds the file of the missing disk")
    assert "folder/usb/film.txt" in life.real.sizes()
    with folder.mounted(life, "folder/usb"):
        poll(lambda: not folder.is_held(life), "the hold ends with the disk's return")
        folder.await_watcher(life)
        delete(life, "folder/usb/film.txt")
    folder.settle(life)  # the mount point has metadata of its own


def rename(life, source, target):
    require(os.path.exists(folder.local(life, source)) and not os.path.exists(folder.local(life, target)))
    watch(life)
    folder.await_watcher(life)
    os.makedirs(os.path.dirname(folder.local(life, target)), exist_ok=True)
    os.rename(folder.local(life, source), folder.local(life, target))
    folder.settle(life)


def delete(life, path):
    require(os.path.exists(folder.local(life, path)))
    watch(life)
    folder.remove(life, path)
    folder.settle(life)


def share(life, top, seed, server="running"):
    """Most entries at and below `top` get other owners, modes, ACLs and attributes, and nothing else changes."""
    require(top == folder.TOP or os.path.exists(folder.local(life, top)))
    chance = random.Random("%s %d" % (seed, len(life.done)))
    with daily_change(life, server):
        for path in owners.entries(folder.local(life, top)):
            if chance.random() < 0.8:
                owners.vary(path, chance)


def mistake(life, top, kind):
    """The user makes one of owners.MISTAKES in a whole tree, or has "removed" it, and then restores it.
    Before that, a stranger may have "replaced" it with a directory that is open to all."""
    place = folder.local(life, top)
    require(os.path.isdir(place))
    heal(life)
    watch(life)
    mark(life)
    if kind in owners.MISTAKES:
        for path in owners.entries(place):
            owners.MISTAKES[kind](path)
    else:
        delete(life, top)
    if kind == "replaced":
        os.mkdir(place)
        owners.hand_over(place)
        owners.open_up(place)
    folder.settle(life)
    is_empty = len(life.marks[-1].metadata.within(top)) == 1
    past.restore_folder(life, life.marks[-1], top, *["--overwrite"] * (kind in owners.MISTAKES or is_empty))


def undo_folder(life, number):
    """After a bad day, so many files would change that the alarm may ring."""
    marks = [earlier for earlier in life.marks if earlier.metadata]
    require(marks and not life.has_done("bad_day") and not life.has_done("clear_out"))
    heal(life)
    watch(life)
    past.restore_folder(life, marks[int(number) % len(marks)], folder.TOP, "--overwrite")


# ---- a bad day -------------------------------------------------------------------------------


def begin_day(life, seed, has_archive=False):
    """Services that check the time of a request would refuse the false clock."""
    require(clocks.LIBRARIES and not life.real.service and "s3_api" not in life.real.conf())
    heal(life)
    watch(life)
    today = day.Day(life, random.Random("%s %d" % (seed, len(life.done))))
    today.add_old_files()
    if has_archive:
        today.add_archive()
    for path in owners.entries(today.local(day.HOME)) if life.has_done("share") else ():
        owners.vary(path, today.chance, may_be_sticky=False)  # fs.protected_regular would keep even root from writing
    today.settle()
    heal(life)
    life.real.pass_night()
    life.removed = 0
    heal(life)
    today.pause()
    return today


def begin_outage(life, backups):
    """All backups are "paused", "behind" or "away"; or "one_away"; or all stay "connected", also if they will be "full"."""
    names = sorted(life.model.backups)
    for name in {"connected": [], "full": [], "one_away": names[:1]}.get(backups, names):
        (detach if "away" in backups else pause)(life, name)


def reinstall(life):
    """The user wipes the machine, and has only her key and the backups. Without a local disk among these, she has ov.conf, too.
    Returns the answer of the recovery."""
    real, words = life.real, []
    disks = [name for name in sorted(life.model.backups) if real.is_local(name) and not real.disk(name).startswith(real.workspace.path)]
    real.stop()
    erase(life, "all")
    shutil.rmtree(folder.local(life))
    if disks and not life.has_done("new_key"):  # that step leaves plain files allowed, so the settings are unverified
        words = "--location", real.disk(disks[0]), "--key", shutil.copy(real.site.path("keys/root"), real.site.path("stick"))
        os.unlink(real.site.conf)
        shutil.rmtree(real.site.path("keys"))
    life.done.append(("recover", "all", "settled"))
    life.is_reconfigured = True
    answer = user.ask(life, "recover", *words)
    real.start()
    return answer


def bad_day(life, accident, first, backups, twist, seed):
    """An ordinary day with an outage from noon on, an accident, perhaps more work, and the undo that the status prints.
    The accident may be "slow" or "unwatched", and the undo may meet "restore_killed" or "server_killed".
    Or the day begins with an "unanswered" alarm, or the machine is "reinstalled" before the undo."""
    if twist == "reinstalled":
        require(not life.model.excluded_everywhere())
        heal_and_apply_config(life)
    today = begin_day(life, seed, has_archive=twist == "unanswered")
    rescue = Rescue(today, twist)
    if twist == "unanswered":
        rescue.clear_out()
    today.work(today.chance.randint(1, 3))
    rescue.note_backups()
    begin_outage(life, backups)
    if life.has_outage():
        today.work(1, day.rename_album)
    today.work(today.chance.randint(1, 3))
    rescue.note_backups()
    rescue.expect_no_alarm()
    for name in filter(life.real.has_image, sorted(life.model.backups)) if backups == "full" else ():
        fill(life, name, today.chance.choice(BLOCKS_FOR_AN_ATTACK))
    if twist == "unwatched":
        life.real.kill()
    rescue.victims = day.strike(today, accident, first, twist)
    if twist == "unwatched":
        life.real.start()
    else:
        today.pause()
        today.work(0 if twist == "reinstalled" else today.chance.randint(0, 2))
    if backups == "behind":
        healing.end_outages(life)
    if twist == "reinstalled":
        rescue.start_over(lambda: reinstall(life))
    else:
        rescue.undo()
    rescue.answer_alarm()
    rescue.check()
    day.clean_up(today)
    heal(life)


def clear_out(life):
    """The user deletes her old pictures on purpose, so she confirms the alarm instead of running its undo."""
    begin_day(life, "0")
    delete(life, day.PICTURES)
    heal(life)


# ---- operators -------------------------------------------------------------------------------


def check(life):
    checks.ok_means_protected(life)


def await_fill(life, name):
    """Aims the next fault at the moment when a new backup is filled, but has not saved that yet. A miss does no harm."""
    require(name in life.available())
    end = time.monotonic() + AIM_SECONDS
    while "backup_filled backup=%s " % name not in life.real.log_since_start() and time.monotonic() < end:
        time.sleep(0.001)


def pause(life, name):
    require(name in life.model.backups)
    life.real.knarr("backup", "pause", name)
    life.paused.add(name)


def resume(life, name):
    require(name in life.paused & life.model.backups)
    healing.resume(life, name)


def remove_backup(life, name):
    """Files may lose their last backup. The command still refuses to remove the target of a redirect."""
    model = life.model
    require(name in model.backups and len(model.backups) > 1 and not life.has_damage)
    is_last_backup = any(model.holders(path) == {name} for path in model.files)
    require(life.real.succeeds("backup", "remove", name, *(["--force"] if is_last_backup else [])))
    model.backups.remove(name)
    model.excludes.pop(name, None)
    life.is_reconfigured = True


def add_cache(life):
    """The model has no cache, because a cache changes no answer."""
    require(CACHE["name"] not in life.real.states())
    life.real.knarr("config", "set", "storage.agfs.backups.items[]", json.dumps(CACHE))


def has_missed_encryption(life, name):
    """Has `knarr key encrypt` run since the backup's last removal?"""
    steps = [step[0] for step in life.done if step in [("encrypt",), ("remove_backup", name)]]
    return "remove_backup" in steps and steps[-1] == "encrypt"


def finish_encryption(life):
    """A promotion leaves versions on the primary, and a recovery or a repair may set files aside."""
    def is_expected(advice):
        return advice[:2] == ("backup", "prune") and (
            life.has_had_loss() or life.has_done("damage") or (life.has_promoted() and advice[2] == "primary"))

    answer = user.insist(life, "key", "encrypt", *["--force"] * life.has_done("replace_disk"), is_expected=is_expected)
    if answer.code != 0:
        life.fail("encryption fails", answer.text)


def add_backup(life, name):
    real = life.real
    require(name not in life.model.backups)
    if name in real.detached:
        healing.attach(life, name)
    if name in life.full:
        healing.free(life, name)
    if name not in real.buckets and name not in real.disks:
        real.add_place(name)
    if real.is_local(name):
        is_added = real.succeeds("backup", "add", name, real.disk(name))
        said = real.transcript[-1]
        assert (is_added or (name in life.paused and "knarr backup resume " + name in said)
                or (has_missed_encryption(life, name) and "run knarr key encrypt" in said)), said
    else:
        real.knarr("config", "set", "storage.agfs.backups.items[]", json.dumps(real.item(name)))
    if real.is_remote(name):
        kill_worker(life)
    life.model.backups.add(name)
    if has_missed_encryption(life, name):
        life.expect("backup_down", [name])
        healing.end_outages(life)
        healing.await_ok(life)
        life.marks = []  # at those times, the backup's rows had no MAC


def set_rule(life, setting, rule, **more):
    """The command refuses rules that contradict each other."""
    rules = [] if rule == "none" else [{**RULES[rule].setting, **more}]
    require(life.real.succeeds("config", "set", setting, json.dumps(rules)))
    life.needs_plan = life.is_reconfigured = True


def exclude(life, name, rule):
    require(name in life.model.backups)
    set_rule(life, "backup.%s.excludes" % name, rule)
    life.model.excludes[name] = rule


def redirect(life, rule, targets):
    set_rule(life, "storage.agfs.redirects", rule, target=list(targets))
    life.model.redirect, life.model.targets = rule, frozenset(targets)


def apply_plan(life):
    if life.has_outage() or life.has_damage:
        life.real.run("config", "apply")
    else:
        heal_and_apply_config(life)


def new_key(life):
    """Turns encryption on, or rotates the root key."""
    if life.model.is_encrypted:
        life.real.site.knarr("key", "rotate", "--key-only")
        restart(life)
    else:
        life.real.stop()
        life.real.knarr("config", "set", "encryption.enabled", "true", "knarr.legacy_plaintext", "allow")
        life.real.start()
    life.model.is_encrypted = life.needs_plan = True


def encrypt(life):
    """The same with one command, and to the end. The server then refuses the plain versions of earlier marks."""
    heal(life)
    if life.model.is_encrypted:
        life.real.run("key", "rotate")
    finish_encryption(life)
    life.model.is_encrypted, life.needs_plan = True, False
    life.marks = [earlier for earlier in life.marks if earlier.model.is_encrypted and not life.has_done("new_key")]
    heal(life)


def repair(life):
    life.real.run("verify", "--repair")


def prune(life, name):
    require(name in {"primary", *life.model.backups})
    life.real.run("backup", "prune", name, "--yes")


def mark_at_once(life, witnesses=()):
    """Notes the time and the files, for --at. The backups may never see this state."""
    modes, metadata = life.real.modes(), folder.metadata(life.real)
    life.marks.append(Mark(life.real.now(), len(life.done), life.model.snapshot(), modes, metadata, set(witnesses) - {NO_VERSIONS},
                           dict(life.missing)))


def mark(life):
    """Lets the backups catch up first. An outage continues, unless the other backups may depend on its end."""
    def have_caught_up():
        states = life.real.states()
        return all(states[name] == "idle" for name in life.available())

    may_be_blocked = life.has_damage or life.has_done("redirect")
    if may_be_blocked or not life.available():
        heal(life)
    poll(have_caught_up, "the available backups catch up")
    mark_at_once(life, life.available())


def undo(life, number):
    """Restores the files of a mark, unless a file has replaced a directory, or a directory a file."""
    require(life.marks)
    earlier = life.marks[int(number) % len(life.marks)]
    require(all(stat.S_IFMT(mode) == stat.S_IFMT(earlier.modes.get(path, mode)) for path, mode in life.real.modes().items()))
    heal(life)
    past.restore_in_place(life, earlier)


# ---- faults ----------------------------------------------------------------------------------


def interrupt(life, fault, timing):
    """The fault ends the server, at rest or while clients are "racing"."""
    race = run_race(life, fault) if timing == "racing" else fault()
    life.real.start()
    if race:
        race.find_winners()


def kill_server(life, timing=None):
    interrupt(life, life.real.kill, timing)


def cut_power(life, timing=None):
    require(life.real.has_images)
    interrupt(life, life.real.cut_power, timing)


def interrupt_plan(life, name, path):
    """Kills the server as soon as a copy has its new key, and detaches that disk. The manifest then lags behind the file."""
    real = life.real
    real.site.in_sync()
    file = real.stored_path(name, path)
    before = content_of(file)
    real.site.start_client("config", "apply")
    until(lambda: content_of(file) != before, "the copy has the new key")
    real.kill()
    real.detach(name)
    real.start()


def kill_worker(life):
    require(life.real.worker)
    life.real.kill_worker()
    life.real.start_worker()


def detach(life, name):
    require(name in life.model.backups - life.real.detached)
    life.real.detach(name)


def attach(life, name):
    require(name in life.real.detached)
    healing.attach(life, name)


def pull(life, name):
    require(life.real.has_image(name) and name in life.model.backups - life.real.detached)
    life.real.pull(name)


def fill(life, name, free_blocks):
    require(life.real.has_image(name) and name in life.model.backups - life.full)
    life.real.disks[name].fill(int(free_blocks))
    life.full.add(name)


def free(life, name):
    require(name in life.full)
    healing.free(life, name)


def make_room(life):
    """The user has no larger disk at hand, so she first tries what the status advises."""
    require(life.full)
    healing.reconnect(life)
    healing.await_ok(life)
    heal(life)


def fill_primary(life, free_blocks, ending):
    """Clients race for the last blocks, and the power may be "cut". A refused write must leave no trace."""
    real = life.real
    require(real.has_images)
    disk = real.disks["primary"] if real.has_image("primary") else real.workspace
    disk.fill(int(free_blocks))
    race = Race(life, real.cut_power if ending == "cut" else None)
    disk.free()
    if ending == "cut":
        real.start()
    for reason in race.refusals:
        if not reason.startswith("[Errno %d]" % errno.ENOSPC):
            check_refusal(life, reason)
    race.find_winners()


def places_of(model, path):
    return model.holders(path) if model.is_redirected(path) else model.holders(path) | {"primary"}


def replace_disk(life, name):
    model, real = life.model, life.real
    require(name in model.backups - real.buckets.keys() and all(places_of(model, path) != {name} for path in model.files))
    heal_and_apply_config(life)
    real.detach(name)
    with real.frozen():  # the server still writes through its open directory
        real.disks[name].replace()
    healing.attach(life, name)
    write(life, "note", "6")
    problem = poll(lambda: next(filter(user.asks_for_disk, user.problems(life)), None), "the server notices the empty disk")
    user.follow(life, *user.advice_of(problem)[0].words)
    life.forget_past_of(name)
    life.is_reconfigured = True


def flip_last_bit(path):
    """The file keeps its size and its times, also through a power cut."""
    before = os.stat(path)
    with open(path, "r+b") as file:
        last = file.read()[-1]
        file.seek(-1, os.SEEK_END)
        file.write(bytes([last ^ 1]))
        file.flush()
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        os.fsync(file.fileno())


def damage(life, place, path, how):
    """Damages one of at least two copies."""
    require(life.model.files.get(path) and places_of(life.model, path) > {place})
    require(place not in life.real.buckets or (how == "delete" and not life.model.is_redirected(path)))
    heal_and_apply_config(life)
    if how == "flip":
        flip_last_bit(life.real.stored_path(place, path))
    else:
        life.real.remove_copy(place, path)
    life.has_damage = True
    life.expect("files_missing files_damaged files_different versions_damaged copies_failing")
    if (place, how) == ("primary", "delete"):
        life.expect("files_lost")
    holders = life.model.holders(path)
    if place in holders and holders <= {place, NO_VERSIONS}:  # after the next change, this version has no other copy
        life.endangered.append(life.model.files[path])


def prepare_loss(life, timing):
    require(not life.model.excluded_everywhere() and not (timing == "racing" and life.has_done("exclude")))
    if timing == "settled" or life.has_damage or life.is_reconfigured or life.has_done("exclude"):
        heal(life)
    else:  # changes may vanish without a trace
        life.marks = [earlier for earlier in life.marks if earlier.witnesses]
    life.uploads.clear()  # only the primary has their parts


def erase(life, part):
    """Only the catalog knows which backups the last recovery has read. If one of them was removed before its comparison, it
    still has the files that the recovery gave up. Without the catalog, it must report them as lost when it returns."""
    life.real.erase(part)
    life.expect(LOST_FILES, life.uncompared - life.model.backups)


def names_only_stages(text):
    """A power cut may bring back the stage of a replaced file. Without the journal, it looks like a last write that restored the file."""
    paths = re.findall(r"^    (\S*/\S+)$", text, re.M)
    return re.findall(r"^(\w+) \(\d+\):", text, re.M) == ["unreplicated"] and all("/unnamed-" in path for path in paths)


def lose(life, part, timing, command, is_consistent=False, fenced=None):
    """Loses a part of the workspace, runs the command, and continues with the files that come back."""
    real = life.real
    prepare_loss(life, timing)
    race = run_race(life, real.crash) if timing == "racing" else real.crash()
    if race:
        race.note_states(keeps_acknowledged=not is_consistent)
    is_lagging = bool(race) or any(files != life.model.files for files in life.recent)
    for name in sorted(real.detached):
        healing.attach(life, name)
    erase(life, part)
    survivors = real.copies("primary") if part == "catalog" and real.has_images and "primary" in real.disks else ()
    code, text = command()
    if code != 0 and not is_lagging and not (real.has_images and names_only_stages(text)):
        life.fail("complete recovery fails", text)
    life.note_missing(text)
    if is_lagging:
        life.uncompared |= life.model.backups
    if "/unnamed-" in text:  # only the journal knew that a client had replaced this large write
        life.expect("files_unreplicated", ["primary"])
    if real.has_images and "missing (" in text:  # the power cut may have left a torn copy of such a file
        life.expect(LOST_FILES, life.model.backups)
    real.start()
    for name in sorted(set(life.model.backups) - {fenced}) if fenced else ():
        real.knarr("backup", "resume", name)
    life.paused -= {name for name, state in real.states().items() if state != "paused"}  # a pause is in the workspace
    if life.has_done("redirect"):  # reads need the targets
        healing.end_outages(life)
        poll(lambda: set(real.states().values()) <= {"idle", "stalled"}, "all backups answer")
    found = real.files()
    undone = checks.undone_removals(life, survivors, found, text)
    checks.loss_is_within_the_lag(life, found, undone)
    life.done.extend(("undone_removal", path) for path in sorted(undone))
    if race and is_consistent:
        race.check_recovery_point(found)
    life.lost.update(item for files in life.recent for item in files.items() if item[0] not in found)
    life.model.files, life.is_reconfigured = found, True
    folder.settle(life, may_be_held=is_lagging or bool(undone))


def recover(life, part, timing):
    lose(life, part, timing, lambda: life.real.run("recover"))


def recover_torn(life, *paths):
    """The worst that a power cut leaves of new files that full backups have announced: an empty copy, or none of an empty file."""
    def command():
        for name, path in itertools.product(life.full, paths):
            copy = pathlib.Path(life.real.stored_path(name, path))
            copy.unlink(missing_ok=True)
            if life.model.files[path]:
                copy.touch()
                os.utime(copy, ns=(times[path], times[path]))
        return life.real.run("recover")

    require(life.full == life.model.backups and all(path in life.model.files for path in paths))
    times = {path: os.stat(life.real.stored_path("primary", path)).st_mtime_ns for path in paths}
    poll(lambda: set(life.real.states().values()) == {"stalled"}, "the backups have the rows, and no room for the content")
    lose(life, "all", "lagging", command)


def recover_consistent(life, timing):
    if life.has_done("fill"):  # a full backup gives up its recovery point
        heal(life)
    lose(life, "all", timing, lambda: life.real.run("recover", "--consistent"), is_consistent=True)


def take_over(life, name, timing, kill_at="never"):
    def command():
        if not life.real.is_remote(name):
            return life.real.run("recover", "--from", name, "--fence", kill_at=kill_at)
        life.real.kill_worker()
        life.real.has_replaced_worker = True
        return life.real.run("recover", "--location", life.real.site.path(name), kill_at=kill_at)

    require(name in life.model.backups)
    lose(life, "all", timing, command, fenced=name)


def lose_catalog(life):
    heal(life)
    life.real.stop()
    erase(life, "catalog")
    code, text = life.real.run("recover")
    if code != 0:
        life.fail("complete recovery fails", text)
    life.real.start()
    heal(life)


def lose_in_outage(life, name, part):
    """Loses a part of the workspace while a backup is detached. The backup returns after the start, and no file is lost."""
    real = life.real
    require(life.model.backups > {name} and not life.model.excluded_everywhere())
    heal(life)
    real.stop()
    left_out = {path for path, _ in life.lost} - life.model.files.keys()  # by an earlier recovery, as only the catalog knows
    life.expect(LOST_FILES, [backup for backup in life.model.backups if left_out and left_out & real.copies(backup).keys()])
    real.detach(name)
    erase(life, part)
    life.uploads.clear()
    _, text = real.run("recover")
    real.start()
    write(life, "note", "7")
    if re.search(r"^missing \(", text, re.M):  # only the detached backup has these files, so the status asks for another recovery
        life.expect("backup_down files_lost", [name])
    heal(life)


# ---- promotions ------------------------------------------------------------------------------


def may_refuse_promotion(life, name):
    """The command must refuse a backup that lacks files or keeps redirected ones, and may refuse while that is unclear,
    or while the user has not confirmed her removals from the folder."""
    return (name not in life.available() or life.has_done("exclude", name) or life.has_done("redirect")
            or life.has_damage or life.real.is_remote(name) or life.removed >= folder.ALARM_FILES)


def run_beside_races(life, *words):
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        command = pool.submit(life.real.run, *words)
        while not command.done():
            life.done.append(("overwrite",))
            overwrite(life)
    return command.result()


def promote(life, name, timing):
    """The primary and a backup swap their places. The backup's name stays, so a second step is the way back."""
    real = life.real
    require(name in life.model.backups - life.full)
    if timing == "settled":
        heal(life)
    if name in life.available() and not real.is_remote(name):
        poll(lambda: real.states()[name] != "down", "the backup is back")
    before, words = real.conf(), ("promote", name, "--old-name", name, "--yes")
    code, text = run_beside_races(life, *words) if timing == "racing" else real.run(*words)
    if code != 0 and life.has_had_loss() and "a recovery has set aside" in text:
        code, text, _ = user.insist(life, *words)
    real.note_restart()
    if code != 0:
        if not may_refuse_promotion(life, name) or real.conf() != before:
            life.fail("promotion fails", text)
        life.done.append(("refused_promotion",))
        return
    real.swap_roles(name)
    life.uploads.clear()
    life.forget_past_of(name)
    life.is_reconfigured = True


def note_takeover(life, name):
    life.real.swap_roles(name)
    life.real.give_up(name)
    life.model.backups.remove(name)
    life.model.excludes.pop(name, None)
    life.paused.discard(name)
    life.forget_past_of(name)


def promote_after_loss(life, name, part, timing, *flags):
    """A new disk or bucket takes the backup's name. If the command refuses, it names the recovery."""
    def command():
        before = real.conf()
        result = real.run("promote", name, "--yes", *flags)
        if real.conf() == before:
            if not life.has_done("redirect") or "knarr recover" not in result[1]:
                life.fail("promotion fails", result[1])
            life.done.append(("refused_promotion",))
            return real.run("recover", *flags)
        note_takeover(life, name)
        return result

    real = life.real
    require(name in life.model.backups - life.full and not real.is_remote(name))
    if flags and life.has_done("fill"):  # a full backup gives up its recovery point
        heal(life)
    lose(life, part, timing, command, is_consistent=bool(flags))
    if name not in life.model.backups:
        add_backup(life, name)
