#include "actors/scan/scan.h"

#include "actors/encryption/file_header.h"
#include "backends/place/aside.h"
#include "backends/place/place.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "base/system/pool.h"

#include <sys/param.h>
#include <utlist.h>

enum {
    PAGE_NAMES = 1000,
    PIECE_BYTES = 1 << 20,
    TURN_MS = 4,
    THROTTLE_FACTOR = 4, /* a throttled scan pauses this many times as long as it works */
    PAUSE_MAX_MS = 2000,
    REPORT_EVERY_MS = 250,
    REPORT_BYTES = 32 << 10,
};

#define NO_DIFFERENCE FINDING_KINDS

/* A directory that is partly listed. */
struct level {
    struct level *prev, *next;
    char *directory;
    char *path; /* of the name before `at` */
    struct names page;
    size_t at;
};

struct scanner {
    struct scan_source source;
    struct message_scan order; /* without `after` and `top` */
    struct fibers fibers;
    struct level *levels;
    struct flat_listing flat;
    struct bytes rows, seen;
    size_t row; /* the offset of the next path in `rows` */
    char after[PATH_BYTES_MAX + 1];
    char top[PATH_BYTES_MAX + 1]; /* "": the whole place */
    uint64_t files, bytes;
    uint64_t turn_ms, reported_ms; /* the start of this turn or the next; the last SCANNED */
    bool may_report;
    struct report failure; /* an empty text: the scan goes on */
};

/* A path of the rows, of the listing, or of both. */
struct merged {
    char path[PATH_BYTES_MAX + 1];
    bool is_listed;
    struct entry entry; /* zeros unless listed */
};

/* One path. */
struct comparison {
    struct scanner *scanner;
    struct blocking place;
    struct expected expected;
    bool is_listed;
    bool is_always_reported;
    struct entry entry;
    struct message_seen seen;
    const char *path;
    struct file_header header;
    struct report report;
};

/* ---- turns and reports --------------------------------------------------------------------- */

static bool
goes_on(const struct scanner *self, const struct fiber *fiber)
{
    return !self->failure.text[0] && !fiber_is_cancelled(fiber);
}

static bool
sleep_until(struct scanner *self, struct fiber *fiber, uint64_t until_ms)
{
    return pool_wait(&(struct waiter){ .pool = host_pool(self->source.host), .fiber = fiber },
        until_ms);
}

static void
send_report(struct scanner *self, struct fiber *fiber, bool is_over)
{
    struct body body;

    self->reported_ms = clock_ms();
    while (!self->may_report && sleep_until(self, fiber, clock_ms() + 1))
        ;
    if (fiber_is_cancelled(fiber))
        return;
    self->may_report = false;
    body_copy(&body, bytes_view(&self->seen));
    self->seen.length = 0;
    self->source.post(self->source.owner,
        &(struct message){ .tag = SCANNED,
            .scanned = { .backup = self->order.backup,
                .session = self->order.session,
                .ticket = self->order.ticket,
                .after = view_of(self->after),
                .files = self->files,
                .bytes = self->bytes,
                .is_over = is_over,
                .reason = view_of(self->failure.text),
                .is_bucket = !(self->source.place.kind->traits & HAS_NO_NETWORK) } },
        &body);
}

/* Let the actor do its other work. That time is no part of our turn, however long it takes. */
static void
yield_if_due(struct scanner *self, struct fiber *fiber)
{
    const uint64_t now_ms = clock_ms();

    if (self->seen.length >= REPORT_BYTES || now_ms >= self->reported_ms + REPORT_EVERY_MS)
        send_report(self, fiber, false);
    if (now_ms >= self->turn_ms + TURN_MS) {
        const uint64_t pause_ms =
            self->order.throttled ? THROTTLE_FACTOR * (now_ms - self->turn_ms) : 0;

        self->turn_ms = now_ms + (pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS);
    } else if (now_ms >= self->turn_ms) {
        return;
    }
    sleep_until(self, fiber, self->turn_ms);
    self->turn_ms = MAX(self->turn_ms, clock_ms());
}

