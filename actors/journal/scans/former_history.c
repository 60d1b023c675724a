/*
 * former_history - what a promoted primary still has from its time as a backup.
 *
 * The manifest, the versions and the recovery kits are no findings, and nothing changes them
 * (actors/backup/requests/frozen.c). A prune measures or removes them, and an audit of the keys counts
 * them, because they are never converted.
 */
#include "actors/journal/scans/scans_internal.h"

#include "actors/backup/versions/prune.h"
#include "actors/encryption/file_header.h"
#include "actors/encryption/kit.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/primary/primary.h"
#include "actors/manifest/intake.h"
#include "actors/manifest/manifest.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/place.h"
#include "backends/place/walk.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { PAGE_NAMES = 1000 };

/* ---- a prune -------------------------------------------------------------------------------- */

/* Return true for such a path at the top. The nodes of a cluster have partial files of their own. */
static bool
is_history(const struct journal *self, const char *path)
{
    static const char *const paths[] = { MANIFEST_DIRECTORY, PRIOR_DIRECTORY, INDEX_DIRECTORY,
        "/" INTAKE_NAME, "/" PRUNE_ORDER, "/" PRUNE_OVERRULING_ORDER, "/" PRUNE_REFUSAL,
        "/" PRUNE_BEGUN };

    for (size_t i = 0; i < sizeof paths / sizeof *paths; i++)
        if (strcmp(path, paths[i]) == 0)
            return true;
    return view_begins(view_of(path), "/" KIT_PREFIX) ||
        (strcmp(path, PARTIAL_DIRECTORY) == 0 && !self->conf->cluster.name);
}

/*
 * Add the bytes below a directory to `entry.size`. A disk removes a whole tree in one call, and the
 * journal would answer no client meanwhile. So there we remove the files one by one on the way.
 */
static enum outcome
walk_directory(struct step *step, const char *path, bool removes)
{
    const bool removes_each = removes && (step->place.kind->traits & HAS_NO_NETWORK);
    enum outcome outcome = DONE;
    struct walk walk;

    walk_init(&walk, step->place.kind, step->place.backend, path);
    walk.shows_internal = true;
    walk.fiber = step->place.fiber;
    while (outcome == DONE && walk_next(&walk) == WALK_ENTRY) {
        if (walk.entry.is_directory)
            continue;
        step->entry.size += walk.entry.size;
        if (removes_each)
            outcome = step_change(step, (struct change){ .kind = REMOVE, .path = walk.path }, NULL);
        fiber_pause(step->place.fiber);
    }
    if (outcome == DONE && walk.outcome != DONE) {
        outcome = walk.outcome;
        step->report = walk.report;
    }
    walk_fini(&walk);
    return outcome;
}

static enum outcome
visit_top(struct journal *self, struct step *step, const struct name *top, bool removes)
{
    char path[1 + NAME_BYTES_MAX + 1];
    enum outcome outcome = DONE;

    snprintf(path, sizeof path, "/%s", top->name);
    if (!is_history(self, path))
        return DONE;
    if (top->entry.is_directory)
        outcome = walk_directory(step, path, removes);
    else
        step->entry.size += top->entry.size;
    if (outcome != DONE || !removes)
        return outcome;
    return step_change(step, (struct change){ .kind = REMOVE_TREE, .path = path }, NULL);
}

/*
 * Measure the history, and perhaps remove it. The order of the names puts the manifest before the
 * versions, so an interrupted prune leaves no manifest that promises a removed version.
 */
static enum outcome
visit_history(struct journal *self, struct step *step, bool removes)
{
    const struct listing top = { .path = "/", .limit = PAGE_NAMES };
    struct names names = { .has_more = true };
    enum outcome outcome = DONE;

    step->place = encrypted_unwrap(step->place); /* the files may be plain, or have any key */
    while (outcome == DONE && names.has_more) {
        outcome = blocking_list(step->place, &top, &names, &step->report);
        for (size_t i = 0; i < names.count && outcome == DONE; i++)
            outcome = visit_top(self, step, &names.at[i], removes);
    }
    names_free(&names);
    return outcome == DONE && removes ? step_flush(self, step) : outcome;
}

