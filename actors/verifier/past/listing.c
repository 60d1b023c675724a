/*
 * listing - answers a LIST_PAST with one page.
 *
 *     ask all backups ──▶ does a history reach the time? ──▶ merge ──▶ PAGE_RESPONSE
 *            ▲──────────── not yet, but a backup is working
 */
#include "actors/verifier/past/histories.h"

#include "actors/encryption/mac.h"
#include "actors/reader/reader.h"
#include "actors/verifier/browse.h"
#include "actors/verifier/past/lost_rows.h"
#include "base/clock.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { CATCH_UP_MS = 3000, POLL_MS = 50, NEXT_WAIT_MS = 30000 };

struct past_listing {
    struct histories *histories;
    const struct message_list_past *asked;
    struct view reaches;
    uint64_t plain_ns; /* as in REACH; UINT64_MAX: no row needs a MAC */
    struct history_query query;
    struct lost_rows lost;

    /* For each backup in `histories`. */
    struct history_page pages[BACKUPS_MAX];
    struct message_span spans[BACKUPS_MAX]; /* only numbers and flags */
    struct report failures[BACKUPS_MAX];

    struct bytes body;
    uint64_t count;
    char after[PATH_BYTES_MAX + sizeof "18446744073709551615"];
};

/* ---- the backups' answers ------------------------------------------------------------------- */

/* Return the time up to which the backup has all rows. Only the journal knows of idle times. */
static uint64_t
reached_ns(const struct past_listing *self, uint64_t serial, const struct message_span *span)
{
    struct message message;
    const struct message_reach *m = &message.reach;

    for (struct view rest = self->reaches;
         rest.length > 0 && message_next(&rest, &message) && message.tag == REACH;) {
        if (m->backup == serial && span->reached_seq == m->newest_seq)
            return UINT64_MAX;
        if (m->backup == serial && span->reached_seq == m->recovery_seq)
            return MAX(span->reached_ns, m->recovery_ns);
    }
    return span->reached_ns;
}

/* Return the time from which rows need a MAC. The operator vouches for a named backup. */
static uint64_t
plain_ns_of(const struct past_listing *self)
{
    struct view rest = self->reaches;
    struct message message;

    if (!mac_is_required(self->histories->conf) || self->asked->backup.length > 0)
        return UINT64_MAX;
    return rest.length > 0 && message_next(&rest, &message) && message.tag == REACH
        ? message.reach.plain_ns
        : 0;
}

static bool
is_for_journal(const struct past_listing *self)
{
    struct view rest = self->reaches;
    struct message first;

    return rest.length > 0 && message_next(&rest, &first) && first.tag == REACH &&
        first.reach.is_for_journal;
}

/* Return true if the backup takes part. A narrow one does so only for its buckets, or by name. */
static bool
is_asked(const struct past_listing *self, const struct histories_backup *backup)
{
    return histories_selects(backup, self->asked->backup) &&
        (self->asked->backup.length > 0 ||
            proxy_may_list_past(self->histories->conf, backup->conf, self->asked));
}

/* Leave out the answer of a backup with a forged version. */
static void
check_macs(struct past_listing *self, size_t index)
{
    if (self->plain_ns == UINT64_MAX ||
        past_is_authentic(&self->pages[index], &self->query, self->histories->conf->keys,
            self->plain_ns))
        return;
    history_page_fini(&self->pages[index]);
    self->spans[index] = (struct message_span){ .keep_days = self->spans[index].keep_days };
    report_set(&self->failures[index], REFUSED, CAUSE_DAMAGED,
        "a version cannot be authenticated: it was forged, predates the encryption, or was written "
        "with a key that has been removed. If you trust this backup, add --from %s",
        self->histories->backups[index].conf->name);
}

/* Return true if a page with this end advances the listing. Changes may go on within a path. */
static bool
is_ahead(const struct history_query *query, struct view end)
{
    const int order = view_compare(end, view_of(query->after));

    return order > 0 || (order == 0 && query->rows == ROWS_ALL);
}

