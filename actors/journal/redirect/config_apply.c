/*
 * config_apply - moves existing files to where the current rules put them.
 *
 * A reload only fills up the backups: no file leaves a place, or returns to the primary, until its
 * next write. `knarr config apply` asks us to move them now. We then check every file of the
 * catalog, page by page:
 *
 *     wanted                    found                     action
 *     ----------------------    ----------------------    -------------------------------------
 *     on backups instead of     on the primary            redirect like a new write
 *       the primary             on some targets           the other targets get it, too
 *                               also on other backups     the other backups drop it
 *     on the primary            released                  recall the content
 *     no placeholder            a placeholder             the folder's watcher sends the file
 *     encrypted, or not         the opposite, or with     write the file again
 *                                 a retired key or layout
 *
 * The work has four stages:
 *
 *     1. A checkpoint saves the request, so that a restart continues the work.
 *     2. Every row gets a new position. Each backup therefore receives all rows again, under the
 *        current rules and keys, and adjusts its own copies.
 *     3. A *pass* looks at every file on the primary, and starts to move those that are misplaced.
 *        It does not wait for them. Instead, we repeat the pass with a growing delay until one is
 *        *clean*, which means that it found nothing to do.
 *     4. Once the backups have caught up, another checkpoint ends the work.
 *
 * A file does not block the others if the server has no permission to read it, has no space to write
 * it again, finds its redirected content damaged, or cannot get it from its folder. We postpone it: we
 * report it to the client, and try again at the next start.
 *
 * A file that another program has edited stays as it is in every place,
 * and so does one that is damaged beyond repair. The answer says how many there are.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/encryption/form.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/retained.h"
#include "actors/journal/feed/state.h"
#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/encrypted/encrypted.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "conf/policy.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum {
    CHECKS_MAX = TASKS_MAX / 2, /* limits the size of a page */
    RENEWED_BYTES = 16 << 10,   /* of paths, in one turn */
    BACKOFF_MIN_MS = 100,       /* delay before the next pass; grows each time */
    BACKOFF_MAX_MS = 10 * 60 * 1000,
};

#define REQUESTED "config_apply" /* a number in the catalog: 1 until the work is complete */
#define REDIRECTS "redirects"    /* the digest of the present rules; 0: there are none */

#define ALL_RENEWED UINT64_MAX

/* A file that we have failed to repair, to recall or to write again. */
struct failed_file {
    UT_hash_handle hh; /* by path */
    enum cause cause;
    char path[];
};

/* The progress of the work. Its phase is in struct journal. */
struct config_apply {
    bool has_read_all_pages;        /* in this pass */
    bool is_clean;                  /* this pass has found nothing to do so far */
    bool is_done;                   /* the last pass is done; the next checkpoint ends the work */
    char after[PATH_BYTES_MAX + 1]; /* the next page begins after this path */
    size_t checks;                  /* files that we are looking at */
    uint64_t moved;                 /* files and copies, for the answer */
    uint64_t request;               /* the router's, to answer after the next checkpoint; or 0 */
    uint64_t due_ms, backoff_ms;
    uint64_t pass_seq;     /* the last change before this pass */
    uint64_t renewed;      /* rows up to this position are renewed; or ALL_RENEWED */
    uint64_t end_position; /* the last row to renew; afterwards, the last that backups must apply */
    uint64_t postponed;    /* files of this pass */
    char *postponed_last;  /* the last such file, or NULL */
    enum cause postponed_cause; /* of that file */
    uint64_t skipped; /* files that this pass leaves alone, because they are edited or damaged */
    struct failed_file *failed; /* since the last request, or the last success */
};

/* Only a repeated pass has a backoff. A new request resets it, and so begins a first pass again. */
static bool
is_first_pass(const struct config_apply *work)
{
    return work->backoff_ms == 0;
}

