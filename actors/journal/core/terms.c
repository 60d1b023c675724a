#include "actors/journal/core/terms.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define BEFORE_TERM TERM "/before" /* the newest seq when the present term began */
#define ACKNOWLEDGED_TERM "node/acknowledged_term"
#define ACKNOWLEDGED_SEQ "node/acknowledged_seq"

enum { NAME_BYTES = sizeof TERM + 17 };

/* Return the name of the number with the last seq of an earlier term. */
static const char *
name_end(uint64_t term, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, TERM "/%" PRIx64, term);
    return name;
}

bool
terms_has_changes(struct journal *self)
{
    return self->newest_seq > catalog_number(self->catalog, BEFORE_TERM);
}

/* A term without a change needs no number. */
void
terms_begin(struct journal *self, uint64_t id)
{
    const uint64_t last = catalog_number(self->catalog, TERM);
    char name[NAME_BYTES];

    if (last != 0 && terms_has_changes(self))
        catalog_note_number(self->catalog, name_end(last, name), self->newest_seq);
    catalog_note_number(self->catalog, TERM, id);
    catalog_note_number(self->catalog, BEFORE_TERM, self->newest_seq);
}

bool
terms_lack(struct journal *self, struct message_acknowledged change)
{
    char name[NAME_BYTES];

    return change.term != catalog_number(self->catalog, TERM) &&
        change.seq > catalog_number(self->catalog, name_end(change.term, name));
}

uint64_t
terms_end_of(struct journal *self, const char *name)
{
    char present[NAME_BYTES];

    if (!view_begins(view_of(name), TERM "/") || strcmp(name, BEFORE_TERM) == 0)
        return 0;
    if (strcmp(name, name_end(catalog_number(self->catalog, TERM), present)) == 0)
        return self->newest_seq;
    return catalog_number(self->catalog, name);
}

struct message_acknowledged
terms_acknowledged(struct catalog *catalog)
{
    return (struct message_acknowledged){ catalog_number(catalog, ACKNOWLEDGED_TERM),
        catalog_number(catalog, ACKNOWLEDGED_SEQ) };
}

void
terms_note_acknowledged(struct catalog *catalog, struct message_acknowledged change)
{
    catalog_note_number(catalog, ACKNOWLEDGED_TERM, change.term);
    catalog_note_number(catalog, ACKNOWLEDGED_SEQ, change.seq);
}
