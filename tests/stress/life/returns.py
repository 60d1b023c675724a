"""returns - what users meet after a loss. Each step leaves answered writes on a single disk, and the obedient user must get them back.

    drop_primary, return_primary    the primary's disk drops out while the backups lag, and later turns out to be intact
    return_fresher                  the only backup with the last writes misses the takeover, and then returns
    burn_after_move                 the primary has moved to another disk, and only that disk survives the machine
    burn_while_away                 the machine burns, and the user starts from a disk that has been away

After a fire, `recover --location` may be killed at its step `kill_at`. The user then repeats the command.
"""

import contextlib
import dataclasses
import os
import pathlib
import shutil

import checks
import folder
import healing
import steps
import user
from disks import Directory
from healing import heal, heal_and_apply_config
from installation import poll
from life import Life
from model import Files
from steps import require
from support import Site, image

FORMER = "o"  # the name of the former primary as a backup
LAST_SIZES = ["300", "300", "200000"]  # a journal that survives has only the small ones


@dataclasses.dataclass
class Dropped:
    disk: Directory
    files: dict  # that only this disk has


def take(life, step, *words):
    """Runs another step as a part of this one. The checks ask which steps a life has had."""
    life.done.append((step.__name__, *words))
    step(life, *words)
    life.note_state()


def write_last_files(life, file):
    """Writes a new file, and overwrites an old one. Returns their paths."""
    life.last_paths = ["last/%d" % len(life.done), file if file in life.model.files else "note"]
    for path in life.last_paths:
        take(life, steps.write, path, LAST_SIZES[len(life.done) % len(LAST_SIZES)])
    return life.last_paths


def change_last_files(life, change, size="9"):
    """A client does not know that the server lacks these writes, and goes on to "write", "append" or "remove"."""
    for path in life.last_paths:
        if change == "write" or path not in life.model.files:
            take(life, steps.write, path, size)
        if change == "append":
            take(life, steps.append, path, size)
        if change == "remove":
            take(life, steps.remove, path)


def lacking(life, files):
    """Returns the writes that a recovery has not brought back."""
    return {path: content for path, content in files.items() if life.model.files.get(path) != content}


def await_backups(life, names):
    for name in sorted(names):
        life.real.knarr("wait", "--on", name)


def has_all_files(life, name):
    return name in life.model.backups and life.model.excludes.get(name, "none") == "none" and not life.has_done("redirect")


# ---- a disk returns --------------------------------------------------------------------------


def check_rescued(life, files):
    """Each of these writes is on the server, or in a directory of `knarr backup rescue`."""
    rescued = [path.read_bytes() for path in pathlib.Path(life.real.site.directory).glob("knarr-rescued-*/**/*") if path.is_file()]
    for path, content in files.items():
        if content not in [*rescued, life.model.files.get(path)]:
            life.fail("advice loses a write", path)


def drop_primary(life, name, part, way, file):
    """The `way` back into service is to "recover", or to "promote" the backup."""
    real = life.real
    require("primary" in real.disks and not life.dropped and FORMER not in real.disks)
    require(name in life.model.backups and not real.is_remote(name) and not life.has_done("exclude"))
    heal_and_apply_config(life)
    for other in sorted(life.model.backups):
        steps.pause(life, other)
    files = {path: life.model.files[path] for path in write_last_files(life, file) if not life.model.is_redirected(path)}
    disk = Directory(real.site.path("dropped"))
    with real.frozen():
        real.disks["primary"].copy_to(disk.path)
    if way == "promote":
        take(life, steps.promote_after_loss, name, part, "lagging")
    else:
        take(life, steps.recover, part, "lagging")
    life.dropped = Dropped(disk, lacking(life, files))


def return_primary(life):
    """The user adds the disk as a backup. Its last writes must reach her, even if a client has changed their paths since."""
    require(life.dropped)
    real, dropped, life.dropped = life.real, life.dropped, None
    heal(life)
    real.add_place(FORMER)
    dropped.disk.copy_to(real.disk(FORMER))
    image.run("sync", "--file-system", real.disk(FORMER))
    answer = user.ask(life, "backup", "add", FORMER, real.disk(FORMER))
    if FORMER not in real.states():
        life.fail("the former primary is refused", answer.text)
    life.model.backups.add(FORMER)
    life.expect("backup_down files_unreplicated", [FORMER])
    heal(life)
    check_rescued(life, dropped.files)


