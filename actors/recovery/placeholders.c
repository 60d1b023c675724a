/*
 * placeholders - the large files of a watched folder without a second copy (base/placeholder.h).
 *
 * Their content need not fit on the primary, so it stays where it is, if it will last there:
 *
 *     the content is                         the primary gets
 *     ------------------------------------   --------------------------------------------------
 *     a backup's present copy of that path   a placeholder, once we have verified the copy
 *     anywhere else, such as in a version    the file itself, because versions expire
 *     nowhere                                nothing. A right placeholder stays, since the folder
 *                                            may still have the file, and we name it
 *
 * A right file on the primary always stays a file. A promotion and --to write only files.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/form.h"
#include "actors/encryption/mac.h"
#include "actors/policy/rules.h"

#include <inttypes.h>

static bool
run_allows_placeholders(const struct recovery_run *self)
{
    return self->destination && !self->destination->extraction && !run_is_in_place(self);
}

bool
placeholder_is_wanted(const struct recovery_run *run, const char *path, uint64_t size)
{
    const struct conf *conf = run->conf;

    return run_allows_placeholders(run) &&
        conf_takes_placeholders(conf, conf_folder_of(conf, path)) &&
        rules_allow_placeholder(conf, path, size);
}

/* ---- the present copy ---------------------------------------------------------------------- */

/* Return the sources that list the version as their copy, and will follow the recovered primary. */
static uint64_t
find_holders(const struct attempt *attempt)
{
    const struct recovery_run *run = attempt->run;
    const uint64_t backups = attempt->version->hash.length > 0
        ? rules_backups(run->conf, attempt->path, attempt->version->size)
        : 0;
    struct copy_address found[COPIES_MAX];
    uint64_t holders = 0;

    for (size_t i = inventory_copies(run->inventory, AT_PATH, attempt, found); i-- > 0;
         free(found[i].path)) {
        const struct recovery_source *source = &run->sources[found[i].source];

        if (found[i].is_recorded && strcmp(found[i].path, attempt->path) == 0 &&
            (backups >> source_index(run, source) & 1) && !source_has_forked(source))
            holders |= UINT64_C(1) << (found[i].source - SOURCE_BACKUPS);
    }
    return holders;
}

/* Return true if a bucket's object has the recorded ETag. `restore` will download it soon enough. */
static bool
has_recorded_object(struct attempt *attempt, struct recovery_source *source)
{
    struct lookup object = { .path = attempt->path };
    struct item item = { .path = NULL };
    struct report ignored;
    const bool has_object = source->backup->bucket && source->answers &&
        !attempt->version->excluded && manifest_get(&source->manifest, attempt->path, &item) &&
        view_equal(item.row.hash, attempt->version->hash) &&
        blocking_lookup(source_place(source, attempt->fiber), &object, &ignored) == DONE &&
        copy_matches_object(&item.copy, &object.entry) && attempt_learn_hash(attempt, &item);

    item_fini(&item);
    if (has_object) {
        source->has_supplied = true;
        attempt->run->summary.done.bytes += attempt->row.size;
    }
    return has_object;
}

static bool
verify_present_copy(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    const uint64_t holders = find_holders(attempt);
    struct copy_address copy = { SOURCE_BACKUPS, .path = view_dup(view_of(attempt->path)) };
    bool is_verified = false;

    assert(!attempt->writes);
    for (; copy.source < run->source_count && !is_verified; copy.source++)
        is_verified = (holders >> (copy.source - SOURCE_BACKUPS) & 1) &&
            (has_recorded_object(attempt, &run->sources[copy.source]) ||
                fetch_from(attempt, &copy));
    free(copy.path);
    return is_verified;
}

/* ---- the primary --------------------------------------------------------------------------- */

bool
placeholder_is_right(const struct attempt *attempt, const struct lookup *here)
{
    return run_allows_placeholders(attempt->run) && here->entry.is_placeholder &&
        here->placeholder->hash_length == CONTENT_HASH_BYTES &&
        form_recognizes(attempt->run->conf->keys, attempt->path,
            (const uint8_t *) here->placeholder->hash, attempt->version->hash);
}

static bool
write_placeholder(struct attempt *attempt)
{
    struct recovery_run *run = attempt->run;
    struct catalog_row *row = &attempt->row;
    const struct placeholder placeholder = placeholder_of(row->size, content_hash_view(row->hash));
    struct report report;

    if (!run_check(run, aside_make_way(run, attempt->fiber, attempt->path, &report), &report))
        return false;
    row->is_placeholder = limits_check(attempt,
        blocking_change(run_primary(run, attempt->fiber),
            &(struct change){ .kind = PUT,
                .path = attempt->path,
                .seq = ++run->number,
                .mode = row->mode,
                .mtime_ns = copy_mtime_ns(row->mtime_ns),
                .attributes = attempt_stored_attributes(attempt),
                .placeholder = &placeholder },
            "", &report),
        &report);
    return row->is_placeholder;
}

