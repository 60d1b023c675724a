#include "cli/knarrd/notify/notifier.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/program.h"
#include "cli/knarrd/notify/post.h"
#include "cli/setup/ask.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>
#include <utlist.h>

enum {
    CHECKS = 4, /* in notify_after_s */
    RETRY_MAX_MS = 300000,
    HEALTHCHECKS_REPEAT_S = 300,
    REPEAT_S = 86400,
};

enum lasting_verdict { UNKNOWN, HEALTHY, UNHEALTHY };

/* The recent checks of the whole verdict, or of one problem. */
struct trend {
    unsigned good, bad;
    enum lasting_verdict verdict; /* that has lasted for notify_after_s */
};

/* A problem, from its first check until its absence has lasted. */
struct incident {
    struct incident *next;
    char *key; /* the code and the subject */
    struct trend trend;
    bool is_present; /* in the last check */
    bool is_reported;
};

struct notifier {
    const struct conf *conf;
    bool is_standby;
    struct trend trend;
    struct incident *incidents;
    enum lasting_verdict reported;
    bool owes_all_clear; /* the last message was a fault */
    char *flag_file;     /* exists while `owes_all_clear`, for the next start */
    uint64_t repeat_ms, retry_ms, backoff_ms;
    uint64_t failing_ms;   /* since when all messages have failed; or 0 */
    bool is_known_healthy; /* the server knows that no message fails */
};

/* ---- the verdict --------------------------------------------------------------------------- */

/*
 * Add a check.  Only a series of good checks cancels bad checks, so a flapping problem is reported
 * once.
 */
static void
trend_add(struct trend *self, bool is_healthy)
{
    self->good = is_healthy ? self->good + 1 : 0;
    self->bad = self->good > CHECKS ? 0 : self->bad + !is_healthy;
    if (self->good > CHECKS)
        self->verdict = HEALTHY;
    else if (self->bad > CHECKS)
        self->verdict = UNHEALTHY;
}

/* Find or add the incident of a problem. */
static struct incident *
incident_of(struct notifier *self, const struct health_item *problem)
{
    char *key = memory_print("%s %s", problem->code, problem->subject);
    struct incident *incident = self->incidents;

    while (incident && strcmp(incident->key, key) != 0)
        incident = incident->next;
    if (incident) {
        free(key);
        return incident;
    }
    incident = memory_new(sizeof *incident);
    incident->key = key;
    LL_PREPEND(self->incidents, incident);
    return incident;
}

static void
update_incidents(struct notifier *self, const struct health *health)
{
    for (struct incident *incident = self->incidents; incident; incident = incident->next)
        incident->is_present = false;
    for (size_t i = 0; i < health->count && health->items[i].is_problem; i++)
        incident_of(self, &health->items[i])->is_present = true;
    for (struct incident *incident = self->incidents, *next; incident; incident = next) {
        next = incident->next;
        trend_add(&incident->trend, !incident->is_present);
        if (incident->trend.verdict != HEALTHY)
            continue;
        LL_DELETE(self->incidents, incident);
        free(incident->key);
        free(incident);
    }
}

static bool
has_new_problem(const struct notifier *self)
{
    for (const struct incident *incident = self->incidents; incident; incident = incident->next)
        if (incident->is_present && incident->trend.verdict == UNHEALTHY && !incident->is_reported)
            return true;
    return false;
}

/* ---- messages ------------------------------------------------------------------------------ */

static uint64_t
repeat_s_of(const struct conf *conf)
{
    if (conf->settings.notify_repeat_s > 0)
        return conf->settings.notify_repeat_s;
    return post_is_for_healthchecks(conf) ? HEALTHCHECKS_REPEAT_S : REPEAT_S;
}

/* Tell the server why messages fail, unless that began a moment ago. */
static void
report_failure(struct notifier *self, const char *reason)
{
    if (self->failing_ms == 0)
        self->failing_ms = clock_ms();
    if (clock_ms() < self->failing_ms + 1000 * self->conf->settings.notify_after_s)
        return;
    send(PROGRAM_SOCKET, reason, strlen(reason), MSG_DONTWAIT);
    self->is_known_healthy = false;
}

static void
report_healthy(struct notifier *self)
{
    self->failing_ms = 0;
    if (!self->is_known_healthy)
        self->is_known_healthy = send(PROGRAM_SOCKET, "", 0, MSG_DONTWAIT) == 0;
}

