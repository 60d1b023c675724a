#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/feed/polls.h"
#include "actors/journal/rows/rows.h"
#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/object.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <utlist.h>

#define DAY_BEGAN_S POLL_NUMBERS "day_began"       /* at the first poll after the last day's end */
#define DAY_POSITION POLL_NUMBERS "day"            /* the end of the catalog at that time */
#define EARLIER_DAY_POSITION POLL_NUMBERS "before" /* the same for the day before */

enum {
    DAY_S = 86400,
    PAGE_ENTRIES = 1000,
    PAGE_BYTES = 256 << 10,
    VISITS_MAX = 10000, /* rows for one page, wanted or not */
    TURN_VISITS = 1000, /* after so many rows, the other polls wait for the journal's next turn */
    WAIT_MS_MAX = 3600000,
    HASH_WAIT_MS = 1000, /* beyond `wait_ms`, or a client would spin until the hash is there */
    STABLE_CHECK_MS = 1000,
};

/* A client may have been denied changes of a private copy that she can read now. */
static uint64_t
lineage_of(struct journal *self)
{
    return catalog_number(self->catalog, LINEAGE) + catalog_number(self->catalog, OPENED_COPIES);
}

struct poll {
    struct poll *prev, *next;
    struct journal *journal;
    uint64_t request, deadline_ms;
    char *top, *only_user;
    struct cursor cursor;

    /* The page. */
    struct bytes entries;
    uint64_t count, visits;
    enum { AT_END, IS_FULL, AWAITS_HASH } stop; /* why the last search for rows has ended */
    uint64_t head;         /* the end of the catalog at that search; UINT64_MAX before the first */
    uint64_t completed_ms; /* 0: the page is still open */
};

/* ---- cursors ------------------------------------------------------------------------------- */

/*
 * Date the cursor with the newest change of the whole catalog. The newest change in the page would
 * not do:
 *
 *     1. Somebody takes a snapshot of the disk, and a client then replaces the file A.
 *     2. A follower passes the old position of A, and stops before the new one.
 *     3. The disk is set back. A is at its old position again, so the follower never gets it.
 *
 * Test: a_cursor_expires_if_the_disk_is_set_back_behind_it, in changes_story.py.
 */
void
cursor_date(struct journal *self, struct cursor *c)
{
    const struct server_run *run = self->marker ? marker_last_run(self->marker) : NULL;

    c->run = run ? run->id : 0;
    c->seq = self->newest_seq;
    c->term = terms_has_changes(self) ? catalog_number(self->catalog, TERM) : 0;
}

/*
 * Return true if we still have every change that the server had when it wrote the cursor. A new
 * leader skips all seqs that the last one may have used, so in a cluster only the terms tell how far
 * an earlier run has got.
 */
static bool
is_of_our_past(struct journal *self, const struct cursor *c)
{
    const struct server_run *run;

    if (c->lineage != lineage_of(self) ||
        MAX(c->position, c->since) > catalog_counter(self->catalog))
        return false;
    if (c->term != 0 && terms_lack(self, (struct message_acknowledged){ c->term, c->seq }))
        return false;
    if (!self->marker || self->marker->run_count == 0)
        return true; /* a primary in memory begins a new lineage with each run */
    run = marker_find_run(self->marker, c->run);
    return run && (run == marker_last_run(self->marker) || c->seq <= run[1].since);
}

enum outcome
cursor_check(struct journal *self, const struct cursor *c, struct report *report)
{
    const char *reason = NULL;

    if (!is_of_our_past(self, c))
        reason = "it is from another server, or this one was recovered or set back since";
    else if (MAX(c->position, c->since) < catalog_forgotten(self->catalog))
        reason = "the server keeps removals for only a day";
    if (!reason)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CURSOR_EXPIRED,
        "the cursor has expired, because %s. Forget your list of files, and begin again without a "
        "cursor",
        reason);
}