static struct failed_file *
find_failed(const struct config_apply *work, const char *path)
{
    struct failed_file *file;

    HASH_FIND_STR(work->failed, path, file);
    return file;
}

static void
forget_failed(struct config_apply *work)
{
    struct failed_file *file, *next;

    HASH_ITER(hh, work->failed, file, next)
    {
        HASH_DEL(work->failed, file);
        free(file);
    }
}

/*
 * Prepare the first pass. If files may still have an old encryption, that pass never counts as
 * clean, because content on its way to a backup may have been read before the pass converted it.
 */
static void
reset_work(struct journal *self)
{
    config_apply_close(self);
    self->config_apply = memory_new(sizeof *self->config_apply);
    self->config_apply->is_clean = !form_may_be_outdated(self->conf);
    retained_outdate(self);
}

/*
 * Accept a request. We neither answer nor move a file until a checkpoint has saved it. Otherwise:
 *
 *     1. We tell the client that the work has begun, and move some of the files.
 *     2. The server crashes.
 *     3. The next start knows of no request, and the other files stay where they are.
 *
 * This serves invariant 4.
 * Test: the scene config_apply_after_a_kill.
 */
static void
begin(struct journal *self, uint64_t request)
{
    reset_work(self);
    self->config_apply_phase = request > 0 ? CONFIG_APPLY_REQUESTED : CONFIG_APPLY_RUNS;
    self->config_apply->request = request;
    catalog_note_number(self->catalog, REQUESTED, 1);
    journal_touch(self); /* a client waits, so a checkpoint is due */
}

bool
config_apply_is_requested(struct catalog *catalog)
{
    return catalog_number(catalog, REQUESTED) > 0;
}

bool
config_apply_may_undo_redirects(struct catalog *catalog)
{
    return catalog_number(catalog, HAD_REDIRECTS) > 0;
}

/* Remember if the redirect rules have changed, because files may now lie in the wrong place. */
static void
note_redirects(struct journal *self)
{
    const uint64_t before = catalog_number(self->catalog, REDIRECTS);
    const uint64_t digest = policies_digest(self->conf->redirects) >> 1; /* a number has 63 bits */

    if (digest == before)
        return;
    catalog_note_number(self->catalog, REDIRECTS, digest);
    if (before != 0)
        catalog_note_number(self->catalog, HAD_REDIRECTS, 1);
}

void
config_apply_open(struct journal *self)
{
    note_redirects(self);
    reset_work(self);
    self->config_apply_phase =
        config_apply_is_requested(self->catalog) ? CONFIG_APPLY_RUNS : CONFIG_APPLY_IDLE;
}

void
config_apply_close(struct journal *self)
{
    if (!self->config_apply)
        return;
    forget_failed(self->config_apply);
    free(self->config_apply->postponed_last);
    free(self->config_apply);
    self->config_apply = NULL;
}

void
config_apply_count_moved(struct journal *self)
{
    if (self->config_apply_phase != CONFIG_APPLY_IDLE)
        self->config_apply->moved++;
}

bool
config_apply_awaits_checkpoint(const struct journal *self)
{
    return self->config_apply_phase == CONFIG_APPLY_REQUESTED || self->config_apply->is_done;
}

static const char *
describe_obstacle(enum cause cause)
{
    switch (cause) {
    case CAUSE_NO_SPACE: return "the primary has no space for a new copy of";
    case CAUSE_NOT_FOUND: return "no watcher can give the primary a real copy of";
    case CAUSE_NETWORK: return "a backup keeps what it excludes until it can check another copy of";
    case CAUSE_DAMAGED: return "no backup has an intact copy of";
    case CAUSE_IO: return "the primary has failed to write a new copy of";
    default: return "the server has no permission to read";
    }
}

static void
report_postponed(const struct config_apply *work, struct report *report)
{
    char uri[URI_BYTES_MAX + 1];

    report_set(report, REFUSED, work->postponed_cause,
        "%" PRIu64 " files and copies were moved to follow the rules, but %s %" PRIu64
        " files, such as %s",
        work->moved, describe_obstacle(work->postponed_cause), work->postponed,
        path_to_uri(view_of(work->postponed_last), uri) ? uri : work->postponed_last);
}

