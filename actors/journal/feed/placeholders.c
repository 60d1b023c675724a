/*
 * placeholders - the rows of files that the primary does not have itself (base/placeholder.h).
 *
 * A backup gets such a file from its watched folder, or from another backup. If neither can supply it,
 * the reader lets the row wait, as if for another row. That is no failure, so there is no quarantine.
 * But the backup asks ever more rarely, and so we tell it when a source is back.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/policy/rules.h"

uint64_t
feed_holders(struct journal *self, const struct catalog_row *row)
{
    uint64_t holders = 0;

    for (unsigned b = 0; b < self->backup_count; b++)
        if ((conf_durable_receivers(self->conf) >> b & 1) && !feed_excludes(self, b, row) &&
            !feed_lacks(self, b, row))
            holders |= UINT64_C(1) << b;
    return holders;
}

uint64_t
feed_open_holders(struct journal *self, const struct catalog_row *row)
{
    uint64_t holders = feed_holders(self, row);

    for (unsigned b = 0; b < self->backup_count; b++)
        if (!self->feeds->at[b].session.is_open)
            holders &= ~(UINT64_C(1) << b);
    return holders;
}

bool
feed_needs_real_copy(const struct journal *self, const struct catalog_row *row)
{
    return row->is_placeholder && !rules_allow_placeholder(self->conf, row->path, row->size);
}

void
feeds_retry_placeholders(struct journal *self, const char *path)
{
    for (unsigned b = 0; b < self->backup_count; b++)
        if (self->feeds->at[b].failed > 0 && self->feeds->at[b].has_failed_placeholders)
            feed_post(self, b,
                (struct message){ .tag = RETRY_NOW, .retry_now.path = view_of(path) }, NULL);
}
