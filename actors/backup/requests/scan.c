/*
 * scan - the manifest as the source of a scan (actors/scan/scan.h).
 *
 * The manifest has the hash of the stored bytes, so a scan needs no key and no transfer.
 */
#include "actors/scan/scan.h"

#include "actors/backup/requests/requests.h"

#include "actors/backup/claim/claim.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/versions.h"
#include "backends/place/aside.h"
#include "backends/place/place.h"
#include "base/bucket/bucket.h"
#include "base/clock.h"
#include "base/system/pool.h"
#include <stdio.h>

enum { PAGE_ITEMS = 256, WIDTH = 16, WAIT_MS = 5000, POLL_MS = 20 };

/* Wait a moment, as long as the backup is busy with something. Return true if that has ended. */
static bool
await_end(struct backup *self, struct fiber *fiber, bool (*is_busy)(struct backup *))
{
    struct waiter waiter = { .pool = host_pool(self->host), .fiber = fiber };
    const uint64_t until_ms = clock_ms() + WAIT_MS;

    while (is_busy(self) && clock_ms() < until_ms && pool_wait(&waiter, clock_ms() + POLL_MS))
        ;
    return !is_busy(self);
}

static bool
is_rewriting_manifest(struct backup *self)
{
    return self->manifest.has_gap;
}

/* Check the manifest, and wait for its repair after damage. A recovery needs the manifest. */
static enum outcome
await_manifest(struct backup *self, struct fiber *fiber, struct report *report)
{
    struct manifest *manifest = &self->manifest;

    manifest_check_missing(manifest, backup_place(self, fiber));
    if (!await_end(self, fiber, is_rewriting_manifest))
        return report_set(report, RETRY, CAUSE_DAMAGED,
            "the manifest is damaged, and has not been rewritten yet");
    if (manifest->refusal.text[0]) /* the new segments may be readable */
        manifest_check(manifest, backup_place(self, fiber));
    rounds_report_now(self);
    *report = manifest->refusal;
    return report->text[0] ? RETRY : DONE;
}

/* Return true while redirected content is about to go, such as content with a retired key. */
static bool
is_reviewing_content(struct backup *self)
{
    return target_has_review(self) || maintenance_is_running(self);
}

/*
 * Return true while we are about to end the rows that a new series has left behind. The first scan
 * waits for that. Otherwise it would report their explained copies, and would pass over the
 * directories that are about to become empty.
 */
static bool
is_retiring_leftovers(struct backup *self)
{
    const bool expects_point =
        self->point.is_reached || !manifest_has_below(&self->manifest, ITEMS_FAILED, "/");

    return (self->manifest.head.series_arrival > 0 && expects_point) || self->retries.asked > 0 ||
        catalog_items_due_ms(self->manifest.index) <= clock_ms();
}

static enum outcome
find_paths(void *backup, struct fiber *fiber, const char *after, struct bytes *paths,
    struct report *report)
{
    struct backup *self = backup;
    const char *next_content =
        self->scan.reads_object_versions ? OBJECT_VERSIONS : PRIOR_DIRECTORY "/\xff";
    struct bytes found = { NULL, 0, 0 };
    struct message message;

    if (!after[0] && manifest_has_below(&self->manifest, ITEMS_BELOW, REDIRECTED_DIRECTORY))
        await_end(self, fiber, is_reviewing_content);
    if (strcmp(after, KEPT_POINTS) > 0 &&
        strcmp(after, next_content) < 0) /* skip items without files */
        after = next_content;
    catalog_items(self->manifest.index,
        &(struct item_search){ ITEMS_BELOW, "/", after, .limit = PAGE_ITEMS }, &found);
    for (struct view rest = bytes_view(&found);
         message_next(&rest, &message) && message.tag == ITEM && !path_flaw(message.item.path);) {
        bytes_add(paths, message.item.path);
        bytes_add(paths, (struct view){ "", 1 });
    }
    bytes_free(&found);
    if (catalog_is_broken(self->manifest.index, report))
        return RETRY;
    return paths->length > 0 || self->scan.is_partial ? DONE : await_manifest(self, fiber, report);
}

static bool
is_held_by_job(const struct backup *self, const char *path)
{
    for (const struct job *job = self->jobs.running; job; job = job->next)
        if (job->source.path && strcmp(job->source.path, path) == 0)
            return true;
    return false;
}

