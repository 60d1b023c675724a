/*
 * assign - a feed from its beginning to its end: the ASSIGN, the end of a session, and a reload.
 *
 * An ASSIGN tells a backup to open its place. The message names all other places, so the backup can
 * refuse a disk that belongs to another backup.
 */

#include "actors/journal/feed/feed_internal.h"

#include "actors/encryption/form.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/polls.h"
#include "actors/journal/feed/regions.h"
#include "actors/policy/rules.h"
#include "backends/place/marker.h"
#include "base/clock.h"
#include "base/memory.h"
#include "conf/changes.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { NAMES_BYTES_MAX = 512 << 10, PAGE_FILES = 256 };

struct place_names {
    const struct journal *journal;
    unsigned backup;
    struct bytes packed;
    char after[PATH_BYTES_MAX + 2];
};

static void
add_fact(struct place_names *names, struct message_place_fact fact)
{
    message_append(&(struct message){ .tag = PLACE_FACT, .place_fact = fact }, &names->packed);
}

/* Add the row if it is an account, and move `after` behind all paths of that account. */
static void
add_account(void *context, const struct catalog_row *row)
{
    struct place_names *names = context;
    const size_t length = 1 + path_account(row->path).length;

    strcpy(names->after, row->path);
    if (row->path[length] && row->path[length + 1] != '\xff')
        strcpy(names->after + length, "/\xff");
    if (!row->path[length] && row->kind == MKDIR &&
        !feed_hides(names->journal, names->backup, row->path))
        add_fact(names,
            (struct message_place_fact){ KNOWN_ACCOUNT, view_of(row->path + 1),
                .place = view_of("") });
}

/* Pack the names that the backup must recognise: all backups, and the accounts. */
static void
pack_names(struct journal *self, unsigned receiver, struct body *body)
{
    struct place_names names = { self, receiver, .after = "" };

    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct journal_backup *backup = &self->backups[b];
        struct catalog_backup row = { .place_id = "" };

        catalog_backup_find(self->catalog, backup->name, &row);
        add_fact(&names,
            (struct message_place_fact){ .kind =
                                             backup->is_marked ? KNOWN_OLDER_BACKUP : KNOWN_BACKUP,
                .name = view_of(backup->name),
                .place = view_of(row.place_id),
                .may_have_missing = journal_may_have_missing(self->catalog, backup->name),
                .recovered_seq = journal_recovered_seq(self->catalog, backup->name) });
    }
    while (names.packed.length < NAMES_BYTES_MAX &&
        catalog_rows(self->catalog, "/", names.after, 1, add_account, &names) > 0)
        ;
    body_take(body, &names.packed);
}

/* Print what a backup's marker gets from the primary's. A primary in memory gives an empty text. */
static struct view
print_marker(struct journal *self, char text[MARKER_TEXT_BYTES])
{
    struct marker marker;

    if (!self->marker || !self->marker->id[0])
        return view_of("");
    marker = *self->marker;
    macs_complete_marker(self, &marker);
    return (struct view){ text, marker_print(&marker, text) };
}

void
feed_assign(struct journal *self, unsigned b)
{
    const struct journal_backup *backup = &self->backups[b];
    struct feed *feed = &self->feeds->at[b];
    const struct form form = form_of(self->conf, b);
    const bool is_narrow = self->conf->backups[b].is_narrow;
    struct bytes guard = { NULL, 0, 0 };
    char marker[MARKER_TEXT_BYTES];
    struct body names;

    assert(feed->session.number == 0);
    feed->assignment = ((self->epoch << 16) + ++self->feeds->assignments) << SESSION_BITS | 1;
    feed->received_ms = journal_listening_ms(self);
    feed->awaits_report = backup->receives;
    region_assign(self, b);
    form_make_guard(&form, &guard);
    pack_names(self, b, &names);
    feed_post(self, b,
        (struct message){ .tag = ASSIGN,
            .assign = { .session = feed->assignment,
                .name = view_of(backup->name),
                .receives = backup->receives,
                .guard = bytes_view(&guard),
                .key = self->conf->backups[b].is_standby ? self->conf->key_id : 0,
                .mixed = self->conf->keys && self->conf->allows_plain && !is_narrow,
                .is_narrow = is_narrow,
                .marker = print_marker(self, marker) } },
        &names);
    bytes_free(&guard);
    kits_assign(self, b);
    limits_send(self, b);
}

void
feeds_number_from(struct journal *self, uint64_t number)
{
    self->feeds->assignments = number;
}

void
feed_note_address(struct journal *self, unsigned b, struct view address)
{
    struct feed *feed = &self->feeds->at[b];

    snprintf(feed->address, sizeof feed->address, "%.*s", VIEW(address));
}

/* ---- the end of a session, and of a feed ----------------------------------------------------- */