static void
send_answer(struct journal *self, uint64_t request)
{
    const struct config_apply *work = self->config_apply;
    const bool is_partial =
        self->config_apply_phase == CONFIG_APPLY_IDLE && work->postponed + work->skipped > 0;
    struct report report = { .cause = CAUSE_NONE };

    if (is_partial && work->postponed == 0)
        report_set(&report, REFUSED, CAUSE_CONFLICT,
            "%" PRIu64 " files stay as they are, because they cannot be read or differ from their "
            "recorded versions. To find and repair them: " CMD "knarr verify --repair" CMD_END,
            work->skipped);
    else if (is_partial)
        report_postponed(work, &report);
    host_post(self->host, "router",
        &(struct message){
            .tag = ADMIN_RESPONSE,
            .admin_response = { .request = request,
                .outcome = is_partial ? REFUSED : DONE,
                .cause = report.cause,
                .reason = view_of(report.text),
                .is_busy = self->config_apply_phase != CONFIG_APPLY_IDLE,
                .count = work->moved },
        },
        NULL);
}

void
on_config_apply_request(void *arg, struct envelope *envelope)
{
    const struct message_config_apply *m = &envelope_message(envelope)->config_apply;
    struct journal *self = arg;

    if (m->begin && self->config_apply_phase == CONFIG_APPLY_IDLE) {
        begin(self, m->id);
        return;
    }
    if (m->begin) { /* the rules may have changed again, so start over */
        self->config_apply->is_clean = false;
        self->config_apply->renewed = self->config_apply->backoff_ms = 0;
        self->config_apply->due_ms = 0;
        forget_failed(self->config_apply);
        retained_outdate(self);
    }
    send_answer(self, m->id);
}

/*
 * Clear the request if the work is complete. The same checkpoint makes the results durable, and
 * only then do we report success. If we reported it earlier:
 *
 *     1. We wrap the last file's key with the new root key. That is neither logged nor flushed.
 *     2. The operator sees that the work is done, and deletes the old root key.
 *     3. The power fails. The file has its old header again, and nobody can decrypt it.
 *
 * This serves invariant 4.
 * Test: config_apply_is_busy_until_its_results_are_durable, in offload_test.c.
 */
void
config_apply_save(struct journal *self)
{
    if (self->config_apply->is_done && self->config_apply->is_clean &&
        self->config_apply->postponed == 0) {
        catalog_note_number(self->catalog, REQUESTED, 0);
        catalog_note_number(self->catalog, HAD_REDIRECTS, 0);
    }
}

void
config_apply_committed(struct journal *self)
{
    if (self->config_apply->is_done && self->config_apply->is_clean) {
        self->config_apply_phase = CONFIG_APPLY_IDLE;
        self->config_apply->is_done = false;
        feeds_retry_placeholders(self, "/"); /* copies that could not go may now stay */
        LOG(INFO, "config_applied", "moved=%" PRIu64 " not_listed=%" PRIu64,
            self->config_apply->moved, self->config_apply->postponed);
    }
    if (self->config_apply_phase == CONFIG_APPLY_REQUESTED) {
        self->config_apply_phase = CONFIG_APPLY_RUNS;
        send_answer(self, self->config_apply->request);
    }
}

/* ---- one file: redirects -------------------------------------------------------------- */

/*
 * Note that a file has to move, so that another pass follows. We count it only in the first pass,
 * because later passes meet the same file while it is on its way.
 */
static void
note_misplaced(struct journal *self)
{
    self->config_apply->is_clean = false;
    if (is_first_pass(self->config_apply))
        self->config_apply->moved++;
    journal_touch(self);
}

