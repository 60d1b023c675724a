/*
 * watchers - runs `knarr folder watch` for each folder that is not external, and the notifier
 * (`knarrd --notify-for PID`), which watches the verdict.
 *
 * A reload or a restart leaves the watchers of unchanged folders alone. A folder's disk may hang, so the
 * supervisor waits for no watcher, except for a moment at a stop. The kernel kills a watcher that outlives
 * the server.
 *
 * A folder's watcher reports to the journal as a client. The notifier has no connection of its own,
 * so it sends the supervisor a datagram with the reason of its failure, or an empty one.
 */

#include "actors/server/server.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/program.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>
#include <utlist.h>
#include <xxhash.h>

enum { RETRY_MS = 5000 };      /* between two starts of a watcher */
enum { LAST_REPORT_MS = 500 }; /* for all watchers, at a stop */
enum { DIGEST_BYTES = 17 };

struct watcher_child {
    struct watcher_child *next;
    char *settings; /* `text` of the folder; or the settings of the notifier, with a secret */
    pid_t pid;      /* or 0 */
    uint64_t restart_ms;
    bool is_wanted;

    bool is_notifier;
    int reports; /* the notifier's socket, while it has a pid */
    struct report failure;
};

static void
spawn(struct watcher_child *child, char *const words[], int socket)
{
    char *program = program_beside(words[0]);
    const int error = program_spawn(&child->pid, program, words,
        (struct inheritance){ -1, socket, -1, environ, -1 });

    child->restart_ms = clock_ms() + RETRY_MS;
    if (error != 0) {
        report_errno(&child->failure, error, "cannot start %.300s", program);
        LOG(WARN, "watcher_off", "reason=%s", log_quote(child->failure.text));
    }
    free(program);
}

static void
start(struct watcher_child *child, const struct conf *conf, const struct conf_folder *folder)
{
    char server[32];

    snprintf(server, sizeof server, "--parent=%d", (int) getpid());
    spawn(child,
        (char *[]){ "knarr", "--config", conf->file, "folder", "watch", server, folder->uri, NULL },
        -1);
}

/* End the watchers that watchers_supervise() has not just marked. */
static void
stop_unwanted(struct server *s)
{
    for (struct watcher_child **link = &s->watchers; *link;) {
        struct watcher_child *child = *link;

        if (child->is_wanted) {
            child->is_wanted = false;
            link = &child->next;
            continue;
        }
        if (child->pid > 0)
            kill(child->pid, SIGTERM);
        if (child->pid > 0 && child->is_notifier)
            close(child->reports);
        *link = child->next;
        free(child->settings);
        free(child);
    }
}

/*
 * A watcher's last report may have a checkpoint, without which a locked home is a problem at the next boot.
 * Test: a_change_through_another_hard_link_is_a_problem_in_a_locked_home[nothing].
 */
void
watchers_stop(struct server *s)
{
    const uint64_t until_ms = clock_ms() + LAST_REPORT_MS;
    [[gnu::cleanup(bytes_free)]] struct bytes ends = {};

    for (const struct watcher_child *child = s->watchers; child; child = child->next) {
        const bool is_ending = child->pid > 0 && !child->is_wanted && !child->is_notifier;
        const struct pollfd end = { .fd = is_ending ? (int) syscall(SYS_pidfd_open, child->pid, 0)
                                                    : -1,
            .events = POLLIN };

        if (end.fd >= 0)
            bytes_add(&ends, (struct view){ (const char *) &end, sizeof end });
    }
    stop_unwanted(s);
    for (size_t i = 0; i < ends.length / sizeof(struct pollfd); i++) {
        struct pollfd *end = (struct pollfd *) (void *) ends.at + i;
        const uint64_t now_ms = clock_ms();

        poll(end, 1, now_ms < until_ms ? (int) (until_ms - now_ms) : 0);
        close(end->fd);
    }
}

static struct watcher_child *
find_or_add(struct server *s, const char *settings)
{
    struct watcher_child *child = s->watchers;

    while (child && strcmp(child->settings, settings) != 0)
        child = child->next;
    if (!child) {
        child = memory_new(sizeof *child);
        child->settings = memory_print("%s", settings);
        LL_PREPEND(s->watchers, child);
    }
    return child;
}

static struct watcher_child *
mark_wanted(struct server *s, const char *settings)
{
    struct watcher_child *child = find_or_add(s, settings);

    child->is_wanted = true;
    return child;
}

