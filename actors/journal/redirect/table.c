/*
 * table - reads and writes single rows of the catalog's table `redirected`, and generates their
 * ids.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "base/clock.h"

void
offload_soon(struct journal *self)
{
    self->redirects->due_ms = 0;
    self->redirects->backoff_ms = 0;
}

uint64_t
content_id_now(void)
{
    return CONTENT_ID_GENERATED |
        clock_wall_ns() % CONTENT_ID_GENERATED; /* the catalog has 63 bits */
}

uint64_t
content_id_generate(struct journal *self)
{
    const uint64_t now = content_id_now();

    self->redirects->generated_id =
        now > self->redirects->generated_id ? now : self->redirects->generated_id + 1;
    return self->redirects->generated_id;
}

void
redirected_note_id(void *context, const struct catalog_redirected *redirected)
{
    *(uint64_t *) context = redirected->content_id;
}

struct fingerprint
redirected_fingerprint(struct journal *self, const struct catalog_redirected *redirected)
{
    struct fingerprint wanted;
    struct catalog_row row;

    catalog_row_get(self->catalog, redirected->path, &row);
    wanted = row_fingerprint(&row);
    if (fingerprint_fits(&wanted, redirected->size, redirected->mtime_ns))
        return wanted;
    return (struct fingerprint){ .size = redirected->size };
}

/*
 * Write the row, and check an open file soon. If the catalog fails here, the next checkpoint fails
 * and reports the cause.
 */
void
redirected_put(struct journal *self, const struct catalog_redirected *redirected)
{
    struct report report;

    catalog_redirected_put(self->catalog, redirected, &report);
    if (redirected->is_open)
        offload_soon(self);
}

void
redirected_add(struct journal *self, const char *path, uint64_t size, uint64_t mtime_ns,
    uint32_t mode)
{
    const struct conf_targets *targets;
    struct catalog_row row;

    if (!rules_redirect(self->conf, path, size, &targets))
        return;
    if (!catalog_row_get(self->catalog, path, &row) && !row.is_uncertain)
        rows_mark_uncertain(self, path); /* another program has added the file */
    redirected_put(self,
        &(struct catalog_redirected){ .path = path,
            .content_id = content_id_generate(self),
            .size = size,
            .mtime_ns = mtime_ns,
            .mode = mode,
            .is_open = true });
}
