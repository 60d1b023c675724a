/*
 * table - reads and writes single rows of the catalog's table `redirected`, and generates their
 * ids.
 */

#include "actors/journal/redirect/redirect_internal.h"

#include "actors/journal/rows/rows.h"
#include "actors/policy/rules.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include <string.h>

void
offload_soon(struct journal *self)
{
    self->redirects->due_ms = 0;
    self->redirects->backoff_ms = 0;
}

uint64_t
content_id_generate(struct journal *self)
{
    const uint64_t now =
        CONTENT_ID_GENERATED | clock_wall_ns() % CONTENT_ID_GENERATED; /* 63 bits */

    self->redirects->generated_id =
        now > self->redirects->generated_id ? now : self->redirects->generated_id + 1;
    return self->redirects->generated_id;
}

static void
copy_file(void *context, const struct catalog_redirected *file)
{
    struct redirected_copy *copy = context;

    copy->file = *file;
    copy->file.path = strcpy(copy->path, file->path);
    copy->file.holders =
        (struct view){ copy->holders, MIN(file->holders.length, sizeof copy->holders) };
    if (file->holders.length > 0)
        memcpy(copy->holders, file->holders.at, copy->file.holders.length);
}

bool
redirected_next(struct journal *self, enum redirected_scope scope, uint64_t after,
    struct redirected_copy *copy)
{
    return catalog_redirected_files(self->catalog, scope, after, 1, copy_file, copy) == 1;
}

bool
redirected_find(struct journal *self, uint64_t content_id, struct redirected_copy *copy)
{
    return catalog_redirected_find(self->catalog, content_id, &(struct catalog_redirected){ 0 }) &&
        redirected_next(self, ALL_REDIRECTED, content_id - 1, copy);
}

/* A hidden row is left alone, because a new position would show it to clients without its file. */
void
redirected_renew_row(struct journal *self, const char *path)
{
    struct catalog_row row;

    if (!catalog_row_get(self->catalog, path, &row) || row.position <= self->lost_position)
        return;
    row.position = 0; /* gets the next one */
    catalog_row_put(self->catalog, &row);
    journal_touch(self);
}

void
redirected_replicate(struct journal *self, const char *path)
{
    if (self->conf->cluster.name)
        redirected_renew_row(self, path);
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
 * Store the row, and look at the file soon if it is open. We can ignore a failure of the catalog
 * here, because the next checkpoint will fail too, and report the cause.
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
    struct catalog_redirected file;
    struct catalog_row row;

    if (!rules_redirect_targets(self->conf, path, size) ||
        (catalog_row_get(self->catalog, path, &row) && row.is_placeholder))
        return;
    if (!catalog_redirected_get(self->catalog, path, &file))
        file = (struct catalog_redirected){ .path = path, .content_id = content_id_generate(self) };
    file.size = size;
    file.mtime_ns = mtime_ns;
    file.mode = mode;
    file.is_open = true;
    redirected_put(self, &file);
}
