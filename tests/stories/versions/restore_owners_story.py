"""A restore into a watched folder brings back owners, ACLs and attributes, and gives nobody access that she lacked."""

import datetime
import glob
import json
import os
import re
import shlex
import shutil
import subprocess

import pytest

from support import AT_WORKERS, LeftOut, content_of, has, metadata, needs_private_mounts, needs_root, same, until
from support.folders import folder, keeping, remove, start_watcher, stopped, watching
from support.owners import DEFAULT, all_metadata, can, give, metadata_of, on_machine, set_acl
from support.trees import make, serve
from support.versions import moment, now

ANN, BOB, EVE, NOBODY = 5000, 5001, 5002, 65534
ONLY_BOB = "u::rw-,u:%d:rw-,g::---,m::rw-,o::---" % BOB


def source(site, *names):
    return site.path("source", *names)


def restore(site, *words, code=0, **more):
    done = site.run("restore", *words, **more)
    said = (done.stdout + done.stderr).decode()
    same(done.returncode, code, said)
    return said


def printed_restore(said):
    return shlex.split(re.findall(r"knarr restore (.*)", said)[-1])


def watch_a_share(site):
    """Watch a folder with all that knarr keeps, and return its metadata."""
    needs_root()
    os.chmod(site.directory, 0o755)
    make(site, {"bob/thesis": b"thesis", "bob/notes": b"notes", "team/plan": b"plan", "team/deep/plain": b"plain", "drop/log": b"one\n",
                "salaries": b"secret", "sealed/shadow": b"shadow"})
    os.symlink("thesis", source(site, "bob/link"))
    for name, mode in ("bob", 0o700), ("bob/thesis", 0o600), ("bob/notes", 0o644), ("bob/link", None), ("drop/log", 0o640):
        give(source(site, name), BOB, mode=mode)
    give(source(site, "team"), 0, 33, 0o2775)
    set_acl(source(site, "team"), "u::rwx,u:%d:rwx,g::r-x,m::rwx,o::r-x" % EVE, DEFAULT)
    os.setxattr(source(site, "team/plan"), "user.tags (a=b)", b"\0red\n")
    os.setxattr(source(site, "team"), "user.empty", b"")
    os.chmod(source(site, "team/plan"), 0o444)
    os.chmod(source(site, "drop"), 0o1777)
    set_acl(source(site, "salaries"), ONLY_BOB)
    give(source(site, "sealed/shadow"), 0, 42, 0o400)
    give(source(site, "sealed"), ANN, mode=0o555)
    give(source(site), 0, 50, 0o2755)
    watching(site, {})
    return all_metadata(source(site))


# ---- what comes back ---------------------------------------------------------------------------

@pytest.mark.parametrize("is_top_there", [True, False])
def test_a_lost_folder_comes_back_with_all_its_metadata(site, is_top_there):
    before = watch_a_share(site)
    with stopped(site):
        shutil.rmtree(source(site))
        if is_top_there:
            os.makedirs(source(site, "lost+found"))
    restore(site, source(site))
    same({name: found for name, found in all_metadata(source(site)).items() if name != "lost+found"}, before)


def test_deleted_directories_come_back_from_the_backup_and_inherit_no_acl(site):
    before = watch_a_share(site)
    remove(site, "bob", "team/deep", "salaries")
    site.in_sync()
    for name in "bob/thesis", "bob/notes", "bob/link", "team/deep", "salaries":
        restore(site, source(site, name))
    same(all_metadata(source(site)), before)