/* Return true for a bucket's own version that is too costly for this scan, or may have expired. */
static bool
skips_object_version(const struct backup *self, const struct item *item)
{
    const uint64_t expiry_ns = item->row.end_ns +
        MAX(self->manifest.head.keep_days * DAY_NS, thinning_months_ns(months_in_effect(self)));

    return path_is_object_version(item->path) &&
        (!self->scan.reads_object_versions || expiry_ns <= clock_wall_ns());
}

/*
 * Return true for a version that was both written and replaced during this scan. We leave it to the
 * next one, because clients may make versions faster than we can read them, and this scan would
 * then never end.
 */
static bool
is_newer_than_scan(const struct backup *self, const struct item *item)
{
    return item->copy.seq > self->scan.seq && item->row.end_arrival > self->scan.arrival;
}

/* Describe the content of a version. If a file has no item, ask the next expiry to adopt it. */
static void
expect_prior(struct backup *self, struct view path, const struct item *item,
    struct expected *expected)
{
    if (view_is(path, PRIOR_DIRECTORY))
        expected->kind = EXPECT_ANYTHING;
    else if (!item->path && view_is(path_parent(path), PRIOR_DIRECTORY))
        expiry_want_adoption(self);
    if (!item->copy.exists || is_newer_than_scan(self, item) || skips_object_version(self, item) ||
        is_held_by_job(self, item->path))
        return;
    if (expiry_is_needed_by_row(&self->manifest, item))
        expected->kind = EXPECT_VERSION;
    else if (is_encrypting(&self->args.backend.encrypted) && copy_is_plain(&item->copy))
        expected->kind = EXPECT_ANYTHING; /* an audit counts plain content until its removal */
    else
        return;
    expected->content = item->copy.stored;
    expected->may_be_longer = item->copy.chain > 0;
    snprintf(expected->origin, sizeof expected->origin, "%.*s", VIEW(item->row.origin));
}

/* Return true if the place need not have a copy at the path of this row. */
static bool
is_copy_optional(const struct item *item)
{
    return item->row.holds
        ? !item->copy.exists || (item->row.excluded && !row_holds_in_place(&item->row))
        : item->row.excluded;
}

/* Return true if a redirected file has this content, but no copy at its own path. */
static bool
stands_for_file(struct backup *self, struct view content_path)
{
    struct bytes found = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    bool has_file = false;

    target_items(self, redirected_id(content_path), &found);
    for (struct view rest = bytes_view(&found); item_next(&rest, &item);)
        has_file |= item.row.kind == PUT && !item_is_history(&item) &&
            view_equal(item.row.content_path, content_path) && is_copy_optional(&item);
    bytes_free(&found);
    return has_file;
}

/*
 * Have the marker checked as the disk holds it. Its regular checks rely on the cache, so that an idle
 * disk can sleep.
 */
static void
check_marker_on_disk(struct backup *self, struct fiber *fiber)
{
    struct reading first = { .path = PLACE_MARKER,
        .into = &(char){ 0 },
        .length = 1,
        .is_check = true };
    struct report ignored;

    blocking_read(backup_place(self, fiber), &first, &ignored);
    claim_want_read(self);
}

/*
 * Describe an internal path. The manifest has its own check, and repairs itself. We skip the priors
 * if the retention is zero, because they then come and go faster than we could read them. The
 * expiry then looks for files without an item, which a crash leaves between a prior and its record
 * in the log.
 */
static void
expect_internal(struct backup *self, struct fiber *fiber, struct view path, const struct item *item,
    struct expected *expected)
{
    if (backup_keeps_versions(self) &&
        (item_is_history(item) || path_overlaps(path, view_of(PRIOR_DIRECTORY)))) {
        expect_prior(self, path, item, expected);
    } else if (view_is(path, PRIOR_DIRECTORY)) {
        expiry_want_adoption(self);
    } else if (path_overlaps(path, view_of(REDIRECTED_DIRECTORY))) {
        expected->kind =
            copy_is_known(&item->copy) && !item_is_history(item) ? EXPECT_FILE : EXPECT_ANYTHING;
        expected->content = item->copy.stored;
        expected->is_uncounted = expected->kind == EXPECT_FILE && !stands_for_file(self, path);
    } else if (path_overlaps(path, view_of(MANIFEST_DIRECTORY)) && self->scan.reads_manifest) {
        expected->kind = view_is(path, MANIFEST_DIRECTORY) ? EXPECT_ANYTHING : EXPECT_SKIPPED;
        manifest_check(&self->manifest, backup_place(self, fiber));
    } else if (view_is(path, PLACE_MARKER) && self->scan.reads_manifest &&
        !backup_is_bucket(self)) {
        check_marker_on_disk(self, fiber);
    } else if (view_begins(path, "/" KIT_PREFIX)) {
        char own[KIT_PATH_BYTES];

        self->claim->kit.has_others |= !view_is(path, kit_path(own, self->claim->kit.key));
    }
    expected->content.mtime_ns = 0;
}