/* ---- one path ------------------------------------------------------------------------------ */

/*
 * Return the finding for a failed call. A failure of the whole place says nothing about the file,
 * and ends the scan.
 */
static enum finding_kind
classify_failure(struct scanner *self, enum outcome outcome, const struct report *report)
{
    if (cause_is_absent(report->cause))
        return FINDING_MISSING;
    if (report->cause == CAUSE_INVALID_PATH || report->cause == CAUSE_IS_A_DIRECTORY)
        return FINDING_BLOCKED;
    if (report->cause == CAUSE_DAMAGED)
        return FINDING_DAMAGED;
    if (report->cause == CAUSE_ARCHIVED)
        return FINDING_ARCHIVED;
    if (outcome == RETRY && report->cause != CAUSE_CONFLICT &&
        !(self->source.place.kind->traits & HAS_NO_NETWORK))
        self->failure = *report;
    return FINDING_UNREAD;
}

/*
 * Return true if the file has this modification time. A disk may round a time. A bucket keeps the
 * exact time, and otherwise tells the second of the upload. So in a bucket, a near time may belong
 * to the object of another program.
 */
static bool
has_time(const struct comparison *self, uint64_t mtime_ns)
{
    const struct entry wanted = { .size = self->entry.size,
        .mtime_ns = mtime_ns,
        .has_no_mode = true };

    return !entry_difference(&self->entry, &wanted) ||
        ((self->place.kind->traits & HAS_NO_NETWORK) &&
            mtime_is_near(self->entry.mtime_ns, mtime_ns));
}

static enum finding_kind
classify_entry(const struct comparison *self)
{
    const struct expected *expected = &self->expected;
    const struct fingerprint *content = &expected->content;
    const struct entry *entry = &self->entry;

    if (expected->kind == EXPECT_NOTHING)
        return FINDING_UNKNOWN;
    if (expected->kind == EXPECT_ANYTHING)
        return NO_DIFFERENCE;
    if (entry->is_directory != (expected->kind == EXPECT_DIRECTORY))
        return FINDING_BLOCKED;
    if (entry->is_directory || !fingerprint_is_known(content))
        return NO_DIFFERENCE;
    if ((entry->size > content->size && !expected->may_be_longer) ||
        (content->mtime_ns && !has_time(self, content->mtime_ns)))
        return FINDING_DIFFERENT;
    if (entry->size < content->size)
        return FINDING_DAMAGED;
    return expected->mode && !entry->has_no_mode && entry->mode != expected->mode
        ? FINDING_DIFFERENT
        : NO_DIFFERENCE;
}

static bool
has_attributes(const struct expected *expected, const struct attributes *found)
{
    const struct view wanted = attributes_ordinary(attributes_view(&expected->attributes));

    if (expected->compares == ANY_ATTRIBUTES || found->are_unsupported || wanted.length == 0)
        return true;
    return expected->compares == SAME_LENGTH
        ? found->length == wanted.length
        : view_equal(attributes_ordinary(attributes_view(found)), wanted);
}

/*
 * Read the file, and compare its hash and its attributes. A bad sector is an I/O error. A bucket
 * reports a wrong checksum of a later piece as a conflict.
 */