def test_a_mistaken_chown_and_setfacl_are_undone(site):
    before = watch_a_share(site)
    words = [source(site), "--at", moment(site)]
    with open(source(site, "drop/log"), "r+b") as log:  # in a sticky directory, fs.protected_regular forbids O_CREAT
        log.write(b"one\ntwo\n")
    subprocess.run(["chown", "-hR", "%d:%d" % (EVE, EVE), source(site)], check=True)
    set_acl(source(site, "bob/notes"), ONLY_BOB)
    os.setxattr(source(site, "team/plan"), "user.later", b"x")
    site.in_sync()
    damaged, inode = all_metadata(source(site)), os.stat(source(site, "salaries")).st_ino
    has(restore(site, *words, code=1), "has changed since then", "--overwrite")
    listed = json.loads(site.knarr("restore", *words, "--overwrite", "--dry-run", "--json"))["files"]
    same(({file["result"] for file in listed}, all_metadata(source(site))), ({"owner", "replaced"}, damaged))
    previewed = restore(site, *words, "--overwrite", "--dry-run").splitlines()
    same(sorted(previewed), sorted(set(previewed)))
    has(restore(site, *words, "--overwrite"), "Given the earlier owner")
    same(all_metadata(source(site)), before)
    same((content_of(source(site, "drop/log")), os.stat(source(site, "salaries")).st_ino), (b"one\n", inode))


# ---- nobody gains access -----------------------------------------------------------------------

@pytest.mark.parametrize("owner, mode", [(EVE, 0o700), (BOB, 0o755)])
def test_a_file_stays_closed_in_a_directory_that_is_not_as_it_was(site, owner, mode):
    before = watch_a_share(site)
    remove(site, "bob")
    site.in_sync()
    os.mkdir(source(site, "bob"))
    give(source(site, "bob"), owner, mode=mode)
    site.in_sync()
    said = restore(site, source(site, "bob/notes"), code=1)
    has(said, source(site, "bob") + " has another owner or wider access", "owners and modes: ")
    same((can(EVE, "cat", source(site, "bob/notes")), content_of(source(site, "bob/notes"))), (False, b"notes"))
    site.in_sync()
    restore(site, *printed_restore(said))
    same([metadata_of(source(site, name)) for name in ("bob", "bob/notes")], [before["bob"], before["bob/notes"]])


def test_the_command_that_completes_a_restore_says_that_it_also_replaces_later_work(site):
    watch_a_share(site)
    then = moment(site)
    remove(site, "bob/thesis")
    os.chmod(source(site, "bob"), 0o755)
    make(site, {"bob/notes": b"later work"})
    site.in_sync()
    said = restore(site, source(site, "bob"), "--at", then, code=1)
    has(said, "and also to replace the files that have changed since")
    same(content_of(source(site, "bob/notes")), b"later work")
    restore(site, *printed_restore(said))
    same(content_of(source(site, "bob/notes")), b"notes")


def test_a_directory_that_was_closed_since_is_no_reason_to_complain(site):
    watch_a_share(site)
    remove(site, "team/deep")
    site.in_sync()
    os.chmod(source(site, "team"), 0o700)
    restore(site, source(site, "team/deep"))
    same(os.stat(source(site, "team")).st_mode & 0o777, 0o700)


def test_an_undo_hands_over_no_file_that_only_begins_like_the_earlier_one(site):
    needs_root()
    os.chmod(site.directory, 0o755)
    make(site, {"eves": b"", "bobs": b"secret", "linked": b"same"})
    make(site, {"roots": b"same"}, "outside")
    give(source(site, "eves"), EVE)
    give(source(site, "linked"), EVE)
    give(source(site, "bobs"), BOB, mode=0o600)
    serve(site, keeping(site), knarr=folder(site, external=True))
    watcher = start_watcher(site)
    until(lambda: site.run("wait").returncode == 0, "the first copy")
    words = [source(site), "--at", moment(site), "--overwrite"]
    watcher.terminate()  # so no backup gets the secret as eve's file
    watcher.wait()
    os.rename(source(site, "bobs"), source(site, "eves"))
    remove(site, "linked")
    os.link(site.path("outside/roots"), source(site, "linked"))
    said = restore(site, *words, code=1)
    has(said, "linked is replaced, but it had a second name")
    same((content_of(source(site, "eves")), can(EVE, "cat", re.search("is now in (.*)", said)[1])), (b"", False))
    same([os.stat(path).st_uid for path in (source(site, "eves"), source(site, "linked"), site.path("outside/roots"))], [EVE, EVE, 0])


