#include "actors/journal/feed/regions.h"

#include "actors/journal/feed/feed_internal.h"
#include "actors/journal/feed/polls.h"
#include "actors/journal/primary/primary.h"
#include "actors/journal/rows/rows.h"
#include "actors/reader/reader.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/system/lease.h"
#include "conf/gateway/board.h"
#include "conf/gateway/key_list.h"
#include "conf/served.h"

#include <inttypes.h>
#include <sys/param.h>

enum {
    PAGE_BYTES = 128 << 10,
    PAGE_VISITS = 4096,       /* rows for one page, served or not */
    WINDOW_BYTES = 4 << 20,   /* on their way to a region */
    MESSAGE_BYTES = 256,      /* of NEW_ROWS without a row */
    FIRST_QUESTION_MS = 5000, /* after this time, a worker without a question has no s3_api */
    KEYS_RETRY_MS = 5000,     /* after the list of keys could not be read */
    NOTED_AHEAD_S = 2 * 3600  /* see note_answer() */
};

static struct region_feed *
region_of(struct journal *self, unsigned b)
{
    return &self->feeds->at[b].region;
}

static struct served
served_of(const struct journal *self, unsigned b)
{
    return served_by(self->conf, &self->conf->backups[b]);
}

void
region_assign(struct journal *self, unsigned b)
{
    struct region_feed *region = region_of(self, b);

    region->follows = (struct subscription){};
    region->trouble = (struct report){};
    region->assigned_ms = clock_ms();
}

/* ---- which buckets a region may have --------------------------------------------------------- */

/*
 * If "serve" changes while a region is absent, it still has the keys of its old buckets. So the
 * catalog keeps a digest of the list that it has confirmed; 0 once another list is on its way.
 * Test: a_region_that_was_absent_keeps_the_keys_of_its_old_buckets, in region_commands_story.py.
 */
static char *
confirmed_name(const struct journal *self, unsigned b)
{
    return memory_print("place/%" PRIu32 "/served", self->ids[b]);
}

static uint64_t
served_digest(const struct journal *self, unsigned b)
{
    return board_digest(self->conf->backups[b].served) >> 1 | 1;
}

static bool
has_confirmed_buckets(struct journal *self, unsigned b)
{
    AUTO_FREE char *name = confirmed_name(self, b);

    return catalog_number(self->catalog, name) == served_digest(self, b);
}

static void
note_number(struct journal *self, char *take_name, uint64_t number)
{
    if (catalog_number(self->catalog, take_name) != number) {
        catalog_note_number(self->catalog, take_name, number);
        journal_commit_soon(self);
    }
    free(take_name);
}

/* ---- the grant ------------------------------------------------------------------------------- */

static void
send_grant(struct journal *self, unsigned b, struct served served, json_t *key_list)
{
    AUTO_FREE char *text = grant_print(self->conf, served, key_list);
    struct body body;

    region_of(self, b)->follows.grant_bytes = region_of(self, b)->follows.sent_bytes;
    if (!has_confirmed_buckets(self, b))
        note_number(self, confirmed_name(self, b), 0);
    body_copy(&body, view_of(text));
    feed_post(self, b,
        (struct message){ .tag = GRANT, .grant.ticket = region_of(self, b)->follows.ticket },
        &body);
}

/* Send a new grant, or first ask the reader for the list of keys. */
static void
renew_grant(struct journal *self, unsigned b)
{
    struct subscription *follows = &region_of(self, b)->follows;

    follows->grant_ns = self->conf->read_ns;
    follows->grant_position = catalog_head(self->catalog);
    follows->grant_until_ms = UINT64_MAX;
    follows->request = 0;
    if (!self->conf->backups[b].served || polls_shown_row(self, KEY_LIST_PATH).kind != PUT) {
        send_grant(self, b, served_of(self, b), nullptr);
        return;
    }
    follows->request = primary_number(self); /* so it differs from the requests of repairs */
    host_post(self->host, "reader",
        &(struct message){ .tag = READ_REQUEST,
            .read_request = { .request = follows->request,
                .kind = READER_FETCH,
                .path = view_of(KEY_LIST_PATH),
                .limit = KEY_LIST_BYTES_MAX } },
        nullptr);
}

/* Without the list, the region gets no keys, and passes their requests on. */
bool
regions_take_key_list(struct journal *self, struct envelope *envelope)
{
    const struct message_read_response *m = &envelope_message(envelope)->read_response;

    for (unsigned b = 0; b < self->backup_count; b++) {
        struct subscription *follows = &region_of(self, b)->follows;
        struct report ignored;

        if (follows->request != m->request)
            continue;
        json_t *list = key_list_parse(body_view(envelope_body(envelope)), &ignored);

        follows->request = 0;
        if (!list)
            follows->grant_until_ms = clock_ms() + KEYS_RETRY_MS;
        send_grant(self, b, served_of(self, b), list);
        json_decref(list);
        return true;
    }
    return false;
}

void
region_dismiss(struct journal *self, unsigned b)
{
    if (region_of(self, b)->follows.ticket != 0)
        send_grant(self, b, (struct served){ .account = "" }, nullptr);
}