enum outcome
cursor_read(struct journal *self, struct cursor *c, struct view text, struct report *report)
{
    const uint64_t head = catalog_head(self->catalog);

    if (text.length == 0 || view_is(text, "now")) {
        *c = (struct cursor){ .lineage = lineage_of(self),
            .since = head,
            .position = text.length == 0 ? 0 : head };
        cursor_date(self, c);
        return DONE;
    }
    if (cursor_parse(c, text))
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "this is no cursor. Use the cursor of an earlier answer, or 'now', or none for all files");
}

/* ---- how long tombstones stay -------------------------------------------------------------- */

/* Return the age of the present day. A clock that was set back counts like one that has moved on. */
static uint64_t
day_age_s(struct journal *self)
{
    const uint64_t began_s = catalog_number(self->catalog, DAY_BEGAN_S);
    const uint64_t now_s = clock_wall_ns() / 1000000000;

    return now_s > began_s ? now_s - began_s : began_s - now_s;
}

/*
 * Begin a new day if the last one is over. The answer waits for the commit, because otherwise a
 * crash would make us forget that anybody follows, and the next start would drop the tombstones.
 */
void
polls_note_follower(struct journal *self)
{
    struct catalog *catalog = self->catalog;

    if (day_age_s(self) < DAY_S)
        return;
    catalog_note_number(catalog, EARLIER_DAY_POSITION, catalog_number(catalog, DAY_POSITION));
    catalog_note_number(catalog, DAY_POSITION, catalog_head(catalog));
    catalog_note_number(catalog, DAY_BEGAN_S, clock_wall_ns() / 1000000000);
    journal_commit_soon(self);
}

uint64_t
polls_horizon(struct journal *self)
{
    return day_age_s(self) < 2 * DAY_S ? catalog_number(self->catalog, EARLIER_DAY_POSITION)
                                       : UINT64_MAX;
}

/* ---- a page -------------------------------------------------------------------------------- */

/* Read a row as clients see it: a file that a recovery has lost counts as removed. */
struct catalog_row
polls_shown_row(struct journal *self, const char *path)
{
    struct catalog_row row;

    if (!catalog_row_get(self->catalog, path, &row) || row.position <= self->lost_position)
        return (struct catalog_row){ .path = path, .kind = REMOVE };
    return row;
}

/* An uncertain row has its last certain state, and comes again if the primary has another. */
static void
add_entry(struct poll *poll, const struct catalog_row *row, struct view name)
{
    const bool is_file = row_is_file(row);
    char uri[URI_BYTES_MAX + 1];

    if (!path_to_uri(view_of(row->path), uri))
        return;
    message_append(&(struct message){ .tag = ENTRY,
                       .entry = { .uri = view_of(uri),
                           .is_directory = row->kind == MKDIR,
                           .mode = row->mode,
                           .size = is_file ? row->size : 0,
                           .mtime_ns = is_file ? row->mtime_ns : 0,
                           .name = name,
                           .hash = is_file ? content_hash_view(row->hash) : view_of(""),
                           .is_removed = row->kind == REMOVE } },
        &poll->entries);
    poll->count++;
}

/*
 * Return true if the client cannot know a file at this directory's path. We rely on `previous_seq`
 * only in our own run, because a standby that catches up has not seen what a row has replaced.
 */
static bool
is_new_directory(const struct poll *poll, const struct catalog_row *row)
{
    const struct marker *marker = poll->journal->marker;
    const struct server_run *run = marker ? marker_last_run(marker) : NULL;
    const bool is_first_row = row->previous_seq == 0 && (!run || row->seq > run->since);

    return row->kind == MKDIR && (is_first_row || row->position <= poll->cursor.since);
}

/*
 * Add the state of the key that belongs to this row. The object "a" moves to another path when
 * "a/b" arrives, so a row that is no file means only that the object is not here.
 */
static void
add_object(struct poll *poll, struct catalog_row row)
{
    char *other_path = object_other_path(view_of(row.path));
    struct bytes key = { NULL, 0, 0 };

    if (!is_new_directory(poll, &row) && object_add_key(&key, view_of(row.path))) {
        const struct catalog_row other = polls_shown_row(poll->journal, other_path);
        const bool is_shadowed = strlen(other_path) < strlen(row.path);

        if (row_is_file(&other) && (is_shadowed || !row_is_file(&row)))
            row = other;
        else if (row.kind == MKDIR)
            row = (struct catalog_row){ .path = row.path, .kind = REMOVE };
        add_entry(poll, &row, bytes_view(&key));
    }
    bytes_free(&key);
    free(other_path);
}

