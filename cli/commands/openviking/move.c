#include "cli/commands/openviking/move.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/names/shell.h"
#include "base/system/mount.h"
#include "cli/commands/openviking/state.h"
#include "cli/output/text.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

enum { WAIT_MS = 5000, STALLS_MAX = 6 };

const char *
move_text(struct move *self, const char *format, ...)
{
    va_list values;
    json_t *stored;
    char *text;

    va_start(values, format);
    if (vasprintf(&text, format, values) < 0)
        memory_exhausted();
    va_end(values);
    stored = json_string_nocheck(text);
    json_array_append_new(self->texts, stored);
    free(text);
    return json_string_value(stored);
}

bool
move_errno(struct move *self, const char *verb, const char *path)
{
    report_errno(&self->report, errno, "cannot %s %s", verb, path);
    return false;
}

bool
move_read(const char *file, struct bytes *into)
{
    FILE *stream = fopen(file, "re");
    bool is_read;

    while (stream && !feof(stream) && !ferror(stream))
        into->length += fread(bytes_more(into, BUFSIZ), 1, BUFSIZ, stream);
    is_read = stream && !ferror(stream);
    if (stream)
        fclose(stream);
    bytes_text(into);
    return is_read;
}

static bool
is_movable(struct move *self)
{
    const struct conf *conf = self->openviking;
    struct stat about;

    if (strcmp(conf->primary.kind, "local") != 0)
        return MOVE_FAIL(self, "only an installation with the backend 'local' can move");
    if (stat(conf->primary.place, &about) != 0)
        return MOVE_FAIL(self,
            "%s is missing. Run the command in the directory in which OpenViking starts",
            conf->primary.place);
    if (access(move_text(self, "%s/.knarr/catalog.db", conf->workspace), F_OK) == 0)
        return MOVE_FAIL(self,
            "knarr has served %s instead of OpenViking. Run `" CMD "knarr openviking export" CMD_END
            "`, and then rename the directory .knarr",
            conf->workspace);
    if (conf->encrypts && !conf->keys)
        return MOVE_FAIL(self, "the root key is missing; see `encryption` in %s", self->file);
    if (conf->encrypts &&
        json_is_true(json_object_get(json_object_get(self->json, "gateway"), "enabled")))
        return MOVE_FAIL(self, "knarr cannot take over the encryption of OpenViking's `gateway`");
    return true;
}

static bool
is_owner(struct move *self)
{
    const char *workspace = self->openviking->workspace;
    struct stat about;

    if (stat(workspace, &about) != 0 || about.st_uid == geteuid())
        return true;
    if (about.st_uid == 0 && access(workspace, W_OK) == 0)
        return true;
    return MOVE_FAIL(self,
        "%s belongs to user %u. Run the command with sudo, or as OpenViking's user", workspace,
        (unsigned) about.st_uid);
}

/* A move in either direction ends by replacing OpenViking's ov.conf. */
static bool
can_switch(struct move *self)
{
    const char *obstacle = mount_obstacle(self->file);

    return !obstacle || MOVE_FAIL(self, CONF_IS_MOUNTED, self->file, obstacle);
}

static bool
count_failing(void *count, const struct knarr_backup_status *status)
{
    *(unsigned *) count +=
        status->pending > 0 && (*status->reason || strcmp(status->state, "paused") == 0);
    return true;
}

/*
 * Wait until the backups have all files. A slow backup may take any time. A failing backup must not
 * keep OpenViking stopped.
 */
static bool
wait_for_backups(struct move *self)
{
    struct knarr_result result;
    struct report ignored;

    puts("Waiting for the backups.");
    for (unsigned stalls = 0; stalls < STALLS_MAX;) {
        unsigned failing = 0;

        knarr_sync_wait(self->knarr, 0, NULL, NULL, WAIT_MS, &result);
        if (result_is_done(&result, &self->report))
            return true;
        failing += result.outcome == KNARR_REFUSED;
        knarr_status(self->knarr, NULL, NULL, count_failing, NULL, &failing, &result);
        stalls = result_is_done(&result, &ignored) && failing == 0 ? 0 : stalls + 1;
    }
    return MOVE_FAIL(self,
        "a backup does not accept the files; see " CMD "knarr status --config %s" CMD_END,
        shell_word(self->knarr_file).text);
}

/* Remove or set aside the bucket of an earlier move. */
static bool
clear_bucket(struct move *self)
{
    const char *aside =
        move_text(self, "s3://" MOVE_BUCKET "-%llu", (unsigned long long) clock_wall_ns());
    struct knarr_result result;

    if (safeguard_old_bucket(state_presence(self->knarr)) == OLD_BUCKET_REMOVE)
        knarr_remove(self->knarr, "s3://" MOVE_BUCKET, true, &without_acks, &result);
    else if (knarr_move(self->knarr, "s3://" MOVE_BUCKET, aside, &without_acks, &result) ==
        KNARR_DONE)
        printf("The files of an earlier move are now in %s.\n", aside);
    return result_is_done(&result, &self->report) || self->report.cause == CAUSE_NOT_FOUND;
}

static bool
has_other_disk(const struct conf *conf)
{
    struct stat own, other;

    for (size_t b = 0; b < conf->backup_count; b++)
        if (conf->backups[b].bucket ||
            (stat(conf->primary.place, &own) == 0 && stat(conf->backups[b].place, &other) == 0 &&
                own.st_dev != other.st_dev))
            return true;
    return false;
}