/* ---- how long a region may serve ------------------------------------------------------------- */

static char *
answered_name(const struct journal *self, unsigned b)
{
    return memory_print("place/%" PRIu32 "/answered", self->ids[b]);
}

/*
 * `access revoke` tells until when an absent region may serve, also after a restart or a failover.
 * So the catalog has a time that lies after each answer. It is noted ahead, which saves commits.
 */
static void
note_answer(struct journal *self, unsigned b)
{
    struct region_feed *region = region_of(self, b);

    region->answered_s = clock_wall_ns() / 1000000000 + 1;
    if (region->answered_s + NOTED_AHEAD_S / 2 < region->noted_s)
        return;
    region->noted_s = region->answered_s + NOTED_AHEAD_S;
    note_number(self, answered_name(self, b), region->noted_s);
}

/* Rows after a grant prove that the grant has arrived. A former region proves it by having none. */
static void
note_confirmation(struct journal *self, unsigned b, const struct message_question *m)
{
    struct region_feed *region = region_of(self, b);
    const struct subscription *follows = &region->follows;

    if (follows->grant_ns != self->conf->read_ns || follows->request != 0)
        return;
    if (!self->conf->backups[b].served && m->cursor.length == 0 && !m->trouble.length) {
        region->answered_s = region->noted_s = 0;
        note_number(self, answered_name(self, b), 0);
    } else if (follows->received_bytes > follows->grant_bytes) {
        region->obeyed_ns = follows->grant_ns;
        note_number(self, confirmed_name(self, b), served_digest(self, b));
    }
}

/* ---- the status ------------------------------------------------------------------------------ */

static bool
is_connected_region(const struct journal *self, unsigned b)
{
    return self->conf->backups[b].served && self->feeds->at[b].session.is_open;
}

static const char *
present_trouble(struct journal *self, unsigned b)
{
    return is_connected_region(self, b) ? region_of(self, b)->trouble.text : "";
}

void
region_add_counts(struct journal *self, unsigned b, struct message_lag *lag)
{
    const struct region_feed *region = region_of(self, b);
    AUTO_FREE char *name = answered_name(self, b);
    const uint64_t answered_s = region->answered_s > 0
        ? region->answered_s
        : MIN(catalog_number(self->catalog, name), self->feeds->opened_s);

    lag->local_reads = region->local_reads;
    lag->passed_reads = region->passed_reads;
    lag->region_seq = region->obeyed_ns == self->conf->read_ns ? region->obeyed_seq : 0;
    lag->may_serve_others = answered_s > 0 && !has_confirmed_buckets(self, b);
    lag->serves_until_s = answered_s > 0 ? answered_s + OUTAGE_MS / 1000 : 0;
    lag->region_trouble = view_of(present_trouble(self, b));
}

void
region_add_facts(struct journal *self, unsigned b, struct backup_facts *facts)
{
    const uint64_t assigned_ms = region_of(self, b)->assigned_ms;

    facts->region_trouble = present_trouble(self, b);
    facts->lacks_s3_api = is_connected_region(self, b) && assigned_ms != 0 &&
        clock_ms() >= assigned_ms + FIRST_QUESTION_MS;
}

/* ---- rows ------------------------------------------------------------------------------------ */

struct rows_page {
    struct journal *journal;
    struct subscription *follows;
    struct served served;
    struct bytes items;
    uint64_t visits;
    enum { AT_END, IS_FULL, AWAITS_HASH } stop;
};

static void
add_row(struct rows_page *page, const struct catalog_row *row, uint64_t position)
{
    message_append(&(struct message){ .tag = ITEM,
                       .item = { .path = view_of(row->path),
                           .position = position,
                           .seq = row->seq,
                           .changed_ns = row->changed_ns,
                           .kind = row_is_file(row) ? PUT : row->kind,
                           .size = row->size,
                           .mode = row->mode,
                           .mtime_ns = row->mtime_ns,
                           .hash = content_hash_view(row->hash),
                           .attributes = attributes_ordinary(row->attributes) } },
        &page->items);
}

static bool
visit_row(void *context, const struct catalog_row *brief)
{
    struct rows_page *page = context;
    struct subscription *follows = page->follows;

    if (page->visits++ == PAGE_VISITS || page->items.length >= PAGE_BYTES) {
        page->stop = IS_FULL;
        return false;
    }
    if (brief->position > follows->grant_position && strcmp(brief->path, KEY_LIST_PATH) == 0)
        follows->grant_until_ms = 0;
    if (served_has_path(page->served, view_of(brief->path))) {
        const struct catalog_row row = polls_shown_row(page->journal, brief->path);

        if (inspection_will_hash(page->journal, &row)) { /* the hash may give it no new position */
            page->stop = AWAITS_HASH;
            return false;
        }
        if (row.kind != REMOVE || brief->position > follows->cursor.since)
            add_row(page, &row, brief->position);
    }
    follows->cursor.position = brief->position;
    return true;
}