/* Return true if a listing of the client would show the path. */
static bool
is_listed(const struct poll *poll, struct view path)
{
    const struct view top = view_of(poll->top);
    const bool is_forbidden =
        *poll->only_user && path_is_forbidden_to(path, view_of(poll->only_user));

    return path_is_under(path, top) && !path_is_in_other_tree(path, top, false) && !is_forbidden;
}

/* Add the row, unless the client cannot know the path. False: the file is not hashed yet. */
static bool
add_change(struct poll *poll, const struct catalog_row *brief)
{
    const struct catalog_row row = polls_shown_row(poll->journal, brief->path);
    const struct view path = view_of(row.path);

    if (inspection_will_hash(poll->journal, &row)) /* the hash may give it no new position */
        return false;
    if (row.kind == REMOVE && brief->position <= poll->cursor.since)
        return true;
    if (path_is_in_buckets(path))
        add_object(poll, row);
    else
        add_entry(poll, &row, view_after(path, strlen(poll->top) + 1));
    return true;
}

static bool
visit_row(void *context, const struct catalog_row *brief)
{
    struct poll *poll = context;

    if (poll->visits++ == VISITS_MAX || poll->count == PAGE_ENTRIES ||
        poll->entries.length >= PAGE_BYTES)
        poll->stop = IS_FULL;
    else if (is_listed(poll, view_of(brief->path)) && !add_change(poll, brief))
        poll->stop = AWAITS_HASH;
    else
        poll->cursor.position = brief->position;
    return poll->stop == AT_END;
}

/* Move the cursor over the next rows, and add those that the client wants. */
static void
fill_page(struct journal *self, struct poll *poll)
{
    poll->stop = AT_END;
    poll->visits = 0;
    poll->head = catalog_head(self->catalog);
    catalog_brief_rows_after(self->catalog, poll->cursor.position, visit_row, poll);
    if (poll->stop == AT_END) /* the last rows may have been dropped */
        poll->cursor.position = MAX(poll->cursor.position, poll->head);
    cursor_date(self, &poll->cursor);
}

/* ---- requests ------------------------------------------------------------------------------ */

static void
poll_free(struct journal *self, struct poll *poll)
{
    DL_DELETE(self->feeds->polls, poll);
    bytes_free(&poll->entries);
    free(poll->top);
    free(poll->only_user);
    free(poll);
}

void
polls_free(struct journal *self)
{
    while (self->feeds->polls)
        poll_free(self, self->feeds->polls);
}

static void
refuse(struct journal *self, struct poll *poll, enum outcome outcome, const struct report *report)
{
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE,
            .page_response = { .request = poll->request,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text) } },
        NULL);
    poll_free(self, poll);
}

static void
send_page(struct journal *self, struct poll *poll)
{
    char cursor[CURSOR_BYTES];
    struct body body;

    body_take(&body, &poll->entries);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE,
            .page_response = { .request = poll->request,
                .count = poll->count,
                .more = poll->stop != AT_END,
                .next = view_of(cursor_print(&poll->cursor, cursor)) } },
        &body);
    poll_free(self, poll);
}

static enum outcome
check_top(struct journal *self, const char *top, struct report *report)
{
    const struct catalog_row row = polls_shown_row(self, top);
    char uri[URI_BYTES_MAX + 1];

    if (path_is_in_buckets(view_of(top)) && !path_is_in_buckets(path_parent(view_of(top))))
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "the changes of objects come for one bucket at a time. Name it, as in s3://photos");
    if (row_is_file(&row))
        return report_set(report, REFUSED, CAUSE_NOT_A_DIRECTORY,
            "%.300s is a file. Ask for the changes of its directory",
            path_to_uri_or_path(top, uri));
    return DONE;
}

