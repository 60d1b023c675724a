#include "cli/knarr/watch/watcher.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/system/nofollow.h"
#include "base/system/thread.h"
#include "cli/knarr/commands/folder.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/text.h"
#include "client/folder.h"
#include "transport/folder.h"

#include <errno.h>
#include <linux/magic.h>
#include <mntent.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

enum {
    DEBOUNCE_MS = 50,      /* after an event, so that the steps of one save arrive together */
    COMPARE_MS = 86400000, /* for changes without events, such as writes through mmap() */
    POLL_COMPARE_MS = 60000,
    RECONNECT_MS = 500,
    STOP_S = 3,
};

static volatile sig_atomic_t is_stopping;

/* ---- the top --------------------------------------------------------------------------------- */

/* Count the mounts above and below the top. */
static void
count_mounts(struct watcher *self)
{
    self->mounts = 0;
    rewind(self->mount_table);
    for (const struct mntent *mount = getmntent(self->mount_table); mount;
         mount = getmntent(self->mount_table))
        self->mounts += watch_is_within(mount->mnt_dir, self->top) ||
            watch_is_within(self->top, mount->mnt_dir);
    if (self->mounts > self->most_mounts)
        self->most_mounts = self->mounts;
}

static uint64_t
identity_of(const struct watcher *self)
{
    struct stat found;

    return fstat(self->plan.top_fd, &found) == 0
        ? (found.st_ino * 1000003 + found.st_dev) * 1009 + self->mounts
        : 0;
}

/*
 * Open the top, and begin again if the top is another directory now, or has other mounts. False: no
 * usable top.
 */
static bool
follow_top(struct watcher *self)
{
    struct copy_plan *plan = &self->plan;
    int error;

    plan->top_fd = nofollow_open_top(self->named);
    error = plan->top_fd < 0 ? errno : 0;
    if (poll(&(struct pollfd){ fileno(self->mount_table), POLLPRI, 0 }, 1, 0) > 0)
        count_mounts(self);
    if (self->identity != 0 && self->identity == identity_of(self))
        return true;
    work_close(self);
    events_close(self);
    self->identity = self->compare_ms = 0;
    self->is_comparing = self->has_compared = false;
    errno = error;
    if (error == ELOOP) {
        plan->code = call_failed("%s leads through a symbolic link of another user (remove the "
                                 "link, or name the real directory)",
            self->named);
    } else if (!error && realpath(self->named, self->top)) {
        count_mounts(self);
        copy_plan_tops(plan);
        folder_send(plan, &watch_write_options);
    } else {
        copy_report_errno(plan, self->named, "read");
    }
    self->unusable = self->error;
    if (plan->code != EXIT_DONE)
        return false;
    self->unusable.text[0] = '\0';
    self->identity = identity_of(self);
    if (!plan->hashes.path)
        hash_cache_init(&plan->hashes, self->top);
    return true;
}

/* Return true on a network file system, where the writes of other machines cause no events. */
static bool
is_on_network(const char *path)
{
    struct statfs system;
    const uint32_t type = statfs(path, &system) == 0 ? (uint32_t) system.f_type : 0;

    return type == NFS_SUPER_MAGIC || type == CIFS_SUPER_MAGIC || type == SMB2_SUPER_MAGIC;
}

static bool
has_background_work(const struct watcher *self)
{
    for (const struct lane *lane = self->lanes; lane < self->lanes + LANES; lane++)
        if (lane->path && lane->priority == BACKGROUND)
            return true;
    return self->paths[BACKGROUND] || self->listings[BACKGROUND] || self->large[BACKGROUND];
}

static void
schedule_comparison(struct watcher *self)
{
    const uint64_t now_ms = clock_ms();

    if (self->is_comparing && !has_background_work(self)) {
        hash_cache_save(&self->plan.hashes);
        bytes_free(&self->plan.hashes.earlier);
        hash_cache_merge(&self->plan.hashes);
        self->is_comparing = false;
        self->has_compared = true;
        self->report_ms = 0;
    }
    if (self->is_comparing)
        return;
    if ((self->lacks_watches || self->has_dropped) && self->compare_ms > now_ms + POLL_COMPARE_MS)
        self->compare_ms = now_ms + POLL_COMPARE_MS;
    if (now_ms < self->compare_ms)
        return;
    self->has_compared &= self->compare_ms > 0 && !self->lacks_watches && !self->has_dropped;
    self->compare_ms = now_ms + (is_on_network(self->top) ? POLL_COMPARE_MS : COMPARE_MS);
    self->is_comparing = true;
    self->has_dropped = false;
    hash_cache_merge(&self->plan.hashes);
    events_open(self);
    job_add(&self->listings[BACKGROUND], "");
}