static enum finding_kind
classify_content(struct comparison *self)
{
    const size_t length =
        self->entry.size < PIECE_BYTES ? (size_t) self->entry.size + 1 : PIECE_BYTES;
    const struct fingerprint *wanted = &self->expected.content;
    const uint64_t size = self->expected.may_be_longer ? wanted->size : self->entry.size;
    struct attributes attributes = { .length = 0 };
    struct reading reading = { .path = self->path,
        .into = memory_resize(NULL, length),
        .length = length,
        .is_paced = true,
        .is_check = true,
        .ahead_key = ahead_key_new(),
        .attributes = &attributes };
    struct content_hash *hash = content_hash_new();
    enum outcome outcome;
    bool is_right;

    do {
        yield_if_due(self->scanner, self->place.fiber);
        if (self->expected.may_be_longer)
            reading.length = (size_t) MIN(length, size - reading.offset);
        outcome = blocking_read(self->place, &reading, &self->report);
        content_hash_add(hash, reading.into, outcome == DONE ? reading.got : 0);
        reading.offset += reading.got;
        reading.attributes = NULL;
    } while (outcome == DONE && reading.got > 0 && reading.offset < size);
    is_right = outcome == DONE && has_attributes(&self->expected, &attributes) &&
        (!fingerprint_is_known(wanted) || content_hash_is(hash, wanted->hash));
    content_hash_free(&hash);
    free(reading.into);
    if (outcome != DONE &&
        self->report.cause !=
            (self->place.kind->traits & HAS_NO_NETWORK ? CAUSE_IO : CAUSE_CONFLICT))
        return classify_failure(self->scanner, outcome, &self->report);
    return is_right ? NO_DIFFERENCE : FINDING_DAMAGED;
}

/* Add the header of an encrypted file to the report. No plain content leaves the place. */
static enum finding_kind
read_header(struct comparison *self)
{
    const enum outcome outcome = file_header_read(&self->header, self->place, self->path,
        self->expected.is_encrypted ? 0 : self->expected.content.size, &self->report);

    if (outcome != DONE)
        return classify_failure(self->scanner, outcome, &self->report);
    self->seen.has_header = true;
    self->seen.header = self->header.view;
    return NO_DIFFERENCE;
}

/*
 * A placeholder is right only where the row asks for that very one. No program edits a placeholder,
 * so any other one is damage, and nothing to adopt.
 */
static enum finding_kind
classify_placeholder(const struct comparison *self, enum finding_kind of_entry)
{
    const struct expected *expected = &self->expected;

    if (expected->kind != EXPECT_FILE || !fingerprint_is_known(&expected->content))
        return of_entry;
    return expected->is_placeholder && of_entry == NO_DIFFERENCE ? NO_DIFFERENCE : FINDING_DAMAGED;
}

static bool
has_other_etag(const struct comparison *self)
{
    const uint64_t etag = self->expected.object.etag;

    return self->expected.kind == EXPECT_FILE && etag != 0 && etag != self->entry.version;
}

static bool
is_listed_unchanged(const struct comparison *self)
{
    return self->is_listed && self->expected.kind == EXPECT_FILE &&
        object_is_unchanged(self->expected.object, &self->entry);
}

/* Return true if the listing shows that the path is right. */
static bool
is_right_as_listed(const struct comparison *self)
{
    if (!self->is_listed || has_other_etag(self))
        return false;
    if (is_listed_unchanged(self) && self->scanner->order.depth != SCAN_CONTENT)
        return self->entry.size == self->expected.content.size;
    return classify_entry(self) == NO_DIFFERENCE;
}

/*
 * Compare one path to the depth of the scan. The listing may be old, so only a lookup shows a
 * difference. On a backup, another ETag is a difference even with the right bytes: the repair
 * records that ETag.
 */
static enum finding_kind
classify(struct comparison *self)
{
    const struct message_scan *order = &self->scanner->order;
    enum finding_kind kind = NO_DIFFERENCE, unread;

    if (!is_right_as_listed(self)) {
        struct lookup lookup = { .path = self->path };
        const enum outcome outcome = blocking_lookup(self->place, &lookup, &self->report);

        if (outcome != DONE)
            return classify_failure(self->scanner, outcome, &self->report);
        self->entry = lookup.entry;
        kind = classify_entry(self);
    }
    if (self->entry.is_placeholder)
        return classify_placeholder(self, kind);
    unread = order->keys && !self->entry.is_directory && self->entry.size > 0 ? read_header(self)
                                                                              : NO_DIFFERENCE;
    if (kind != NO_DIFFERENCE)
        return kind;
    kind = order->depth == SCAN_CONTENT && self->expected.kind >= EXPECT_FILE
        ? classify_content(self)
        : unread;
    if (kind == NO_DIFFERENCE && has_other_etag(self) && !self->scanner->source.learns_etags)
        return FINDING_DIFFERENT;
    return kind;
}