def return_fresher(life, name, part, way, file, change="none"):
    """In the end, clients see the last writes, and also what they have written since the takeover. If that was a `change` of the
    same files, it stays, and the user must get the last writes in another way."""
    real, others = life.real, sorted(life.model.backups - {name})
    require(others and has_all_files(life, name) and file in life.model.files)
    heir = others[0]
    require(way == "recover" or not real.is_remote(heir))
    heal_and_apply_config(life)
    for other in others:
        steps.pause(life, other)
    last = {path: life.model.files[path] for path in write_last_files(life, file)}
    await_backups(life, [name])
    real.crash()
    real.detach(name)
    steps.erase(life, part)
    life.uploads.clear()
    life.done.append(("recover",) if way == "recover" else ("promote_after_loss", heir))
    if way == "recover":
        real.run("recover")
    else:
        real.run("promote", heir, "--without", name, "--yes")
        steps.note_takeover(life, heir)
    real.start()
    if change != "none":
        found = real.files()
        life.model.files = Files({path: found[path] if path in last else content
                                  for path, content in life.model.files.items() if path in found or path not in last})
        last = lacking(life, last)
        change_last_files(life, change)
        life.expect("files_unreplicated")
    take(life, steps.write, "note", "9")
    life.expect("backup_down files_lost", [name])
    heal(life)
    check_rescued(life, last)
    if way == "promote":
        steps.add_backup(life, heir)


# ---- the machine burns -----------------------------------------------------------------------


def copy_key(life):
    return shutil.copy(life.real.site.path("keys/root"), life.real.site.path("stick"))


def await_settings(life, names):
    for name in sorted(names):
        poll(lambda: "kit (" not in life.real.run("drill", name)[1], "the backup has the settings")


def burn_after_move(life, name, kill_at="never"):
    """The settings are lost, so a copy of the disk goes to a new machine, and this life goes on with the old one."""
    real = life.real
    require(has_all_files(life, name) and real.is_local(name))
    heal_and_apply_config(life)
    take(life, steps.promote, name, "settled")
    require("primary" in real.disks)
    write_last_files(life, "note")
    os.mkdir(real.site.path("new"))
    with contextlib.closing(Site(real.site.programs, real.site.path("new"))) as site:
        with real.frozen():
            real.disks["primary"].copy_to(site.path("disk"))
        new = Life(site, None, False, life.transcript)
        new.model.files = life.model.files
        key = ["--key", copy_key(life)] if life.model.is_encrypted else []
        answer = user.ask(new, "recover", "--location", site.path("disk"), "--dir", site.path("data"), *key, kill_at=kill_at)
        if not os.path.exists(site.conf):
            life.fail("the surviving primary is refused", answer.text)
        new.real.knarr("config", "set", "knarr.http", "false")  # other lives would want the same port
        new.real.start()
        new.real.knarr("backup", "add", "new", site.path("backup"))
        for problem in user.problems(new):
            if problem["code"] == "folder_unwatched":  # the folder stays with the old machine
                new.real.knarr("folder", "remove", problem["subject"])
        heal(new)
    shutil.rmtree(site.directory)


def burn_while_away(life, name, file, extent, kill_at="never"):
    """If only the "machine" burns, the other backups give the newest files and settings. If these "backups" burn too, everything is
    as it was when the disk left."""
    real, others = life.real, life.model.backups - {name}
    require(name in life.model.backups)
    require(others and all(has_all_files(life, one) for one in life.model.backups) and real.is_local(name))
    require(not any(disk.path.startswith(real.workspace.path) for one, disk in real.disks.items() if one != "primary"))
    require(extent == "machine" or all(map(real.is_local, others)))
    key = copy_key(life)
    heal_and_apply_config(life)
    await_settings(life, [name])
    files, conf = Files(life.model.files), real.conf()
    real.stop()
    real.detach(name)
    real.knarr("config", "set", "knarr.scan_interval_s", str(10**6 + len(life.done)))
    real.start()
    write_last_files(life, file)
    if extent == "machine":
        await_backups(life, others)
        await_settings(life, others)
        files, conf = life.model.files, real.conf()
    burn(life, others if extent == "backups" else ())
    healing.attach(life, name)
    life.done.append(("recover", "all", "lagging" if extent == "backups" else "settled"))
    words = "recover", "--location", real.disk(name), "--key", key
    answer = user.ask(life, *words, kill_at=kill_at)
    if life.has_done("new_key") and "Otherwise add --unverified" in answer.text:  # that step leaves plain files allowed
        answer = user.ask(life, *words, "--unverified", kill_at=kill_at)
    if answer.code != 0 and extent == "machine":
        life.fail("complete recovery fails", answer.text)
    if real.conf() != conf:
        life.fail("settings differ", "%s instead of %s" % (real.conf(), conf))
    real.start()
    for advice in answer.advice:
        user.follow(life, *advice)
    life.model.files = files
    checks.clients_see_the_model(life)
    folder.settle(life)
    heal(life)


def burn(life, backups):
    """Empty disks take the place of these backups."""
    real = life.real
    real.crash()
    steps.erase(life, "all")
    os.unlink(real.site.conf)
    shutil.rmtree(real.site.path("keys"))
    life.uploads.clear()
    for name in backups:
        real.disks[name].replace()
        life.forget_past_of(name)
    life.expect("new_disk", backups)
