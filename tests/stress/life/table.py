"""table - the steps of a random life, with their themes and weights."""

import dataclasses

import returns
import steps


@dataclasses.dataclass
class Row:
    theme: str  # every life has "clients" and "checks", and a few other themes
    weight: int  # within the theme; 0: only after another step, or in a fixed life
    step: object
    words: str = ""  # script.py draws a value for each {name}
    later: str = ""  # a step that may follow at some time, with the same values


STEPS = [
    Row("clients", 3, steps.write, "{path} {size}"),
    Row("clients", 1, steps.write, "{file} {size}"),
    Row("clients", 2, steps.append, "{file} {size}"),
    Row("clients", 2, steps.move, "{file} {path}"),
    Row("clients", 2, steps.move, "{parent} {directory}"),
    Row("clients", 1, steps.copy, "{file} {path}"),
    Row("clients", 1, steps.copy, "{parent} {directory}"),
    Row("clients", 1, steps.remove, "{file}"),
    Row("clients", 1, steps.remove, "{parent}"),
    Row("clients", 1, steps.mkdir, "{directory}/empty", later="remove {directory}/empty"),
    Row("clients", 1, steps.chmod, "{file} {mode}"),
    Row("clients", 1, steps.chmod, "{parent} {mode}"),
    Row("races", 1, steps.overwrite),
    Row("races", 1, steps.kill_server, "racing"),
    Row("races", 1, steps.recover, "all racing"),
    Row("races", 1, steps.recover_consistent, "racing"),
    Row("uploads", 1, steps.begin_upload, "{path} {style}", later="finish_upload {path}"),
    Row("uploads", 0, steps.finish_upload),
    Row("folders", 3, steps.save, "{watched} {size}"),
    Row("folders", 2, steps.save, "{saved} {size}"),
    Row("folders", 1, steps.save, "{saved} {size} killed"),
    Row("folders", 1, steps.rename, "{saved} {watched}"),
    Row("folders", 1, steps.rename, "{album} {other_album}"),
    Row("folders", 1, steps.delete, "{saved}"),
    Row("folders", 1, steps.delete, "{album}"),
    Row("folders", 2, steps.tidy, "{server}"),
    Row("folders", 1, steps.dump, "dump.sql {server}"),
    Row("folders", 1, steps.dump, "dump-{number}.sql {server}"),
    Row("folders", 1, steps.mount_excluded, "{saved} {size}"),
    Row("folders", 1, steps.mount_disk),
    Row("accidents", 1, steps.clear_out),
    Row("accidents", 5, steps.bad_day, "{accident} {first} {outage} {twist} {number}"),
    Row("checks", 3, steps.mark),
    Row("checks", 2, steps.mark_at_once),
    Row("checks", 3, steps.check),
    Row("crashes", 2, steps.kill_server),
    Row("crashes", 2, steps.kill_worker),
    Row("crashes", 1, steps.restart),
    Row("pauses", 1, steps.pause, "{backup}", later="resume {backup}"),
    Row("pauses", 0, steps.resume),
    Row("outages", 1, steps.detach, "{backup}", later="attach {backup}"),
    Row("outages", 0, steps.attach),
    Row("power_cuts", 2, steps.cut_power),
    Row("power_cuts", 1, steps.cut_power, "racing"),
    Row("pulled_disks", 1, steps.pull, "{backup}", later="attach {backup}"),
    Row("full_disks", 4, steps.fill, "{backup} {blocks}", later="free {backup}"),
    Row("full_disks", 0, steps.free),
    Row("full_disks", 2, steps.write, "{file} 0"),  # needs no block, so it fits where the manifest does not
    Row("full_disks", 2, steps.recover, "all lagging"),
    Row("full_disks", 1, steps.fill_primary, "{blocks} calm"),
    Row("full_disks", 1, steps.fill_primary, "{blocks} cut"),
    Row("backups", 1, steps.remove_backup, "{backup}", later="add_backup {backup}"),
    Row("backups", 1, steps.add_backup, "c", later="remove_backup {backup}"),
    Row("backups", 1, steps.add_cache),
    Row("disks", 1, steps.replace_disk, "{backup}"),
    Row("excludes", 1, steps.exclude, "{backup} {rule}", later="apply_plan"),
    Row("redirects", 1, steps.redirect, "{rule} {backups}", later="apply_plan"),
    Row("keys", 1, steps.new_key, later="apply_plan"),
    Row("keys", 1, steps.encrypt),
    Row("keys", 0, steps.apply_plan),
    Row("keys", 0, steps.interrupt_plan),
    Row("damage", 2, steps.damage, "{place} {file} flip", later="repair"),
    Row("damage", 1, steps.damage, "{place} {file} delete", later="repair"),
    Row("maintenance", 1, steps.repair),
    Row("maintenance", 1, steps.prune, "{backup}"),
    Row("mistakes", 1, steps.mark, later="undo {number}"),
    Row("mistakes", 0, steps.undo),
    Row("losses", 1, steps.recover, "all {timing}"),
    Row("losses", 1, steps.recover, "files {timing}"),
    Row("losses", 1, steps.recover_consistent, "{timing}"),
    Row("losses", 0, steps.recover_torn),
    Row("losses", 1, steps.lose_catalog),
    Row("takeovers", 1, steps.take_over, "{backup} {timing}"),
    Row("promotions", 3, steps.promote, "{backup} {timing}", later="promote {backup} {timing}"),
    Row("promotions", 2, steps.promote, "{backup} racing", later="prune primary"),
    Row("promotions", 1, steps.promote_after_loss, "{backup} all {timing}", later="prune primary"),
    Row("promotions", 1, steps.promote_after_loss, "{backup} files {timing}"),
    Row("promotions", 1, steps.promote_after_loss, "{backup} catalog {timing}"),
    Row("promotions", 1, steps.promote_after_loss, "{backup} all racing"),
    Row("promotions", 1, steps.promote_after_loss, "{backup} all racing --consistent"),
    Row("disasters", 2, steps.lose_in_outage, "{backup} all"),
    Row("disasters", 1, steps.lose_in_outage, "{backup} files"),
    Row("disasters", 1, steps.lose_in_outage, "{backup} catalog"),
    Row("returns", 2, returns.drop_primary, "{backup} {part} {way} {file}", later="return_primary"),
    Row("returns", 0, returns.return_primary),
    Row("returns", 2, returns.return_fresher, "{backup} {part} {way} {file}"),
    Row("fires", 1, returns.burn_after_move, "{backup}"),
    Row("fires", 1, returns.burn_while_away, "{backup} {file} machine"),
    Row("fires", 1, returns.burn_while_away, "{backup} {file} backups"),
]
IMAGE_THEMES = {"power_cuts", "pulled_disks", "full_disks"}
IMAGE_STEPS = ["cut_power", "pull", "fill", "free", "fill_primary", "recover_torn", "mount_excluded", "mount_disk"]
BY_NAME = {step.__name__: step for step in [steps.begin, steps.end, *(row.step for row in STEPS)]}