/* Describe the copy of a row. Encrypted attributes never repeat, so only their length counts. */
static void
expect_row(const struct backup *self, const struct item *item, struct expected *expected)
{
    expected->kind = is_copy_optional(item) ? EXPECT_ANYTHING
        : item->row.kind == MKDIR           ? EXPECT_DIRECTORY
                                            : EXPECT_FILE;
    expected->content = item->copy.stored;
    expected->content.mtime_ns = copy_mtime_ns(item->row.mtime_ns);
    expected->mode = row_copy_mode(&item->row);
    expected->compares =
        is_encrypting(&self->args.backend.encrypted) ? SAME_LENGTH : SAME_ATTRIBUTES;
    attributes_fill(&expected->attributes, row_copy_attributes(&item->row));
}

/* Name the file with a row's redirected content. A row that has not chosen one takes the newest. */
static void
name_content(struct backup *self, const struct message_item *row, struct expected *expected)
{
    struct bytes found = { NULL, 0, 0 };
    struct item file = { .path = NULL };
    struct view path = row->content_path;

    if (path.length == 0)
        target_items(self, row->content_id, &found);
    for (struct view rest = bytes_view(&found); path.length == 0 && item_next(&rest, &file);)
        if (file.row.kind == NO_ROW)
            path = file.row.path;
    if (redirected_id(path) != 0)
        snprintf(expected->content_path, sizeof expected->content_path, "%.*s", VIEW(path));
    item_fini(&file);
    bytes_free(&found);
}

/*
 * Return true for a file that we have set aside ourselves, but that has no item. Without this test:
 *
 *     1. We give a wrong file its second name, and crash before we record that name.
 *     2. The primary is recovered from other backups.
 *     3. The scan finds a file that nothing explains, and raises the alarm for lost files.
 *
 * Test: a_scan_explains_a_second_name_whose_item_a_crash_has_lost, in backup_requests_test.c.
 */
static bool
is_own_aside(const char *path, const struct item *item)
{
    return !item->path && strstr(strrchr(path, '/'), ASIDE_INFIX);
}

/*
 * Return false if the copy is plain, however it begins. One that we have found after a crash has the
 * hash of its stored bytes in either form, so only a row with that hash settles it.
 */
static bool
may_be_encrypted(struct backup *self, const struct copy *copy)
{
    struct item old = { .path = NULL };
    const bool is_plain = copy_is_plain(copy) &&
        (copy->label != LABEL_UNKNOWN || history_row_with(&self->manifest, copy->hash, 0, &old));

    item_fini(&old);
    return !is_plain;
}

/*
 * Describe what the scan should find at the path. Names at the top that are no accounts belong to
 * other programs, but a lost primary may have an account that the server has never heard of.
 */
static enum outcome
expect(void *backup, struct fiber *fiber, const char *path, struct expected *expected,
    struct report *report)
{
    struct backup *self = backup;
    struct item item = { .path = NULL };

