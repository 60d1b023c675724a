#include "cli/knarrd/verify_progress.h"

#include "actors/place/walk.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/places/child.h"

#include <stdatomic.h>

struct counts {
    _Atomic uint64_t files, bytes, total_files, total_bytes;
};

static struct counts *counts; /* NULL: no terminal */
static struct progress progress;

void
verify_progress_begin(void)
{
    if (!text_is_terminal(stderr))
        return;
    counts = child_share(sizeof *counts); /* new, because an earlier child may still be alive */
    counts->total_files = counts->total_bytes = PROGRESS_UNKNOWN;
    progress_begin_files(&progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
}

void
verify_progress_draw(void)
{
    if (!counts)
        return;
    progress.total_files = counts->total_files;
    progress.total = counts->total_bytes;
    progress_set(&progress, counts->files, counts->bytes);
}

void
verify_progress_clear(void)
{
    progress_end(&progress);
}

void
verify_progress_add(const struct entry *entry)
{
    if (!counts || entry->is_directory)
        return;
    counts->files++;
    counts->bytes += entry->size;
}

void
verify_progress_measure(const struct backend_kind *kind, struct backend *backend)
{
    struct walk walk;

    if (!counts)
        return;
    walk_init(&walk, kind, backend, "/", view_of(""));
    while (walk_next(&walk) == WALK_ENTRY) {
        verify_progress_add(&walk.entry);
        child_beat();
    }
    walk_fini(&walk);
    counts->total_bytes = atomic_exchange(&counts->bytes, 0);
    counts->total_files = atomic_exchange(&counts->files, 0);
}