def test_an_undo_hands_over_no_directory_that_was_put_in_anothers_place(site):
    needs_root()
    make(site, {"eves/own": b"own", "bobs/secret": b"secret", "anns/old": b"old"})
    for name, owner in ("eves", EVE), ("bobs", BOB), ("anns", ANN):
        give(source(site, name), owner, mode=0o700)
    os.chmod(source(site), 0o777)
    watching(site, {})
    words = [source(site), "--at", moment(site), "--overwrite"]
    remove(site, "eves")
    os.rename(source(site, "bobs"), source(site, "eves"))
    give(source(site, "anns"), BOB)
    site.in_sync()
    said = restore(site, *words, code=1)
    has(said, source(site, "eves") + ": this directory is private and has new entries")
    same([os.stat(source(site, name)).st_uid for name in ("eves", "bobs", "anns")], [BOB, BOB, ANN])
    restore(site, *printed_restore(said))
    same(os.stat(source(site, "eves")).st_uid, EVE)


def test_a_directory_whose_version_is_missing_stays_closed(site):
    def close_both(mode):
        for name in "diary", "other":
            os.chmod(source(site, name), mode)
            until(lambda: "mode      %04o" % mode in site.knarr("stat", source(site, name)), "the primary has the mode")

    watching(site, {"diary/old": b"old", "other/file": b"x"}, copy=False)
    site.knarr("backup", "pause", "b1")
    close_both(0o700)
    at = ["--at", now()]
    close_both(0o710)
    site.knarr("backup", "resume", "b1")
    site.in_sync()
    for name, got in ("", "all/diary"), ("diary", "one"):
        said = site.refused("get", "-r", source(site, name), site.path(got.split("/")[0]), *at)
        same((said.count("diary may have had a version"), metadata_of(site.path(got))[2]), (1, "0o40700"), said)
    if not AT_WORKERS:  # which serves only the running server
        site.run("recover", "--to", site.path("recovered"), *at)
        same([metadata_of(path)[2] for path in glob.glob(site.path("recovered/**/diary"), recursive=True)], ["0o40700"])
    restore(site, source(site), *at, "--overwrite", code=1)
    same(metadata_of(source(site, "diary"))[2], "0o40710")
    remove(site, "diary")
    said = restore(site, source(site), *at, code=1)
    has(said, "diary may have had a version", source(site, "diary") + ": the backups have only an older mode")
    same((metadata_of(source(site, "diary"))[2], content_of(source(site, "diary/old"))), ("0o40700", b"old"))
    restore(site, *printed_restore(said))
    same(metadata_of(source(site, "diary"))[2], "0o40755")


def test_a_program_loses_set_user_id_with_its_owner(site):
    needs_root()
    watching(site, {"tool": b"tool"})
    words = [source(site), "--at", moment(site), "--overwrite"]
    give(source(site, "tool"), EVE, mode=0o6755)
    restore(site, *words)
    same(metadata_of(source(site, "tool"))[:3], (0, 0, "0o100644"))


# ---- scripted rows -----------------------------------------------------------------------------

def scripted(site):
    """Return a watcher that stores what the story says, for an empty folder on this machine."""
    needs_root()
    os.makedirs(source(site))
    serve(site, keeping(site), knarr={"folders": [{"uri": metadata.uri(""), "path": source(site), "external": True}]})
    watcher = metadata.Client(site)
    watcher.make("")
    return watcher


def moment_without_watcher(site):
    site.write("beside", "x", "--wait")
    return datetime.datetime.now(datetime.timezone.utc).isoformat()


def test_a_forged_row_sets_nothing_dangerous(site):
    watcher = scripted(site)
    watcher.write("tool", b"x", "knarr.mode: 6755\nknarr.xattr: security.capability=AQ==\nknarr.xattr: trusted.a=AQ==\n"
                  "knarr.xattr: user.knarr=AQ==\nknarr.acl: u::rwx,nonsense\n", 0o755)
    watcher.make("directory", "knarr.mode: 7755\n")
    watcher.mode("", "knarr.usual-owner: 0(root)\nknarr.usual-group: 0(root)\n", 0o755)
    restore(site, source(site))
    same([metadata_of(source(site, name)) for name in ("tool", "directory")], [(0, 0, "0o100755", {}), (0, 0, "0o43755", {})])


