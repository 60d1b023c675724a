#include "cli/commands/key/encrypt.h"

#include "base/clock.h"
#include "base/health/health.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/commands/verify.h"
#include "cli/output/progress.h"
#include "cli/setup/retention.h"
#include "conf/changes.h"
#include "transport/message.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

enum { POLL_MS = 100 };
enum { QUIET_MS = 2000 }; /* without progress, before the command stops waiting for a backup */

/* ---- the conversion -------------------------------------------------------------------------- */

struct backups {
    bool has_paused, has_failing, has_busy;
};

static bool
note_backup(void *context, const struct knarr_backup_status *status)
{
    struct backups *backups = context;
    const struct view state = view_of(status->state);

    if (view_is(state, "paused"))
        backups->has_paused = true;
    else if (view_is(state, "down") || view_is(state, "away") || view_is(state, "stalled"))
        backups->has_failing = true;
    else
        backups->has_busy |= status->pending > 0;
    return true;
}

/*
 * Return true if only paused and failing backups have work. A failing backup first gets another try.
 * `quiet_ms` is the time of the last progress.
 */
static bool
is_blocked(const struct conversion *self, uint64_t *quiet_ms)
{
    struct backups backups = { false, false, false };
    struct knarr_result result;

    knarr_status(self->call->knarr, NULL, NULL, note_backup, NULL, &backups, &result);
    knarr_result_clear(&result);
    if (!backups.has_paused && !backups.has_failing)
        *quiet_ms = clock_ms();
    return !backups.has_busy &&
        clock_ms() >
        *quiet_ms + QUIET_MS + (backups.has_failing ? self->conf->settings.breaker_max_ms : 0);
}