static bool
expect(struct scanner *self, struct fiber *fiber, const char *path, struct expected *expected)
{
    const bool is_aside = path_overlaps(view_of(path), view_of(ASIDE_DIRECTORY));
    struct report report;

    *expected = (struct expected){ .kind = is_aside ? EXPECT_NOTHING : EXPECT_SKIPPED };
    if (!is_aside &&
        self->source.expect(self->source.owner, fiber, path, expected, &report) != DONE)
        self->failure = report;
    return goes_on(self, fiber);
}

static bool
must_exist(const struct scanner *self, const struct expected *expected)
{
    return expected->kind >= EXPECT_FILE ||
        (expected->kind == EXPECT_DIRECTORY && self->source.has_directories);
}

static bool
is_row_unchanged(struct comparison *self)
{
    const struct expected *before = &self->expected;
    struct expected now;

    if (!expect(self->scanner, self->place.fiber, self->path, &now))
        return false;
    return now.kind == before->kind && now.position == before->position &&
        now.object.etag == before->object.etag &&
        memcmp(now.content.hash, before->content.hash, CONTENT_HASH_BYTES) == 0;
}

/* Return the finding to report. A difference counts only if the row has not changed meanwhile. */
static enum finding_kind
confirm(struct comparison *self, enum finding_kind kind)
{
    const struct scan_source *source = &self->scanner->source;
    const struct expected *before = &self->expected;
    const bool is_optional = kind == FINDING_MISSING && !must_exist(self->scanner, before);

    if (kind == FINDING_MISSING && before->kind == EXPECT_VERSION)
        source->miss_version(source->owner, self->place.fiber, self->path);
    if (kind == NO_DIFFERENCE || is_optional || !is_row_unchanged(self))
        return NO_DIFFERENCE;
    if (before->kind == EXPECT_NOTHING)
        return FINDING_UNKNOWN;
    return before->kind == EXPECT_VERSION && kind != FINDING_UNREAD && kind != FINDING_ARCHIVED
        ? FINDING_BAD_VERSION
        : kind;
}

static enum outcome
compare_job(struct fiber *fiber, void *scanner, void *take_comparison, struct report *unused)
{
    struct scanner *self = scanner;
    struct comparison *comparison = take_comparison;
    struct message_seen *seen = &comparison->seen;
    const bool learns_etag = self->source.learns_etags && !is_listed_unchanged(comparison) &&
        comparison->expected.kind == EXPECT_FILE &&
        fingerprint_is_known(&comparison->expected.content);
    enum finding_kind kind;

    (void) unused;
    comparison->place.fiber = fiber;
    kind = classify(comparison);
    seen->kind = confirm(comparison, kind);
    seen->etag = learns_etag && kind == NO_DIFFERENCE ? comparison->entry.version : 0;
    seen->path = view_of(comparison->path);
    seen->position = comparison->expected.position;
    seen->size =
        seen->kind == FINDING_MISSING ? comparison->expected.content.size : comparison->entry.size;
    seen->is_directory = comparison->entry.is_directory;
    seen->origin = view_of(comparison->expected.origin);
    seen->is_explained = comparison->expected.is_explained;
    if (seen->kind != NO_DIFFERENCE || seen->has_header || seen->etag != 0 ||
        (comparison->is_always_reported && kind == NO_DIFFERENCE))
        message_append(&(struct message){ .tag = SEEN, .seen = *seen }, &self->seen);
    if (comparison->expected.kind == EXPECT_FILE && !comparison->expected.is_uncounted) {
        self->files++;
        self->bytes += seen->size;
    }
    free(comparison);
    return DONE;
}

/* ---- the listing, in the order of paths ---------------------------------------------------- */

