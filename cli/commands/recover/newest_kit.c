/*
 * newest_kit - asks the other backups for newer settings (actors/recovery/kit_search.h).
 *
 * We ask the disks and buckets before the machine changes, so that a preview shows the right
 * settings. A worker, or a bucket with a ca_file, can only answer once the kit's files are in place.
 * For these we search a second time, and the newer settings then replace those of the first kit.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/recovery/kit_search.h"
#include "actors/server/places/workspace.h"
#include "actors/server/serve.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/names/utf8.h"
#include "cli/setup/admin.h"
#include "cli/setup/owner.h"
#include "conf/changes.h"

#include <sys/mman.h>

static bool
needs_files(const struct conf_backend *backup)
{
    return backup_has_worker(backup) || (backup->bucket && backup->bucket->ca_file);
}

/* A backup that a surviving primary has got since the loss knows only its minimal settings. */
static bool
is_from_before_loss(const struct recovery *self, const struct conf_backend *backup)
{
    return !self->extended || !conf_find_backup(self->extended, backup->name);
}

/* Return the other backups that may have newer settings, and for which `counts` is true. */
static uint64_t
find_others(const struct recovery *self,
    bool (*counts)(const struct recovery *, const struct conf_backend *))
{
    uint64_t found = 0;

    if (!self->kit.settings || self->at || (self->keeps_file && !self->attempt.record))
        return 0;
    for (size_t b = 0; b < self->conf->backup_count; b++) {
        const struct conf_backend *backup = &self->conf->backups[b];

        if (strcmp(backup->name, self->draft.name) != 0 &&
            !recovery_leaves_out(self, backup->name) && is_from_before_loss(self, backup) &&
            counts(self, backup))
            found |= UINT64_C(1) << b;
    }
    return found & conf_durable_receivers(self->conf);
}

static bool
can_ask_now(const struct recovery *self, const struct conf_backend *backup)
{
    return !json_object_get(self->newest.answers, backup->name) &&
        (self->is_set_up || !needs_files(backup));
}

static bool
is_unseen(const struct recovery *self, const struct conf_backend *backup)
{
    return !json_is_true(json_object_get(self->newest.answers, backup->name));
}

static bool
has_not_answered(const struct recovery *self, const struct conf_backend *backup)
{
    return json_is_false(json_object_get(self->newest.answers, backup->name));
}

/* ---- the search ---------------------------------------------------------------------------- */

/* Return memory that a child process can fill in. */
static struct kit_search *
map_search(void)
{
    struct kit_search *search =
        mmap(NULL, sizeof *search, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);

    if (search == MAP_FAILED)
        memory_exhausted();
    return search;
}

static bool
show_nothing(void *context, const char *json)
{
    (void) context, (void) json;
    return true;
}

struct search_job {
    struct recovery *recovery;
    uint64_t asked;
    struct kit_search *search; /* in memory that the child shares */
};

/* Compare our kit with those of the `asked` backups. This spoils the settings, and gives up root. */
static enum exit_code
search_in_child(void *context)
{
    const struct search_job *job = context;
    struct recovery *self = job->recovery;
    struct conf *conf = self->conf;
    struct recovery_options options = { .is_drill = true,
        .backup = self->newest.backup ? self->newest.backup : self->draft.name,
        .kit_search = job->search,
        .show = show_nothing };
    struct workspace workspace = { .lock = -1, .primary = -1 };

    conf->keys = conf->encrypts || conf->allows_plain ? self->keys : NULL;
    conf->unused_keys = self->keys;
    conf->allows_plain |= self->is_unverified;
    if (!self->is_set_up)
        conf->worker_endpoint = NULL;
    for (size_t b = 0; b < conf->backup_count; b++) {
        conf->backups[b].is_read_only = true;
        conf->backups[b].receives = job->asked >> b & 1;
    }
    if (!self->is_set_up ||
        (owner_become(conf, false, &self->report) == DONE &&
            workspace_open(&workspace, conf, &self->report) == DONE))
        serve_recovery(conf, &options, &self->report);
    workspace_close(&workspace);
    return EXIT_DONE;
}

/* If the search fails, it has seen no backup. The recovery itself will then name the cause. */
static void
run_search(struct recovery *self, uint64_t asked, struct kit_search *search)
{
    admin_in_child(search_in_child, &(struct search_job){ self, asked, search });
    if (!self->newest.answers)
        self->newest.answers = json_object();
    for (size_t b = 0; b < self->conf->backup_count; b++)
        if (asked >> b & 1)
            json_object_set_new(self->newest.answers, self->conf->backups[b].name,
                search->seen == 0 ? json_null() : json_boolean(search->seen >> b & 1));
}

/* ---- the result ---------------------------------------------------------------------------- */

