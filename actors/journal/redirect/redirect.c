#include "actors/journal/redirect/redirect_internal.h"

#include "base/memory.h"

#include <stdlib.h>

/* A number in the catalog. 0: an earlier build has offered the rows without their content ids. */
#define IDS_OFFERED "content_ids_offered"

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
    handovers_drop(self);
    bytes_free(&self->redirects->expected.paths);
    bytes_free(&self->redirects->expected.targets);
    free(self->redirects);
}

void
redirects_configure(struct journal *self)
{
    self->redirects->are_used |= self->conf->redirects || catalog_has_redirected(self->catalog);
    self->redirects->due_ms = self->redirects->are_used ? 0 : UINT64_MAX;
    self->redirects->reachable = 0;
}

void
redirects_upgrade(struct journal *self)
{
    struct redirected_copy copy = { .file.content_id = 0 };

    if (catalog_number(self->catalog, IDS_OFFERED) > 0)
        return;
    while (redirected_next(self, false, copy.file.content_id, &copy))
        redirected_renew_row(self, copy.path);
    catalog_note_number(self->catalog, IDS_OFFERED, 1);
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