/* A server that another one may have replaced cannot know that the region has everything. */
static bool
may_answer(struct journal *self, const struct subscription *follows)
{
    struct report ignored;

    return follows->grant_until_ms != 0 && lease_is_valid() &&
        feeds_check_promoted(self, &ignored) == DONE;
}

static void
send_rows(struct journal *self, unsigned b, struct rows_page *page)
{
    struct subscription *follows = page->follows;
    const bool answers = page->stop == AT_END && may_answer(self, follows);
    char cursor[CURSOR_BYTES];
    struct body body;

    follows->sent_bytes += page->items.length + MESSAGE_BYTES;
    follows->seq = page->stop == AT_END ? journal_settled_seq(self) : 0;
    cursor_date(self, &follows->cursor);
    body_take(&body, &page->items);
    feed_post(self, b,
        (struct message){ .tag = NEW_ROWS,
            .new_rows = { .ticket = follows->ticket,
                .sent_bytes = follows->sent_bytes,
                .is_first = follows->is_first,
                .is_last = page->stop == AT_END,
                .cursor = view_of(cursor_print(&follows->cursor, cursor)),
                .seq = follows->seq,
                .answers = answers ? follows->question : 0 } },
        &body);
    follows->is_first = follows->has_question = false;
    if (answers)
        note_answer(self, b);
}

/* Send a page, unless the region has everything. Returns true if the page was full. */
static bool
send_page(struct journal *self, unsigned b)
{
    struct subscription *follows = &region_of(self, b)->follows;
    struct rows_page page = { self, follows, .served = served_of(self, b) };
    const uint64_t head = catalog_head(self->catalog), from = follows->cursor.position;
    struct report ignored;

    if (from < head)
        catalog_brief_rows_after(self->catalog, from, visit_row, &page);
    if (page.stop == AT_END) /* the last rows may have been dropped */
        follows->cursor.position = MAX(follows->cursor.position, head);
    const uint64_t seq = page.stop == AT_END ? journal_settled_seq(self) : 0;
    const bool has_news = follows->cursor.position != from || seq != follows->seq;

    if ((has_news || follows->has_question) && !catalog_is_broken(self->catalog, &ignored))
        send_rows(self, b, &page);
    bytes_free(&page.items);
    return page.stop == IS_FULL;
}

bool
region_work(struct journal *self, unsigned b)
{
    struct subscription *follows = &region_of(self, b)->follows;
    const bool is_filled = follows->cursor.position >= follows->cursor.since;

    if (follows->ticket == 0)
        return true;
    if (follows->grant_ns != self->conf->read_ns || clock_ms() >= follows->grant_until_ms) {
        renew_grant(self, b);
        follows->has_question = true;
    }
    if (!self->conf->backups[b].served)
        return true;
    const bool must_wait =
        follows->request != 0 || follows->sent_bytes - follows->received_bytes > WINDOW_BYTES;
    const bool has_more = must_wait || send_page(self, b);

    if (!must_wait && (has_more || follows->grant_until_ms == 0))
        host_wake_at(self->host, 0);
    return !has_more || !is_filled; /* a region that is being filled answers nothing */
}

/* ---- questions ------------------------------------------------------------------------------- */

/* Go on from this cursor, or else begin with all rows. */
static void
follow_from(struct journal *self, struct subscription *follows, struct view cursor)
{
    struct report ignored;

    follows->is_first = !cursor_parse(&follows->cursor, cursor) ||
        cursor_check(self, &follows->cursor, &ignored) != DONE;
    if (follows->is_first)
        cursor_read(self, &follows->cursor, view_of(""), &ignored);
}

/* A worker may be hostile. What it says concerns only its own region and its own copies. */
void
on_question(void *arg, struct envelope *envelope)
{
    const struct message_question *m = &envelope_message(envelope)->question;
    struct journal *self = arg;
    struct report report;
    unsigned b;

    if (!feed_find(self, m->backup, m->session, &b) || self->conf->backups[b].is_standby)
        return;
    struct region_feed *region = region_of(self, b);
    struct subscription *follows = &region->follows;
    AUTO_FREE char *trouble = view_dup(m->trouble);

    if (m->ticket != follows->ticket) {
        *follows = (struct subscription){ .ticket = m->ticket };
        follow_from(self, follows, m->cursor);
    } else if (cursor_check(self, &follows->cursor, &report) != DONE) {
        follow_from(self, follows, view_of(""));
    }
    follows->question = m->number;
    follows->has_question = true;
    follows->received_bytes = MIN(m->received_bytes, follows->sent_bytes);
    note_confirmation(self, b, m);
    region->assigned_ms = 0;
    region->obeyed_seq = m->answered_seq;
    region->local_reads = m->local_reads;
    region->passed_reads = m->passed_reads;
    report_set(&region->trouble, RETRY, CAUSE_NONE, "%s",
        remedy_plain(remedy_make_printable(trouble)));
    if (self->conf->backups[b].served)
        polls_note_follower(self);
    if (!path_flaw(m->suspect) && served_has_path(served_of(self, b), m->suspect)) {
        AUTO_FREE char *path = view_dup(m->suspect);

        feed_suspect(self, b, path);
    }
}