/* Unpack an answer. False: the answer is malformed, or would not advance the listing. */
static bool
take_page(struct past_listing *self, size_t index, struct view answer)
{
    struct history_page *page = &self->pages[index];
    struct message message;
    const struct message_span *m = &message.span;

    if (!message_next(&answer, &message) || message.tag != SPAN || m->end.length > PATH_BYTES_MAX ||
        MAX(m->point_ns, m->month_ns) > self->query.at_ns)
        return false;
    if (m->end.length > 0 && !is_ahead(&self->query, m->end))
        return false;
    self->spans[index] = *m;
    page->span = (struct history_span){ { m->point_arrival, m->point_seq, m->point_ns,
                                            .end_ns = m->point_end_ns },
        { .arrival = m->next_arrival, .seq = m->next_seq },
        reached_ns(self, self->histories->backups[index].route.backup, m), m->month_ns,
        .first_ns = m->first_ns };
    if (self->histories->backups[index].conf->is_narrow) { /* see past.h */
        self->spans[index] = (struct message_span){ .keep_days = m->keep_days };
        page->span = (struct history_span){};
    }
    page->end = m->end.length > 0 ? view_dup(m->end) : NULL;
    bytes_add(&page->rows, answer);
    return true;
}

/* Replace the backup's page. The question has no hash, which an encrypted backup must not learn. */
static void
ask_for_rows(struct past_listing *self, struct fiber *fiber, size_t index, uint64_t rows)
{
    const struct message_list_past *m = self->asked;
    struct histories_backup *backup = &self->histories->backups[index];
    struct report *failure = &self->failures[index];
    struct bytes question = { NULL, 0, 0 }, answer = { NULL, 0, 0 };
    enum outcome outcome;

    history_page_fini(&self->pages[index]);
    self->spans[index] = (struct message_span){ .keep_days = 0 };
    if (!is_asked(self, backup))
        return;
    if (self->asked->backup.length > 0)
        backup->retry_ms = 0;
    message_append(&(struct message){ .tag = LIST_PAST,
                       .list_past = { .path = m->path,
                           .after = m->after,
                           .scope = m->scope,
                           .rows = rows,
                           .at_ns = m->at_ns,
                           .is_consistent = m->is_consistent } },
        &question);
    outcome = histories_ask(backup, fiber, bytes_view(&question), &answer, failure);
    bytes_free(&question);
    if (outcome != DONE)
        return;
    failure->text[0] = '\0';
    if (!take_page(self, index, bytes_view(&answer)))
        report_set(failure, RETRY, CAUSE_NETWORK, "the answer is invalid");
    check_macs(self, index);
    bytes_free(&answer);
}

/* A backup that lags cannot tell which of its rows have ended, so we then need them all. */
static void
ask_backup(struct fiber *fiber, size_t index, void *context)
{
    struct past_listing *self = context;

    ask_for_rows(self, fiber, index, self->asked->rows);
    if (self->query.wants_ended && !self->failures[index].text[0] &&
        self->pages[index].span.reached_ns < self->query.at_ns)
        ask_for_rows(self, fiber, index, ROWS_LAST);
}

/* Return true if no answer is final, and a working backup may soon have more rows or a later point. */
static bool
may_improve(const struct past_listing *self)
{
    bool is_working = false;

    for (size_t i = 0; i < self->histories->count; i++) {
        const struct message_span *span = &self->spans[i];
        const bool has_rows = self->pages[i].span.reached_ns >= self->query.at_ns;
        const bool has_last_point = span->next_arrival > 0 || span->point_seq == span->reached_seq;

        if (span->point_arrival > 0 && has_rows && (has_last_point || !self->query.is_consistent))
            return false;
        is_working |= span->is_following && span->keep_days > 0 && span->next_arrival == 0;
    }
    return is_working;
}

/* Ask all backups. False: the job is cancelled. */
static bool
ask_backups(struct past_listing *self, struct fiber *fiber)
{
    struct histories *histories = self->histories;
    struct waiter waiter = { .pool = host_pool(histories->host), .fiber = fiber };
    const uint64_t until_ms = clock_ms() + CATCH_UP_MS;

    while (pool_for_each(waiter.pool, fiber, histories->count, BACKUPS_MAX, ask_backup, self)) {
        if (!may_improve(self) || clock_ms() < histories->next_wait_ms)
            return true;
        if (clock_ms() >= until_ms)
            histories->next_wait_ms = clock_ms() + NEXT_WAIT_MS;
        if (!pool_wait(&waiter, clock_ms() + POLL_MS))
            break;
    }
    return false;
}

/* ---- the page ------------------------------------------------------------------------------- */