def test_versions_without_an_owner_are_guessed_narrowly(site):
    """knarr 1.1 stored only modes: the mask for a file with an ACL, and no sticky bit."""
    watcher = scripted(site)
    for name in "bob", "drop":
        watcher.make(name)
    watcher.mode("drop", mode=0o777)
    for name, mode in ("bob/private", 0o600), ("bob/public", 0o644), ("salaries", 0o660), ("ledger", 0o660), ("lasted", 0o600):
        watcher.write(name, b"x", mode=mode)
    before = moment_without_watcher(site)
    watcher.mode("salaries", "knarr.acl: %s\n" % ONLY_BOB, 0o600)
    watcher.mode("ledger", "knarr.group: 33\n", 0o660)
    watcher.mode("drop", "knarr.mode: 1777\n", 0o755)
    for name in "bob/private", "bob/public":
        watcher.mode(name, "knarr.owner: %d\n" % BOB, 0o600)
    watcher.mode("", "knarr.usual-owner: 0(root)\nknarr.usual-group: 7\n", 0o755)
    watcher.mode("bob", "knarr.owner: %d\n" % EVE, 0o755)
    watcher.write("lasted", b"later")
    moment_without_watcher(site)
    os.mkdir(source(site, "bob"))
    give(source(site, "bob"), EVE, mode=0o755)
    give(source(site), 0, 7)
    said = restore(site, source(site), "--at", before, "--overwrite", "--yes")
    has(said, "now belongs to the owner of the folder", "its mode was narrowed")
    assert "lasted" not in said.split("knarr: ", 1)[1], said
    same({name: metadata_of(source(site, name))[:3] for name in ("bob/private", "bob/public", "salaries", "ledger", "drop", "lasted")},
         {"bob/private": (0, 7, "0o100600"), "bob/public": (0, 7, "0o100644"), "salaries": (0, 7, "0o100600"),
          "ledger": (0, 7, "0o100600"), "drop": (0, 7, "0o41777"), "lasted": (0, 7, "0o100600")})


def test_a_repeated_restore_does_not_widen_what_it_has_narrowed(site):
    """Only a version that has lasted until the upgrade tells us its group."""
    all_but_eve = "u::rwx,u:%d:---,g::r-x,m::r-x,o::r-x" % EVE
    watcher = scripted(site)
    watcher.make("team")
    watcher.make("team/deep")
    watcher.mode("team/deep", mode=0o770)
    watcher.make("hidden")
    for name, mode in ("team/deleted", 0o660), ("team/lasted", 0o660), ("team/present", 0o660), ("hidden/deleted", 0o644):
        watcher.write(name, b"x", mode=mode)
    before = moment_without_watcher(site)
    for name in "team/deep", "team/deleted", "hidden/deleted":
        watcher.remove(name)
    for name, mode in ("team", 0o755), ("team/lasted", 0o660), ("team/present", 0o660):
        watcher.mode(name, "knarr.group: 33\n", mode)
    watcher.mode("hidden", "knarr.default-acl: %s\n" % all_but_eve, 0o755)
    watcher.mode("", "knarr.usual-owner: 0(root)\nknarr.usual-group: 7\n", 0o755)
    moment_without_watcher(site)
    make(site, {"team/present": b"x"})
    os.mkdir(source(site, "hidden"))
    set_acl(source(site, "hidden"), all_but_eve, DEFAULT)
    give(source(site, "team/present"), 0, 33, mode=0o600)
    give(source(site, "team"), 0, 33)
    give(source(site), 0, 7)
    expected = {"team/deep": (7, "0o40700"), "team/deleted": (7, "0o100600"), "team/lasted": (7, "0o100600"),
                "team/present": (33, "0o100660"), "hidden/deleted": (0, "0o100600")}
    for _ in range(2):
        said = restore(site, source(site), "--at", before, "--overwrite", "--yes")
        same({name: metadata_of(source(site, name))[1:3] for name in expected}, expected)
        has(said, "and 3 more: no group, ACL or sticky bit is stored")


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_file_without_any_right_stays_closed(site, is_deleted):
    """knarr 1.1 stored the default for the mode 0000."""
    watcher = scripted(site)
    watcher.write("shadow", b"x", mode=0o644)
    before = moment_without_watcher(site)
    watcher.mode("shadow", "knarr.mode: 0000\n", 0o400)
    watcher.mode("", "knarr.usual-owner: 0(root)\nknarr.usual-group: 0(root)\n", 0o755)
    moment_without_watcher(site)
    if not is_deleted:
        make(site, {"shadow": b"x"})
        os.chmod(source(site, "shadow"), 0)
    restore(site, source(site), "--at", before, "--overwrite")
    same(metadata_of(source(site, "shadow"))[2], "0o100000")


