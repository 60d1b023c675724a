#include "actors/journal/core/numbers.h"

#include <stdio.h>

#define RESTORES "restores"

enum { ACCEPTED_NAME_BYTES = 160 };

/* Write the name of the number that has the value of RESTORES at the backup's last accept. */
static void
name_accepted(const char *backup, char name[ACCEPTED_NAME_BYTES])
{
    snprintf(name, ACCEPTED_NAME_BYTES, "accepted/%s", backup);
}

void
journal_note_restore(struct catalog *catalog)
{
    catalog_note_number(catalog, RESTORES, catalog_number(catalog, RESTORES) + 1);
}

uint64_t
journal_count_restores(struct catalog *catalog)
{
    return catalog_number(catalog, RESTORES);
}

bool
journal_has_folder_loss(struct catalog *catalog)
{
    return catalog_has_numbers(catalog, FOLDER_LOSSES);
}

void
journal_note_left_out(struct catalog *catalog, const char *place_id)
{
    char name[ACCEPTED_NAME_BYTES];

    name_accepted(place_id, name);
    catalog_note_number(catalog, name, catalog_number(catalog, RESTORES));
}

enum outcome
journal_note_accepted(struct catalog *catalog, const char *backup, struct report *report)
{
    char name[ACCEPTED_NAME_BYTES];

    name_accepted(backup, name);
    return catalog_set_number(catalog, name, catalog_number(catalog, RESTORES), report);
}

bool
journal_is_accepted(struct journal *self, const char *backup_or_place)
{
    char name[ACCEPTED_NAME_BYTES];

    name_accepted(backup_or_place, name);
    return catalog_number(self->catalog, name) >= catalog_number(self->catalog, RESTORES);
}

static const char *
name_manifest(uint32_t backup, char name[ACCEPTED_NAME_BYTES])
{
    snprintf(name, ACCEPTED_NAME_BYTES, "manifest/%u", backup);
    return name;
}

bool
journal_awaits_manifest(struct journal *self, unsigned backup)
{
    char name[ACCEPTED_NAME_BYTES];

    return catalog_number(self->catalog, CATALOG_LOST) > 0 &&
        !place_unscanned_reason(self, 1 + backup) &&
        catalog_number(self->catalog, name_manifest(self->ids[backup], name)) == 0;
}

void
journal_note_manifest(struct journal *self, unsigned backup)
{
    char name[ACCEPTED_NAME_BYTES];

    catalog_note_number(self->catalog, name_manifest(self->ids[backup], name), 1);
}

uint64_t
journal_passed_seq(struct catalog *catalog)
{
    return catalog_number(catalog, RESTORED);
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
