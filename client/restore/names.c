/*
 * names - makes sure, before a restore into a watched folder writes anything, that the stored numbers of
 * users and groups mean the same people on this machine. After a fire, 1001 may be Carol instead of Bob.
 *
 *     the stored user or group                 gets
 *     --------------------------------------   -------------------------------------------------
 *     is the usual one, from 1000 on           the number of its name. If that name is missing,
 *                                              the caller stands in, unless she is root
 *     has its name under another number here   that one with `by_name`, and the stored one with
 *                                              `ignores_doubts`
 *     has a number with another name here      that number, but only with `ignores_doubts`
 *     otherwise                                the stored number
 */
#include "client/restore/step.h"

#include "base/names/path.h"

#include <inttypes.h>
#include <unistd.h>

struct renumbered {
    enum principal_kind kind;
    struct principal here; /* under the stored name; its number is UINT32_MAX if there is none */
};

/* Return true only at the first call for this user or group. */
static bool
is_first(struct restore *self, const char *purpose, enum principal_kind kind,
    const struct principal *stored)
{
    AUTO_FREE char *key =
        memory_print("%s %d %" PRIu32 " %s", purpose, kind, stored->id, stored->name);

    return text_set_add(&self->folder.owners.checked, key);
}

static void
report(struct restore *self, enum restore_event_kind event, enum principal_kind kind,
    const struct principal *stored, struct principal here)
{
    restore_emit(self,
        (struct restore_event){ event, .principal_kind = kind, .stored = stored, .here = &here });
}

/* Return the principal with the stored name on this machine; or else the stored one. */
static struct principal
find_by_name(struct restore *self, enum principal_kind kind, const struct principal *stored)
{
    struct bytes *all = &self->folder.owners.renumbered;
    const struct renumbered *known = (const void *) all->at;
    struct renumbered found = { kind, *stored };
    size_t i = 0;

    while (i < all->length / sizeof *known &&
        (known[i].kind != kind || strcmp(known[i].here.name, stored->name) != 0))
        i++;
    if (i < all->length / sizeof *known) {
        found = known[i];
    } else {
        found.here.id = UINT32_MAX;
        if (*stored->name)
            principal_find(kind, stored->name, &found.here.id);
        bytes_add(all, (struct view){ (const char *) &found, sizeof found });
    }
    return found.here.id == UINT32_MAX ? *stored : found.here;
}

static void
map_name(void *restore, enum principal_kind kind, struct principal *stored)
{
    const struct principal here = find_by_name(restore, kind, stored);

    if (here.id != stored->id && is_first(restore, "mapped", kind, stored))
        report(restore, RESTORE_RENUMBERED, kind, stored, here);
    *stored = here;
}

void
restore_map_names(struct restore *self, struct metadata *metadata)
{
    metadata_visit_principals(metadata, map_name, self);
}

/* ---- the check ------------------------------------------------------------------------------- */

static void
settle_usual(struct restore *self, struct usual_owners *usual, enum principal_kind kind)
{
    const struct principal stored = usual->stored[kind];
    const bool stands_in = usual->is_missing_here[kind] && geteuid() != 0;

    if (stands_in) {
        usual->here[kind] = kind == PRINCIPAL_USER ? geteuid() : getegid();
        if (usual->here[kind] == stored.id)
            usual->stored[kind] = principal_of(kind, stored.id);
    }
    if ((stands_in || usual->here[kind] != stored.id) && is_first(self, "usual", kind, &stored))
        report(self, stands_in ? RESTORE_STANDS_IN : RESTORE_RENUMBERED, kind, &stored,
            principal_of(kind, usual->here[kind]));
}

