/*
 * databases - keeps a log away from a SQLite database that it does not fit. Otherwise:
 *
 *     1. A watcher sends a new app.db, and then its app.db-wal.
 *     2. A backup stores the small log first, and the primary dies.
 *     3. We bring back the old app.db with the new log, and SQLite makes a corrupt mix of them.
 *
 * The database is chosen first. A watcher sends only databases that open without their logs
 * (client/mirror/sqlite/upload.h), so in doubt we leave a log out.
 *
 * Test: a_lagging_backup_gives_no_log_that_does_not_fit, in databases_story.py.
 */
#include "actors/recovery/decide.h"

#include "base/cleanup.h"
#include "base/names/database.h"
#include "base/text_set.h"

static size_t
load(struct recovery_run *run, const char *path, struct candidate **all)
{
    struct bytes found = {};

    inventory_candidates(run->inventory, path, &found);
    *all = (void *) found.at;
    return found.length / sizeof **all;
}

static void
unload(struct candidate *all, size_t count)
{
    for (size_t i = 0; i < count; i++)
        free(all[i].packed);
    free(all);
}

/* We go by the size, because we decide without reading the file. */
static bool
may_be_database(const struct candidate *all, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (all[i].row.kind == PUT && database_may_have_size(all[i].row.size))
            return true;
    return false;
}

/* An older database needs its own log, or it would lack commits that the backup has. */
static void
review_log(struct recovery_run *run, const char *path, struct log_facts facts)
{
    struct candidate *logs;
    const size_t count = load(run, path, &logs);
    bool lacks_newest = false, has_stand_in = false, has_wanted = false;

    for (size_t i = 0; i < count; i++) {
        facts.log = &logs[i];
        facts.is_newest_log = logs[i].row.seq == logs[0].row.seq;
        if (logs[i].row.kind != PUT)
            continue;
        if (recovery_log_fits(&facts)) {
            if (lacks_newest && !has_wanted && logs[i].rank == RANK_OLDER)
                inventory_want_version(run->inventory, path, logs[i].row.seq);
            has_wanted |= logs[i].rank != RANK_OLDER;
            has_stand_in = true;
            continue;
        }
        inventory_drop_version(run->inventory, path, logs[i].row.seq);
        lacks_newest |= i == 0 && recovery_wants_path(logs, count);
    }
    if (lacks_newest && run_covers(run, path))
        summary_note(run, has_stand_in ? NOTE_OLDER : NOTE_MISSING, path, nullptr);
    unload(logs, count);
}

void
databases_review_logs(const struct attempt *attempt, const struct candidate *all, size_t count,
    const struct candidate *taken)
{
    if (!attempt->run->destination || attempt->has_yielded || !taken || taken->row.kind != PUT ||
        !may_be_database(all, count))
        return;
    for (enum database_part part = 0; part < PART_SHM; part++) {
        AUTO_FREE char *path = database_path(attempt->path, part);

        review_log(attempt->run, path,
            (struct log_facts){ .versions = all, .count = count, .taken = taken });
    }
}

bool
databases_doubt_log(struct recovery_run *run, const char *path, bool has_gap,
    const struct text_set *gaps)
{
    AUTO_FREE char *name = database_of_log(path);
    struct candidate *all;
    bool is_doubted;
    size_t count;

    if (!name || !(has_gap || text_set_has(gaps, name)))
        return false;
    count = load(run, name, &all);
    is_doubted = may_be_database(all, count);
    unload(all, count);
    return is_doubted;
}