    if (self->scan.awaits_leftovers) {
        await_end(self, fiber, is_retiring_leftovers);
        if (!fiber_is_cancelled(fiber)) /* the scan that replaces this one must wait, too */
            self->scan.awaits_leftovers = false;
    }
    manifest_get(&self->manifest, path, &item);
    expected->position = item.row.position;
    expected->object.etag =
        backup_is_bucket(self) ? item.copy.etag : 0; /* a disk may be a download */
    expected->object.checked_s = self->scan.checked_s;
    expected->is_encrypted = may_be_encrypted(self, &item.copy);
    expected->is_explained =
        item_is_explained(&item, &self->manifest.head) || is_own_aside(path, &item);
    if (path_is_internal(view_of(path)))
        expect_internal(self, fiber, view_of(path), &item, expected);
    else if (item.row.state != ITEM_APPLIED || job_of_path(self, path))
        expected->kind = EXPECT_ANYTHING;
    else if (row_is_live(&item.row) && item.row.series == self->manifest.head.series)
        expect_row(self, &item, expected);
    else if (strchr(path + 1, '/'))
        expected->kind = EXPECT_NOTHING;
    else if (item.path || claim_has_account(self->claim, path + 1) ||
        (self->claim->marker.lost_seq > 0 && !place_is_own_name(path + 1)))
        expected->kind = EXPECT_ANYTHING;
    if (self->scan.is_partial && item.row.kind == PUT && item_content_id(&item) != 0)
        name_content(self, &item.row, expected);
    item_fini(&item);
    return catalog_is_broken(self->manifest.index, report) ? RETRY : DONE;
}

static bool
is_saving_index(struct backup *self)
{
    return self->rounds.is_saving;
}

static void
miss_version(void *backup, struct fiber *fiber, const char *path)
{
    struct backup *self = backup;
    struct item prior = { .path = NULL };

    if (await_end(self, fiber, is_saving_index) && manifest_get(&self->manifest, path, &prior) &&
        !freed_explains(self, &prior))
        expiry_finish_thinning(self, &prior);
    item_fini(&prior);
}

static void
post(void *backup, const struct message *message, struct body *take)
{
    const struct backup *self = backup;
    struct message report = *message;

    report.scanned.has_old_kit = self->claim->kit.has_others;
    report.scanned.worker_config = view_of(self->args.config ? self->args.config : "");
    backup_post(backup, "journal", report, take);
}

/*
 * Start or continue a scan. A place that began empty has no extra files after its first pass. In a
 * bucket, that pass has left the unchanged paths to us: see row_is_left_to_scan().
 */
void
on_scan(void *arg, struct envelope *envelope)
{
    const struct message_scan *m = &envelope_message(envelope)->scan;
    struct backup *self = arg;
    const struct bucket *bucket = self->args.backend.bucket;
    const struct scan_source source = { .host = self->host,
        .place = backup_place(self, NULL),
        .has_directories = !bucket || bucket->marker != MARKER_NONE,
        .width = WIDTH,
        .owner = self,
        .paths = find_paths,
        .expect = expect,
        .post = post,
        .miss_version = miss_version };
    struct message_scan order = *m;
    struct report report;

    if (self->phase != FOLLOWING || m->session != self->session)
        return;
    if (m->ticket != self->scan.ticket)
        self->scan = (struct scan_options){ .ticket = m->ticket,
            .is_partial = m->top.length > 0,
            .seq = self->claim->highest,
            .arrival = self->manifest.head.arrival,
            .checked_s = m->failover_s > 0 ? m->failover_s : UINT64_MAX };
    /* In a bucket, each segment costs a request. But a drill may have seen damage. */
    self->scan.reads_manifest = m->depth == SCAN_CONTENT ||
        (m->depth > SCAN_EXTRAS &&
            (backup_has(self, HAS_NO_NETWORK) ||
                self->manifest.head.first < self->manifest.doubted_until));
    self->scan.reads_object_versions =
        m->depth == SCAN_CONTENT || m->keys; /* no listing has them */
    self->scan.awaits_leftovers = self->manifest.head.compares && m->after.length == 0;
    self->expiry.is_due |= !self->scan.is_partial;
    self->manifest.may_be_replaced |= m->failover_s > 0 && m->after.length == 0;
    if (m->depth > SCAN_EXTRAS && m->after.length == 0 && !self->scan.is_partial) {
        claim_want_read(self);
        self->claim->lifecycle.due_ms = self->claim->kit.due_ms = 0;
        self->claim->kit.has_others = false;
    }
    if (backup_is_bucket(self) && m->depth == SCAN_EXTRAS)
        order.depth = SCAN_ENTRIES;
    if (claim_check_path(self, &report) != DONE)
        backup_fail(self, &report);
    else if (m->ticket > 0 && m->depth == SCAN_EXTRAS && !self->manifest.head.compares)
        post(self,
            &(struct message){ .tag = SCANNED,
                .scanned = { .session = m->session, .ticket = m->ticket, .is_over = true } },
            NULL);
    else
        scanner_control(&self->scanner, &source, &order);
}