void
on_poll(void *arg, struct envelope *envelope)
{
    const struct message_changes *m = &envelope_message(envelope)->changes;
    struct poll *poll = memory_new(sizeof *poll);
    struct journal *self = arg;
    struct report report;

    *poll = (struct poll){ .journal = self,
        .request = m->id,
        .deadline_ms = clock_ms() + MIN(m->wait_ms, WAIT_MS_MAX),
        .head = UINT64_MAX,
        .top = view_dup(m->uri),
        .only_user = view_dup(m->only_user) };
    DL_APPEND(self->feeds->polls, poll);
    if (check_top(self, poll->top, &report) != DONE ||
        cursor_read(self, &poll->cursor, m->cursor, &report) != DONE)
        refuse(self, poll, REFUSED, &report);
    else
        polls_note_follower(self);
}

void
polls_end_wait(struct journal *self, uint64_t request)
{
    struct poll *poll;

    DL_SEARCH_SCALAR(self->feeds->polls, poll, request, request);
    if (poll)
        poll->deadline_ms = 0;
}

/*
 * Send a complete page as soon as no crash or failover can undo what its cursor stands for. Returns
 * the next due time. It would not be enough to leave out the rows that are not stable yet:
 *
 *     1. A client replaces the file A, and no standby has that change yet.
 *     2. A follower passes the old position of A.
 *     3. The leader dies. The next one has A at its old position, so the follower never gets it.
 *
 * Test: a_follower_never_relies_on_a_change_that_only_the_leader_has, in cluster_changes_story.py.
 */
static uint64_t
deliver(struct journal *self, struct poll *poll)
{
    struct report report;

    if (self->awaits_commit && clock_ms() < poll->completed_ms + COMMIT_WAIT_MS)
        return poll->completed_ms + COMMIT_WAIT_MS;
    if (!self->leader || leader_stable(self) >= poll->head) {
        send_page(self, poll);
        return UINT64_MAX;
    }
    if (!leader_is_alone(self))
        return clock_ms() + STABLE_CHECK_MS;
    report_set(&report, RETRY, CAUSE_QUORUM,
        "no second node has confirmed the newest changes, so a failover may undo them. See " CMD
        "knarr cluster status" CMD_END);
    refuse(self, poll, RETRY, &report);
    return UINT64_MAX;
}

/*
 * Look for new rows, and answer if it is time. Returns the next due time.
 *
 * `*visits` counts the rows that all polls have seen in this turn. Without a limit, a read-only key
 * could ask for many pages at once, and every step of every write would wait for all of them.
 * Test: polls_test.c.
 */
static uint64_t
advance(struct journal *self, struct poll *poll, uint64_t *visits)
{
    const bool has_news = poll->head != catalog_head(self->catalog) || poll->stop == AWAITS_HASH;
    struct report report;
    uint64_t due_ms;

    if (poll->completed_ms > 0)
        return deliver(self, poll);
    if (has_news && cursor_check(self, &poll->cursor, &report) != DONE) {
        refuse(self, poll, REFUSED, &report);
        return UINT64_MAX;
    }
    if (has_news && *visits >= TURN_VISITS)
        return 0;
    if (has_news) {
        fill_page(self, poll);
        *visits += poll->visits;
    }
    if (catalog_is_broken(self->catalog, &report)) { /* a failed read looks like a missing row */
        refuse(self, poll, RETRY, &report);
        return UINT64_MAX;
    }
    due_ms = poll->deadline_ms + (poll->stop == AWAITS_HASH ? HASH_WAIT_MS : 0);
    if (poll->count == 0 && poll->stop != IS_FULL && clock_ms() < due_ms)
        return due_ms;
    poll->completed_ms = clock_ms();
    return deliver(self, poll);
}

uint64_t
polls_answer(struct journal *self)
{
    uint64_t earliest_ms = UINT64_MAX, visits = 0;
    struct poll *poll, *next;

    DL_FOREACH_SAFE(self->feeds->polls, poll, next)
    {
        const uint64_t due_ms = advance(self, poll, &visits);

        earliest_ms = MIN(earliest_ms, due_ms);
    }
    return earliest_ms;
}