static void
level_free(struct scanner *self, struct level *level)
{
    DL_DELETE(self->levels, level);
    names_free(&level->page);
    free(level->directory);
    free(level->path);
    free(level);
}

static bool
is_above_top(const struct scanner *self, const char *path)
{
    return self->top[0] && path_is_under(view_of(self->top), view_of(path));
}

/* Make a page with the one name of the directory that leads to the top. */
static enum outcome
look_towards_top(const struct scanner *self, struct blocking place, struct level *level,
    struct report *report)
{
    const size_t start = level->directory[1] ? strlen(level->directory) + 1 : 1;
    AUTO_FREE char *path = memory_copy(self->top, start + strcspn(self->top + start, "/"));
    struct lookup lookup = { .path = path };
    const enum outcome outcome = blocking_lookup(place, &lookup, report);

    level->page.has_more = false;
    if (outcome == DONE)
        names_add(&level->page, path + start, &lookup.entry);
    else if (report->cause == CAUSE_INVALID_PATH && (place.kind->traits & HAS_NO_NETWORK))
        names_add(&level->page, path + start, &(struct entry){ .is_special = true });
    else if (!cause_is_absent(report->cause))
        return outcome;
    return DONE;
}

static void
list_page(struct scanner *self, struct blocking place, struct level *level)
{
    const struct listing listing = { .path = level->directory,
        .limit = PAGE_NAMES,
        .shows_special = true,
        .sweeps = true,
        .flat = &self->flat };
    struct report report;
    const enum outcome outcome = is_above_top(self, level->directory)
        ? look_towards_top(self, place, level, &report)
        : blocking_list(place, &listing, &level->page, &report);

    level->at = 0;
    if (outcome != DONE && !level->directory[1])
        self->failure = report;
    else if (outcome != DONE &&
        (report.cause == CAUSE_DAMAGED ||
            classify_failure(self, outcome, &report) == FINDING_UNREAD) &&
        goes_on(self, place.fiber))
        message_append(
            &(struct message){ .tag = SEEN,
                .seen = { view_of(level->directory), FINDING_UNREAD, .is_directory = true } },
            &self->seen);
}

/* Return true for a name that we pass over. Links with internal names are not ours to judge. */
static bool
is_ignored(const struct level *level)
{
    const struct view path = view_of(level->path);

    return path_flaw(path) ||
        (level->page.at[level->at - 1].entry.is_special && path_is_internal(path));
}

/* Go to the next name.  After the last name, the level is gone. */
static void
level_advance(struct scanner *self, struct blocking place, struct level *level)
{
    do {
        if (level->at == level->page.count && level->page.has_more)
            list_page(self, place, level);
        if (level->at == level->page.count) {
            level_free(self, level);
            return;
        }
        free(level->path);
        level->path = memory_print("%s/%s", level->directory[1] ? level->directory : "",
            level->page.at[level->at++].name);
    } while (is_ignored(level));
}

/* Begin to list a directory, unless its whole tree lies before `after`. '0' follows '/'. */
static void
enter(struct scanner *self, struct blocking place, const char *directory)
{
    const int order = strncmp(directory, self->after, strlen(directory));
    struct level *level;

    if (directory[1] &&
        (order < 0 || (order == 0 && (uint8_t) self->after[strlen(directory)] >= '0')))
        return;
    level = memory_new(sizeof *level);
    level->directory = view_dup(view_of(directory));
    level->page.has_more = true;
    DL_PREPEND(self->levels, level);
    level_advance(self, place, level);
}

/*
 * Return the level with the lowest path. "/a-b" lies between "/a" and "/a/b", so the deepest level
 * does not always come next.
 */
static struct level *
first_level(const struct scanner *self)
{
    struct level *first = self->levels;

    for (struct level *level = self->levels; level; level = level->next)
        if (strcmp(level->path, first->path) < 0)
            first = level;
    return first;
}

/* ---- the merge ----------------------------------------------------------------------------- */

