#include "actors/journal/rows/unverified.h"

#include "actors/catalog/files.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/core/op.h"
#include "actors/journal/rows/findings.h"
#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "conf/gateway/excerpt.h"
#include "conf/places.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

enum { SECOND_NS = 1000000000 };

/* Publish the state. Gateways have no catalog, so they look for a file. */
static enum outcome
publish(struct journal *self, bool is_unverified, struct report *report)
{
    char *sign = memory_print("%s" UNVERIFIED_SIGN, self->conf->workspace);
    const int fd =
        is_unverified ? disk->openat(AT_FDCWD, sign, O_WRONLY | O_CREAT | O_CLOEXEC, 0600) : -1;
    const enum outcome outcome = is_unverified && fd < 0
        ? report_errno_at(report, errno, sign, "cannot create %.200s", sign)
        : DONE;

    if (fd >= 0)
        disk->close(fd);
    if (!is_unverified && places_exists(sign))
        disk->unlinkat(AT_FDCWD, sign, 0); /* if it stays, the gateways are only slower */
    free(sign);
    self->is_unverified = is_unverified;
    files_set_unverified(self->catalog, is_unverified);
    return outcome;
}

enum outcome
unverified_open(struct journal *self, struct report *report)
{
    return publish(self, journal_is_unverified(self->catalog), report);
}

bool
unverified_awaits_scan(struct journal *self)
{
    struct catalog_scan saved;

    if (!self->is_unverified)
        return false;
    catalog_scan_get(self->catalog, 0, &saved);
    return !saved.has_ended;
}

/* ---- renames -------------------------------------------------------------------------------- */

struct old_file_search {
    uint64_t since_s, now_s; /* a file with a time in this span was written since the promotion */
    bool is_found;
};

static bool
find_old_file(void *context, const struct catalog_row *row)
{
    struct old_file_search *search = context;
    const uint64_t time_s = row->mtime_ns / SECOND_NS;
    const bool is_new = search->since_s > 0 && time_s > search->since_s && time_s <= search->now_s;

    search->is_found = row->kind != MKDIR && row->kind != REMOVE && !is_new;
    return !search->is_found;
}

/*
 * The scan goes by path, so it would miss a directory that moves from /z to /a. A single file needs
 * no such care, because the router has it verified before it moves.
 *
 * A directory with only new files doesn't count. Programs such as OpenViking write into a temporary
 * directory and then rename it, and would keep the scan from ever ending.
 */
void
unverified_follow(struct journal *self, const struct op *op)
{
    struct old_file_search search;
    struct catalog_scan saved;

    if (!op_renames_directory(op) || !unverified_awaits_scan(self))
        return;
    catalog_scan_get(self->catalog, 0, &saved);
    search = (struct old_file_search){ saved.since_s, clock_wall_ns() / SECOND_NS, false };
    catalog_brief_rows_below(self->catalog, op->path, 0, find_old_file, &search);
    if (!search.is_found)
        return;
    if (strcmp(op->to, saved.after) < 0)
        strcpy(saved.after, op->to);
    catalog_scan_put(self->catalog, 0, &saved);
    self->has_scan_gap = true;
}

/* ---- the end -------------------------------------------------------------------------------- */

static bool
lacks_right_copies(struct journal *self)
{
    for (enum finding_kind kind = 0; finding_is_wrong_copy(kind); kind++)
        if (kind != FINDING_ADDED && catalog_finding_count(self->catalog, 0, kind) > 0)
            return true;
    return false;
}

void
unverified_review(struct journal *self)
{
    struct report ignored;

    if (!self->is_unverified || lacks_right_copies(self) || unverified_awaits_scan(self))
        return;
    catalog_note_number(self->catalog, UNVERIFIED, 0);
    journal_touch(self);
    publish(self, false, &ignored);
    LOG(INFO, "primary_verified", "at=%s", log_quote(self->conf->primary.place));
}