static void
add_backups(struct past_listing *self)
{
    const uint64_t month_ns = past_month_ns(self->pages, self->histories->count, &self->query);

    for (size_t i = 0; i < self->histories->count; i++) {
        const struct histories_backup *backup = &self->histories->backups[i];

        if (!is_asked(self, backup))
            continue;
        message_append(&(struct message){ .tag = PAST_BACKUP,
                           .past_backup = { .name = view_of(backup->conf->name),
                               .failure = view_of(self->failures[i].text),
                               .keep_days = self->spans[i].keep_days,
                               .point_ns = self->pages[i].span.point.since_ns,
                               .next_ns = self->spans[i].next_ns,
                               .month_ns = month_ns,
                               .first_ns = self->spans[i].first_ns,
                               .covers = past_is_covered(&self->pages[i], 1, &self->query) } },
            &self->body);
        self->count++;
    }
    self->count += lost_rows_append_primary(&self->lost, &self->query, &self->body);
}

/*
 * Return true if a worker or a bucket could have invented the row, or could choose its content. We
 * trust a MAC, and the server's own disks. Whichever backup delivers the content, download.c checks
 * it against the row's hash, if there is one. But with keys, a row without a MAC also takes content in
 * its encrypted form, and a backup could then deliver any other file of that size.
 */
static bool
is_unvouched(const struct past_listing *self, const struct message_item *row, uint64_t witnesses)
{
    const bool may_be_swapped = self->histories->backups->keys && row->mac == 0;
    bool has_stranger = false, is_trusted = row->mac != 0;

    for (size_t i = 0; i < self->histories->count; i++) {
        const struct histories_backup *backup = &self->histories->backups[i];

        if (histories_distance(backup->conf) == ON_DISK)
            is_trusted |= witnesses >> i & 1;
        else
            has_stranger |= is_asked(self, backup);
    }
    if (row->kind == REMOVE || !has_stranger)
        return false;
    return !is_trusted || (row->kind == PUT && (row->hash.length == 0 || may_be_swapped));
}

/*
 * Complete the entry from the row, and append the entry. `witnesses` has a bit for each backup with
 * that row, and none for the primary's own. False: the page is full.
 */
static bool
add_entry(struct past_listing *self, struct message_past_entry m, struct message_item row,
    uint64_t witnesses)
{
    struct keys *keys = self->histories->backups->keys;
    const struct form form = form_plain(keys);
    const struct view hash = self->asked->hash;
    struct bytes packed = { NULL, 0, 0 };
    struct attributes attributes;
    char *path;

    if (self->body.length >= PAGE_BYTES_MAX)
        return false;
    path = view_dup(row.path);
    form_attributes(&form, path, row.attributes, &attributes);
    row_from_answer(&row); /* a worker could else spoil a MAC that check_macs() has accepted */
    row_to_listing(&row, keys && mac_fits_row(keys, &row)); /* download.c relies on the MAC */
    item_pack(&(struct item){ .row = row }, &packed);
    m.path = row.path;
    m.kind = row.kind;
    m.mode = row.mode;
    m.size = row.size;
    m.mtime_ns = row.mtime_ns;
    m.since_ns = row_since_ns(&row);
    m.attributes = attributes_if_valid(&attributes);
    m.row = bytes_view(&packed);
    m.is_excluded = row.excluded;
    m.is_unvouched = witnesses != 0 && is_unvouched(self, &row, witnesses);
    m.is_awaited = lost_rows_await(&self->lost, row.path);
    m.has_hash = hash.length == CONTENT_HASH_BYTES && row.hash.length > 0 &&
        form_recognizes(keys, path, (const uint8_t *) hash.at, row.hash);
    message_append(&(struct message){ .tag = PAST_ENTRY, .past_entry = m }, &self->body);
    self->count++;
    bytes_free(&packed);
    free(path);
    return true;
}

static bool
add_path(void *self, const char *path, const struct past_version *version)
{
    return add_entry(self,
        (struct message_past_entry){ .has_gap = version->has_gap,
            .is_certain = version->is_certain },
        version->row ? *version->row
                     : (struct message_item){ .path = view_of(path), .kind = REMOVE },
        version->witnesses);
}

/* Append a change with its plain hash, which no client may learn. A one-way hash stays keyed. */
static bool
add_plain_change(void *context, const struct past_change *change)
{
    struct past_listing *self = context;
    const struct histories_backup *backup =
        &self->histories->backups[__builtin_ctzll(change->backups)];
    struct message_item row = change->item.row;
    uint8_t hash[CONTENT_HASH_BYTES];
    unsigned root;

    row_from_answer(&row);
    content_hash_from(hash, row.hash);
    if (backup->is_encrypted && row.hash.length > 0 && mac_find_root(backup->keys, &row, &root) &&
        form_decrypt_hash(backup->keys, root, change->item.path, hash))
        row.hash = content_hash_view(hash);
    return add_entry(self, (struct message_past_entry){}, row, change->backups);
}

