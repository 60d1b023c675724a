/*
 * An intent has six texts, each with a final NUL: account, user, target, source, the temporary name
 * of the old target, and "partial" or "".  Names may contain any bytes, so the intent is not JSON.
 */

#include "gateway/files/staging.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "base/system/nofollow.h"
#include "conf/gateway/key_list.h"
#include "gateway/core/context.h"
#include "gateway/server/sessions.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <sys/random.h>

#define INTENT_PREFIX "staging-"
/*
 * The account of a cluster's intents.  No user can forge an intent there, and no backup gets this
 * directory.
 */
#define OWNER GATEWAY_ACCOUNT
#define SHARED_INTENTS URI_S3 UPLOADS_BUCKET

enum { INTENT_TEXTS = 6, INTENT_BYTES_MAX = 32 << 10, RETRY_MS = 1000 };

/* ---- finishing the work ---------------------------------------------------------------------- */

enum staging_cleanup
staging_decide_cleanup(enum presence source, enum presence replaced, enum presence target)
{
    const bool has_committed = source == IS_ABSENT; /* the source has become the target */

    if (source == IS_UNKNOWN || replaced == IS_UNKNOWN)
        return CLEANUP_LATER;
    if (replaced == IS_ABSENT)
        return CLEANUP_NOTHING;
    if (target == IS_UNKNOWN)
        return CLEANUP_LATER;
    if (target == IS_ABSENT)
        return CLEANUP_PUT_BACK;
    return has_committed ? CLEANUP_REMOVE : CLEANUP_KEEP;
}

static enum presence
lookup(struct knarr *knarr, const char *uri)
{
    struct knarr_result result;
    const enum presence presence = presence_of(knarr, uri, &result);

    if (presence == IS_UNKNOWN)
        knarr_result_clear(&result);
    return presence;
}

/* Remove a tree.  Return true if the tree does not exist any more. */
static bool
remove_tree(struct knarr *knarr, const char *uri)
{
    struct knarr_result result;
    const bool is_done = knarr_remove(knarr, uri, true, NULL, &result) == KNARR_DONE;
    const bool is_gone = is_done || result.seq > 0 || strcmp(result.cause, "not_found") == 0;

    knarr_result_clear(&result);
    return is_gone;
}

static bool
rename_tree(struct knarr *knarr, const char *from, const char *to)
{
    struct knarr_result result;
    const bool is_done = knarr_move(knarr, from, to, NULL, &result) == KNARR_DONE || result.seq > 0;

    knarr_result_clear(&result);
    return is_done;
}

/* Clean up after a complete or an interrupted replacement.  False: try again later. */
static bool
finish(struct knarr *knarr, const struct staging *self)
{
    const enum presence source = lookup(knarr, self->source);
    const enum presence replaced = lookup(knarr, self->replaced);
    const bool target_matters =
        source != IS_UNKNOWN && (replaced == IS_FILE || replaced == IS_DIRECTORY);
    const enum presence target = target_matters ? lookup(knarr, self->target) : IS_UNKNOWN;
    bool is_finished = true;

    switch (staging_decide_cleanup(source, replaced, target)) {
    case CLEANUP_LATER: return false;
    case CLEANUP_NOTHING: break;
    case CLEANUP_PUT_BACK: is_finished = rename_tree(knarr, self->replaced, self->target); break;
    case CLEANUP_REMOVE: is_finished = remove_tree(knarr, self->replaced); break;
    case CLEANUP_KEEP:
        LOG(WARN, "http_tree_kept", "uri=%s at=%s", log_quote(self->target),
            log_quote(self->replaced));
        break;
    }
    if (self->is_partial && source != IS_ABSENT)
        is_finished = remove_tree(knarr, self->source) && is_finished;
    return is_finished;
}

/* ---- intents ----------------------------------------------------------------------------- */

static int
open_uploads(const struct gateway *gateway)
{
    return disk->openat(AT_FDCWD, gateway->uploads, O_RDONLY | O_DIRECTORY | O_CLOEXEC, 0);
}

static void
add_text(struct bytes *intent, const char *text)
{
    bytes_add(intent, (struct view){ text, strlen(text) + 1 });
}

/* Write a cluster's intent; without bytes, remove the intent.  `result` needs no clearing. */
static void
share_intent(const struct gateway *gateway, const char *name, struct view intent,
    struct knarr_result *result)
{
    struct knarr *knarr =
        gateway->conf->cluster.name ? session_take(gateway->sessions, OWNER, OWNER, result) : NULL;
    char *uri = memory_print(SHARED_INTENTS "/%s", name);

