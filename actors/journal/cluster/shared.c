/*
 * shared - the state that the next leader needs, apart from rows and files.
 *
 * The leader sends its table of backups, their numbers, the ages of the rows and the keys of the
 * workers in a SHARED: at the start of a session, with each checkpoint, and after a change of keys or settings. The standby
 * replaces its own copy.
 */

#include "actors/journal/cluster/node_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/core/terms.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/feed/leader.h"
#include "actors/journal/feed/polls.h"
#include "actors/journal/rows/ages.h"
#include "actors/journal/rows/folder_owners.h"
#include "actors/journal/rows/rows.h"
#include "base/memory.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

/* The numbers whose names begin so describe the backups and the rows, not one node. */
static const char *const shared_names[] = { CLUSTER_ID, LINEAGE, TERM, PROMOTION, "place/",
    "limit/", "accepted/", "seen/", "unplaced/", "recoveries", "lost", "forgotten", "config_apply",
    "folder:", PLAIN_UNTIL, NODE_SETTINGS, POLL_NUMBERS, USE_CLOCK, NULL };

struct sharing_numbers {
    struct catalog *catalog;
    const char *const *beginning;
    struct bytes *facts; /* NULL: clear the numbers */
};

static void
visit_number(void *context, const char *rest)
{
    const struct sharing_numbers *self = context;
    char *name = memory_print("%s%s", *self->beginning, rest);

    if (self->facts)
        message_append(
            &(struct message){ .tag = SHARED_NUMBER,
                .shared_number = { view_of(name), catalog_number(self->catalog, name) } },
            self->facts);
    else
        catalog_note_number(self->catalog, name, 0);
    free(name);
}

static void
visit_numbers(struct catalog *catalog, struct bytes *facts)
{
    for (struct sharing_numbers self = { catalog, shared_names, facts }; *self.beginning;
         self.beginning++)
        catalog_numbers(catalog, *self.beginning, visit_number, &self);
}

static void
pack_backup(void *facts, const struct catalog_backup *row)
{
    message_append(&(struct message){ .tag = SHARED_BACKUP,
                       .shared_backup = { view_of(row->name), row->id, view_of(row->place_id),
                           row->retired } },
        facts);
}

static bool
stop_before(void *position, const struct catalog_row *tombstone)
{
    if (tombstone->position <= *(uint64_t *) position)
        *(uint64_t *) position = tombstone->position - 1;
    return false;
}

/* Send a SHARED. A standby does not know the failed paths, which keep their tombstones. */
void
shared_send(struct journal *self, unsigned b)
{
    struct message_shared m = { .session = feed_of(self, b)->session.number,
        .counter = catalog_counter(self->catalog),
        .worker_keys = self->node->keys.seq,
        .passed = catalog_forgotten(self->catalog),
        .left = leader_awaits(self, b) || !feed_of(self, b)->session.is_open
            ? 0
            : feed_backlog(self, b)->rows };
    struct bytes facts = { NULL, 0, 0 };
    struct body body;

    catalog_tombstones(self->catalog, "/", stop_before, &m.passed);
    visit_numbers(self->catalog, &facts);
    catalog_backups(self->catalog, pack_backup, &facts);
    ages_pack_saved(self, &facts);
    bytes_add(&facts, bytes_view(&self->node->keys.set));
    body_take(&body, &facts);
    feed_post(self, b, (struct message){ .tag = SHARED, .shared = m }, &body);
}

void
shared_send_to_all(struct journal *self)
{
    for (unsigned b = leader_first_standby(self); b < self->backup_count; b++)
        if (leader_has_admitted(self, b))
            shared_send(self, b);
}

static void
take_shared_number(struct catalog *catalog, const struct message_shared_number *m)
{
    char *name = view_dup(m->name);

    catalog_note_number(catalog, name, m->value);
    free(name);
}

static void
take_shared_backup(struct catalog *catalog, const struct message_shared_backup *m)
{
    struct catalog_backup row = { .id = (uint32_t) m->id, .retired = m->retired };

    snprintf(row.name, sizeof row.name, "%.*s", VIEW(m->name));
    snprintf(row.place_id, sizeof row.place_id, "%.*s", VIEW(m->place));
    catalog_backup_put(catalog, &row);
    catalog_failed_keep(catalog, row.id, 0); /* from a time as the leader */
}

uint64_t
shared_common_seq(struct journal *self, struct view facts)
{
    struct message message;
    uint64_t common = 0;

    while (message_next(&facts, &message) && message.tag == SHARED_NUMBER) {
        char *name = view_dup(message.shared_number.name);

        common = MAX(common, MIN(terms_end_of(self, name), message.shared_number.value));
        free(name);
    }
    return common;
}

void
shared_take(struct journal *self, const struct message_shared *m, struct view facts)
{
    const uint64_t cluster = catalog_number(self->catalog, CLUSTER_ID);
    const uint64_t horizon = polls_horizon(self);
    struct message message;

    self->node->left = m->left;
    visit_numbers(self->catalog, NULL);
    ages_take_from_leader(self, facts);
    while (message_next(&facts, &message)) {
        if (message.tag == SHARED_NUMBER)
            take_shared_number(self->catalog, &message.shared_number);
        else if (message.tag == SHARED_BACKUP)
            take_shared_backup(self->catalog, &message.shared_backup);
    }
    if (catalog_number(self->catalog, CLUSTER_ID) != cluster)
        catalog_note_number(self->catalog, NODE_VERSION, 0);
    if (m->counter > catalog_counter(self->catalog))
        catalog_set_counter(self->catalog, m->counter);
    if (m->passed <= catalog_number(self->catalog, NODE_BASE))
        catalog_forget_some(self->catalog, m->passed);
    if (polls_horizon(self) < horizon) /* a crash must not make us forget that a client follows */
        journal_commit_soon(self);
    rows_load(self);
    folder_owners_follow_leader(self);
    journal_touch(self);
}