/* The primary's own rows come on a page after those of the backups. */
static bool
is_only_on_primary(const struct past_listing *self, const struct past_change *change)
{
    return (size_t) __builtin_ctzll(change->backups) == self->histories->count;
}

static bool
add_change(void *context, const struct past_change *change)
{
    struct past_listing *self = context;
    const struct lost_row *lost = lost_rows_find(&self->lost, &change->item.row);
    const uint64_t holders = change->holders | (lost ? lost->holders : 0);
    struct bytes names = { NULL, 0, 0 };
    bool has_room;

    for (size_t i = 0; i < self->histories->count; i++)
        if (holders >> i & 1) {
            bytes_add_text(&names, names.length > 0 ? ", " : "");
            bytes_add_text(&names, self->histories->backups[i].conf->name);
        }
    if (lost ? lost->is_on_primary : is_only_on_primary(self, change))
        bytes_add_text(&names, names.length > 0 ? ", primary" : "primary");
    /* The disks come first, so if one of them has the change, this is its row. */
    has_room = add_entry(self,
        (struct message_past_entry){ .has_gap = change->has_gap, .backups = bytes_view(&names) },
        change->item.row, lost && !lost->is_known ? 0 : change->backups);
    bytes_free(&names);
    return has_room;
}

/* Merge the rows into the body. True: more pages follow. */
static bool
add_entries(struct past_listing *self)
{
    const size_t count = self->histories->count;

    if (self->query.rows == ROWS_ALL) {
        struct past_position next = { .path = "" };
        const bool has_more = lost_rows_merge_changes(&self->lost, self->pages, count, &self->query,
            is_for_journal(self) ? add_plain_change : add_change, self, &next);

        snprintf(self->after, sizeof self->after, "%" PRIu64 "%s", next.until_ns, next.path);
        return has_more;
    }
    for (size_t i = 0; i < count && self->query.rows == ROWS_LAST; i++)
        self->pages[i].span = (struct history_span){ .reached_ns = 0 }; /* no point hides a row */
    return lost_rows_merge_pages(&self->lost, self->pages, count, &self->query, add_path, self,
        self->after);
}

static void
send_page(struct past_listing *self)
{
    struct message message = { .tag = PAGE_RESPONSE, .page_response.request = self->asked->id };
    struct body body;

    add_backups(self);
    message.page_response.more = add_entries(self);
    message.page_response.next = view_of(self->after);
    message.page_response.count = self->count;
    body_take(&body, &self->body);
    host_post(self->histories->host, is_for_journal(self) ? "journal" : "router", &message, &body);
}

enum outcome
listing_job(struct fiber *fiber, void *histories, void *take_envelope, struct report *report)
{
    struct envelope *envelope = take_envelope;
    const struct message_list_past *m = &envelope_message(envelope)->list_past;
    struct past_listing *self = memory_new(sizeof *self);
    const size_t after_max = m->rows == ROWS_ALL ? sizeof self->after - 1 : PATH_BYTES_MAX;
    char *path = view_dup(m->path),
         *after = memory_print("%.*s", (int) MIN(m->after.length, after_max), m->after.at);
    enum outcome outcome = DONE;

    self->histories = histories;
    self->asked = m;
    self->reaches = body_view(envelope_body(envelope));
    self->plain_ns = plain_ns_of(self);
    self->query = history_query_of(m, path, after);
    lost_rows_init(&self->lost, self->reaches, m->backup.length == 0 && !self->query.is_consistent);
    if (ask_backups(self, fiber) &&
        lost_rows_locate(&self->lost, histories, fiber, self->pages, &self->query, self->failures))
        send_page(self);
    else
        outcome = report_set(report, RETRY, CAUSE_BUSY, "the configuration changed meanwhile");
    if (outcome != DONE)
        browse_refuse(self->histories->host, m->id, outcome, report);
    for (size_t i = 0; i < BACKUPS_MAX; i++)
        history_page_fini(&self->pages[i]);
    lost_rows_fini(&self->lost);
    envelope_close(&envelope);
    free(after);
    free(path);
    free(self);
    return outcome;
}