static enum outcome
step_measure_history(struct journal *self, struct step *step)
{
    return visit_history(self, step, false);
}

static enum outcome
step_remove_history(struct journal *self, struct step *step)
{
    return visit_history(self, step, true);
}

static void
answer_prune(struct journal *self, struct step *step)
{
    host_post(self->host, "router",
        &(struct message){ .tag = ADMIN_RESPONSE,
            .admin_response = { .request = step->number,
                .outcome = step->outcome,
                .cause = step->report.cause,
                .reason = view_of(step->report.text),
                .count = step->entry.size } },
        NULL);
}

/* Only a worker's operator can prune there. Do not advise a prune that an alarm forbids. */
static enum outcome
refer_to_worker(struct journal *self, const struct message_prune_versions *m, struct report *report)
{
    char *path = view_dup(m->uri), time[MOMENT_BYTES];

    if (limits_check_prune(self, path, report) == DONE)
        report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "the server cannot remove the versions of '%.*s'. At the worker, run: " CMD
            "sudo knarr-worker --config /etc/knarr/%.*s.conf --versions-before %s%s%s" CMD_END
            " (or name its own file)",
            VIEW(m->backup), VIEW(m->backup), moment_print(m->before_ns, time), *path ? " " : "",
            *path ? shell_word(path).text : "");
    free(path);
    return REFUSED;
}

/* Besides the primary's, we get the prunes for a worker: with its name, and a path as `uri`. */
void
on_prune_history(void *arg, struct envelope *envelope)
{
    const struct message_prune_versions *m = &envelope_message(envelope)->prune_versions;
    struct journal *self = arg;
    struct step step = { .run = m->is_dry ? step_measure_history : step_remove_history,
        .ended = answer_prune,
        .path = PRIOR_DIRECTORY,
        .is_long = true,
        .number = m->id };

    if (m->backup.length > 0)
        step.outcome = refer_to_worker(self, m, &step.report);
    else if (!m->is_dry)
        step.outcome = limits_check_prune(self, "", &step.report);
    if (step.outcome == DONE)
        primary_start(self, step);
    else
        answer_prune(self, &step);
}

/* ---- an audit ------------------------------------------------------------------------------- */

static void
copy_path(void *path, const struct catalog_row *row)
{
    strcpy(path, row->path);
}

/*
 * Find the root key of a version. Its key depends on its account, which only the manifest knows. So
 * we try every account that still has files.
 */
static unsigned
root_of_version(struct journal *self, struct view header)
{
    char path[PATH_BYTES_MAX + 1], last[1 + NAME_BYTES_MAX + sizeof "/\xff"] = "";
    unsigned root = file_header_root(self->conf->keys, "/", header);

    while (root == KEY_UNKNOWN && catalog_rows(self->catalog, "/", last, 1, copy_path, path) > 0) {
        char *slash = strchr(path + 1, '/');

        if (slash) /* skip the other rows of the account; no name has this byte */
            *slash = '\0';
        snprintf(last, sizeof last, "%.*s%s", 1 + NAME_BYTES_MAX, path, slash ? "/\xff" : "");
        if (slash)
            root = file_header_root(self->conf->keys, last, header);
    }
    return root;
}

/* The manifest has no header. While plain files are allowed, it may have their plain hashes. */
void
history_count_key(struct journal *self, const struct message_seen *m)
{
    struct asked_scan *asked = &scanning_of(self, 0)->asked;
    const bool is_encrypted = self->conf->primary.is_encrypted;
    char kit[KIT_PATH_BYTES];

    if (view_begins(m->path, "/" KIT_PREFIX)) {
        if (!view_is(m->path, kit_path(kit, kit_key_id(self->conf))))
            asked->old_history++;
    } else if (path_overlaps(m->path, view_of(MANIFEST_DIRECTORY))) {
        if (is_encrypted && self->conf->allows_plain)
            asked->old_history++;
    } else if (m->kind != FINDING_MISSING) {
        const unsigned root = m->has_header ? root_of_version(self, m->header) : KEY_UNKNOWN;

        asked->keys[root]++;
        asked->old_history += root == KEY_NONE ? is_encrypted : root != 0;
    }
}
