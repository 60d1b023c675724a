/*
 * probe - the verdict's own requests to the primary: a test write, and a bucket's lifecycle rules.
 *
 * A single failure shows little: the file may have been too large, or the fault may be over. So
 * after a failure, each verdict first tries a small test write, until a test write succeeds.
 */

#include "actors/journal/primary/primary_internal.h"

#include "base/system/lease.h"

#include <stdio.h>
#include <string.h>

#define PROBE_NAME ".knarr-probe"

enum { PROBE_BYTES = 4096 }; /* a shorter file may fit into its inode, and need no block */

void
primary_note_failure(struct journal *self, const char *path, const struct report *report)
{
    self->primary->failure.report = *report;
    snprintf(self->primary->failure.path, sizeof self->primary->failure.path, "%s", path);
}

const struct write_failure *
primary_failure(const struct journal *self)
{
    return &self->primary->failure;
}

/* Cut the path to its nearest existing directory that has space for the probe's name. */
static void
find_directory(struct step *step, char *path)
{
    for (*strrchr(path, '/') = '\0'; *path; *strrchr(path, '/') = '\0')
        if (strlen(path) + sizeof PROBE_NAME <= PATH_BYTES_MAX && step_lookup(step, path) == DONE &&
            step->entry.is_directory)
            return;
}

/*
 * Write and remove a file. On a disk, the file lies beside the failed path, because permissions
 * differ by directory. That step does not yield, so no client's change sees the file.
 */
static enum outcome
step_probe(struct journal *self, struct step *step)
{
    static const char content[PROBE_BYTES];
    char path[PATH_BYTES_MAX + 1] = STAGE_DIRECTORY;
    struct change change = { .kind = PUT, .path = path, .size = sizeof content, .mode = 0600 };

    if (self->primary_kind->traits & HAS_NO_NETWORK) {
        step->place.fiber = NULL;
        find_directory(step, strcpy(path, self->primary->failure.path));
    }
    strcat(path, "/" PROBE_NAME);
    if (step_change(step, change, content) != DONE)
        return RETRY;
    return step_change(step, (struct change){ .kind = REMOVE, .path = path }, NULL);
}

static void
on_probed(struct journal *self, struct step *step)
{
    self->primary->failure.report = step->report;
    self->primary->failure.is_probing = false;
}

void
primary_probe(struct journal *self)
{
    struct write_failure *failure = &self->primary->failure;

    if (!self->leader && !failure->report.text[0])
        lease_check(&failure->report); /* without the lease of a bucket, no write succeeds */
    if (!failure->report.text[0] || failure->is_probing)
        return;
    failure->is_probing = true;
    primary_start(self,
        (struct step){ .run = step_probe,
            .ended = on_probed,
            .path = STAGE_DIRECTORY "/" PROBE_NAME,
            .is_long = true });
}

/* ---- lifecycle rules ------------------------------------------------------------------------ */

static enum outcome
step_read_lifecycle(struct journal *self, struct step *step)
{
    lifecycle_watch_read(&self->primary->lifecycle, step->place);
    return DONE;
}

uint64_t
primary_watch_lifecycle(struct journal *self)
{
    if (!lifecycle_watch_begin(&self->primary->lifecycle, self->primary_kind))
        return self->primary->lifecycle.due_ms;
    primary_start(self,
        (struct step){ .run = step_read_lifecycle,
            .path = STAGE_DIRECTORY "/" PROBE_NAME,
            .is_long = true });
    return 0;
}

const struct lifecycle *
primary_lifecycle(const struct journal *self)
{
    return &self->primary->lifecycle.rules;
}
