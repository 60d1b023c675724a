/*
 * prior - a replaced or removed version stays until a whole point has passed its successor (I14).
 *
 *     the row       the item /.knarr-prior/rows/UNTIL-POSITION    in the segment with the new row
 *     the content   the file /.knarr-prior/HASH, and its item     durable before the path changes
 *
 * Some versions need no file. After a new mode or a rename, the content is still in the place.
 * After an append, the version is the head of the longer file. A bucket keeps no overwritten file,
 * because each write would cost two more requests.
 *
 * A full place frees its priors, and gives its whole point up. Content that a renamed or failed
 * file may need stays even then.
 */
#include "actors/backup/backup_internal.h"

#include "backends/place/aside.h"
#include "base/clock.h"
#include "base/hex.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { RELEASE_MS = 1000, PAGE_NAMES = 256 };

const char *
prior_path(const uint8_t hash[CONTENT_HASH_BYTES], char path[PRIOR_PATH_BYTES])
{
    memcpy(path, PRIOR_DIRECTORY "/", sizeof PRIOR_DIRECTORY);
    hex_write(path + sizeof PRIOR_DIRECTORY, hash, CONTENT_HASH_BYTES);
    return path;
}

static void
note_prior(struct backup *self, uint64_t until)
{
    self->whole.has_priors = true;
    self->whole.is_release_due |= self->whole.lacks_room || whole_has_passed(self, until);
}

/* ---- keeping ------------------------------------------------------------------------------- */

void
prior_keep_row(struct backup *self, const struct item *old, uint64_t until)
{
    const struct message_segment *head = &self->manifest.head;
    const bool existed = old->row.kind != REMOVE && item_is_valid_row(old, head);
    const bool is_passed = self->whole.is_reached && until <= head->whole_seq;
    char path[PRIOR_PATH_BYTES];
    struct item prior = { .row = old->row, .path = path };

    if (backup_is_volatile(self) || !existed || until <= old->row.seq || is_passed)
        return;
    snprintf(path, sizeof path, PRIOR_DIRECTORY "/rows/%016" PRIx64 "-%" PRIx64, until,
        old->row.position);
    prior.row.path = view_of(path);
    prior.row.origin = old->row.path;
    prior.row.until = until;
    prior.row.state = ITEM_APPLIED;
    prior.row.series = old->row.state == ITEM_ANNOUNCED ? head->series : old->row.series;
    prior.row.reason = view_of("");
    manifest_put_now(&self->manifest, &prior);
    note_prior(self, until);
}

/*
 * Check whether the prior's file exists. The first attempt of a removal can have made no link, so a
 * bucket saves two requests then.
 */
static enum outcome
find_link(struct job *job, const char *path, struct item *known, struct report *report)
{
    if (backup_is_bucket(job->backup) && job->item.row.kind == REMOVE &&
        job->old.row.state == ITEM_APPLIED && !manifest_get(&job->backup->manifest, path, known))
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "the prior is new");
    return blocking_lookup(job_place(job), &(struct lookup){ .path = path, .only_files = true },
        report);
}

/*
 * Link the job's file to the prior's name. After a crash, the job's path may already have its new
 * file. So the first link stays.
 */
static enum outcome
link_content(struct job *job, struct item *prior, struct report *report)
{
    struct item known = { .path = NULL };
    enum outcome outcome = find_link(job, prior->path, &known, report);

    if (manifest_get(&job->backup->manifest, prior->path, &known)) {
        prior->copy = outcome == DONE ? known.copy : prior->copy;
        prior->row.moved |= known.row.moved;
        if (known.row.series == prior->row.series && known.row.until > prior->row.until)
            prior->row.until = known.row.until;
    }
    item_fini(&known);
    if (!is_absent(outcome, report))
        return outcome;
    outcome = backup_is_bucket(job->backup)
        ? DONE
        : job_change(job,
              (struct change){ .kind = MKDIR, .path = PRIOR_DIRECTORY, .mode = ASIDE_MODE },
              report);
    if (outcome != DONE)
        return outcome;
    return job_change(job,
        (struct change){ .kind = LINK, .path = job->item.path, .to = prior->path, .mode = 0600 },
        report);
}