static void
ask_for_rows(struct scanner *self, struct fiber *fiber, const char *after)
{
    struct report report;

    if (self->source.paths(self->source.owner, fiber, after, &self->rows, &report) != DONE)
        self->failure = report;
}

/* Begin with the top and its parents, whether they have rows or not, and end with the top's tree. */
static void
load_rows_of_top(struct scanner *self, struct fiber *fiber, const char *after)
{
    const struct view top = view_of(self->top);
    AUTO_FREE char *start = memory_print("%s/", self->top);
    size_t end = 0;

    for (size_t length = strlen(after) + 1; length <= top.length; length++)
        if (length > 1 && (length == top.length || top.at[length] == '/')) {
            bytes_add(&self->rows, (struct view){ top.at, length });
            bytes_add(&self->rows, (struct view){ "", 1 });
        }
    if (self->rows.length > 0)
        return;
    ask_for_rows(self, fiber, strcmp(after, start) > 0 ? after : start);
    while (end < self->rows.length && path_is_under(view_of(self->rows.at + end), top))
        end += strlen(self->rows.at + end) + 1;
    self->rows.length = end;
}

static void
load_rows(struct scanner *self, struct fiber *fiber, const char *after)
{
    self->rows.length = self->row = 0;
    if (self->top[0])
        load_rows_of_top(self, fiber, after);
    else if (self->order.depth > SCAN_EXTRAS)
        ask_for_rows(self, fiber, after);
}

/* Take the next path of the rows and the listing. False at the end. */
static bool
next_path(struct scanner *self, struct blocking place, struct merged *next)
{
    struct level *level = first_level(self);
    const char *row = self->row < self->rows.length ? self->rows.at + self->row : NULL;
    const int order = !level ? 1 : !row ? -1 : strcmp(level->path, row);

    if (!level && !row)
        return false;
    strcpy(next->path, order <= 0 ? level->path : row);
    next->entry = order <= 0 ? level->page.at[level->at - 1].entry : (struct entry){ .size = 0 };
    next->is_listed = order <= 0;
    if (order <= 0)
        level_advance(self, place, level);
    self->row += order >= 0 ? strlen(next->path) + 1 : 0;
    if (order >= 0 && self->row == self->rows.length)
        load_rows(self, place.fiber, next->path);
    return true;
}

static bool
needs_comparison(const struct scanner *self, const struct merged *next,
    const struct expected *expected)
{
    const bool is_reported = strcmp(next->path, self->after) <= 0;
    const bool is_rightly_absent = !next->is_listed && !must_exist(self, expected);
    const bool is_internal_directory = next->entry.is_directory && expected->kind < EXPECT_FILE &&
        path_is_internal(view_of(next->path));
    const bool is_beyond_depth =
        self->order.depth == SCAN_EXTRAS && expected->kind != EXPECT_NOTHING;

    return !is_reported && !is_rightly_absent && !is_internal_directory && !is_beyond_depth;
}

/*
 * Report a link or a special file. knarr never creates one, so no change can explain it. If it is
 * in the way of a file, the comparison reports that file as blocked instead.
 */
static void
note_special(struct scanner *self, const char *path)
{
    if (strcmp(path, self->after) > 0)
        message_append(&(struct message){ .tag = SEEN,
                           .seen = { view_of(path), FINDING_UNKNOWN, .is_special = true } },
            &self->seen);
}

static struct comparison *
comparison_new(struct scanner *scanner, struct blocking place, const char *path)
{
    struct comparison *self = memory_new(sizeof *self + strlen(path) + 1);

    self->scanner = scanner;
    self->place = place;
    self->path = strcpy((char *) (self + 1), path);
    return self;
}

static void
comparison_start(struct comparison *take)
{
    if (take->place.kind->traits & HAS_NO_NETWORK)
        compare_job(take->place.fiber, take->scanner, take, NULL);
    else
        fiber_start(&take->scanner->fibers, compare_job, NULL, take);
}

