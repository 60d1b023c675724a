#include "actors/journal/core/numbers.h"

#include "base/clock.h"
#include "base/memory.h"

#include <stdio.h>
#include <stdlib.h>

#define RECOVERIES "recoveries"
#define LAST_RECOVERY RECOVERIES "/last_ns"

enum { ACCEPTED_NAME_BYTES = 160 };

/* These numbers, followed by the id of a place, have the value that RECOVERIES had at the time. */
#define ACCEPTED "accepted/"
#define SEEN_BY_RECOVERY "seen/"

#define SHARED_DISK "shared_disk/" /* followed by the id of a place */

/* Followed by the name of a backup, because a new catalog does not know the id of an unseen one. */
#define MAY_HAVE_MISSING "may_have_missing/"
#define RECOVERED_NARROW "recovered_narrow/"
#define AWAITS_COMPARISON "awaits_comparison/"

#define ADOPTED_SEQ "adopted_seq" /* see actors/recovery/adopted.c */
#define AWAITS_REJOIN "awaits_rejoin"

static const char *
name_for_place(const char *beginning, const char *place_id, char name[ACCEPTED_NAME_BYTES])
{
    snprintf(name, ACCEPTED_NAME_BYTES, "%s%s", beginning, place_id);
    return name;
}

uint64_t
journal_folder_number(struct journal *self, const char *prefix, const char *path)
{
    char *name = memory_print("%s%s", prefix, path);
    const uint64_t number = catalog_number(self->catalog, name);

    free(name);
    return number;
}

void
journal_note_folder_number(struct journal *self, const char *prefix, const char *path,
    uint64_t number)
{
    char *name = memory_print("%s%s", prefix, path);

    catalog_note_number(self->catalog, name, number);
    free(name);
}

void
journal_forget_ages(struct catalog *catalog)
{
    catalog_note_bytes(catalog, LADDER, view_of(""));
}

void
journal_note_recovery(struct catalog *catalog)
{
    journal_forget_ages(catalog);
    catalog_note_number(catalog, RECOVERIES, catalog_number(catalog, RECOVERIES) + 1);
    catalog_note_number(catalog, LAST_RECOVERY, clock_wall_ns());
}

uint64_t
journal_last_recovery_ns(struct catalog *catalog)
{
    return catalog_number(catalog, LAST_RECOVERY);
}

uint64_t
journal_count_recoveries(struct catalog *catalog)
{
    return catalog_number(catalog, RECOVERIES);
}

bool
journal_is_unverified(struct catalog *catalog)
{
    return catalog_number(catalog, UNVERIFIED) > 0;
}

bool
journal_has_folder_loss(struct catalog *catalog)
{
    return catalog_has_numbers(catalog, FOLDER_LOSSES);
}

void
journal_note_seen(struct catalog *catalog, const char *place_id)
{
    char name[ACCEPTED_NAME_BYTES];

    catalog_note_number(catalog, name_for_place(SEEN_BY_RECOVERY, place_id, name),
        catalog_number(catalog, RECOVERIES));
}

void
journal_note_recovered_seq(struct catalog *catalog, const char *backup, uint64_t seq)
{
    char name[ACCEPTED_NAME_BYTES];

    catalog_note_number(catalog, name_for_place(RECOVERED_NARROW, backup, name), seq);
}

uint64_t
journal_recovered_seq(struct catalog *catalog, const char *backup)
{
    char name[ACCEPTED_NAME_BYTES];

    return catalog_number(catalog, name_for_place(RECOVERED_NARROW, backup, name));
}

void
journal_note_may_have_missing(struct catalog *catalog, const char *backup, bool may_have)
{
    char name[ACCEPTED_NAME_BYTES];

    catalog_note_number(catalog, name_for_place(MAY_HAVE_MISSING, backup, name), may_have);
}

bool
journal_may_have_missing(struct catalog *catalog, const char *backup)
{
    char name[ACCEPTED_NAME_BYTES];

    return catalog_number(catalog, name_for_place(MAY_HAVE_MISSING, backup, name)) > 0 ||
        journal_awaits_rejoin(catalog);
}

void
journal_note_awaits_comparison(struct catalog *catalog, const char *backup, bool awaits)
{
    char name[ACCEPTED_NAME_BYTES];

    if (journal_awaits_comparison(catalog, backup) != awaits)
        catalog_note_number(catalog, name_for_place(AWAITS_COMPARISON, backup, name), awaits);
}