static struct item
content_item(const struct job *job, struct copy copy, bool is_moved, char path[PRIOR_PATH_BYTES])
{
    return (struct item){ .path = path,
        .copy = copy,
        .row = { .path = view_of(prior_path(copy.hash, path)),
            .kind = NO_ROW,
            .state = ITEM_APPLIED,
            .series = job->backup->manifest.head.series,
            .until = job->item.row.seq,
            .moved = is_moved } };
}

/*
 * Make the old copy a durable prior. A restore finds the content by its name. Only a renamed file
 * needs the item.
 */
static enum outcome
keep_content(struct job *job, bool is_moved, struct report *report)
{
    struct backup *self = job->backup;
    char path[PRIOR_PATH_BYTES];
    struct item prior = content_item(job, job->old.copy, is_moved, path);
    enum outcome outcome;

    assert(job->old.copy.exists && !backup_is_volatile(self));
    job_await_source(job, path);
    job_hold_source(job, path);
    outcome = link_content(job, &prior, report);
    if (outcome == DONE && job_await_index(job))
        manifest_put_again(&self->manifest, &prior, 0);
    job_drop_source(job);
    if (outcome != DONE)
        return cause_is_absent(report->cause) || report->cause == CAUSE_IS_A_DIRECTORY ? DONE
                                                                                       : outcome;
    note_prior(self, prior.row.until);
    if (is_moved)
        return job_await_flush(job, true, report);
    return backup_has(self, HAS_NO_NETWORK) ? job_await_round(job, report) : DONE;
}

static bool
is_needed(const struct job *job)
{
    const struct whole *whole = &job->backup->whole;
    const struct whole_facts facts = { .exists = whole->saved.whole_ns > 0,
        .is_of_session = whole->is_saved,
        .seq = whole->saved.whole_seq };

    return job->item.copy.exists && decide_needs_prior(&job->facts, &facts);
}

enum outcome
prior_keep_content(struct job *job, bool is_moved, struct report *report)
{
    struct backup *self = job->backup;
    enum outcome outcome;

    if (is_moved)
        return keep_content(job, true, report);
    if (!is_needed(job))
        return DONE;
    if (!self->whole.lacks_room) {
        outcome = keep_content(job, false, report);
        if (outcome != DONE && report->cause == CAUSE_NO_SPACE)
            whole_note_full(self);
        else if (outcome != REFUSED)
            return outcome;
    }
    whole_give_up(self);
    return DONE;
}

enum outcome
prior_fetch(struct job *job, struct report *report)
{
    char path[PRIOR_PATH_BYTES];
    struct item prior =
        content_item(job, item_copy(&job->item, (struct fingerprint){ .size = 0 }), true, path);
    enum outcome outcome;

    job_await_source(job, path);
    job_hold_source(job, path);
    outcome = blocking_lookup(job_place(job), &(struct lookup){ .path = path, .only_files = true },
        report);
    if (is_absent(outcome, report)) {
        outcome = content_fetch_to(job, path, &prior.copy, report);
        if (outcome == DONE && job_await_index(job))
            manifest_put(&job->backup->manifest, &prior, 0);
        note_prior(job->backup, prior.row.until);
    }
    job_drop_source(job);
    return outcome;
}

/* ---- release ------------------------------------------------------------------------------- */

static bool
is_passed(const struct backup *self, const struct item *prior)
{
    return whole_has_passed(self,
        prior->row.series == self->manifest.head.series ? prior->row.until : 0);
}

static enum disposal
disposal_of(struct backup *self, const struct item *prior)
{
    return decide_prior_disposal(&(struct prior_facts){ .has_content = prior->copy.exists,
        .is_wanted = prior->copy.exists &&
            manifest_wants(&self->manifest, content_hash_view(prior->copy.hash), ""),
        .is_passed = is_passed(self, prior),
        .is_moved = prior->row.moved,
        .is_of_old_series = prior->row.series != self->manifest.head.series,
        .is_place_full = self->whole.lacks_room,
        .has_whole_point = self->manifest.head.whole_ns > 0 });
}

static enum outcome
remove_content(struct job *job, const struct item *prior, enum disposal disposal,
    struct report *report)
{
    const struct verification lost = { .path = prior->path,
        .entry = { .size = prior->copy.stored.size, .mode = 0600 } };
    const enum outcome outcome =
        disposal == DISPOSAL_SET_ASIDE ? content_set_aside(job, &lost, false, report) : DONE;