/* Copy the files and the state to a new bucket, and wait until the backups have both. */
static bool
fill_bucket(struct move *self)
{
    return clear_bucket(self) && files_to_knarr(self) &&
        state_save(self->knarr, self->own, &self->report) && wait_for_backups(self);
}

/* Send the new ov.conf to the backups at once. After a failure, the next write does that. */
static void
renew_kits(struct move *self)
{
    struct knarr_result ignored;

    knarr_reload(self->knarr, NULL, NULL, &ignored);
}

static bool
go_forward(struct move *self)
{
    const char *workspace = self->openviking->workspace;

    if (!servers_stop_openviking(self) || !state_mark(workspace, false, &self->report))
        return false;
    if (!fill_bucket(self) || !state_mark(workspace, true, &self->report) || !settings_switch(self))
        return false;
    renew_kits(self);
    printf("OpenViking now stores its files in knarr. The old files stay in %s.\n",
        self->openviking->primary.place);
    if (self->own->key_provider == KEY_LOCAL)
        printf("Keep a copy of the root key on another machine:\n    %s\n"
               "With that key, a new machine gets all settings back from a backup.\n",
            self->own->key_file);
    if (!has_other_disk(self->own))
        printf("warning: no backup is on another disk. Add a backup in %s.\n", self->knarr_file);
    return true;
}

static bool
recover(struct move *self, bool allows_new_index)
{
    const char *workspace = self->openviking->workspace, *reason;

    if (state_is_marked(workspace))
        return true;
    puts("Bringing back OpenViking's search index, tags, queue and snapshots.");
    if (!servers_stop_openviking(self))
        return false;
    if (state_restore(self->knarr, self->own, &self->report))
        return true;
    reason = move_text(self, "%.300s", self->report.text);
    if (!allows_new_index)
        return MOVE_FAIL(self,
            "%s. Stop knarr, connect all backups, and run `" CMD
            "knarr recover --consistent" CMD_END
            "`. If no backup has a recovery point, add --new-index to this command",
            reason);
    text_advice(stdout, "warning: %s. The tags are lost, and search needs `ov reindex`.", reason);
    return state_give_up(self->knarr, workspace, &self->report);
}

static bool
sync_workspace(const char *workspace)
{
    const int fd = open(workspace, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const bool is_synced = fd >= 0 && disk_sync_file_system(fd);

    if (fd >= 0)
        close(fd);
    return is_synced;
}

static bool
go_back(struct move *self)
{
    const char *workspace = self->openviking->workspace;
    const char *place = move_text(self, "%s/viking", workspace);
    const char *stage = move_text(self, "%s.from-knarr", place);
    const char *aside = move_text(self, "%s.old-%llu", place, (unsigned long long) clock_wall_ns());

    if (!servers_stop_openviking(self) || !files_from_knarr(self, stage))
        return false;
    if (rename(place, aside) == 0)
        printf("The files from before the move are now in %s.\n", aside);
    if (rename(stage, place) != 0 || !sync_workspace(workspace))
        return move_errno(self, "replace", place);
    if (!settings_switch_back(self))
        return false;
    printf(
        "OpenViking stores its files in %s again%s.\n"
        "OpenViking's own backups lack the changes since the move: see docs/users/openviking.md.\n",
        place, self->service.unit ? "" : ", and you can stop knarr");
    return state_mark(workspace, false, &self->report) &&
        (!self->service.unit || service_remove(self));
}

static bool
run(struct move *self, const struct move_options *options)
{
    if (!service_become_user(self) || !settings_read(self) || !is_owner(self))
        return false;
    if (options->goes_back == settings_are_moved(self) && !can_switch(self))
        return false;
    servers_find_units(self);
    if (!options->goes_back && !service_has_free_port(self))
        return false;
    if (settings_are_moved(self))
        return settings_for_knarr(self, options->directory) && servers_start_knarr(self) &&
            recover(self, options->allows_new_index) && (!options->goes_back || go_back(self));
    if (options->goes_back && self->service.unit) /* a failed command has left the unit */
        return service_remove(self);
    if (options->goes_back)
        return MOVE_FAIL(self, "%s does not use knarr, so there is nothing to undo", self->file);
    return is_movable(self) && settings_for_knarr(self, options->directory) &&
        servers_start_knarr(self) && go_forward(self);
}

static void
explain_boot(const struct move *self)
{
    if (self->service.unit)
        printf("After a boot, %s starts before OpenViking.\n", self->service.unit);
    else
        printf("After each boot, start knarr before OpenViking:\n    knarrd --config %s\n"
               "If OpenViking is a service of systemd, start that service and repeat this command "
               "instead.\n",
            self->knarr_file);
}

static bool
print_if_failed(const struct move *self, bool is_done)
{
    if (!is_done)
        text_advice(stderr, "knarr: %s", self->report.text);
    return is_done;
}

bool
move_openviking(const struct move_options *options)
{
    struct move self = { .file = options->file, .lock = -1, .texts = json_array() };
    bool is_done;

    setvbuf(stdout, NULL, _IOLBF, 0);
    log_setup(LEVEL_ERROR, false);
    is_done = print_if_failed(&self, run(&self, options));
    if (is_done && !options->goes_back)
        explain_boot(&self);
    if (self.lock >= 0)
        close(self.lock);
    if (is_done || self.launch.is_stopped)
        is_done = print_if_failed(&self, servers_resume_openviking(&self)) && is_done;
    knarr_close(&self.knarr);
    conf_free(&self.openviking);
    conf_free(&self.own);
    bytes_free(&self.launch.arguments);
    bytes_free(&self.launch.environment);
    json_decref(self.json);
    json_decref(self.texts);
    return is_done;
}