bool
journal_awaits_comparison(struct catalog *catalog, const char *backup)
{
    char name[ACCEPTED_NAME_BYTES];

    return catalog_number(catalog, name_for_place(AWAITS_COMPARISON, backup, name)) > 0;
}

uint64_t
journal_lacking_seq(struct catalog *catalog, const char *path)
{
    char name[sizeof LACKING_FROM + PATH_BYTES_MAX];

    snprintf(name, sizeof name, LACKING_FROM "%s", path);
    return catalog_number(catalog, name);
}

void
journal_note_lacking(struct catalog *catalog, const char *path, uint64_t seq)
{
    char name[sizeof LACKING_FROM + PATH_BYTES_MAX];

    snprintf(name, sizeof name, LACKING_FROM "%s", path);
    if (catalog_number(catalog, name) != seq)
        catalog_note_number(catalog, name, seq);
}

void
journal_note_shared_disk(struct catalog *catalog, const char *place_id, bool has_shared)
{
    char name[ACCEPTED_NAME_BYTES];

    catalog_note_number(catalog, name_for_place(SHARED_DISK, place_id, name), has_shared);
}

bool
journal_has_shared_disk(struct catalog *catalog, const char *place_id)
{
    char name[ACCEPTED_NAME_BYTES];

    return catalog_number(catalog, name_for_place(SHARED_DISK, place_id, name)) > 0;
}

void
journal_note_refusals(struct catalog *catalog, bool has_refusals)
{
    if (catalog_number(catalog, REFUSED_FILES) != has_refusals)
        catalog_note_number(catalog, REFUSED_FILES, has_refusals);
}

uint64_t
journal_adopted_seq(struct catalog *catalog)
{
    return catalog_number(catalog, ADOPTED_SEQ);
}

void
journal_note_adopted(struct catalog *catalog, uint64_t seq)
{
    catalog_note_number(catalog, ADOPTED_SEQ, seq);
    catalog_note_number(catalog, AWAITS_REJOIN, 1);
}

bool
journal_awaits_rejoin(struct catalog *catalog)
{
    return catalog_number(catalog, AWAITS_REJOIN) > 0;
}

void
journal_note_rejoined(struct catalog *catalog)
{
    catalog_note_number(catalog, AWAITS_REJOIN, 0);
}

enum outcome
journal_note_accepted(struct catalog *catalog, const char *place_id, struct report *report)
{
    char name[ACCEPTED_NAME_BYTES];

    return catalog_set_number(catalog, name_for_place(ACCEPTED, place_id, name),
        catalog_number(catalog, RECOVERIES), report);
}

static bool
is_since_last_recovery(struct journal *self, const char *beginning, unsigned backup)
{
    struct catalog_backup row = { .place_id = "" };
    char name[ACCEPTED_NAME_BYTES];

    catalog_backup_find(self->catalog, self->backups[backup].name, &row);
    return catalog_number(self->catalog, name_for_place(beginning, row.place_id, name)) >=
        catalog_number(self->catalog, RECOVERIES);
}

bool
journal_is_accepted(struct journal *self, unsigned backup)
{
    return is_since_last_recovery(self, ACCEPTED, backup);
}

bool
journal_was_seen(struct journal *self, unsigned backup)
{
    return is_since_last_recovery(self, SEEN_BY_RECOVERY, backup);
}

uint64_t
journal_complete_seq(struct catalog *catalog)
{
    return catalog_number(catalog, NODE_COMPLETE_SEQ);
}

uint64_t
journal_passed_seq(struct catalog *catalog)
{
    return catalog_number(catalog, RECOVERED);
}

enum outcome
journal_expect_scan(struct catalog *catalog, enum scan scan, struct report *report)
{
    return catalog_number(catalog, NEXT_SCAN) >= scan
        ? DONE
        : catalog_set_number(catalog, NEXT_SCAN, scan, report);
}

bool
journal_has_unlisted_directories(struct catalog *catalog)
{
    return catalog_number(catalog, NEXT_SCAN) != SCAN_NONE;
}

#define INHERITED "inherited"
#define INHERITED_BY "inherited/place"

void
journal_note_inherited(struct catalog *catalog, uint32_t place)
{
    catalog_note_number(catalog, INHERITED, catalog_head(catalog));
    catalog_note_number(catalog, INHERITED_BY, place);
}

uint64_t
journal_take_inherited(struct catalog *catalog, uint32_t place)
{
    if (catalog_number(catalog, INHERITED_BY) != place)
        return 0;
    catalog_note_number(catalog, INHERITED_BY, 0);
    return catalog_number(catalog, INHERITED);
}
