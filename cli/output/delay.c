#include "cli/output/delay.h"

#include "base/system/program.h"
#include "cli/line/options.h"
#include "cli/output/text.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

enum { INTERVAL_S = 1, POLL_MS = 100, BACKUPS_MAX = 64 };

static pid_t child;
static bool may_have_drawn;

struct backlog {
    const char *backup;
    uint64_t files, bytes;
    bool is_filling; /* the bytes of the older files are unknown */
};

static bool
add_backlog(void *context, const struct knarr_backup_status *status)
{
    struct backlog *sum = context;

    if (sum->backup && strcmp(sum->backup, status->backup) != 0)
        return true;
    sum->files += status->pending;
    sum->bytes += status->pending_bytes;
    sum->is_filling |= strcmp(status->state, "filling") == 0 || status->older > 0;
    return true;
}

/*
 * Update the progress from the status.  New changes raise the totals, so the counts never go back.
 */
void
delay_show(struct progress *progress, struct knarr *knarr, const char *backup)
{
    struct backlog left = { .backup = backup };
    struct knarr_result result;

    if (!text_is_terminal(stderr))
        return;
    if (knarr_status(knarr, NULL, NULL, add_backlog, NULL, &left, &result) == KNARR_DONE &&
        left.files > 0) {
        if (left.is_filling)
            left.bytes = progress->total = progress->done = 0;
        if (progress->total_files < progress->files + left.files)
            progress->total_files = progress->files + left.files;
        if (progress->total < progress->done + left.bytes)
            progress->total = progress->done + left.bytes;
        progress_set(progress, progress->total_files - left.files, progress->total - left.bytes);
    }
    knarr_result_clear(&result);
}

/* Clear the progress line, which may be from the other process. */
static void
clear_line(void)
{
    if (text_is_terminal(stderr))
        fputs("\r\033[K", stderr);
}

/*
 * The last printed cause of each backup.  Reasons are not compared: a reason contains a path, and
 * the path changes.
 */
struct printed_causes {
    char causes[BACKUPS_MAX][32];
};

/* Print why a backup is late.  Most reasons already begin with the name of the backup. */
static void
print_line(const struct knarr_copy *copy)
{
    const size_t length = strlen(copy->backup);
    const bool has_name =
        strncmp(copy->reason, copy->backup, length) == 0 && copy->reason[length] == ':';

    clear_line();
    text_advice(stderr, "knarr: still waiting for %s%s%s", has_name ? "" : copy->backup,
        has_name ? "" : ": ", copy->reason);
}

static void
print_delays(struct printed_causes *printed, const struct knarr_result *result)
{
    for (size_t i = 0; i < result->copy_count && i < BACKUPS_MAX; i++) {
        const struct knarr_copy *copy = &result->copies[i];
        const bool is_excused = strcmp(copy->state, "away") == 0 && !options.acks;
        const bool is_late = strcmp(copy->state, "acked") != 0 && *copy->reason && !is_excused;
        const char *cause = !is_late ? "" : *copy->cause ? copy->cause : "none";

        if (is_late && strcmp(printed->causes[i], cause) != 0) {
            print_line(copy);
        }
        snprintf(printed->causes[i], sizeof printed->causes[i], "%s", cause);
    }
}

static void
watch(const struct delay *delay, const char *endpoint, const struct knarr_identity *identity)
{
    struct printed_causes printed = { { "" } };
    struct knarr_result result;
    struct progress progress;
    struct knarr *knarr;

    sleep(INTERVAL_S);
    knarr = knarr_open(endpoint, identity, &result);
    progress_begin(&progress, "", 0);
    progress.is_due = true;
    while (knarr) {
        knarr_sync_wait(knarr, delay->seq, delay->uri, delay->backup, POLL_MS, &result);
        print_delays(&printed, &result);
        knarr_result_clear(&result);
        if (delay->shows_progress)
            delay_show(&progress, knarr, delay->backup);
        sleep(INTERVAL_S);
    }
}

void
delay_watch(const struct delay *delay, const char *endpoint, const struct knarr_identity *identity)
{
    const pid_t parent = getpid();

    if (child > 0)
        return; /* a second connection of the command */
    may_have_drawn = delay->shows_progress;
    fflush(NULL);
    child = fork();
    if (child != 0)
        return; /* the parent; after a failed fork, no reasons are printed */
    if (program_end_with(parent, SIGKILL))
        watch(delay, endpoint, identity);
    _exit(EXIT_SUCCESS);
}

void
delay_end(void)
{
    if (child <= 0)
        return;
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    child = 0;
    if (may_have_drawn)
        clear_line();
}
