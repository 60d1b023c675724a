"""script - turn a seed into a list of steps, such as ["begin ab plain", "write mail/1.txt 200", "pause a"].

The script depends only on the seed and on the table of steps, never on the answers of the installation.
"""

import os
import random

from day import ATTACKS
from model import MIB, RULES, Files
from owners import MISTAKES
from table import IMAGE_THEMES, STEPS
from upload import STYLES

DIRECTORIES = ["home", "mail", "work", "home/x", "mail/x"]
NEW_DIRECTORIES = ["old", "work/y"]
NAMES = ["1.txt", "2.txt", "3.zip", "4.zip", "5.tmp", "x"]  # "x" is a file or a directory
SIZES = [0, 10, 10, 300, 300, 5000, 70000, 200000, MIB + 1000]
ALBUMS = ["folder/a", "folder/b", "folder/c"]
MODES = ["700", "750", "711"]
FREE_BLOCKS = [0, 0, 1, 3, 10, 50]
BACKUPS = ["ab", "ab", "aw", "aw", "abw", "abw", "az", "z"]  # a letter for each backup: see installation.py
BACKUPS_WITH_BUCKETS = ["as", "av", "sw", "sv", "avw"]
THEMES = sorted({row.theme for row in STEPS} - {"clients", "checks"})
SHARES = {"clients": 55, "checks": 11, "later": 12, "themes": 28}
FIRST_WRITES, FIRST_SAVES = 5, 4
RECOVERY_STEPS = 150  # about as many as a small recovery has
STEPS_MAX = {"begin_upload": 2, "bad_day": 2, "clear_out": 1, "drop_primary": 1, "return_fresher": 2, "burn_after_move": 1,
             "burn_while_away": 2}  # these are costly, or give every later check much more to read

# Four lives that have every step between them, so that a short run does not depend on luck.
TOUR = """
    begin abw plain; write mail/1.txt 300; write work/3.zip 70000; append mail/1.txt 10; copy mail home; add_cache;
    mkdir mail/empty; chmod mail 750; chmod mail/1.txt 700; mark; pause a; remove mail; mark_at_once; check; resume a; undo 0;
    save folder/a/1.txt 300; save folder/a/2.txt 10 killed; share folder 1; rename folder/a folder/b;
    mistake folder chown; mistake folder/b replaced; delete folder/b/2.txt; share folder 2 killed; undo_folder 0;
    dump dump.sql running; dump dump-2.sql killed; tidy running; mount_excluded folder/b/1.txt 10; mount_disk;
    detach b; move home old; kill_server; attach b; kill_worker;
    add_backup c; remove_backup c; damage primary old/1.txt flip; repair; prune a; restart; replace_disk b; lose_catalog;
    take_over w settled; exclude a tmp; redirect zip ab; write work/5.tmp 10; new_key; apply_plan; recover files settled;
    recover_consistent settled; lose_in_outage a all; encrypt
"""
TOUR_OF_A_DAY = "begin a plain images hasty; bad_day overwrite young full calm 29; clear_out; bad_day lock_after_all_renames old connected unanswered 3"
TOUR_OF_DISKS = """
    begin az plain images s3; write mail/1.txt 300; begin_upload work/3.zip broken; overwrite; pull a; fill z 3; write mail/2.txt 70000;
    cut_power racing; attach a; free z; finish_upload work/3.zip; fill_primary 10 cut; recover_consistent racing; recover all racing;
    write mail/1.txt 10; fill a 3; write work/4.zip 70000; make_room; promote a lagging; promote_after_loss a all racing
"""
TOUR_OF_RETURNS = """
    begin ab plain; write 1.txt 10; burn_while_away a 1.txt backups 80; return_fresher a all recover 1.txt append;
    drop_primary a all promote 1.txt; return_primary; burn_after_move o
"""

# The other fixed lives have no follower, because the catalog would keep its tombstones for her.
TOUR_OF_A_FOLLOWER = """
    begin ab plain follower; write mail/1.txt 300; move mail home; kill_server racing; remove home; restart; promote a racing;
    write work/3.zip 70000; recover files lagging; move work old; restart
"""

TOUR_WITHOUT_A_COPY = """
    begin ab plain no_copy; save folder/a/1.txt 300; mark; pause a; detach b; save folder/a/2.txt 300; rename folder/a folder/b; check;
    choose_copy copy; choose_copy no-copy; replace_disk b; recover all settled; promote a settled
"""