static void
check_principal(void *restore, enum principal_kind kind, struct principal *stored)
{
    struct principal by_number, by_name;

    if (!is_first(restore, "checked", kind, stored))
        return;
    by_number = principal_of(kind, stored->id);
    by_name = find_by_name(restore, kind, stored);
    if (by_name.id != stored->id)
        report(restore, RESTORE_NAME_MOVED, kind, stored, by_name);
    /* Two names may share a number, and then the stored one is as good as the other. */
    if (*by_number.name && strcmp(by_number.name, stored->name) != 0 &&
        !(*stored->name && principal_find(kind, stored->name, &by_name.id) &&
            by_name.id == stored->id))
        report(restore, RESTORE_NUMBER_IS_TAKEN, kind, stored, by_number);
}

static void
check_entry(struct restore *self, const struct knarr_entry *entry, bool is_from_primary)
{
    struct metadata metadata = restore_parse_metadata(self, entry, is_from_primary);

    metadata_visit_principals(&metadata, check_principal, self);
    metadata_fini(&metadata);
}

static bool
may_be_written(struct restore *self, const char *path)
{
    return self->options->overwrites || !self->target->has(self, path);
}

void
restore_check_names(struct restore *self, const char *path, const struct knarr_entry *entry,
    bool is_from_primary)
{
    if (may_be_written(self, path))
        check_entry(self, entry, is_from_primary);
}

/* The top may exist and still get its owner. */
void
restore_begin_names(struct restore *self)
{
    const char *copy = self->options->copy;
    AUTO_FREE char *path = view_dup(view_of(self->options->path));

    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++) {
        settle_usual(self, &self->folder.owners.now, kind);
        settle_usual(self, &self->folder.owners.then, kind);
    }
    for (; restore_is_within(path, copy); path[path_parent(view_of(path)).length] = '\0') {
        [[gnu::cleanup(step_free)]] struct step *step = nullptr;

        if (!may_be_written(self, path) &&
            !(strcmp(path, copy) == 0 && restore_folder_is_empty(self)))
            continue;
        step = step_find(self, &self->rollback, path);
        if (step->wanted)
            check_entry(self, step->wanted, !step->earlier);
    }
}

struct primary_check {
    struct restore *restore;
    struct bytes directories; /* still to list; each URI has a NUL */
};

static bool
check_present(void *check, const struct knarr_entry *entry)
{
    struct primary_check *self = check;
    const struct restore_options *options = self->restore->options;
    char path[PATH_BYTES_MAX + 1];
    struct report ignored;

    if (options->find_path(entry->uri, path, &ignored) != DONE ||
        !restore_is_within(path, options->path))
        return true;
    if (entry->is_directory)
        bytes_add(&self->directories, (struct view){ entry->uri, strlen(entry->uri) + 1 });
    else
        restore_note_log(self->restore, path);
    restore_check_names(self->restore, path, entry, true);
    return true;
}

/* The named path may be a file or gone, and the watcher may be removing directories right now. */
void
restore_survey_primary(struct restore *restore)
{
    const char *top = restore->options->uri;
    struct primary_check self = { .restore = restore };
    struct knarr_result result = { .outcome = KNARR_DONE };

    bytes_add(&self.directories, (struct view){ top, strlen(top) + 1 });
    for (size_t at = 0; at < self.directories.length && result.outcome != KNARR_RETRY;) {
        AUTO_FREE char *uri = view_dup(view_of(self.directories.at + at)); /* the list may move */

        at += strlen(uri) + 1;
        knarr_result_clear(&result);
        knarr_list_names(restore->rollback.reader, uri, "", 0, check_present, &self, &result);
    }
    bytes_free(&self.directories);
    if (result.outcome == KNARR_REFUSED)
        result.outcome = KNARR_DONE;
    restore_check(restore, &result);
}

bool
restore_are_names_settled(const struct restore *self)
{
    const uint64_t *counts = self->result->counts;

    return counts[RESTORE_NAME_MOVED] + counts[RESTORE_NUMBER_IS_TAKEN] == 0 ||
        self->options->ignores_doubts || self->options->is_dry;
}
