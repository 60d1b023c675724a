"""past - a command with --at is right, or says that it may be wrong.

    a path differs     the command ends with 1, and names the path, or says that no backup reaches the time
    with a witness     a backup had caught up at that time. Then only the files that no witness has got may differ,
                       and a doubt needs a reason: the witness may have missed the next change of that path
    a missing file     a recovery could not bring it back, but no client has removed it. Clients do not see it, but until its
                       hidden row ends, it belongs to the past: the command may deliver it, or name it and end with 1
"""

import os
import re
import shutil

import day
import folder
import owners
import race
import user
from installation import files_below, modes_below
from model import ROOT, Files, is_within
from support import content_of

UNCOVERED = re.compile("no backup reaches|no backup's history covers|nothing can be recovered|keeps no versions")
LOSSES = ("recover", "recover_consistent", "take_over", "promote_after_loss", "lose_catalog", "lose_in_outage", "burn_after_move")
LOSSES_WITH_LAG = ("recover_torn", "burn_while_away", "return_fresher")
DAYS = ("bad_day", "clear_out")
DAILY_VERSIONS = 3  # as in actors/manifest/thinning.h


def is_announced(path, text):
    return UNCOVERED.search(text) or re.search(r"/resources/%s(?![\w/.])" % re.escape(path), text)


def with_whole_list(code, text):
    """A recovery prints ten paths of a kind, and leaves the others to its log."""
    logs = set(re.findall(r"more: see (\S+)", text))
    return code, text + "".join(content_of(log).decode() for log in logs)


def doubted_paths(text):
    """A client prints a sentence for each path, and a recovery without a server prints a list."""
    return re.findall(r"/resources/(\S+) may have had", text) + re.findall(r"/resources/(\S+)", text.partition("uncertain (")[2])


def may_write(step, path):
    name, *words = step
    if name in ("write", "append", "move", "copy", "remove", "mkdir", "chmod", "save", "rename", "delete", "finish_upload"):
        return any(is_within(path, word) or is_within(word, path) for word in words)
    return name == "undo" or (path == "note" and name in ("replace_disk", "lose_in_outage", "end"))


def may_change(step, path):
    return may_write(step, path) or "lagging" in step or "racing" in step


def count_changes(steps, path):
    """Returns how often these steps may have changed the path."""
    races = sum(step[0] in ("overwrite", "fill_primary") or "racing" in step for step in steps)
    days = sum(step[0] in DAYS for step in steps)
    shares = sum(step[0] in ("share", "mistake", "undo_folder") for step in steps)
    return (sum(may_change(step, path) for step in steps) + races * race.WRITES * is_within(path, race.TOP)
            + days * 2 * is_within(path, day.HOME) + shares * 2 * is_within(path, folder.TOP))


def may_lose_tombstones(steps):
    """A backup that lags or is removed when the catalog is lost never learns what has come and gone since its last point."""
    has_removed = False
    for step in steps:
        has_removed |= step[0] == "remove_backup"
        if step[0] in LOSSES_WITH_LAG or (step[0] in LOSSES and (has_removed or "lagging" in step or "racing" in step)):
            return True
    return False


def has_only_fair_doubts(life, mark, text):
    """A backup can miss a change only if a second change follows. If a removal was undone, nobody knows since when the file is there."""
    doubted, later = doubted_paths(text), life.done[mark.steps:]
    if UNCOVERED.search(text) and may_lose_tombstones(later):
        return True
    return doubted and not UNCOVERED.search(text) and all(
        count_changes(later, path) > 1 or ("undone_removal", path) in later for path in doubted)


def may_be_thinned(life, mark):
    """Returns the paths that have changed so often that their version may not have outlasted a night."""
    later = life.done[mark.steps:]
    has_night = any(step[0] in DAYS for step in later)
    return {path for path in {*mark.metadata, *mark.model.files} if has_night and count_changes(later, path) > DAILY_VERSIONS}