# Short lives that have failed before.
REGRESSIONS = {
    "a change keeps its time through a crash": "begin ab plain; pause a; pause b; write 1.txt 10; mark_at_once; kill_server",
    "a lost catalog hides no version that a backup has missed": """
        begin ab plain; write 1.txt 10; mark; remove_backup a; write 1.txt 20; mark_at_once; lose_catalog; write 1.txt 30;
        add_backup a; replace_disk b""",
    "a plain backup returns after the encryption": "begin aw plain; write 1.txt 10; mark; remove_backup w; encrypt; add_backup w",
    "a new disk takes the name of a promoted backup after an earlier recovery":
        "begin ab plain; recover all settled; promote_after_loss a files settled",
    "a disk that was promoted with a new catalog has its own findings as a backup":
        "begin ab plain; write 1.txt 10; promote_after_loss b all settled; promote b settled; damage b 1.txt flip; repair",
    "a version with an unrecorded new key is not damaged":
        "begin ab encrypted; write 1.txt 5000; mark; new_key; interrupt_plan b 1.txt; write 1.txt 10",
    "a power cut undoes a removal on the primary, and the journal is lost":
        "begin ab plain images; write 1.txt 10; promote a settled; remove 1.txt; mark; recover catalog settled",
    "a former primary keeps its history if the catalog is lost just after its comparison":
        "begin a plain images; write 1.txt 10; promote a settled; write 2.txt 10; mark; recover catalog settled",
    "a power cut undoes a rename over a younger file, and the journal is lost":
        "begin z plain images; write 1.txt 10; write 2.txt 20; promote z settled; move 1.txt 2.txt; recover catalog settled",
    "a lost primary returns after its successor has become a backup":
        "begin a plain; write 1.txt 10; drop_primary a files recover 1.txt; promote a settled; return_primary",
    "the power fails during a failback, and a client writes the paths of the unreplicated files": """
        begin a plain images; write 1.txt 10; drop_primary a all recover 1.txt;
        return_primary & await_fill o & cut_power & change_last_files write 200000""",
    "missing files belong to the past until the operator gives them up":
        "begin a plain images; write 1.txt 0; fill a 50; write 2.txt 1000000; recover_torn 1.txt 2.txt; free a; mark",
    "a torn copy does not come back as an older version":
        "begin a plain images; fill a 50; write 2.txt 1000000; recover_torn 2.txt; free a",
    "an append to a missing file is refused":
        "begin a plain images; write 1.txt 0; fill a 50; write 2.txt 1000000; recover_torn 1.txt 2.txt; free a; append 2.txt 10",
    "a second recovery names the missing files until all backups are compared":
        "begin ab plain images; fill a 50; fill b 50; write 2.txt 1000000; check; recover all lagging; pause b; free a; check",
    "the undo brings back the victims from before the ransom notes": "begin a plain; bad_day overwrite+notes old connected calm 1",
    "the undo brings back the files that an attack has not renamed yet":
        "begin a plain; bad_day lock_then_rename+interrupted old connected calm 1",
    "the undo finds an album that was renamed while the backup was away": "begin a plain; bad_day remove_tree old away calm 1",
    "an alarm outlives a reinstallation": "begin a encrypted; bad_day overwrite old connected reinstalled 1",
    "a reinstallation loses no album that was renamed while the backup lagged":
        "begin a encrypted; bad_day rename_then_lock young behind reinstalled 204",
    "and it brings back no temporary file from before the lag": "begin a plain; bad_day overwrite old behind reinstalled 10",
    "a slow attack after all renames loses no new picture": "begin a plain; bad_day lock_after_all_renames old connected slow 1",
    "a comparison meets the damaged copy of a removed file":
        "begin ab plain; write 1.txt 70000; damage b 1.txt flip; pause b; exclude b mail; remove 1.txt; exclude b work; mark",
}
BUCKET_REGRESSIONS = {
    "knarr key encrypt waits until a returning bucket has retired its removed files": """
        begin sw plain; write 1.txt 300; write 2.txt 70000; mark; restart; remove_backup s; recover all settled; move 2.txt 3.txt;
        remove 1.txt; encrypt; add_backup s""",
    "a directory keeps its mode through a recovery into a bucket":
        "begin as plain; write mail/2.txt 300; chmod mail 700; promote s settled; mark",
}


def parse(text):
    return [line.strip() for line in text.split(";")]


def draw_themes(chance, seed):
    """Consecutive seeds cover all themes. Rules meet outages in every third life, because that mix is the hardest.
    Every second life has a watched folder, and most of these folders have several owners."""
    themes = [THEMES[seed % len(THEMES)], *chance.sample(THEMES, chance.randint(1, 4))]
    if seed % 3 == 0:
        themes += [chance.choice(["redirects", "excludes"]), chance.choice(["pauses", "outages"])]
    if seed % 2 == 0:
        themes += 2 * ["folders"] + ["owners"] * (seed % 3 != 1)
    return themes