/* Hand a file that should be redirected over to offload.c, unless it is already at work on it. */
static void
redirect(struct journal *self, const char *path, const struct entry *entry)
{
    struct catalog_redirected redirected;

    note_misplaced(self);
    if (!catalog_redirected_get(self->catalog, path, &redirected) || !redirected.is_open) {
        redirected_add(self, path, entry->size, entry->mtime_ns, entry->mode);
        redirected_renew_row(self, path);
    }
}

/* Write the file again with the current settings. */
static void
write_again(struct journal *self, const char *path)
{
    note_misplaced(self);
    host_post(self->host, "router",
        &(struct message){ .tag = REWRITE_FILE, .rewrite_file.path = view_of(path) }, NULL);
}

static void
end_check(struct journal *self)
{
    assert(self->config_apply_phase == CONFIG_APPLY_RUNS && self->config_apply->checks > 0);
    self->config_apply->checks--;
}

/*
 * Handle the result of check_difference(). If the file really differs from its row, we skip it and
 * tell the client, and order a repair if it is damaged. Otherwise the next pass looks at it again.
 */
void
config_apply_verified(struct journal *self, const struct offload_task *task,
    const struct message_result *m)
{
    end_check(self);
    if (m->cause == CAUSE_DAMAGED)
        journal_repair_primary(self, task->path);
    if (m->outcome != REFUSED || cause_is_absent(m->cause)) {
        self->config_apply->is_clean = false;
        return;
    }
    self->config_apply->skipped++;
    LOG(WARN, "config_not_applied", "path=%s reason=edited", log_quote(task->path));
}

/* ---- one file: encryption ---------------------------------------------------------------- */

static enum outcome
wrap_key_again(struct journal *self, struct step *step)
{
    (void) self;
    return encrypted_renew(step->place, step->path, &step->report);
}

/* Try the cheap way to bring a file's encryption up to date, which only wraps its key again. */
static void
renew_key(struct journal *self, const char *path)
{
    offload_task_start(self, CHECKING, (struct step){ .run = wrap_key_again, .path = path });
    self->config_apply->checks++;
}

/*
 * Handle the result of renew_key(). If the cheap way was refused, the whole file is written again.
 */
void
config_apply_checked(struct journal *self, const struct offload_task *task,
    const struct message_result *m)
{
    end_check(self);
    if (m->outcome == RETRY)
        self->config_apply->is_clean = false;
    else if (m->outcome == REFUSED)
        write_again(self, task->path);
}

/* ---- one file: damage ---------------------------------------------------------------------- */

/* Return true if another attempt would fail, too. A bucket's error may pass, but not a bad sector. */
static bool
is_lasting(const struct journal *self, enum outcome outcome, enum cause cause)
{
    return outcome == REFUSED ||
        (outcome == RETRY && cause == CAUSE_IO && (self->primary_kind->traits & HAS_NO_NETWORK));
}

/*
 * Remember a file whose repair, recall or rewrite has failed for good. Otherwise each pass would try it
 * again, and none would ever be clean. The file's finding cannot tell us this, because a file also has
 * one while its repair is under way, or before anybody has tried. After any success, we try all files
 * again, because the successful one may have taken their space for a while.
 */
void
config_apply_rewritten(struct journal *self, const struct offload_task *task,
    const struct message_result *m)
{
    struct config_apply *work = self->config_apply;
    const bool was_right = m->cause == CAUSE_ALREADY_EXISTS; /* see step_repair() */
    const bool is_recall = task->content_id != 0;
    const bool has_failed = is_recall
        ? m->cause == CAUSE_DAMAGED
        : m->cause == CAUSE_NO_SPACE || (is_lasting(self, m->outcome, m->cause) && !was_right);
    struct failed_file *file;

    if (self->config_apply_phase != CONFIG_APPLY_RUNS)
        return;
    if (m->outcome == DONE)
        forget_failed(work);
    if (!has_failed || find_failed(work, task->path))
        return;
    file = memory_new(sizeof *file + strlen(task->path) + 1);
    file->cause = m->cause;
    strcpy(file->path, task->path);
    HASH_ADD_STR(work->failed, path, file);
    LOG(WARN, "config_not_applied", "path=%s reason=%s", log_quote(task->path),
        cause_name(m->cause));
}