    if (outcome != DONE && !is_absent(outcome, report))
        return outcome;
    return job_change(job,
        (struct change){ .kind = REMOVE, .path = prior->path, .is_path_clear = true }, report);
}

/*
 * Remove a prior, unless it is still needed. Another job may have needed the content again, so the
 * item is read anew.
 */
static void
release(struct job *job, struct item *listed)
{
    struct backup *self = job->backup;
    struct item *prior = &job->old;
    struct report ignored;
    enum disposal disposal;
    enum outcome outcome;

    job_await_source(job, listed->path);
    if (!manifest_get(&self->manifest, listed->path, prior))
        return;
    disposal = disposal_of(self, prior);
    if (disposal == DISPOSAL_NONE)
        return;
    if (!is_passed(self, prior))
        whole_give_up(self);
    self->whole.had_secrets |=
        is_encrypting(&self->args.backend.encrypted) && copy_is_plain(&prior->copy);
    job_hold_source(job, prior->path);
    outcome = prior->copy.exists ? remove_content(job, prior, disposal, &ignored) : DONE;
    if (outcome != RETRY && job_await_index(job))
        manifest_forget(&self->manifest, prior->path);
    else
        note_prior(self, prior->row.until);
    job_drop_source(job);
}

/* Drop the row of an item from an earlier series. The item then only describes a file. */
static void
retire(struct job *job, struct item *item)
{
    struct manifest *manifest = &job->backup->manifest;

    if (item->row.state != ITEM_APPLIED || item->row.kind == NO_ROW ||
        item->row.series == manifest->head.series)
        return;
    item->row.kind = NO_ROW;
    manifest_put(manifest, item, 0);
}

static void
visit_items(struct job *job, const char *directory, void (*visit)(struct job *, struct item *))
{
    struct item_pages pages = { ITEMS_BELOW, .directory = directory };

    while (job_await_index(job) && manifest_next_page(&job->backup->manifest, &pages)) {
        while (item_pages_next(&pages))
            visit(job, &pages.item);
        fiber_pause(job->fiber);
    }
    item_pages_fini(&pages);
}

/* Remove priors without an item. A crash may have come between a link and its item. */
static void
remove_unlisted(struct job *job, struct report *report)
{
    struct names names = { .has_more = true };

    while (names.has_more &&
        blocking_list(job_place(job),
            &(struct listing){ .path = PRIOR_DIRECTORY, .limit = PAGE_NAMES }, &names,
            report) == DONE)
        for (size_t i = 0; i < names.count; i++) {
            char *path = memory_print(PRIOR_DIRECTORY "/%s", names.at[i].name);

            job_await_source(job, path);
            job_hold_source(job, path);
            if (!manifest_get(&job->backup->manifest, path, &job->old))
                job_change(job, (struct change){ .kind = REMOVE, .path = path }, report);
            job_drop_source(job);
            free(path);
        }
    names_free(&names);
}

static enum outcome
release_all(struct job *job, struct report *report)
{
    struct whole *whole = &job->backup->whole;

    visit_items(job, PRIOR_DIRECTORY, release);
    if (whole->is_saved && whole->may_have_unlisted) {
        remove_unlisted(job, report);
        whole->may_have_unlisted = false;
    }
    if (whole->has_old_rows) {
        whole->has_old_rows = false;
        visit_items(job, "/", retire);
    }
    if (whole->had_secrets && job_await_flush(job, true, report) == DONE) {
        whole->had_secrets = false;
        job->backup->manifest.has_secrets = true; /* even the last item of a prior has the hash */
    }
    whole->release_ms = clock_ms() + RELEASE_MS;
    return DONE;
}

uint64_t
priors_release(struct backup *self)
{
    struct whole *whole = &self->whole;

    if (!whole->is_release_due || (!whole->has_priors && !whole->has_old_rows))
        return UINT64_MAX;
    if (clock_ms() < whole->release_ms)
        return whole->release_ms;
    whole->is_release_due = false;
    whole->has_priors = whole->has_old_rows || whole->may_have_unlisted ||
        manifest_has_below(&self->manifest, ITEMS_BELOW, PRIOR_DIRECTORY);
    if (whole->has_priors) {
        whole->release_ms = UINT64_MAX;
        job_start_own(self, release_all);
    }
    return UINT64_MAX;
}