def test_a_private_file_of_an_unknown_owner_never_goes_to_its_directorys_owner(site):
    watcher = scripted(site)
    watcher.make("bob")
    watcher.write("bob/private", b"x", mode=0o640)
    watcher.write("bob/public", b"x")
    os.mkdir(source(site, "bob"))
    give(source(site, "bob"), EVE, mode=0o755)
    has(restore(site, source(site)), source(site, "bob/private") + ": no owner is stored")
    same([os.stat(source(site, "bob", name)).st_uid for name in ("private", "public")], [0, EVE])
    same(metadata_of(source(site, "bob/private"))[2], "0o100600")


# ---- another machine ---------------------------------------------------------------------------

def lose_anns_folder(site):
    needs_private_mounts()
    watcher = scripted(site)
    watcher.write("own", b"x", "knarr.acl: u::rw-,u:1000(ann):r--,g::---,m::r--,o::---\n", 0o600)
    watcher.mode("", metadata.USUAL, 0o700)
    return watcher


def test_the_usual_owner_goes_by_her_name(site):
    lose_anns_folder(site)
    code, said = on_machine(site, {"carol": 1000, "ann": 1003}, "restore", source(site))
    same(code, 0, said)
    has(said, "ann had the number 1000, and has 1003 here")
    make(site, {"model": b""}, "outside")
    give(site.path("outside/model"), 1003)
    set_acl(site.path("outside/model"), "u::rw-,u:1003:r--,g::---,m::r--,o::---")
    same((metadata_of(source(site))[:3], metadata_of(source(site, "own"))), ((1003, 1003, "0o40700"), metadata_of(site.path("outside/model"))))


@pytest.mark.parametrize("users, conflict", [({"ann": 1000, "redis": 999}, "user 999 was postgres, and is redis"),
                                             ({"carol": 1000}, "user 1000 was ann, and is carol")])
def test_a_number_with_another_name_needs_yes(site, users, conflict):
    lose_anns_folder(site).write("table", b"x", metadata.owner("postgres"), 0o600)
    before = all_metadata(source(site))
    code, said = on_machine(site, users, "restore", source(site))
    same((code, all_metadata(source(site))), (1, before))
    has(said, conflict)
    same(on_machine(site, users, "restore", *printed_restore(said))[0], 0)
    same(metadata_of(source(site, "table"))[:2], (999, 1000))


@pytest.mark.parametrize("choice, number", [("--by-name", 612), ("--yes", 999)])
def test_a_name_with_another_number_needs_a_choice(site, choice, number):
    acl = "knarr.acl: u::rw-,u:999(postgres):r--,g::---,m::r--,o::---\n"
    lose_anns_folder(site).write("table", b"x", metadata.owner("postgres") + acl, 0o600)
    users, before = {"ann": 1000, "postgres": 612}, all_metadata(source(site))
    code, said = on_machine(site, users, "restore", source(site))
    same((code, all_metadata(source(site))), (1, before))
    has(said, "postgres had the number 999, and has 612 here")
    (words,) = [shlex.split(line) for line in re.findall(r"knarr (restore .*)", said) if line.endswith(choice)]
    same(on_machine(site, users, *words)[0], 0)
    make(site, {"model": b""}, "outside")
    give(site.path("outside/model"), number, 1000)
    set_acl(site.path("outside/model"), "u::rw-,u:%d:r--,g::---,m::r--,o::---" % number)
    same(metadata_of(source(site, "table")), metadata_of(site.path("outside/model")))


