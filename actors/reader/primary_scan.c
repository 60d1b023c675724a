/*
 * primary_scan - the catalog as the source of a scan of the primary (actors/scan/scan.h).
 *
 * Clients see the modes and the directories of the rows, so the primary's own do not matter.
 */
#include "actors/scan/scan.h"

#include "actors/catalog/files.h"
#include "actors/manifest/manifest.h"
#include "actors/reader/source.h"
#include "backends/openviking/state.h"
#include "backends/place/place.h"

enum { WIDTH = 16 };

static bool
is_bucket(const struct sources *self)
{
    return !(self->kind->traits & HAS_NO_NETWORK);
}

static enum outcome
find_paths(void *sources, struct fiber *fiber, const char *after, struct bytes *paths,
    struct report *report)
{
    return files_paths(((struct sources *) sources)->catalog, fiber, after, paths, report);
}

static enum outcome
expect(void *sources, struct fiber *fiber, const char *path, struct expected *expected,
    struct report *report)
{
    const struct sources *self = sources;
    enum outcome outcome;
    struct file file;

    if (path_is_internal(view_of(path)) || openviking_is_leftover(path) ||
        (!strchr(path + 1, '/') && place_is_own_name(path + 1)))
        return DONE;
    outcome = files_find(self->catalog, fiber, path, &file, &expected->attributes, report);
    if (file.is_uncertain || file.content_id)
        expected->kind = EXPECT_ANYTHING;
    else if (outcome != DONE)
        expected->kind = EXPECT_NOTHING;
    else
        expected->kind = file.entry.is_directory ? EXPECT_DIRECTORY : EXPECT_FILE;
    expected->position = file.position;
    expected->content = file.recorded;
    expected->is_placeholder = file.entry.is_placeholder;
    if (is_bucket(self)) /* else the ETag is that of a former primary */
        expected->object = file.object;
    expected->compares = SAME_ATTRIBUTES;
    return outcome == RETRY ? RETRY : DONE;
}

/* An audit also reads the headers of the history that a promoted backup has brought along. */
static enum outcome
expect_for_audit(void *sources, struct fiber *fiber, const char *path, struct expected *expected,
    struct report *report)
{
    const struct view at = view_of(path);

    if (path_overlaps(at, view_of(PRIOR_DIRECTORY)) ||
        path_overlaps(at, view_of(MANIFEST_DIRECTORY)) || view_begins(at, "/" KIT_PREFIX))
        expected->kind = EXPECT_ANYTHING;
    return expect(sources, fiber, path, expected, report);
}

static void
post(void *sources, const struct message *message, struct body *take)
{
    host_post(((struct sources *) sources)->host, "journal", message, take);
}

/*
 * Pass an order to the scanner. Encrypted content is read file by file, because a handle caches
 * only one decrypted file.
 */
void
sources_scan(struct sources *self, const struct message_scan *m)
{
    const bool is_audit = m->depth == SCAN_KEYS && !m->throttled;
    const struct scan_source source = { self->host, source_primary(self, NULL), false,
        is_bucket(self), m->keys && m->depth == SCAN_CONTENT ? 1 : WIDTH, self, find_paths,
        is_audit ? expect_for_audit : expect, post, NULL };

    scanner_control(&self->scanner, &source, m);
}
