/* unlisted - searches a backup for files that no manifest lists. */
#include "actors/recovery/recovery_internal.h"

#include "actors/policy/rules.h"
#include "backends/place/aside.h"
#include "backends/place/walk.h"
#include "base/names/uri.h"

bool
source_is_foreign(const struct walk *walk)
{
    const char *second = strchr(walk->path + 1, '/');

    if (!second)
        return !walk->entry.is_directory;
    return !strchr(second + 1, '/') && !view_begins(view_of(walk->path), "/_system/") &&
        !name_shows_account(view_of(second + 1), walk->entry.is_directory);
}

/*
 * If no manifest lists the file, take it (with --unlisted) or report it. A damaged manifest may
 * list only an earlier version, so we then take listed files too. Returns true if the file is left
 * out.
 */
static bool
handle_file(struct recovery_run *self, struct recovery_source *source, const char *path)
{
    const bool takes = run_takes_unlisted(self);
    const bool is_listed = inventory_lists(self->inventory, path);

    if (takes && (!is_listed || source->has_gap))
        source_add_row(self, source,
            (struct message_item){ .path = view_of(path),
                .size = SIZE_UNKNOWN,
                .attributes = rules_unknown_metadata(self->conf, path),
                .excluded = true },
            ROLE_UNLISTED, COPY_POSSIBLE, path);
    if (takes || is_listed || path_is_in_snapshot(view_of(path)) ||
        strstr(strrchr(path, '/'), ASIDE_INFIX))
        return false;
    if (!run_is_in_place(self) || source != self->named) /* else it is set aside */
        summary_note(self, NOTE_UNLISTED, path, source->name);
    return true;
}

/* No manifest describes a primary, so all of its entries count, also empty directories. */
static void
handle_primary_entry(struct recovery_run *self, struct recovery_source *source,
    const struct walk *walk, enum walk_step step)
{
    if (step == WALK_DENIED)
        summary_note(self, NOTE_MISSING, walk->path, walk->report.text);
    else if (walk->entry.is_placeholder)
        summary_note(self, NOTE_UNFILLED, walk->path, NULL);
    else if (walk->entry.is_directory)
        source_add_row(self, source,
            (struct message_item){ .path = view_of(walk->path),
                .kind = MKDIR,
                .mode = walk->entry.mode,
                .mtime_ns = walk->entry.mtime_ns,
                .attributes = rules_unknown_metadata(self->conf, walk->path) },
            ROLE_UNLISTED, COPY_ABSENT, NULL);
    else
        handle_file(self, source, walk->path);
}

void
unlisted_note_partial(struct recovery_run *self, const struct walk *walk)
{
    const bool has_backups = !self->adopts && !run_reads_primary(self);

    if (has_backups &&
        (!self->destination || self->destination->is_described || run_is_in_place(self)))
        return;
    for (size_t at = 0; at < walk->partial.length; at += strlen(walk->partial.at + at) + 1)
        if (view_begins(view_of(walk->partial.at + at), run_scope(self))) /* not its parents */
            summary_note(self, has_backups ? NOTE_HIDDEN : NOTE_PARTIAL, walk->partial.at + at,
                NULL);
}

/*
 * A recovery searches every backup. A drill without a server does so only if the manifest seems to
 * lack the last changes, and the same goes for the backup that a promotion turns into the primary.
 */
static bool
needs_search(const struct recovery_run *self, const struct recovery_source *source)
{
    if (source_has_forked(source) || source->is_rewound)
        return false;
    if (run_is_in_place(self) && source == self->named)
        return source_has_short_manifest(source);
    if (!self->destination)
        return !self->is_beside_server && source_has_short_manifest(source);
    return true;
}

/*
 * Open a primary ourselves, because a backup actor does not say that a bucket's listing is partial,
 * and sees no placeholders on a disk.
 */
static enum outcome
open_primary(const struct recovery_run *self, const struct conf_backend *primary,
    struct blocking *place, struct report *report)
{
    const struct backend_args args = { .name = primary->name,
        .place = primary->place,
        .bucket = primary->bucket,
        .pool = host_pool(self->host),
        .is_primary = !primary->bucket,
        .is_reader = true };

    place->kind = place_kind(primary->kind);
    return place->kind->open(&place->backend, &args, report);
}

enum outcome
source_find_unlisted(struct fiber *fiber, void *run, void *arg, struct report *report)
{
    struct recovery_source *source = arg;
    const struct recovery_run *self = run;
    const bool is_direct = run_reads_primary(self);
    struct blocking place = source->place;
    bool has_left_out = false;
    struct walk walk;

    if (!needs_search(self, source))
        return DONE;
    if (is_direct && open_primary(self, source->backup, &place, report) != DONE)
        return RETRY;
    walk_init(&walk, place.kind, place.backend, "/");
    walk.fiber = fiber;
    walk.reports_denied = walk.reads_ahead = true;
    for (enum walk_step step = walk_next(&walk); step < WALK_OVER; step = walk_next(&walk)) {
        if (is_direct && run_covers(self, walk.path))
            handle_primary_entry(run, source, &walk, step);
        else if (step == WALK_DENIED || source_is_foreign(&walk) || !run_covers(self, walk.path))
            walk_prune(&walk);
        else if (!walk.entry.is_directory)
            has_left_out |= handle_file(run, source, walk.path);
    }
    if (walk.outcome != DONE)
        summary_warn(run, "'%s' was not searched for unlisted files: %s", source->name,
            walk.report.text);
    else if (has_left_out && source_has_short_manifest(source) && !run_is_consistent(run))
        summary_warn(run, "the manifest of '%s' lacks the last changes", source->name);
    unlisted_note_partial(run, &walk);
    walk_fini(&walk);
    if (is_direct)
        place.kind->close(&place.backend);
    return DONE;
}