/* A backup can offer any kit that it ever had, so it must not turn the verification of rows off. */
static enum outcome
open_found(struct recovery *self, const struct kit_search *search, struct kit *kit,
    struct report *why)
{
    *why = search->failure;
    if (why->text[0] ||
        kit_open_with_keys(kit, (struct view){ search->sealed, search->sealed_bytes }, self->keys,
            why) != DONE)
        return REFUSED;
    if (!self->is_unverified && (kit->allows_plain || (self->kit.encrypts && !kit->encrypts)))
        return report_set(why, REFUSED, CAUSE_CONFIG, "they allow unencrypted files");
    return DONE;
}

static void
note_failure(struct recovery *self, const struct conf_backend *backup, const char *why)
{
    report_set(&self->newest.failure, REFUSED, CAUSE_CONFIG,
        "the backup '%s' may have newer settings, which were not taken: %.120s. To take them, "
        "repeat the command%s with --location %s and your newest key",
        backup->name, why, backup_has_worker(backup) ? " on its worker's machine" : "",
        backup_has_worker(backup) ? "DIRECTORY" : shell_word(backup->place).text);
    utf8_make_printable(self->newest.failure.text);
}

static bool
take_found(struct recovery *self, const struct kit_search *search)
{
    const struct conf_backend *backup = &self->conf->backups[search->backup];
    struct kit kit = { .settings = NULL };
    struct report why;
    const bool is_open = open_found(self, search, &kit, &why) == DONE;

    if (!is_open)
        note_failure(self, backup, remedy_plain(why.text));
    else if (!self->attempt.conf && self->keeps_file && kit.read_ns != attempt_kit_ns(self) &&
        strcmp(kit.settings, self->kit.settings) != 0)
        recovery_say(self,
            "warning: the backup '%s' has newer settings, but you have edited %s, so it stays. To "
            "take them, move that file away, and repeat the command with that backup.",
            backup->name, self->file);
    if (!is_open || (self->keeps_file && !self->attempt.conf)) {
        kit_fini(&kit);
        return false;
    }
    kit_fini(&self->kit);
    self->kit = kit;
    free(self->newest.backup);
    self->newest.backup = memory_print("%s", backup->name);
    return true;
}

bool
newest_kit_take(struct recovery *self)
{
    const uint64_t asked = find_others(self, can_ask_now);
    struct kit_search *search;
    bool is_taken;

    if (asked == 0)
        return false;
    search = map_search();
    run_search(self, asked, search);
    is_taken = search->has_newer && search->backup < self->conf->backup_count &&
        search->sealed_bytes <= sizeof search->sealed && take_found(self, search);
    munmap(search, sizeof *search);
    return is_taken;
}

uint64_t
newest_kit_unanswered(const struct recovery *self)
{
    return find_others(self, has_not_answered);
}

bool
newest_kit_confirm(struct recovery *self, bool has_read_all)
{
    const uint64_t late = has_read_all ? find_others(self, is_unseen) : 0;

    if (late != 0 && !self->newest.failure.text[0])
        note_failure(self, &self->conf->backups[__builtin_ctzll(late)], "it answered too late");
    if (self->newest.failure.text[0])
        recovery_say(self, "warning: %s.", self->newest.failure.text);
    return !self->newest.failure.text[0];
}

/* ---- --to ---------------------------------------------------------------------------------- */

/* Search with the old settings, but read our backup where it is now. */
static void
search_as_old_server(struct recovery *self, struct conf *old, struct conf_backend *own,
    struct kit_search *search)
{
    const struct conf_backend former = *own;
    struct conf *const present = self->conf;
    uint64_t asked = self->newest.uncompared;

    for (size_t b = 0; b < old->backup_count; b++)
        if (backup_has_worker(&old->backups[b]))
            asked &= ~(UINT64_C(1) << b);
    if (asked == 0)
        return;
    *own = present->backups[0];
    self->conf = old;
    run_search(self, asked, search);
    self->conf = present;
    *own = former;
}

void
newest_kit_compare(struct recovery *self, const char *path, const char *redone_directory)
{
    struct conf *old = settings_of_old_server(self);
    const struct conf_backend *own = old ? settings_find_backup(self, old) : NULL;
    struct kit_search *search = map_search();

    search->path = path;
    search->redone_directory = redone_directory;
    self->newest.uncompared = old ? conf_durable_receivers(old) : 0;
    if (own) {
        self->newest.uncompared &= ~(UINT64_C(1) << (own - old->backups));
        search_as_old_server(self, old, &old->backups[own - old->backups], search);
    }
    self->newest.uncompared &= ~search->compared;
    self->newest.ahead = search->ahead;
    munmap(search, sizeof *search);
    conf_free(&old);
}