static void
postpone(struct config_apply *self, const char *path, enum cause cause)
{
    free(self->postponed_last);
    self->postponed_last = view_dup(view_of(path));
    self->postponed_cause = cause;
    self->postponed++;
    if (self->postponed == 1 && is_first_pass(self))
        LOG(WARN, "config_not_applied", "path=%s", log_quote(path));
}

/* Give an outdated file the current encryption, unless that has failed already. */
static void
check_outdated(struct journal *self, const char *path)
{
    const struct failed_file *failed = find_failed(self->config_apply, path);

    if (!failed)
        renew_key(self, path);
    else if (failed->cause == CAUSE_NO_SPACE)
        postpone(self->config_apply, path, failed->cause);
    else
        self->config_apply->skipped++;
}

/* Handle a file that we could not examine. A repair may help, unless one has failed already. */
static void
check_unreadable(struct journal *self, const struct step *step)
{
    if (find_failed(self->config_apply, step->path)) {
        self->config_apply->skipped++;
        return;
    }
    self->config_apply->is_clean = false;
    if (is_lasting(self, step->outcome, step->report.cause))
        journal_repair_primary(self, step->path);
}

/* ---- the whole tree ------------------------------------------------------------------------ */

/* Let offload.c move released content to its targets, or back to the primary. */
static void
check_released(struct journal *self, struct catalog_redirected *file)
{
    const uint64_t targets = rules_redirect_targets(self->conf, file->path, file->size);
    const uint64_t holders = journal_set_of_ids(self, file->holders);

    if (form_may_be_outdated(self->conf))
        map_changes(self, file->path); /* rewrite the map, so it needs no retired key */
    if (targets != 0 && targets == holders)
        return;
    if (find_failed(self->config_apply, file->path)) {
        postpone(self->config_apply, file->path, CAUSE_DAMAGED);
        return;
    }
    /*
     * If no holder is in use, ask the backups again. Without this:
     *
     *     1. After a recovery or a holder's removal, holders_search() asks each backup once.
     *     2. A client or renew_rows() gives the row a new position, so we ignore the answers.
     *     3. No rule names a target any more, so nobody asks again, and no pass is ever clean.
     *
     * This serves invariant 4.
     * Test: the scene outdated_answer_of_a_new_holder.
     */
    for (unsigned b = 0; b < self->backup_count && holders == 0; b++)
        if (holders_may_ask(self, b))
            feed_check(self, b, file->path);
    note_misplaced(self);
    file->is_open = file->is_moved = true;
    redirected_put(self, file);
}

/* Return true if the size or time of the primary's file does not fit its row. */
static bool
differs_from_row(const struct catalog_row *row, const struct entry *entry)
{
    const struct fingerprint recorded = row_fingerprint(row);

    return fingerprint_is_known(&recorded) &&
        !fingerprint_fits(&recorded, entry->size, entry->mtime_ns);
}

/*
 * Find out why a file differs from its row. If a client has changed it during this pass, our lookup
 * may simply be out of date, and the next pass will tell. Otherwise we hash the file. We don't move
 * it meanwhile, because the copies on the backups may be the only ones of the recorded version.
 */
static void
check_difference(struct journal *self, const char *path, const struct catalog_row *row)
{
    if (row->seq > self->config_apply->pass_seq || journal_is_changing(self, path)) {
        self->config_apply->is_clean = false;
        return;
    }
    offload_task_verify(self, VERIFYING, path, 0);
    self->config_apply->checks++;
}