/* A right placeholder also stays if its folder is no longer watched, or waits for its copy. */
bool
placeholder_put(struct attempt *attempt, const struct lookup *here)
{
    struct recovery_run *run = attempt->run;
    const bool is_wanted = placeholder_is_wanted(run, attempt->path, attempt->version->size) ||
        placeholder_is_right(attempt, here);

    if (!is_wanted || !verify_present_copy(attempt) || !write_placeholder(attempt))
        return false;
    run->summary.fetched.files++;
    run->summary.fetched.bytes += attempt->row.size;
    return true;
}

bool
placeholder_keep_unfilled(struct attempt *attempt, const struct lookup *here)
{
    if (!placeholder_is_right(attempt, here) || attempt->refusal || attempt->run->outcome != DONE)
        return false;
    attempt_fill_row(attempt);
    attempt->row.size = here->entry.size;
    content_hash_from(attempt->row.hash, placeholder_hash(here->placeholder));
    if (!write_placeholder(attempt))
        return false;
    attempt->run->has_missed_copy |= attempt->may_have_copy;
    summary_note(attempt->run, NOTE_UNFILLED, attempt->path, NULL);
    return true;
}

/* ---- an edit that is lost ------------------------------------------------------------------- */

/*
 * With encryption, a backup's older copy is a version only by its signed row (see role_of_copy()).
 * We normally read no row that has ended before the recovery point, but:
 *
 *     1. The folder dies with an edit that no backup has. The recovery points pass that row.
 *     2. The machine dies, too, before anybody has given the edit up.
 *     3. The backup still has the version before it, and we would report the file as missing.
 *
 * The row's cause does not matter, because a later attempt may have failed for another one.
 * Test: a_lost_file_delays_no_recovery_point, in placeholders_loss_story.py.
 */
void
placeholder_add_predecessor(struct recovery_run *run, struct recovery_source *source,
    struct fiber *fiber, const struct item *lost)
{
    const struct history history = { .manifest = &source->history };
    struct item old = { .path = NULL };
    struct report ignored;

    if (lost->row.state != ITEM_FAILED || !lost->copy.exists || !mac_is_required(run->conf) ||
        !item_is_in_recovery_point(lost, &source->manifest.head))
        return;
    if (!source->history.index &&
        source_open_manifest(run, source, fiber, &source->history, &ignored) != DONE)
        manifest_close(&source->history);
    while (source->history.index && history_previous(&history, lost->path, &old))
        if (old.row.kind == PUT && old.row.seq < lost->row.seq &&
            copy_has(&lost->copy, old.row.hash) && mac_fits_row(run->conf->keys, &old.row)) {
            struct message_item row = old.row;

            row_relocate(&row, lost->row.path);
            source_add_row(run, source, row, ROLE_STAND_IN, COPY_POSSIBLE, lost->path);
            break;
        }
    item_fini(&old);
}

/* ---- room ---------------------------------------------------------------------------------- */

/* Return the size of the path's best version, if the primary needs it as a file, and lacks it. */
static uint64_t
bytes_instead_of_placeholder(struct recovery_run *self, const char *path)
{
    struct attempt attempt = { self, self->waiter.fiber, .path = path };
    struct lookup here = { .path = path };
    struct bytes found = { NULL, 0, 0 };
    struct candidate *all;
    uint64_t bytes = 0;

    inventory_candidates(self->inventory, path, &found);
    all = (void *) found.at;
    attempt.version = found.length > 0 ? &all->row : NULL;
    if (attempt.version && all->row.kind == PUT && all->row.size != SIZE_UNKNOWN &&
        placeholder_is_wanted(self, path, all->row.size) && find_holders(&attempt) == 0 &&
        !(destination_has(self, attempt.fiber, &here) && !here.entry.is_placeholder &&
            here.entry.size == all->row.size))
        bytes = all->row.size;
    for (size_t i = 0; i < found.length / sizeof *all; i++)
        free(all[i].packed);
    bytes_free(&found);
    return bytes;
}

/* After ransomware, hardly any file of an earlier time is a present copy. */
enum outcome
placeholders_check_space(struct recovery_run *self, uint64_t room_bytes, struct report *report)
{
    char path[PATH_BYTES_MAX + 1] = "";
    uint64_t bytes = 0;

    while (run_time(self) && inventory_next_path(self->inventory, PATHS_ALL, path))
        if (conf_takes_placeholders(self->conf, conf_folder_of(self->conf, path)))
            bytes += bytes_instead_of_placeholder(self, path);
    if (bytes <= room_bytes)
        return DONE;
    return report_set(report, REFUSED, CAUSE_NO_SPACE,
        "the earlier versions need %" PRIu64 " MiB, and the primary has room for %" PRIu64 " MiB",
        (bytes >> 20) + 1, room_bytes >> 20);
}
