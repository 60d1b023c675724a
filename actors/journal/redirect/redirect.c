#include "actors/journal/redirect/redirect_internal.h"

#include "base/memory.h"

#include <stdlib.h>

/* A number in the catalog. Backups may keep unknown content after the last redirect is gone. */
#define WERE_USED "redirects_used"

void
redirects_open(struct journal *self)
{
    self->redirects = memory_new(sizeof *self->redirects);
}

void
redirects_close(struct journal *self)
{
    offload_free(self);
    recalls_free(self);
    locates_free(self);
    maps_free(self);
    free(self->redirects);
}

/*
 * Find out whether redirects are used, and which files are open. After a crash, each open file may
 * have an unknown holder. Generated ids are above all seqs.
 */
void
redirects_configure(struct journal *self)
{
    self->redirects->are_used |= self->conf->redirects || catalog_has_redirected(self->catalog) ||
        catalog_number(self->catalog, WERE_USED) > 0;
    if (self->redirects->are_used)
        catalog_note_number(self->catalog, WERE_USED, 1);
    self->redirects->due_ms = self->redirects->are_used ? 0 : UINT64_MAX;
    self->redirects->reachable = 0;
    self->redirects->uncertain_id = self->next_seq - 1;
    catalog_redirected_files(self->catalog, true, self->redirects->uncertain_id, INT32_MAX,
        redirected_note_id, &self->redirects->uncertain_id);
}

bool
redirects_are_used(const struct journal *self)
{
    return self->redirects->are_used;
}

void
redirects_mark_used(struct journal *self)
{
    self->redirects->are_used = true;
}