/* Wait for the watcher, which learns of the file from folder_missing.c. */
static void
check_misplaced_placeholder(struct journal *self, const char *path)
{
    if (feeds_folder_is_healthy(self, path))
        note_misplaced(self);
    else
        postpone(self->config_apply, path, CAUSE_NOT_FOUND);
}

/* Check a file whose content lies on the primary. `is_outdated` refers to its encryption. */
static void
check_stored(struct journal *self, const char *path, const struct entry *entry, bool is_outdated)
{
    struct catalog_row row;

    if (entry->is_directory)
        return;
    catalog_row_get(self->catalog, path, &row);
    if (differs_from_row(&row, entry))
        check_difference(self, path, &row);
    else if (feed_needs_real_copy(self, &row))
        check_misplaced_placeholder(self, path);
    else if (rules_redirect_targets(self->conf, path, entry->size))
        redirect(self, path, entry);
    else if (catalog_redirected_get(self->catalog, path, &(struct catalog_redirected){ 0 }))
        self->config_apply->is_clean = false; /* the row still names its former holders */
    else if (is_outdated)
        check_outdated(self, path);
}

static enum outcome
examine_file(struct journal *self, struct step *step)
{
    struct lookup lookup = { .path = step->path };
    const enum outcome outcome =
        encrypted_examine(step->place, &lookup, &step->is_outdated, &step->report);

    (void) self;
    step->entry = lookup.entry;
    return outcome;
}

static void
on_examined(struct journal *self, struct step *step)
{
    struct catalog_redirected redirected;

    if (step->number != self->epoch)
        return; /* a reload has restarted the work since this step began */
    end_check(self);
    /* A change of holders renews a row once more, and the backups must apply that, too. */
    if (redirects_are_used(self) && self->config_apply->renewed == ALL_RENEWED)
        self->config_apply->end_position = catalog_head(self->catalog);
    if (catalog_redirected_get(self->catalog, step->path, &redirected) && redirected.is_released)
        check_released(self, &redirected);
    else if (step->outcome == DONE)
        check_stored(self, step->path, &step->entry, step->is_outdated);
    else if (step->report.cause == CAUSE_PERMISSION_DENIED)
        postpone(self->config_apply, step->path, CAUSE_PERMISSION_DENIED);
    else if (!cause_is_absent(step->report.cause) && step->report.cause != CAUSE_INVALID_PATH)
        check_unreadable(self, step);
}

static void
check_row(void *journal, const struct catalog_row *row)
{
    struct journal *self = journal;

    strcpy(self->config_apply->after, row->path);
    if (row->kind == MKDIR)
        return;
    self->config_apply->checks++;
    primary_start(self,
        (struct step){ .run = examine_file,
            .ended = on_examined,
            .path = row->path,
            .number = self->epoch });
}

static void
check_page(struct journal *self)
{
    const size_t limit = 1 + CHECKS_MAX / (self->backup_count + 1);
    struct config_apply *work = self->config_apply;

    work->has_read_all_pages =
        catalog_rows(self->catalog, "/", work->after, limit, check_row, self) < limit;
    if (work->has_read_all_pages)
        work->after[0] = '\0';
}

static void
postpone_kept_copy(void *work, const char *path)
{
    postpone(work, path, CAUSE_NETWORK);
}

/* End a pass. After a clean one, only the last checkpoint remains. Otherwise schedule another. */
static void
end_pass(struct journal *self)
{
    struct config_apply *work = self->config_apply;

    if (work->is_clean && !stray_files_may_exist(self)) {
        const struct retained_unrenewed *unrenewed = retained_unrenewed(self);

        for (uint64_t i = 0; i < unrenewed->count; i++)
            postpone(work, unrenewed->path, unrenewed->cause);
        feeds_visit_kept_copies(self, postpone_kept_copy, work);
        work->is_done = true;
        journal_touch(self);
        return;
    }
    work->has_read_all_pages = work->is_done = false;
    work->is_clean = true;
    work->postponed = work->skipped = 0;
    work->pass_seq = self->next_seq - 1;
    work->backoff_ms = work->backoff_ms ? 2 * work->backoff_ms : BACKOFF_MIN_MS;
    if (work->backoff_ms > BACKOFF_MAX_MS)
        work->backoff_ms = BACKOFF_MAX_MS;
    work->due_ms = clock_ms() + work->backoff_ms;
}

