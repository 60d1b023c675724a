#include "cli/knarrd/notify/notifier.h"

#include "actors/server/places/child.h"
#include "base/bytes.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/program.h"
#include "cli/knarrd/notify/post.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <unistd.h>

enum {
    LOOKS = 4, /* in notify_after_s */
    CHECK_MS = 15000,
    RETRY_MAX_MS = 300000,
    HEALTHCHECKS_REPEAT_S = 300,
    REPEAT_S = 86400,
};

enum verdict { UNKNOWN, WELL, NOT_WELL };

struct notifier {
    const struct conf *conf;
    unsigned good, bad; /* looks; see weigh() */
    enum verdict verdict, told;
    bool owes_recovery; /* the last message was a fault */
    char *flag_file;    /* exists while `owes_recovery`, for the next start */
    uint64_t repeat_ms, retry_ms, backoff_ms;
};

/* ---- the verdict --------------------------------------------------------------------------- */

static bool
become_check(void *context)
{
    const struct conf *conf = context;
    const uint64_t lag_s = conf->settings.notify_max_lag_s;

    execl(program_beside("knarr"), "knarr", "--config", conf->file, "sync", "status", "--check",
        lag_s > 0 ? memory_print("--max-lag=%" PRIu64, lag_s) : NULL, NULL);
    return false;
}

static void
keep_line(void *text, const char *line)
{
    bytes_add_text(text, line);
}

/* The line of --check, on the heap. */
static char *
look(const struct conf *conf)
{
    struct child child = { .patience_ms = CHECK_MS };
    struct bytes text = { NULL, 0, 0 };

    child_start(&child, become_check, (void *) (uintptr_t) conf);
    children_receive(&child, 1, keep_line, &text);
    if (text.length == 0)
        bytes_add_text(&text, "NO ANSWER: knarr sync status --check gave no result");
    return bytes_text(&text);
}

/* Only an unbroken row of good looks cancels bad looks. So a fault that flickers is told, once. */
static void
weigh(struct notifier *self, bool is_well)
{
    self->good = is_well ? self->good + 1 : 0;
    self->bad = self->good > LOOKS ? 0 : self->bad + !is_well;
    if (self->good > LOOKS)
        self->verdict = WELL;
    else if (self->bad > LOOKS)
        self->verdict = NOT_WELL;
}

/* ---- messages ------------------------------------------------------------------------------ */

static uint64_t
repeat_s_of(const struct conf *conf)
{
    if (conf->settings.notify_repeat_s > 0)
        return conf->settings.notify_repeat_s;
    return post_is_for_healthchecks(conf) ? HEALTHCHECKS_REPEAT_S : REPEAT_S;
}

static void
note_told(struct notifier *self)
{
    self->owes_recovery = self->verdict == NOT_WELL;
    if (self->owes_recovery)
        close(open(self->flag_file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
    else
        unlink(self->flag_file);
    if (self->told != self->verdict)
        LOG(INFO, "notified", "verdict=%s", self->owes_recovery ? "not_well" : "well");
    self->told = self->verdict;
    self->repeat_ms = clock_ms() + 1000 * repeat_s_of(self->conf);
    self->backoff_ms = 0;
}

static void
tell(struct notifier *self, const char *text)
{
    const enum news good_news = self->owes_recovery ? NEWS_RECOVERY : NEWS_PING;
    struct report report;

    if (clock_ms() < self->retry_ms ||
        (self->told == self->verdict && clock_ms() < self->repeat_ms))
        return;
    if (post_news(self->conf, self->verdict == WELL ? good_news : NEWS_FAULT, text, &report) ==
        DONE) {
        note_told(self);
        return;
    }
    LOG(WARN, "notify_failed", "reason=%s", log_quote(report.text));
    self->told = UNKNOWN; /* the message may have arrived */
    self->retry_ms = clock_ms() + self->backoff_ms;
    self->backoff_ms = MIN(2 * self->backoff_ms + 1000, RETRY_MAX_MS);
}

enum outcome
notifier_run(const struct conf *conf, pid_t server, struct report *report)
{
    struct notifier self = { .conf = conf };

    if (!conf->notify_url || prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != server)
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "only a server with a notify_url starts this command");
    prctl(PR_SET_NAME, "knarr-notifier"); /* `pkill -HUP knarrd` means the server */
    prctl(PR_SET_DUMPABLE, 0);            /* the configuration may have keys */
    signal(SIGCHLD, SIG_IGN);             /* the checks leave no zombies */
    self.flag_file = memory_print("%s/.knarr/notified-fault", conf->workspace);
    self.owes_recovery = access(self.flag_file, F_OK) == 0;
    for (;;) {
        char *text = look(conf);
        const bool is_well = view_begins(view_of(text), "OK:");

        weigh(&self, is_well);
        if (self.verdict == (is_well ? WELL : NOT_WELL))
            tell(&self, text);
        free(text);
        poll(NULL, 0, (int) (conf->settings.notify_after_s * 1000 / LOOKS));
    }
}

enum outcome
notifier_test(const struct conf *conf, struct report *report)
{
    if (!conf->notify_url)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "there is no notify_url; run: knarr config set knarr.notify_url URL");
    if (post_news(conf, NEWS_TEST, "This is a test message from knarr.", report) != DONE)
        return REFUSED;
    puts(post_is_for_healthchecks(conf)
            ? "Sent a test message to the log of the check at Healthchecks."
            : "Sent a test message in the form for ntfy.");
    return DONE;
}