static void
await_comparisons(struct scanner *self, struct fiber *fiber)
{
    while (self->fibers.running_count > 1 && sleep_until(self, fiber, clock_ms() + 1))
        ;
}

/* Compare redirected content, which lies outside the tree of a partial scan. */
static void
visit_content(struct scanner *self, struct blocking place, const char *path)
{
    struct comparison *comparison = comparison_new(self, place, path);

    comparison->is_always_reported = true;
    if (expect(self, place.fiber, path, &comparison->expected) &&
        comparison->expected.kind == EXPECT_FILE)
        comparison_start(comparison);
    else
        free(comparison);
    if (self->fibers.running_count > self->source.width)
        await_comparisons(self, place.fiber);
}

static void
visit(struct scanner *self, struct blocking place, const struct merged *next)
{
    const char *path = next->path;
    struct comparison *comparison = comparison_new(self, place, path);
    const struct expected *expected = &comparison->expected;
    const bool is_ours =
        expect(self, place.fiber, path, &comparison->expected) && expected->kind != EXPECT_SKIPPED;
    const bool is_stray = is_ours && next->entry.is_special && !must_exist(self, expected);

    comparison->is_listed = next->is_listed && !next->entry.is_special;
    comparison->entry = next->entry;
    if (is_ours && self->top[0] && expected->content_path[0])
        visit_content(self, place, expected->content_path);
    if (is_ours && next->entry.is_directory)
        enter(self, place, path);
    if (is_stray)
        note_special(self, path);
    if (!is_ours || is_stray || !needs_comparison(self, next, expected))
        free(comparison);
    else
        comparison_start(comparison);
}

static enum outcome
scan_job(struct fiber *fiber, void *scanner, void *arg, struct report *unused)
{
    struct scanner *self = scanner;
    const struct blocking place = { self->source.place.kind, self->source.place.backend, fiber };
    struct merged next;

    (void) arg, (void) unused;
    sleep_until(self, fiber, 0); /* a job that is still starting cannot start other jobs */
    load_rows(self, fiber, self->after);
    enter(self, place, "/");
    while (goes_on(self, fiber) && next_path(self, place, &next)) {
        visit(self, place, &next);
        if (self->fibers.running_count > self->source.width)
            await_comparisons(self, fiber);
        if (self->fibers.running_count == 1 && goes_on(self, fiber) &&
            strcmp(next.path, self->after) > 0)
            strcpy(self->after, next.path);
        yield_if_due(self, fiber);
    }
    await_comparisons(self, fiber);
    send_report(self, fiber, true);
    while (self->levels)
        level_free(self, self->levels);
    flat_listing_fini(&self->flat);
    return DONE;
}

/* ---- orders -------------------------------------------------------------------------------- */

void
scanner_control(struct scanner **scanner, const struct scan_source *source,
    const struct message_scan *m)
{
    struct scanner *self = *scanner;

    if (self && self->order.ticket == m->ticket) {
        self->may_report = true;
        return;
    }
    scanner_stop(scanner);
    if (m->ticket == 0)
        return;
    self = *scanner = memory_new(sizeof *self);
    *self = (struct scanner){ *source, *m, { .owner = self, .limit = 1 + source->width },
        .turn_ms = clock_ms(), .reported_ms = clock_ms(), .may_report = true };
    snprintf(self->after, sizeof self->after, "%.*s", VIEW(m->after));
    if (m->top.length > 1 && !path_flaw(m->top))
        snprintf(self->top, sizeof self->top, "%.*s", VIEW(m->top));
    fiber_start(&self->fibers, scan_job, NULL, NULL);
}

void
scanner_work(struct scanner *self)
{
    if (self && fibers_resume(&self->fibers))
        host_wake_at(self->source.host, clock_ms());
}

void
scanner_stop(struct scanner **scanner)
{
    struct scanner *self = *scanner;

    if (!self)
        return;
    fibers_cancel(&self->fibers);
    bytes_free(&self->rows);
    bytes_free(&self->seen);
    free(self);
    *scanner = NULL;
}
