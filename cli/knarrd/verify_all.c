/*
 * Compares one backup after the other, each in a child process.
 */

#include "cli/knarrd/verify.h"

#include "actors/worker/remote.h"
#include "cli/knarrd/ask.h"
#include "cli/knarrd/places/child.h"
#include "cli/knarrd/places/identity.h"
#include "cli/knarrd/places/workers.h"
#include "cli/knarrd/verify_progress.h"

#include <stdio.h>

/* Longer than the retries of any store. */
enum { SILENCE_MS = 30000 };

struct all {
    const struct conf *conf;
    const struct verify_options *options;
    json_t *told; /* or NULL */
    unsigned backup;
    const char *trouble; /* why the backup is not compared; or NULL */
};

static bool
visit_one(void *context)
{
    const struct all *all = context;
    const bool is_remote = place_kind(all->conf->backups[all->backup].kind) == &remote_kind;
    struct report report;
    struct visit visit;
    bool is_same;

    if (!is_remote || all->trouble)
        return verify_one(all->conf, all->options, all->backup, all->trouble);
    is_same = verify_one(all->conf, all->options, all->backup,
        visit_open(&visit, all->conf, &report) == DONE ? NULL : report.text);
    visit_close(&visit);
    return is_same;
}

static void
hear(void *context, const char *line)
{
    struct all *all = context;

    verify_progress_clear();
    if (all->told)
        json_array_append_new(all->told, json_loads(line, 0, NULL));
    else
        puts(line);
}

/* True: there is no difference. */
static bool
hear_one(struct all *all, const char *trouble)
{
    struct child child = { .patience_ms = SILENCE_MS, .is_long = true };

    all->trouble = trouble;
    child.on_beat = verify_progress_draw;
    verify_progress_begin();
    child_start(&child, visit_one, all);
    children_hear(&child, 1, hear, all);
    verify_progress_clear();
    if (child.end == CHILD_LEFT)
        return hear_one(all, "it does not answer");
    if (child.end == CHILD_CRASHED)
        return hear_one(all, "the comparison crashed; please report this");
    return child.end == CHILD_SAID_YES;
}

/* Backups that are down for the server are not opened. */
static bool
verify_all(struct all *all)
{
    const struct conf *conf = all->conf;
    json_t *status = ask_is_used(conf) ? ask_status(conf) : NULL;
    bool is_same = true;

    for (all->backup = 0; all->backup < conf->backup_count; all->backup++)
        is_same = hear_one(all, ask_trouble(ask_backup(status, conf->backups[all->backup].name))) &&
            is_same;
    json_decref(status);
    return is_same;
}

enum outcome
verify(const struct conf *conf, const struct verify_options *options, struct report *report)
{
    struct all all = { .conf = conf, .options = options };
    bool is_same;

    if (!place_is_kept(&conf->primary))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "only its server knows what a primary in memory has");
    all.told = options->wants_json ? json_array() : NULL;
    is_same = verify_all(&all);
    if (all.told) {
        json_dumpf(all.told, stdout, JSON_COMPACT);
        putchar('\n');
    }
    json_decref(all.told);
    return is_same ? DONE : report_set(report, REFUSED, CAUSE_NONE, "%s", "");
}