/* The progress shows the primary's files while their number grows, and then the backups' files. */
enum convert_result
conversion_convert(struct conversion *self)
{
    struct knarr *knarr = self->call->knarr;
    struct progress primary, backups;
    struct knarr_result result;
    uint64_t quiet_ms = clock_ms(), counted_ms = 0;
    bool waits = false;

    progress_begin_files(&primary, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    progress_begin(&backups, "", 0);
    knarr_config_apply(knarr, true, &result);
    while (result.outcome == KNARR_DONE && result.is_busy && !waits) {
        if (result.count > primary.files) {
            progress_set(&primary, result.count, 0);
            quiet_ms = counted_ms = clock_ms();
        } else if (clock_ms() > counted_ms + QUIET_MS) {
            delay_show(&backups, knarr, NULL);
        }
        waits = is_blocked(self, &quiet_ms);
        knarr_result_clear(&result);
        usleep(POLL_MS * 1000);
        knarr_config_apply(knarr, false, &result);
    }
    progress_end(&primary);
    progress_end(&backups);
    waits = result.is_busy;
    return call_end(&result) != EXIT_DONE ? CONVERT_FAILED : waits ? CONVERT_WAITS : CONVERT_DONE;
}

/* ---- the audit ------------------------------------------------------------------------------- */

/* Return the reason why an encrypted place may still have plain files, on the heap; or NULL. */
static char *
find_obstacle(const struct conversion *self, const struct conf_backend *backup,
    const struct message_verified *m)
{
    if (m->unseen.length > 0)
        return memory_print("not finished: %.*s", VIEW(m->unseen));
    if (m->findings.length > 0 && (self->conf->allows_plain || m->plain > 0))
        return memory_print("not finished: %.*s", VIEW(m->findings));
    if (m->plain > 0)
        return memory_print("%" PRIu64 " file%s still plain", m->plain,
            m->plain == 1 ? " is" : "s are");
    if (m->old_history > 0)
        return memory_print(OLD_HISTORY_ADVICE, m->old_history, m->old_history == 1 ? "" : "s");
    if (backup && !backup->receives && self->conf->allows_plain)
        return memory_print("receives no writes, and so stays plain. To keep it so: " CMD
                            "knarr config set backup.%s.encryption.enabled false" CMD_END,
            backup->name);
    return NULL;
}

static void
audit_encrypted(const struct conversion *self, const char *name, const struct message_verified *m,
    struct audit *audit, struct bytes *text)
{
    const struct conf_backend *backup = conf_find_backup(self->conf, name);
    const struct conf_backend *place = backup ? backup : &self->conf->primary;
    char *unseen = view_dup(m->unseen), *obstacle = find_obstacle(self, backup, m);

    audit->has_plain |= m->plain > 0 || strstr(remedy_plain(unseen), "run " PLAIN_FILES_COMMAND);
    audit->has_open_plain |= backup && backup->receives && !*unseen && m->plain > 0;
    audit->may_have_plain_rows |= backup && backup->receives && !*unseen &&
        (self->conf->has_excludes || self->conf->has_redirects);
    audit->has_old_history |= m->old_history > 0;
    audit->is_complete &= !obstacle;
    audit_add_line(text, name, "%s", obstacle ? obstacle : "all files are encrypted");
    if (strstr(unseen, "is paused") && !self->is_rotation)
        audit_add_line(text, name,
            "its files may be plain. To encrypt them: " CMD "knarr backup resume %s" CMD_END
            " && " CMD "knarr key encrypt" CMD_END,
            name);
    else if (*unseen && !self->is_rotation)
        audit_add_line(text, name,
            "its files may be plain. When it is back, run: " CMD "knarr key encrypt" CMD_END);
    if (m->advice.length > 0)
        audit_add_line(text, backup ? name : "elsewhere", "%.*s", VIEW(m->advice));
    if (m->skipped.length > 0 && (self->is_rotation || !place->bucket))
        audit_add_line(text, name, "not scanned: %.*s", VIEW(m->skipped));
    if (!self->is_rotation)
        leftovers_of_place(self->conf, place, m, text);
    free(obstacle);
    free(unseen);
}

static void
audit_place(const struct conversion *self, const char *name, const struct message_verified *m,
    struct audit *audit, struct bytes *text)
{
    const struct conf_backend *backup = conf_find_backup(self->conf, name);

    if (backup && backup->is_volatile)
        audit_add_line(text, name, "is in memory, and stores no file");
    else if (backup && !backup->is_encrypted && !backup->receives)
        audit_add_line(text, name, "stays plain, as ov.conf says, and receives no writes");
    else if (backup && !backup->is_encrypted)
        audit_add_line(text, name,
            "stays plain, as ov.conf says. To encrypt it, too: " CMD
            "knarr config set backup.%s.encryption.enabled true" CMD_END " && " CMD
            "knarr key encrypt" CMD_END,
            name);
    else
        audit_encrypted(self, name, m, audit, text);
}

/* Say how long the backup will keep its versions, which are plain or need a retired key. */
static void
tell_retention(const struct conf *conf, const char *name, struct bytes *text)
{
    const struct conf_backend *backup = conf_find_backup(conf, name);
    struct keep_settings found[BACKUPS_MAX];

    if (!backup)
        return;
    const ptrdiff_t b = backup - conf->backups;

    if ((retention_find(conf, found) >> b & 1 || !backup_has_worker(backup)) && found[b].days > 0)
        audit_add_line(text, name, "such versions stay for %s%s", retention_describe(found[b]).text,
            backup->bucket ? ". With versioning, the bucket's lifecycle rule decides" : "");
}

bool
conversion_audit(struct conversion *self, struct audit *audit)
{
    struct bytes answer = { NULL, 0, 0 }, text = { NULL, 0, 0 };
    const bool is_done = verify_keys(self->call, &answer);
    char *place = NULL;
    bool has_old_versions = false; /* at `place` */
    struct message m;

    *audit = (struct audit){ .is_complete = is_done };
    for (struct view rest = bytes_view(&answer); message_next(&rest, &m);)
        if (m.tag == VERIFIED) {
            if (has_old_versions)
                tell_retention(self->conf, place, &text);
            has_old_versions = m.verified.advice.length > 0;
            free(place);
            place = view_dup(m.verified.place);
            audit_place(self, place, &m.verified, audit, &text);
        } else if (view_is(m.counter.name, "retired")) {
            audit->has_retired = has_old_versions = true;
            audit_add_line(&text, place,
                "files or kept versions with the retired key %.*s: %" PRIu64,
                VIEW(m.counter.subject), m.counter.value);
        }
    if (has_old_versions)
        tell_retention(self->conf, place, &text);
    if (!self->is_rotation)
        leftovers_elsewhere(self->conf, &text);
    free(place);
    audit->text = view_dup(bytes_view(&text));
    bytes_free(&text);
    bytes_free(&answer);
    return is_done;
}
