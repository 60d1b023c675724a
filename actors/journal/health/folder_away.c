/*
 * folder_away - a laptop that sleeps, or a folder's disk that is unplugged, is no fault for
 * `away_days`.
 *
 * The days count from the last report in which the watcher had sent everything. Any other report
 * ends the excuse, unless it only says that the disk is gone. So does a recovery, or a setting that
 * gives the watcher more to send. The catalog keeps the time, because the server may restart while
 * the folder is away. Tests: folder_away_story.py.
 */

#include "actors/journal/health/health_internal.h"

#include "actors/journal/core/numbers.h"
#include "actors/journal/feed/feed.h"
#include "base/clock.h"
#include "base/names/patterns.h"

/* Each prefix is followed by the path of the folder's copy. */
#define SENT "folder:sent:"
#define SENT_SETTINGS "folder:sent-settings:"

enum { SAVE_S = 3600 };

static uint64_t
digest_settings(struct journal *self, const struct conf_folder *conf)
{
    return patterns_digest((char *[]){ conf->path, NULL }) ^ patterns_digest(conf->excludes) >> 1 ^
        patterns_digest(conf->includes) >> 2 ^ journal_count_recoveries(self->catalog);
}

static void
load_unless_reported(struct journal *self, const struct conf_folder *conf, struct folder_away *away)
{
    if (away->has_reported)
        return;
    away->sent_s = journal_folder_number(self, SENT, conf->target);
    away->settings = journal_folder_number(self, SENT_SETTINGS, conf->target);
}

/* A folder without away_days stores nothing, so that its changes cost no extra commits. */
void
folder_away_save(struct journal *self, const struct conf_folder *conf, struct folder_away *away,
    bool is_exact)
{
    const uint64_t sent_s = conf->away_days > 0 ? away->sent_s : 0;
    const uint64_t saved_s = journal_folder_number(self, SENT, conf->target);
    const bool is_close = !is_exact && sent_s > saved_s && sent_s < saved_s + SAVE_S;

    if (!away->has_reported || (sent_s == 0 && saved_s == 0))
        return;
    if ((sent_s == saved_s || is_close) &&
        journal_folder_number(self, SENT_SETTINGS, conf->target) == away->settings)
        return;
    journal_note_folder_number(self, SENT, conf->target, sent_s);
    journal_note_folder_number(self, SENT_SETTINGS, conf->target, sent_s > 0 ? away->settings : 0);
    journal_commit_soon(self);
}

void
folder_away_note(struct journal *self, const struct conf_folder *conf, struct folder_away *away,
    const struct message_folder_report *m)
{
    load_unless_reported(self, conf, away);
    away->has_reported = true;
    if (!m->is_unplugged) {
        away->sent_s = m->has_sent_all ? clock_wall_ns() / 1000000000 : 0;
        away->settings = digest_settings(self, conf);
    }
    folder_away_save(self, conf, away, m->is_unplugged || m->ends);
}

void
folder_away_forget(struct journal *self, const char *path)
{
    journal_note_folder_number(self, SENT, path, 0);
    journal_note_folder_number(self, SENT_SETTINGS, path, 0);
}

bool
folder_away_judge(struct journal *self, const struct conf_folder *conf, struct folder_away *away)
{
    load_unless_reported(self, conf, away);
    if (away->sent_s == 0 || away->settings != digest_settings(self, conf)) {
        report_set(&away->text, RETRY, CAUSE_NONE,
            "away_days does not apply, because the folder may have unsent changes");
        return false;
    }
    return away_describe_trip(away->sent_s, conf->away_days, &away->text);
}