/* Name a watcher by its settings, which may be too long for the environment. */
static const char *
digest_of(const char *settings, char digest[DIGEST_BYTES])
{
    snprintf(digest, DIGEST_BYTES, "%" PRIx64, (uint64_t) XXH3_64bits(settings, strlen(settings)));
    return digest;
}

json_t *
watchers_hand_over(struct server *s)
{
    json_t *pids = json_object();
    char digest[DIGEST_BYTES];

    for (struct watcher_child *child = s->watchers; child; child = child->next)
        if (child->pid > 0 && !child->is_notifier) {
            json_object_set_new(pids, digest_of(child->settings, digest), json_integer(child->pid));
            child->pid = 0;
        }
    return pids;
}

void
watchers_take_over(struct server *s, json_t *pids)
{
    char digest[DIGEST_BYTES];
    const char *name;
    json_t *pid;

    for (size_t i = 0; i < s->conf->folder_count; i++) {
        const char *settings = s->conf->folders[i].text;

        pid = json_object_get(pids, digest_of(settings, digest));
        if (pid)
            find_or_add(s, settings)->pid = (pid_t) json_integer_value(pid);
        json_object_del(pids, digest);
    }
    json_object_foreach(pids, name, pid)
    {
        kill((pid_t) json_integer_value(pid), SIGTERM);
    }
}

static bool
is_due(const struct watcher_child *child)
{
    return child->pid == 0 && clock_ms() >= child->restart_ms;
}

static void
start_notifier(struct watcher_child *child, const struct conf *conf)
{
    char server[32];
    int ends[2];

    child->is_notifier = true;
    if (socketpair(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0, ends) != 0) {
        report_errno(&child->failure, errno, "cannot create a socket");
        return;
    }
    child->reports = ends[0];
    fcntl(child->reports, F_SETOWN, getpid());
    fcntl(child->reports, F_SETFL, O_NONBLOCK | O_ASYNC);
    snprintf(server, sizeof server, "%d", (int) getpid());
    spawn(child,
        (char *[]){ "knarrd", "--notify-for", server, "--config", conf->file,
            conf->cluster.role == AS_STANDBY ? "--standby" : NULL, NULL },
        ends[1]);
    close(ends[1]);
    if (child->pid == 0)
        close(child->reports);
}

static void
receive_reports(struct watcher_child *child)
{
    char *text = child->failure.text;
    ssize_t length;

    while ((length = recv(child->reports, text, REPORT_TEXT_BYTES - 1, 0)) >= 0)
        text[length] = '\0';
}

static void
supervise_notifier(struct server *s)
{
    const struct conf *conf = s->conf;
    char *settings = memory_print("%s %d %" PRIu64 " %" PRIu64, conf->notify_url,
        (int) conf->notify_service, conf->settings.notify_after_s, conf->settings.notify_repeat_s);
    struct watcher_child *child = mark_wanted(s, settings);

    free(settings);
    if (is_due(child))
        start_notifier(child, conf);
    if (child->pid > 0)
        receive_reports(child);
}

int
watchers_supervise(struct server *s, int wait_ms)
{
    struct watcher_child *child;

    for (size_t i = 0; i < s->conf->folder_count; i++) {
        child = s->conf->folders[i].is_external ? NULL : mark_wanted(s, s->conf->folders[i].text);
        if (child && is_due(child))
            start(child, s->conf, &s->conf->folders[i]);
    }
    if (s->conf->notify_url)
        supervise_notifier(s);
    stop_unwanted(s);
    LL_SEARCH_SCALAR(s->watchers, child, pid, 0);
    return child && (wait_ms < 0 || wait_ms > RETRY_MS) ? RETRY_MS : wait_ms;
}

void
watchers_reap(struct server *s, pid_t ended, int status)
{
    struct watcher_child *child;

    LL_SEARCH_SCALAR(s->watchers, child, pid, ended);
    if (!child)
        return;
    child->pid = 0;
    if (!child->is_notifier) {
        LOG(WARN, "watcher_ended", "folder=%s wait_status=%d", log_quote(child->settings), status);
        return;
    }
    LOG(WARN, "notifier_ended", "wait_status=%d", status);
    close(child->reports);
    if (clock_ms() < child->restart_ms)
        report_set(&child->failure, RETRY, CAUSE_IO,
            "its process stopped right after it started; " ADVICE
            "see the server's log" HOW_TO_SEE_LOG);
}

const char *
watchers_notifier_failure(const struct server *s)
{
    struct watcher_child *child;

    LL_SEARCH_SCALAR(s->watchers, child, is_notifier, true);
    return child ? child->failure.text : "";
}