static void
record_sent(struct notifier *self)
{
    report_healthy(self);
    self->owes_all_clear = self->trend.verdict == UNHEALTHY;
    if (self->owes_all_clear)
        close(open(self->flag_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    else
        unlink(self->flag_file);
    if (self->reported != self->trend.verdict)
        LOG(INFO, "notified", "verdict=%s", self->owes_all_clear ? "unhealthy" : "healthy");
    self->reported = self->trend.verdict;
    for (struct incident *incident = self->incidents; incident; incident = incident->next)
        incident->is_reported |= incident->is_present;
    self->repeat_ms = clock_ms() + 1000 * repeat_s_of(self->conf);
    self->backoff_ms = 0;
}

static void
send_verdict(struct notifier *self, const char *text)
{
    const enum notification good_kind =
        self->owes_all_clear ? NOTIFICATION_ALL_CLEAR : NOTIFICATION_PING;
    struct report report;

    if (post_notification(self->conf,
            self->trend.verdict == HEALTHY ? good_kind : NOTIFICATION_FAULT, text,
            &report) == DONE) {
        record_sent(self);
        return;
    }
    LOG(WARN, "notify_failed", "reason=%s", log_quote(report.text));
    report_failure(self, report.text);
    self->reported = UNKNOWN; /* the message may have arrived */
    self->retry_ms = clock_ms() + self->backoff_ms;
    self->backoff_ms = MIN(2 * self->backoff_ms + 1000, RETRY_MAX_MS);
}

static bool
is_message_due(const struct notifier *self, bool is_healthy)
{
    if (self->trend.verdict != (is_healthy ? HEALTHY : UNHEALTHY) || clock_ms() < self->retry_ms)
        return false;
    return self->reported != self->trend.verdict || has_new_problem(self) ||
        clock_ms() >= self->repeat_ms;
}

/*
 * Record a verdict, and send a message if due. A standby reports only the lack of a leader, and the
 * end of that lack.
 */
static void
on_verdict(struct notifier *self, const struct health *health)
{
    const bool is_healthy = health_is_ok(health);
    const bool is_own = !self->is_standby ||
        (is_healthy ? self->owes_all_clear : health_has(health, HEALTH_NO_LEADER));
    char *summary, *text;

    trend_add(&self->trend, is_healthy || !is_own);
    update_incidents(self, health);
    if (self->failing_ms == 0 || !is_own) /* a standby has no message to repeat */
        report_healthy(self);
    if (!is_own || !is_message_due(self, is_healthy))
        return;
    summary = health_summary(health);
    text = memory_print("%s: %s", health_word(health), summary);
    send_verdict(self, text);
    free(text);
    free(summary);
}

/* Ask for the verdict, without the notifier's own failure: a message that arrives disproves it. */
static struct health
ask_verdict(const struct conf *conf)
{
    struct health all = ask_health(conf);
    struct health rest = { .backups = all.backups, .pending = all.pending };

    for (size_t i = 0; i < all.count; i++)
        if (health_code_find(view_of(all.items[i].code)) != HEALTH_NOTIFY_FAILING ||
            strcmp(all.items[i].subject, NOTIFIER_SUBJECT) != 0)
            health_add(&rest, &all.items[i]);
    health_fini(&all);
    return rest;
}

enum outcome
notifier_run(const struct conf *conf, pid_t server, bool is_standby, struct report *report)
{
    struct notifier self = { .conf = conf, .is_standby = is_standby };

    if (!conf->notify_url || !program_end_with(server, SIGKILL))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "only a server with a notify_url starts this command");
    prctl(PR_SET_NAME, "knarr-notifier"); /* `pkill -HUP knarrd` means the server */
    prctl(PR_SET_DUMPABLE, 0);            /* the configuration may have keys */
    signal(SIGCHLD, SIG_IGN);             /* the checks leave no zombies */
    self.flag_file = memory_print("%s/.knarr/notified-fault", conf->workspace);
    self.owes_all_clear = access(self.flag_file, F_OK) == 0;
    for (;;) {
        struct health health = ask_verdict(conf);

        on_verdict(&self, &health);
        health_fini(&health);
        poll(NULL, 0, (int) (conf->settings.notify_after_s * 1000 / CHECKS));
    }
}

enum outcome
notifier_test(const struct conf *conf, struct report *report)
{
    if (!conf->notify_url)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "there is no notify_url; run: " CMD "knarr config set knarr.notify_url URL" CMD_END);
    if (post_notification(conf, NOTIFICATION_TEST, "This is a test message from knarr.", report) !=
        DONE)
        return REFUSED;
    puts(post_is_for_healthchecks(conf)
            ? "Sent a test message to the log of the check at Healthchecks."
            : "Sent a test message in the form for ntfy.");
    return DONE;
}
