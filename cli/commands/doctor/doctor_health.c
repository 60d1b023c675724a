/*
 * doctor_health - prints the verdict: the running server's verdict, or the verdict about a start.
 *
 * A problem is a FAIL, and a note is a WARN. The exception is `no_backup`: the guide runs doctor
 * before a backup is configured.
 */

#include "cli/commands/doctor/doctor_checks.h"

#include "actors/server/places/child.h"
#include "actors/server/preflight.h"
#include "base/health/remedy.h"
#include "cli/setup/ask.h"

#include <stdio.h>

enum { START_MS = 10000 };

static const char *
label_item(const struct health_item *item, char label[CHECK_LABEL_BYTES])
{
    const enum health_code code = health_code_find(view_of(item->code));

    switch (code < HEALTH_CODES ? health_kinds[code].scope : SCOPE_SERVER) {
    case SCOPE_SERVER: return "Server";
    case SCOPE_BACKUPS: return "Backups";
    case SCOPE_CLUSTER: return "Cluster";
    case SCOPE_FOLDER: return "Folders";
    default: break;
    }
    if (strcmp(item->subject, "primary") == 0)
        return "Primary files";
    snprintf(label, CHECK_LABEL_BYTES, "Backup %s%s", item->subject,
        code == HEALTH_SAME_DISK || code == HEALTH_CLOUD_MOUNT ? " disk" : "");
    return label;
}

static void
report_items(struct checks *checks, const struct health *health)
{
    for (size_t i = 0; i < health->count; i++) {
        const struct health_item *item = &health->items[i];
        const bool is_tolerated = health_code_find(view_of(item->code)) == HEALTH_NO_BACKUP;
        char label[CHECK_LABEL_BYTES], *sentence = health_sentence(item);

        if (item->is_problem && !is_tolerated)
            checks_fail(checks, label_item(item, label), item->remedy, "%s", sentence);
        else
            checks_warn(checks, label_item(item, label), item->remedy, "%s", sentence);
        free(sentence);
    }
}

/* ---- a running server ---------------------------------------------------------------------- */

/* Print the state of each configured backup that has no problem. */
static void
report_backups(const struct conf *conf, struct checks *checks, const struct health *health)
{
    json_t *status = ask_status(conf);

    for (size_t b = 0; status && b < conf->backup_count; b++) {
        const char *name = conf->backups[b].name, *state;
        char label[CHECK_LABEL_BYTES];
        json_int_t pending;

        label_place(conf, 1 + b, label);
        if (json_unpack(ask_backup(status, name), "{s:s, s:I}", "state", &state, "pending",
                &pending) != 0)
            checks_warn(checks, label, CMD "knarr config reload" CMD_END,
                "the running server does not have this backup");
        else if (health_is_ok_for(health, name))
            checks_pass(checks, label, "the server says: %s, pending: %" JSON_INTEGER_FORMAT, state,
                pending);
    }
    json_decref(status);
}

void
doctor_check_health(const struct conf *conf, struct checks *checks)
{
    struct health health = ask_health(conf);

    if (!health_has(&health, HEALTH_NO_ANSWER) && !health_has(&health, HEALTH_NO_LEADER) &&
        !health_has(&health, HEALTH_OTHER_VERSION))
        report_backups(conf, checks, &health);
    report_items(checks, &health);
    health_fini(&health);
}

/* ---- a start ------------------------------------------------------------------------------- */

/*
 * Report the verdict about a start. Runs in a child process, because the primary may hang. Its own
 * check then fails.
 */
static bool
assess_start(void *context)
{
    const struct doctor *doctor = context;
    struct report refusal;
    const bool is_refused = preflight_check(doctor->conf, &refusal) == REFUSED;
    struct health health = preflight_assess(doctor->conf, is_refused ? refusal.text : NULL);

    doctor->checks->is_child = true;
    report_items(doctor->checks, &health);
    health_fini(&health);
    return true;
}

void
doctor_check_start(struct doctor *self)
{
    struct child child = { .timeout_ms = START_MS };

    child_start(&child, assess_start, self);
    children_receive(&child, 1, checks_on_line, self->checks);
    if (child.end == CHILD_TIMED_OUT)
        checks_warn(self->checks, "Server",
            "start the server" HOW_TO_START ". The first start reads all existing files",
            "the startup checks have not finished after %d s", START_MS / 1000);
    else if (child.end == CHILD_CRASHED)
        checks_fail(self->checks, "Server", "please report this", "the check crashed");
}