def draw_values(chance, backups, files, saved):
    """Returns a value for each {name} in the table of steps."""
    path = chance.choice(DIRECTORIES) + "/" + chance.choice(NAMES)
    file = chance.choice(sorted(files) or [path])
    watched = chance.choice(ALBUMS) + "/" + chance.choice(NAMES)
    return {
        "watched": watched,
        "saved": chance.choice(sorted(saved) or [watched]),
        "album": chance.choice(ALBUMS),
        "other_album": chance.choice(ALBUMS),
        "used_album": os.path.dirname(chance.choice(sorted(saved) or [watched])),
        "mistake": chance.choice(list(MISTAKES)),
        "path": path,
        "file": file,
        "parent": os.path.dirname(file) or file,
        "directory": chance.choice(DIRECTORIES + NEW_DIRECTORIES),
        "size": chance.choice(SIZES),
        "mode": chance.choice(MODES),
        "backup": chance.choice(backups),
        "backups": "".join(chance.sample(backups, chance.randint(1, len(backups[:2])))),
        "place": chance.choice(["primary", chance.choice(backups)]),
        "rule": chance.choice(["none", *RULES]),
        "timing": chance.choice(["settled", "lagging"]),
        "part": chance.choice(["all", "files"]),
        "way": chance.choice(["recover", "promote"]),
        "blocks": chance.choice(FREE_BLOCKS),
        "style": chance.choice(STYLES),
        "number": chance.randrange(10),
        "server": chance.choice(["running", "killed"]),
        "accident": chance.choice(ATTACKS),
        "first": chance.choice(["old", "young"]),
        "outage": chance.choice(["connected", "connected", "one_away", "paused", "behind", "away"]),
        "twist": chance.choice(["calm", "calm", "slow", "restore_killed", "server_killed", "unwatched", "unanswered", "unanswered",
                                "reinstalled", "reinstalled"]),
        "change": chance.choice(["write", "append", "remove"]),
        "trouble": chance.choice(["cut_power", "cut_power racing", "kill_server", "kill_worker", "write %s 300" % file]),
        "kill_at": chance.choice(["never", chance.randint(1, RECOVERY_STEPS), chance.randint(1, RECOVERY_STEPS)]),
    }


def predict(files, name, *words):
    """Tracks the files that probably exist, so that few steps are skipped."""
    if name in ("write", "append", "save", "finish_upload"):
        files[words[0]] = b""
    if name in ("move", "copy", "rename") and (words[0] in files or not files.within(words[1])):
        files.copy_tree(*words)
        if name != "copy":
            files.remove_tree(words[0])
    if name in ("remove", "delete"):
        files.remove_tree(words[0])


def script_of(seed, themes=None, has_buckets=False, often=None):
    def add(line):
        script.append(line.strip())
        predict(saved if " folder/" in line else files, *line.split())

    def add_from(theme):
        rows = [row for row in STEPS if row.theme == theme]
        row, = chance.choices(rows, [row.weight for row in rows])
        if sum(line.split()[0] == row.step.__name__ for line in script) == STEPS_MAX.get(row.step.__name__):
            return
        values = draw_values(chance, backups, files, saved)
        add(row.step.__name__ + " " + row.words.format(**values))
        if row.later:
            later.append(row.later.format(**values))

    chance = random.Random(seed)
    themes = themes or draw_themes(chance, seed)
    if often:
        themes = themes + [often] * len(themes)
    backups = chance.choice(BACKUPS_WITH_BUCKETS if has_buckets else BACKUPS)
    if "full_disks" in themes and not has_buckets and chance.random() < 0.3:
        backups = "z"  # no other backup can hide what a full one loses
    elif {"accidents", "two_troubles", "owners"}.intersection(themes):
        backups = backups.replace("z", "b")  # a folder needs versions
    script, later, files, saved = [], [], Files(), Files()
    extras = ["images"] * bool(IMAGE_THEMES.intersection(themes)) + ["s3"] * ("uploads" in themes)
    extras += ["follower"] * (seed % 4 in (0, 3))  # half of the lives with a watched folder, and half of the others
    extras += ["no_copy"] * (seed % 6 in (0, 2))  # two thirds of the lives with a watched folder
    extras += ["hasty"] * (seed % 5 in (0, 3))
    add(" ".join(["begin", backups, "encrypted" if chance.random() < 0.2 else "plain", *extras]))
    for _ in range(FIRST_WRITES):
        add("write {path} {size}".format(**draw_values(chance, backups, files, saved)))
    if "owners" in themes:
        for _ in range(FIRST_SAVES):
            add("save {watched} {size}".format(**draw_values(chance, backups, files, saved)))
        add("share folder %d" % chance.randrange(10))
    for source in chance.choices(list(SHARES), SHARES.values(), k=chance.randint(20, 45)):
        if source == "later" and later:
            add(later.pop(chance.randrange(len(later))))
        else:
            add_from(chance.choice(themes) if source in ("later", "themes") else source)
    return script + [line for line in later if line.startswith(("finish_upload", "return_primary", "make_room"))]