def test_a_caller_takes_the_place_of_a_missing_usual_owner(site):
    needs_root()
    site.run_as_nobody()
    lose_anns_folder(site)
    give(source(site), NOBODY)
    code, said = on_machine(site, {"anna": NOBODY}, "restore", source(site), caller=NOBODY)
    same((code, metadata_of(source(site, "own"))[:2]), (0, (NOBODY, NOBODY)), said)
    has(said, "this machine has no user ann, so you take its place")


# ---- what cannot be set ------------------------------------------------------------------------

def test_without_root_access_is_narrowed_and_sudo_completes_the_restore(site):
    needs_root()
    make(site, {"team/plan": b"plan", "team/roots": b"r", "own": b"own"})
    subprocess.run(["chown", "-R", "%d:%d" % (NOBODY, NOBODY), source(site)], check=True)
    give(source(site, "team/plan"), NOBODY, BOB, 0o660)
    give(source(site, "team/roots"), 0, 0, 0o644)
    before = all_metadata(source(site))
    site.run_as_nobody()
    watching(site, {})
    remove(site, "team")
    site.in_sync()
    restore(site, source(site, "team/roots"), **site.as_user)
    said = restore(site, source(site, "team/plan"), code=1, **site.as_user)
    has(said, "sudo knarr restore")
    same(metadata_of(source(site, "team/plan"))[:3], (NOBODY, NOBODY, "0o100600"))
    site.in_sync()
    restore(site, *printed_restore(said))
    same(metadata_of(source(site, "team/plan")), before["team/plan"])


@pytest.mark.parametrize("wrapper", [["unshare", "--user", "--map-root-user"], ["setpriv", "--bounding-set=-chown"]])
def test_a_root_that_may_not_set_an_owner_fails(site, wrapper):
    needs_root()
    if subprocess.run([*wrapper, "true"], capture_output=True).returncode:
        raise LeftOut("needs " + wrapper[0])
    make(site, {"db/table": b"rows", "stays": b"s"})
    give(source(site, "db/table"), BOB, mode=0o644)
    watching(site, {})
    remove(site, "db")
    site.in_sync()
    done = subprocess.run([*wrapper, os.path.join(site.programs, "knarr"), "restore", source(site, "db")], env=site.environment(),
                          capture_output=True, text=True)
    assert done.returncode == 1 and "this disk" not in done.stderr, done
    site.in_sync()
    restore(site, *printed_restore(done.stderr))
    same(metadata_of(source(site, "db/table"))[0], BOB)


def test_with_overwrite_a_file_must_get_its_owner_even_if_nobody_loses_access(site):
    needs_root()
    make(site, {"roots": b"r", "own": b"own"})
    give(source(site), NOBODY)
    site.run_as_nobody()
    watching(site, {})
    words = [source(site, "roots"), "--at", moment(site), "--overwrite"]
    remove(site, "roots")
    has(restore(site, *words, code=1, **site.as_user), "sudo knarr restore")


@pytest.mark.slow
def test_a_disk_without_owners_gives_one_note(site):
    watch_a_share(site)
    remove(site, "bob/link")
    words = [source(site), "--at", moment(site)]
    with stopped(site):
        shutil.rmtree(source(site))
        site.disk("exfat", source(site))
    for more in [], ["--overwrite"]:
        said = restore(site, *words, *more)
        same(said.count("this disk does not take"), 1, said)
    same(content_of(source(site, "bob/thesis")), b"thesis")