    if (knarr && intent.length > 0)
        knarr_write(knarr, uri, intent.at, intent.length,
            &(struct knarr_write_options){ .acks = KNARR_ACKS_NONE }, result);
    else if (knarr)
        knarr_remove(knarr, uri, false, &(struct knarr_write_options){ .acks = KNARR_ACKS_NONE },
            result);
    session_return(gateway->sessions, &knarr, OWNER, OWNER);
    knarr_result_clear(result);
    free(uri);
}

static bool
write_intent(struct request *request, struct staging *self, struct knarr_result *result)
{
    const int directory = open_uploads(request->gateway);
    struct bytes intent = { NULL, 0, 0 };
    bool is_written;

    add_text(&intent, request->identity.account);
    add_text(&intent, request->identity.user);
    add_text(&intent, self->target);
    add_text(&intent, self->source);
    add_text(&intent, self->replaced);
    add_text(&intent, self->is_partial ? "partial" : "");
    self->fd = nofollow_open(directory, self->intent, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC);
    is_written = self->fd >= 0 && disk->lock(self->fd, LOCK_EX) == 0 &&
        disk_write_all(self->fd, intent.at, intent.length, 0) == 0 &&
        disk->datasync(self->fd) == 0 && disk->sync(directory) == 0;
    if (directory >= 0)
        disk->close(directory);
    if (is_written)
        share_intent(request->gateway, self->intent, bytes_view(&intent), result);
    bytes_free(&intent);
    return is_written;
}

static void
remove_intent(const struct gateway *gateway, const char *name)
{
    const int directory = open_uploads(gateway);

    share_intent(gateway, name, view_of(""), &(struct knarr_result){ .seq = 0 });
    if (directory < 0)
        return;
    disk->unlinkat(directory, name, 0);
    disk->close(directory);
}

static void
staging_fini(struct staging *self)
{
    if (self->fd >= 0)
        disk->close(self->fd);
    free(self->source);
    free(self->replaced);
    *self = (struct staging){ .fd = -1 };
}

/* ---- for handlers ------------------------------------------------------------------------ */

static enum knarr_outcome
fail_without_intent(const struct request *request, const char *target, struct knarr_result *result)
{
    *result = (struct knarr_result){ .outcome = KNARR_RETRY };
    strcpy(result->cause, cause_name(CAUSE_IO));
    snprintf(result->reason, sizeof result->reason, "%.200s: cannot keep a note in %.200s: %s",
        target, request->gateway->uploads, strerror(errno));
    return KNARR_RETRY;
}

enum knarr_outcome
staging_begin(struct request *request, struct staging *self, const char *target, const char *source,
    struct knarr_result *result)
{
    const int parent = (int) (strrchr(target, '/') - target);
    /* The name of a bucket cannot begin with a dot. */
    const char *dot = view_is((struct view){ target, (size_t) parent + 1 }, URI_S3) ? "" : ".";
    uint64_t number = 0;

    if (getrandom(&number, sizeof number, 0) != sizeof number)
        number = clock_wall_ns();
    *self = (struct staging){ .target = target, .is_partial = !source, .fd = -1 };
    snprintf(self->intent, sizeof self->intent, INTENT_PREFIX "%016" PRIx64, number);
    self->source = source ? memory_copy(source, strlen(source))
                          : memory_print("%.*s/%spartial-%016" PRIx64, parent, target, dot, number);
    self->replaced = memory_print("%.*s/%sreplaced-%016" PRIx64, parent, target, dot, number);
    *result = (struct knarr_result){ .outcome = KNARR_DONE };
    if (!write_intent(request, self, result))
        fail_without_intent(request, target, result);
    if (result->outcome == KNARR_DONE)
        return KNARR_DONE;
    remove_intent(request->gateway, self->intent);
    staging_fini(self);
    return result->outcome;
}

enum knarr_outcome
staging_commit(struct request *request, struct staging *self, bool replaces,
    const struct knarr_write_options *options, struct knarr_result *result)
{
    enum knarr_outcome outcome;

    if (replaces && lookup(request->knarr, self->target) != IS_ABSENT) {
        outcome = knarr_move(request->knarr, self->target, self->replaced, NULL, result);
        if (outcome != KNARR_DONE && result->seq == 0)
            return outcome;
        knarr_result_clear(result);
    }
    return knarr_move(request->knarr, self->source, self->target, options, result);
}

void
staging_end(struct request *request, struct staging *self)
{
    if (finish(request->knarr, self))
        remove_intent(request->gateway, self->intent);
    staging_fini(self);
}

enum knarr_outcome
staging_move(struct request *request, const char *from, const char *to, struct knarr_result *result)
{
    struct staging staging;

    if (staging_begin(request, &staging, to, from, result) != KNARR_DONE)
        return result->outcome;
    staging_commit(request, &staging, true, NULL, result);
    staging_end(request, &staging);
    return result->outcome;
}

/* ---- after a gateway was killed ---------------------------------------------------------- */

