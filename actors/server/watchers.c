/*
 * watchers - runs `knarr import --watch` for each folder of the configuration.
 *
 * A reload leaves the watchers of unchanged folders alone. The supervisor never waits for a watcher,
 * because a folder's disk may hang. The kernel kills a watcher that outlives the server.
 */

#include "actors/server/server.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/program.h"

#include <signal.h>
#include <stdio.h>
#include <unistd.h>
#include <utlist.h>

enum { AGAIN_MS = 5000 }; /* between two starts of a watcher */

struct watcher_child {
    struct watcher_child *next;
    char *settings; /* `text` of the folder */
    pid_t pid;      /* or 0 */
    uint64_t again_ms;
    bool is_wanted;
};

static void
start(struct watcher_child *child, const struct conf *conf, const struct conf_folder *folder)
{
    char *program = program_beside("knarr"), server[32];
    char *const first[] = { "knarr", "--config", conf->file, "import", "--watch", server,
        folder->path, folder->uri };
    char *const last[] = { folder->deletes ? "--delete" : NULL, NULL };
    struct bytes words = { NULL, 0, 0 };
    int error;

    snprintf(server, sizeof server, "--parent=%d", (int) getpid());
    bytes_add(&words, (struct view){ (const char *) first, sizeof first });
    for (char **pattern = folder->excludes; pattern && *pattern; pattern++) {
        char *const pair[] = { "--exclude", *pattern };

        bytes_add(&words, (struct view){ (const char *) pair, sizeof pair });
    }
    bytes_add(&words, (struct view){ (const char *) last, sizeof last });
    child->again_ms = clock_ms() + AGAIN_MS;
    error = program_spawn(&child->pid, program, (void *) words.at,
        (struct inheritance){ -1, -1, environ });
    if (error != 0)
        LOG(WARN, "watcher_off", "program=%s reason=%s", log_quote(program),
            log_quote(strerror(error)));
    bytes_free(&words);
    free(program);
}

/* Ends the watchers that watchers_keep() has not just marked. */
void
watchers_stop(struct server *s)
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
        *link = child->next;
        free(child->settings);
        free(child);
    }
}

int
watchers_keep(struct server *s, int wait_ms)
{
    for (size_t i = 0; i < s->conf->folder_count; i++) {
        const struct conf_folder *folder = &s->conf->folders[i];
        struct watcher_child *child = s->watchers;

        while (child && strcmp(child->settings, folder->text) != 0)
            child = child->next;
        if (!child) {
            child = memory_new(sizeof *child);
            child->settings = memory_print("%s", folder->text);
            LL_PREPEND(s->watchers, child);
        }
        child->is_wanted = true;
        if (child->pid == 0 && clock_ms() >= child->again_ms)
            start(child, s->conf, folder);
        if (child->pid == 0 && (wait_ms < 0 || wait_ms > AGAIN_MS))
            wait_ms = AGAIN_MS;
    }
    watchers_stop(s);
    return wait_ms;
}

void
watchers_reap(struct server *s, pid_t ended, int status)
{
    struct watcher_child *child;

    LL_SEARCH_SCALAR(s->watchers, child, pid, ended);
    if (!child)
        return;
    child->pid = 0;
    LOG(WARN, "watcher_ended", "folder=%s wait_status=%d", log_quote(child->settings), status);
}
