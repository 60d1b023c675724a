/*
 * older - the files that existed before a backup with "history": false.
 *
 * Such a backup gets only new writes and is not compared. An operator must not mistake the backup
 * for a complete copy. So the older files are counted once, when the backup is new or accepted
 * again:
 *
 *     begin ──WALK──▶ pages of the primary's tree ──last page──▶ the catalog has the count
 *
 * If a start finds no count, the counting begins again.
 */

#include "actors/journal/recovery_internal.h"

#include "actors/policy/plan.h"
#include "base/clock.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>

enum { AGAIN_MS = 1000, PLACES_AT_ONCE = 4096, NAME_BYTES = 32 };

static void
name_of(const struct journal *self, unsigned backup, const char *what, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "%s/%" PRIu32, what, self->ids[backup]);
}

void
older_know(struct journal *self, unsigned backup, bool is_counted)
{
    struct older *older = &self->older[backup];
    char name[NAME_BYTES];

    *older = (struct older){ .is_counting = !is_counted };
    if (!is_counted)
        return;
    name_of(self, backup, "older", name);
    older->files = catalog_number(self->catalog, name);
    name_of(self, backup, "older_than", name);
    older->than_seq = catalog_number(self->catalog, name);
}

static void
ask(struct journal *self, unsigned backup)
{
    struct older *older = &self->older[backup];

    if (!older->after) {
        older->files = 0;
        older->than_seq = self->next_seq;
    }
    older->is_asked = true;
    host_post(self->host, "reader",
        &(struct message){
            .tag = WALK,
            .walk = { .ticket = OLDER_TICKET | (self->epoch * BACKUPS_MAX + backup),
                .path = view_of("/"),
                .after = view_of(older->after ? older->after : ""),
                .limit = PLACES_AT_ONCE },
        },
        NULL);
}

uint64_t
older_work(struct journal *self)
{
    const uint64_t now = clock_ms();
    uint64_t due = UINT64_MAX;

    for (unsigned b = 0; b < self->backup_count && !self->redo; b++) {
        const struct older *older = &self->older[b];

        if (!older->is_counting || older->is_asked)
            continue;
        if (now >= older->due_ms)
            ask(self, b);
        else if (older->due_ms < due)
            due = older->due_ms;
    }
    return due;
}

bool
older_has(const struct journal *self, unsigned backup, const struct catalog_row *version)
{
    return version->seq < self->older[backup].than_seq;
}

static void
count(struct journal *self, unsigned backup, const struct message_place *place)
{
    char *path = view_dup(place->path);
    struct catalog_row version;
    const bool is_newer =
        catalog_row_get(self->catalog, path, &version) && !older_has(self, backup, &version);

    if (!place->is_directory && !is_newer && !plan_rule(self->conf, backup, path, place->size))
        self->older[backup].files++;
    free(path);
}

static void
keep(struct journal *self, unsigned backup)
{
    struct older *older = &self->older[backup];
    char name[NAME_BYTES];
    struct report report;

    older->is_counting = false;
    name_of(self, backup, "older", name);
    catalog_set_number(self->catalog, name, older->files, &report);
    name_of(self, backup, "older_than", name);
    catalog_set_number(self->catalog, name, older->than_seq, &report);
    recovery_set_whole(self, backup, LEAVES_OLDER, &report); /* a failure breaks the catalog */
    if (self->dirty_ms == 0)
        self->dirty_ms = clock_ms();
}

void
older_walked(struct journal *self, const struct message_walked *m, struct view places)
{
    const unsigned backup = (unsigned) (m->ticket % BACKUPS_MAX);
    struct older *older = &self->older[backup];
    struct message message;

    if (!older->is_asked || m->ticket != (OLDER_TICKET | (self->epoch * BACKUPS_MAX + backup)))
        return; /* the request came before a reload */
    older->is_asked = false;
    free(older->after);
    older->after = m->outcome == DONE && m->more ? view_dup(m->next) : NULL;
    while (m->outcome == DONE && message_next(&places, &message))
        if (message.tag == PLACE)
            count(self, backup, &message.place);
    if (m->outcome == RETRY)
        older->due_ms = clock_ms() + AGAIN_MS;
    else if (!older->after)
        keep(self, backup);
}

void
older_close(struct journal *self)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        free(self->older[b].after);
}