struct replay {
    struct job job;
    struct gateway *gateway;
    int directory;
    struct knarr *knarr; /* for a cluster's intents; or NULL */
    bool is_done;
};

static bool
parse_intent(const char *intent, size_t length, const char *texts[INTENT_TEXTS])
{
    const char *end = intent + length;

    for (size_t i = 0; i < INTENT_TEXTS; i++) {
        const char *next = intent < end ? memchr(intent, '\0', (size_t) (end - intent)) : NULL;

        if (!next)
            return false;
        texts[i] = intent;
        intent = next + 1;
    }
    return true;
}

static bool
finish_intent(struct gateway *gateway, const char *const texts[INTENT_TEXTS])
{
    struct staging staging = { .target = texts[2], .fd = -1, .is_partial = *texts[5] };
    struct knarr_result result;
    struct knarr *knarr = session_take(gateway->sessions, texts[0], texts[1], &result);
    bool is_finished;

    if (!knarr) {
        knarr_result_clear(&result);
        return false;
    }
    staging.source = memory_copy(texts[3], strlen(texts[3]));
    staging.replaced = memory_copy(texts[4], strlen(texts[4]));
    is_finished = finish(knarr, &staging);
    session_return(gateway->sessions, &knarr, texts[0], texts[1]);
    LOG(INFO, "http_replayed", "uri=%s done=%d", log_quote(staging.target), is_finished);
    staging_fini(&staging);
    return is_finished;
}

/*
 * Finish the work of an intent, unless another gateway holds its lock.  `uri`: of a cluster's
 * intent, or NULL.
 */
static void
replay_intent(struct replay *self, const char *name, const char *uri)
{
    const int fd = nofollow_open(self->directory, name, O_RDONLY | O_CREAT | O_CLOEXEC);
    struct knarr_file intent = { .uri = uri, .length = INTENT_BYTES_MAX };
    const char *texts[INTENT_TEXTS];
    ssize_t got;

    if (fd < 0)
        return;
    intent.bytes = memory_new(intent.length);
    got = disk->lock(fd, LOCK_EX) == 0 ? disk_read_all(fd, intent.bytes, intent.length, 0) : -1;
    if (got >= 0 && uri) {
        knarr_read_batch(self->knarr, &intent, 1, NULL);
        got = intent.result.outcome == KNARR_DONE && intent.result.size <= intent.length
            ? (ssize_t) intent.result.size
            : -1;
        knarr_result_clear(&intent.result);
    } else if (got > 0 && self->gateway->conf->cluster.name) {
        got = 0; /* another leader has finished the work */
    }
    if (got >= 0 &&
        (!parse_intent(intent.bytes, (size_t) got, texts) || finish_intent(self->gateway, texts)))
        remove_intent(self->gateway, name);
    else
        self->is_done = false;
    free(intent.bytes);
    disk->close(fd);
}

static bool
on_shared_intent(void *self, const struct knarr_entry *entry)
{
    if (view_begins(view_of(entry->name), INTENT_PREFIX))
        replay_intent(self, entry->name, entry->uri);
    return true;
}

/* Finish a cluster's intents.  Repeat until this node leads and takes changes. */
static void
replay_shared(struct replay *self)
{
    for (struct knarr_result result; !self->is_done; poll(NULL, 0, RETRY_MS)) {
        self->is_done = true;
        self->knarr = session_take(self->gateway->sessions, OWNER, OWNER, &result);
        if (self->knarr)
            knarr_list_names(self->knarr, SHARED_INTENTS, "", 0, on_shared_intent, self, &result);
        self->is_done &= result.outcome == KNARR_DONE || strcmp(result.cause, "not_found") == 0;
        session_return(self->gateway->sessions, &self->knarr, OWNER, OWNER);
        knarr_result_clear(&result);
    }
}

static void
run_replay(struct job *job)
{
    struct replay *self = (struct replay *) job;
    const int directory = self->directory = open_uploads(self->gateway);
    const char *name;
    unsigned char type;
    void *stream = NULL;
    int more = 0;

    if (self->gateway->conf->cluster.name)
        replay_shared(self);
    while (directory >= 0 && (more = disk->list(directory, &stream, &name, &type)) > 0)
        if (strncmp(name, INTENT_PREFIX, strlen(INTENT_PREFIX)) == 0)
            replay_intent(self, name, NULL);
    if (more < 0) /* the other intents wait for the next start */
        LOG(WARN, "http_not_replayed", "reason=%s", log_quote(strerror(errno)));
    disk->list_end(&stream);
    if (directory >= 0)
        disk->close(directory);
    free(self);
}

void
staging_replay(struct gateway *gateway)
{
    struct replay *replay = memory_new(sizeof *replay);

    replay->job.run = run_replay;
    replay->gateway = gateway;
    jobs_add(gateway->jobs, &replay->job);
}