def is_right_or_says_so(life, mark, result, found, differences):
    code, text = result
    differences = {path: how for path, how in differences.items() if found.get(path) not in mark.missing.get(path, ())}
    has_witness = mark.witnesses & life.model.backups
    unrecoverable = mark.unrecoverable(life.model.backups) | {
        path for path, content in mark.model.files.items() if content and any(lost.startswith(content) for lost in life.endangered)}
    unrecoverable |= {path for path in {*mark.missing, *may_be_thinned(life, mark)} if is_announced(path, text)}
    for path, difference in differences.items():
        # A download cannot look into a directory that it doubts and lacks, so it names only that directory.
        missing_parents = [other for other in differences if differences[other] == "missing" and is_within(path, other)]
        if code == 0 or not any(is_announced(one, text) for one in [path, *missing_parents]):
            life.fail("past differs", "%s is %s" % (path, difference))
        elif has_witness and path not in unrecoverable:
            life.fail("past is lost", "%s is %s" % (path, difference))
    if code != 0 and has_witness and not unrecoverable and not has_only_fair_doubts(life, mark, text):
        life.fail("past is refused", text)


def differences_from(mark, files, modes):
    return {**mark.modes.differences(modes), **mark.model.files.differences(files)}


def stored_metadata(life, mark):
    """A plain backup does not learn the owner of a file that it excludes."""
    excluded = {path for path in mark.model.files if not mark.model.holders(path) & life.model.backups}
    return {path: entry for path, entry in mark.metadata.items() if mark.model.is_encrypted or path not in excluded}


def download(life, mark):
    target = life.real.site.path("past")
    result = life.real.run("get", "-r", ROOT, target, "--at", mark.time)
    files, modes, metadata = files_below(target), modes_below(target), owners.on_disk(target, folder.TOP)
    shared = metadata.keys() & mark.metadata
    stored = stored_metadata(life, mark)
    for path in shared:  # with another group, or an unknown one, the mode may be narrower
        if (path not in stored or stored[path].group != metadata[path].group) and not modes[path] & ~mark.modes[path]:
            modes[path] = mark.modes[path]
    wider = {path: "open to more people" for path in shared if owners.gives_more(metadata[path], mark.metadata[path])}
    is_right_or_says_so(life, mark, result, files, {**wider, **differences_from(mark, files, modes)})
    shutil.rmtree(target, ignore_errors=True)


def restore_in_place(life, mark):
    """Newer files and directories stay. So does the copy of a watched folder, and the command says so."""
    def outside_folder(table):
        return {path: value for path, value in table.items() if not is_within(path, folder.TOP)}

    real = life.real
    files = Files({**life.model.files, **outside_folder(mark.model.files)})
    modes = Files({**real.modes(), **outside_folder(mark.modes)})
    code, text = real.run("restore", "--all", "--at", mark.time, "--overwrite")
    text, refusals = re.subn("knarr: .* it is a watched folder.*", "", text)
    assert not refusals or (code == 1 and folder.is_watched(life)), text
    result = 0 if refusals and "knarr: " not in text else code, text
    life.model.files = real.files()
    is_right_or_says_so(life, mark, result, life.model.files, {**modes.differences(real.modes()), **files.differences(life.model.files)})


def restore_folder(life, mark, top, *flags):
    """Newer files stay. Until the restore is complete, what it has created in `top` is closed."""
    def check_closed():
        for path, entry in folder.metadata(life.real).items():
            if os.path.dirname(path) == top and path not in before and entry.mode & 0o077:
                life.fail("a restore gives more access", "%s is %s" % (path, entry))

    before = folder.metadata(life.real)
    answer = user.complete(life, "restore", folder.local(life, top), "--at", mark.time, *flags, meanwhile=check_closed)
    folder.settle(life)
    found, expected = life.model.files, Files({path: mark.model.files[path] for path in mark.model.files.within(top)})
    differences = {**owners.differences(stored_metadata(life, mark), folder.metadata(life.real)), **expected.differences(found)}
    differences = {path: how for path, how in differences.items() if is_within(path, top) and how != "extra"}
    is_right_or_says_so(life, mark, (answer.code, answer.text.replace(life.real.site.directory, ROOT)), found, differences)


def recover_without_primary(life, mark):
    """The model does not follow, so the life must end afterwards."""
    real = life.real
    real.stop()
    folder.unplug(life)
    real.erase("all")
    result = with_whole_list(*real.run("recover", "--at", mark.time))
    files = modes = metadata = {}
    if not re.search("nothing can be recovered|keeps no versions", result[1]):
        real.start()
        files, modes = real.files(), real.modes()
        metadata = folder.restore_after_fire(life, real) if mark.metadata else {}
    differences = {**owners.differences(stored_metadata(life, mark), metadata), **differences_from(mark, files, modes)}
    is_right_or_says_so(life, mark, result, files, differences)