/* ---- reports --------------------------------------------------------------------------------- */

static const struct folder_trouble no_trouble;

static bool
send_report(struct knarr *knarr, const char *uri, enum folder_action action,
    struct folder_trouble trouble, struct message_known_folder *known)
{
    struct knarr_result result;

    folder_send_report(knarr, uri, action, trouble, known, &result);
    return call_end(&result) == EXIT_DONE;
}

/* Describe the unconfirmed loss; or return NULL. */
static const char *
describe_loss(const struct watcher *self)
{
    if (self->mounts < self->most_mounts)
        return "has lost a mounted disk";
    if (self->is_emptied)
        return "is empty";
    if (self->is_held && self->is_first)
        return "lacks files that the server has";
    return self->is_held ? "has lost many files, or all files of a directory" : NULL;
}

/* Return the worst problem of the folder. */
static struct folder_trouble
describe(const struct watcher *self)
{
    const char *loss = describe_loss(self);
    const struct watch_job *first = NULL;
    size_t failed = 0;

    for (const struct watch_job *job = self->later; job; job = job->hh.next)
        if (job->failures > (job->gets_silent_retry ? 1 : 0) && failed++ == 0)
            first = job;
    if (*self->unusable.text)
        return folder_trouble_of(HEALTH_FOLDER_UNREADABLE, "%s", self->unusable.text);
    if (loss)
        return folder_trouble_of(HEALTH_FOLDER_LOST_FILES, "%s %s%s%.100s; nothing is removed",
            self->named, loss, self->lost ? ", such as " : "", self->lost ? self->lost->path : "");
    if (first)
        return folder_trouble_of(HEALTH_FOLDER_FAILING, "%zu %s not sent: %s", failed,
            failed == 1 ? "path is" : "paths are", first->reason);
    if (self->lacks_watches)
        return folder_trouble_of(HEALTH_FOLDER_POLLED, "%s is compared only once a minute",
            self->named);
    if (!self->has_compared)
        return folder_trouble_of(HEALTH_FOLDER_COMPARING, "the comparison is under way");
    return no_trouble;
}

/* Print the state of the watcher, if the state has changed. */
static void
log_state(struct watcher *self, const struct folder_trouble *trouble)
{
    const bool is_well = !self->plan.is_aborted && !*trouble->text;
    char *remedy = health_remedy(trouble->code, self->plan.uri), *state;

    if (self->plan.is_aborted)
        state = memory_print("%s", self->error.text);
    else
        state = is_well ? memory_print("watching") : memory_print("%s (%s)", trouble->text, remedy);
    if (!self->last_logged || strcmp(state, self->last_logged) != 0)
        text_line(stderr, "%sknarr: %s: %s", log_priority(is_well ? LEVEL_INFO : LEVEL_WARN),
            self->plan.uri, state);
    free(self->last_logged);
    self->last_logged = state;
    free(remedy);
}

static void
report(struct watcher *self)
{
    const struct folder_trouble trouble = describe(self);
    struct message_known_folder known;

    self->plan.is_aborted = !send_report(self->plan.knarr, self->plan.uri,
        self->is_held ? FOLDER_HOLDS : FOLDER_RUNS, trouble, &known);
    self->report_ms = clock_ms() + (self->plan.is_aborted ? RECONNECT_MS : FOLDER_REPORT_MS);
    log_state(self, &trouble);
    if (known.is_new) { /* the server may come from a restore */
        self->compare_ms = 0;
        self->is_first |= known.is_first && !options.no_delete;
    }
    if (known.is_confirmed && self->identity != 0) {
        if (self->is_held)
            guard_release(self);
        self->is_emptied = false;
        self->most_mounts = self->mounts;
        self->report_ms = 0;
    }
}

enum exit_code
watch_confirm(struct call *call)
{
    struct message_known_folder known;

    if (!call_connect(call))
        return call->status;
    if (!send_report(call->knarr, call->arguments[0], FOLDER_CONFIRM, no_trouble, &known))
        return EXIT_FAILED;
    puts(!known.is_alive    ? "No watcher runs. The folder is forgotten, unless ov.conf names the "
                              "folder. The files stay."
            : known.is_held ? "Confirmed. The watcher now removes the lost files, "
                              "unless it has --no-delete."
                            : "Confirmed. No removal was held back.");
    return EXIT_DONE;
}