struct renewal {
    struct bytes paths; /* each with a NUL */
    uint64_t last, until;
};

static bool
add_path(void *context, const struct catalog_row *row)
{
    struct renewal *renewal = context;

    if (row->position > renewal->until)
        return false;
    bytes_add(&renewal->paths, (struct view){ row->path, strlen(row->path) + 1 });
    renewal->last = row->position;
    return renewal->paths.length < RENEWED_BYTES;
}

/*
 * Give the next batch of rows new positions, or return false if all are done. Hidden rows are left
 * out. A crash may undo the new positions, but the request survives it, so we then begin again.
 */
static bool
renew_rows(struct journal *self)
{
    struct config_apply *work = self->config_apply;
    struct renewal renewal = { .last = work->renewed, .until = work->end_position };
    struct catalog_row row;

    if (work->renewed == ALL_RENEWED)
        return false;
    if (work->renewed == 0) {
        renewal.last = self->lost_position;
        renewal.until = work->end_position = catalog_head(self->catalog);
    }
    catalog_brief_rows_after(self->catalog, renewal.last, add_path, &renewal);
    for (size_t at = 0; at < renewal.paths.length; at += strlen(renewal.paths.at + at) + 1)
        if (catalog_row_get(self->catalog, renewal.paths.at + at, &row)) {
            row.position = 0;
            catalog_row_put(self->catalog, &row);
        }
    work->renewed = renewal.paths.length > 0 ? renewal.last : ALL_RENEWED;
    if (renewal.paths.length == 0)
        work->end_position = catalog_head(self->catalog);
    bytes_free(&renewal.paths);
    journal_touch(self);
    return true;
}

/*
 * Return true if a backup has yet to apply the renewed rows, or will soon retry one of them. We
 * have to wait for it, because a row removes the copy of an excluded file only while `config apply`
 * runs.
 */
static bool
awaits_backups(struct journal *self)
{
    const uint64_t end = self->config_apply->end_position;

    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct place_record *record = &feed_of(self, b)->record;

        if ((self->backups[b].receives && (record->saved < end || record->complete < end)) ||
            feed_has_transient_failure(self, b))
            return true;
    }
    return false;
}

/* A file that is retained after a clean pass has its encryption already. The others get it now. */
static bool
renews_retained(struct journal *self)
{
    return (form_may_be_outdated(self->conf) || self->conf->allows_plain) && retained_renew(self);
}

uint64_t
config_apply_work(struct journal *self)
{
    struct config_apply *work = self->config_apply;

    if (self->config_apply_phase == CONFIG_APPLY_IDLE || work->checks > 0 ||
        self->redirects->recalls >= RECALLS_MAX || !journal_is_serving(self))
        return UINT64_MAX;
    if (self->config_apply_phase == CONFIG_APPLY_REQUESTED)
        return UINT64_MAX; /* the request must be durable first */
    if (renew_rows(self))
        return clock_ms();
    if (work->has_read_all_pages && work->is_clean && renews_retained(self))
        return clock_ms() + BACKOFF_MIN_MS;
    if (work->has_read_all_pages && work->is_clean && awaits_backups(self))
        return UINT64_MAX;
    if (work->has_read_all_pages && self->is_checkpointing)
        return UINT64_MAX; /* this checkpoint began too early to cover the whole pass */
    if (work->has_read_all_pages)
        end_pass(self);
    if (work->is_done)
        return UINT64_MAX;
    if (clock_ms() < work->due_ms)
        return work->due_ms;
    check_page(self);
    return clock_ms();
}