static void
forget_offers(struct feed *feed)
{
    struct offer *offer, *next;

    HASH_ITER(hh, feed->session.offers, offer, next)
    {
        HASH_DEL(feed->session.offers, offer);
        free(offer);
    }
    for (struct suspect *suspect = feed->suspects; suspect; suspect = suspect->hh.next)
        suspect->is_offered = false;
    bytes_free(&feed->session.pins);
    feed->session = (struct feed_session){ .number = 0 };
}

void
feed_end_session(struct journal *self, unsigned b)
{
    if (self->feeds->at[b].session.is_open)
        self->feeds->at[b].record.seen_s = clock_wall_ns() / 1000000000;
    pins_end(self, b);
    forget_offers(&self->feeds->at[b]);
}

static void
feed_fini(struct feed *feed)
{
    struct suspect *suspect, *next;

    forget_offers(feed);
    HASH_ITER(hh, feed->suspects, suspect, next)
    {
        HASH_DEL(feed->suspects, suspect);
        free(suspect);
    }
}

void
feeds_open(struct journal *self)
{
    self->feeds = memory_new(sizeof *self->feeds);
    self->feeds->opened_s = clock_wall_ns() / 1000000000;
}

void
feeds_close(struct journal *self)
{
    waits_free(self);
    polls_free(self);
    limits_close(self);
    feeds_free_folders(self);
    for (unsigned b = 0; b < self->backup_count; b++)
        feed_fini(&self->feeds->at[b]);
    bytes_free(&self->feeds->early_changes);
    bytes_free(&self->feeds->kit.sealed);
    bytes_free(&self->feeds->folder_record.packed);
    bytes_free(&self->feeds->folder_record.unclaimed);
    bytes_free(&self->feeds->folder_record.unwatched);
    free(self->feeds);
}

/* ---- a reload -------------------------------------------------------------------------------- */

/*
 * Move the feeds to their indexes in the next configuration. Close the feed of each actor that
 * ends, and tell its worker.
 */
void
feeds_renumber(struct journal *self, const struct conf *next, const unsigned old_index[])
{
    struct feed *old;

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (conf_index_of(next, self->conf->backups[b].serial) < next->backup_count)
            continue;
        if (!conf_find_backup(next, self->conf->backups[b].name))
            region_dismiss(self, b);
        self->feeds->at[b].region.follows = (struct subscription){};
        if (backup_has_worker(&self->conf->backups[b]))
            feed_post(self, b, (struct message){ .tag = ASSIGN }, NULL);
        pins_end(self, b);
        feed_fini(&self->feeds->at[b]);
        self->feeds->at[b].down.text[0] = '\0';
    }
    old = memory_copy(self->feeds->at, sizeof self->feeds->at);
    for (size_t b = 0; b < next->backup_count; b++)
        self->feeds->at[b] =
            old_index[b] < BACKUPS_MAX ? old[old_index[b]] : (struct feed){ .failed = 0 };
    free(old);
}

void
feed_unassign(struct journal *self, unsigned b)
{
    self->feeds->at[b].assignment = self->feeds->at[b].received_ms = 0;
}

/* ---- new rules ------------------------------------------------------------------------------- */

struct withheld_search {
    struct journal *journal;
    unsigned backup;
    uint64_t last_id;
    bool is_found;
};

static void
find_withheld(void *context, const struct catalog_redirected *file)
{
    struct withheld_search *search = context;
    struct journal *self = search->journal;
    const unsigned b = search->backup;
    struct catalog_row row;

    search->last_id = file->content_id;
    if (file->is_released && !catalog_is_holder(file->holders, self->ids[b]) &&
        catalog_row_get(self->catalog, file->path, &row) && !feed_excludes(self, b, &row))
        search->is_found |= row.position <= self->feeds->at[b].record.cursor;
}

/*
 * Version 1.0 did not record under which redirects a backup got its rows. An upgrade should not make
 * every backup read all its files, so we look for a sign that those rules have changed.
 */
static bool
shows_earlier_redirects(struct journal *self, unsigned b)
{
    struct withheld_search search = { self, b,
        .is_found = catalog_number(self->catalog, HAD_REDIRECTS) > 0 };

    while (!search.is_found &&
        catalog_redirected_files(self->catalog, ALL_REDIRECTED, search.last_id, PAGE_FILES,
            find_withheld, &search) == PAGE_FILES)
        ;
    return search.is_found;
}

bool
feed_has_new_rules(struct journal *self, unsigned b)
{
    const struct place_record *record = &self->feeds->at[b].record;
    const struct conf_backend *backup = &self->conf->backups[b];

    if (record->excludes != 0 && record->excludes != rules_excludes_digest(self->conf, backup))
        return true;
    if (record->withheld == 0)
        return record->series != 0 && !backup->is_standby && shows_earlier_redirects(self, b);
    return record->withheld != NOTHING_WITHHELD &&
        record->withheld != rules_withheld_digest(self->conf, b);
}

void
feed_note_rules(struct journal *self, unsigned b)
{
    self->feeds->at[b].record.excludes = rules_excludes_digest(self->conf, &self->conf->backups[b]);
    self->feeds->at[b].record.withheld = rules_withheld_digest(self->conf, b);
}