/* ---- the loop -------------------------------------------------------------------------------- */

static void
take_due_jobs(struct watcher *self)
{
    for (struct watch_job *job = self->later, *next; job; job = next) {
        next = job->hh.next;
        if (job->due_ms > clock_ms())
            continue;
        job_add(&self->paths[job->reason ? BACKGROUND : URGENT], job->path)->is_deep |=
            job->reason != NULL;
        if (!job->reason)
            job_drop(&self->later, job);
    }
    if (self->is_emptied)
        job_add(&self->listings[BACKGROUND], "");
}

static void
await_events(struct watcher *self)
{
    struct pollfd waits[] = { { self->inotify, POLLIN, 0 },
        { wakeup_fd(self->wakeup), POLLIN, 0 } };
    const nfds_t count = self->plan.is_aborted || self->identity == 0 ? 0 : 2;
    const uint64_t now_ms = clock_ms();

    if (now_ms < self->report_ms && !is_stopping &&
        poll(waits, count, (int) (self->report_ms - now_ms)) > 0 && waits[0].revents)
        poll(NULL, 0, DEBOUNCE_MS);
}

/* Do a slice of all work.  False: nothing is left to do now. */
static bool
step(struct watcher *self)
{
    if (!follow_top(self))
        return false;
    events_read(self);
    if (self->identity == 0)
        return true;
    work_step(self);
    schedule_comparison(self);
    guard_decide(self);
    guard_step(self);
    return self->approved || work_is_ready(self);
}

/* Ask the loop to stop.  The alarm ends a wait for a dead server. */
static void
on_stop(int number)
{
    (void) number;
    is_stopping = true;
    alarm(STOP_S);
}

static void
run(struct watcher *self)
{
    signal(SIGINT, on_stop);
    signal(SIGTERM, on_stop);
    call_capture_errors(&self->error);
    while (!is_stopping) {
        bool has_work;

        if (clock_ms() >= self->report_ms) {
            report(self);
            take_due_jobs(self);
        }
        has_work = !self->plan.is_aborted && step(self);
        copy_plan_close_top(&self->plan); /* an open directory would prevent an unmount */
        if (!has_work)
            await_events(self);
    }
    call_capture_errors(NULL);
}

static void
finish(struct watcher *self)
{
    struct hash_cache *hashes = &self->plan.hashes;
    struct message_known_folder known;

    send_report(self->plan.knarr, self->plan.uri, FOLDER_ENDS, no_trouble, &known);
    work_close(self);
    if (hashes->present.length > 0) {
        bytes_add(&hashes->present, bytes_view(&hashes->earlier));
        hash_cache_save(hashes);
    }
    events_close(self);
    jobs_clear(&self->lost);
    copy_plan_fini(&self->plan);
    wakeup_free(&self->wakeup);
    fclose(self->mount_table);
    free(self->last_logged);
}

enum exit_code
watch_run(struct call *call, const char *uri)
{
    struct watcher self = { .named = call->arguments[0], .inotify = -1 };
    struct message_known_folder known;
    const bool has_change_option = options.wait || options.acks || options.json || options.receipt;

    if (has_change_option || folder_is_dry_run())
        return call_usage(call, "--watch takes only --no-delete and --exclude");
    if (options.parent && (prctl(PR_SET_PDEATHSIG, SIGKILL) != 0 || getppid() != options.parent))
        return EXIT_FAILED;
    if (!call_connect(call))
        return call->status;
    if (!send_report(call->knarr, uri, FOLDER_BEGINS,
            folder_trouble_of(HEALTH_FOLDER_COMPARING, "the watcher starts"), &known))
        return EXIT_FAILED;
    self.is_held = known.is_held;
    self.is_first = known.is_first && !options.no_delete;
    self.plan = (struct copy_plan){ .knarr = call->knarr,
        .directory = self.top,
        .top_fd = -1,
        .uri = uri,
        .is_upload = true,
        .excludes = folder_excludes() };
    self.mount_table = fopen("/proc/self/mounts", "re");
    self.wakeup = self.mount_table ? wakeup_new() : NULL;
    if (!self.wakeup)
        return call_failed("/proc/self/mounts cannot be watched: %s", strerror(errno));
    run(&self);
    finish(&self);
    return EXIT_DONE;
}
