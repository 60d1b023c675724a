#include "actors/verifier/verifier.h"

#include "actors/backup/backup.h"
#include "actors/encryption/file_header.h"
#include "actors/encryption/form.h"
#include "actors/manifest/item.h"
#include "actors/reader/content.h"
#include "actors/verifier/browse.h"
#include "actors/verifier/copies.h"
#include "actors/verifier/past/histories.h"
#include "actors/verifier/proxy.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/place.h"
#include "backends/place/verification.h"
#include "backends/place/verified_read.h"
#include "base/clock.h"
#include "base/mtime.h"
#include "conf/conf.h"
#include <xxhash.h>

enum {
    JOBS_MAX = 256,
    BROWSES_MAX = 8,        /* each has many jobs */
    VERIFICATIONS_MAX = 16, /* at once, for one backup */
    QUESTIONS_MAX = 4096,   /* only a hostile worker asks more */
    DETOURS = 256,          /* that a handle remembers */
    ADVANCES_MS = 100,      /* between two BACKUP_ADVANCES messages */
};

/* A READ_BACKUP. */
struct backup_read {
    uint64_t request, offset, length, content_id;
    bool is_for_reader, shows_damage, as_stored, is_hashed, may_search;
    struct fingerprint wanted;
    struct body other_paths; /* as in LOCATED */
    char path[];
};

/* Where a read has found content that is not at its own path. The next pieces look there first. */
struct detour {
    uint64_t key;      /* of the own path and the content */
    char *path;        /* or NULL */
    uint64_t mtime_ns; /* that the copy should have */
};

/* One backup. */
struct backup_handle {
    const struct verifier *verifier;
    struct proxy_route route;
    struct form form;
    const struct backend_kind *kind;
    struct backend *backend;
    bool is_bucket; /* false for a worker, whatever its place is */
    struct fibers jobs, verifications, browses;
    size_t questions;
    struct verified_copies verified;
    struct detour detours[DETOURS];
    uint64_t advanced_ms; /* of the last BACKUP_ADVANCES */
    char *spare;          /* a buffer of CHUNK_BYTES, or NULL */
};

struct verifier {
    struct host *host;
    struct conf *conf;                          /* held */
    struct backup_handle *handles[BACKUPS_MAX]; /* by slot */
    struct histories *histories;                /* from the first question about the past on */
    bool has_frozen;
};

static const struct report replaced = { CAUSE_NETWORK, "a reload has replaced the backup" };

/* ---- reads --------------------------------------------------------------------------------- */

static void
send_answer(struct backup_handle *self, const struct backup_read *read,
    const struct reading *reading, enum outcome outcome, const struct report *report,
    struct body *take_body)
{
    struct message message = { .tag = BACKUP_RESPONSE };
    struct message_backup_response *backup_response = &message.backup_response;

    backup_response->request = read->request;
    backup_response->backup = self->route.backup;
    backup_response->outcome = outcome;
    if (outcome == DONE) {
        backup_response->offset = reading->offset;
        backup_response->size = reading->entry.size;
        backup_response->mode = reading->entry.mode;
        backup_response->mtime_ns = reading->entry.mtime_ns;
        backup_response->least_ns = reading->entry.least_ns;
        backup_response->most_ns = reading->entry.most_ns;
    } else {
        backup_response->cause = report->cause;
        backup_response->reason = view_of(report->text);
    }
    host_post(self->route.host, read->is_for_reader ? "reader" : "router", &message, take_body);
}

static void
send_bad_copy(const struct backup_handle *self, const char *path, enum cause cause)
{
    host_post(self->route.host, "journal",
        &(struct message){ .tag = BAD_COPY,
            .bad_copy = { self->route.backup, view_of(path), cause } },
        NULL);
}

/*
 * Return the largest size of a copy that is verified before its first piece leaves. Only redirected
 * content has no other source that could answer during a long verification.
 */
static uint64_t
verified_first_bytes(const struct backup_handle *self, const struct backup_read *read,
    const char *path)
{
    if (read->is_hashed && !self->verified.is_near)
        return 0;
    if (!path_is_internal(view_of(path)))
        return UINT64_MAX;
    return self->verified.is_near ? VERIFIED_FIRST_DISK_BYTES : VERIFIED_FIRST_BYTES;
}

static enum outcome
read_copy(struct backup_handle *self, struct fiber *fiber, const struct backup_read *read,
    struct reading *reading, struct report *report)
{
    const struct blocking place = { self->kind, self->backend, fiber };
    const bool is_located = read->content_id || body_view(&read->other_paths).length > 0;
    enum outcome outcome;

    if (read->as_stored)
        return encrypted_read_damaged(place, reading, report);
    if (!fingerprint_is_known(&read->wanted))
        return blocking_read(place, reading, report);
    outcome = read_verified(&self->verified, place, reading, &read->wanted,
        verified_first_bytes(self, read, reading->path), report);
    if (is_wrong_copy(outcome, report) && !is_located && reading->entry.version != 0 &&
        !mtime_is_near(reading->entry.mtime_ns, read->wanted.mtime_ns))
        report->cause = CAUSE_NOT_FOUND; /* a client may have written the file after the ROUTE */
    return outcome;
}

static uint64_t
detour_key(const struct backup_read *read)
{
    return XXH3_64bits_withSeed(read->path, strlen(read->path),
        XXH3_64bits(read->wanted.hash, sizeof read->wanted.hash));
}

/* Read from another path, and remember it after a success. Its copy should have this time. */
static bool
reads_from(struct backup_handle *self, struct fiber *fiber, const struct backup_read *read,
    struct reading *reading, struct view path, uint64_t mtime_ns)
{
    const struct detour found = { detour_key(read), view_dup(path), mtime_ns };
    struct detour *detour = &self->detours[found.key % DETOURS];
    struct backup_read other = *read;
    struct report ignored;
    bool is_read;

    other.wanted.mtime_ns = mtime_ns;
    reading->path = found.path;
    reading->got = 0;
    is_read = read_copy(self, fiber, &other, reading, &ignored) == DONE;
    reading->path = read->path;
    free(is_read ? detour->path : found.path);
    if (is_read)
        *detour = found;
    return is_read;
}

static bool
follows_detour(struct backup_handle *self, struct fiber *fiber, const struct backup_read *read,
    struct reading *reading)
{
    const uint64_t key = detour_key(read);
    struct detour *detour = &self->detours[key % DETOURS];

    if (!detour->path || detour->key != key)
        return false;
    if (read->offset > 0 &&
        reads_from(self, fiber, read, reading, view_of(detour->path), detour->mtime_ns))
        return true;
    detour->key = 0;
    reading->got = 0;
    return false;
}

/* Read from any file that the manifest has with the wanted hash. */
static bool
reads_by_hash(struct backup_handle *self, struct fiber *fiber, const struct backup_read *read,
    struct reading *reading)
{
    const struct conf *conf = self->verifier->conf;
    const unsigned b = conf_index_of(conf, self->route.backup);
    struct bytes question = { NULL, 0, 0 }, items = { NULL, 0, 0 };
    struct item item = { .path = NULL };
    struct report ignored;
    bool is_read = false;

    if (b == conf->backup_count || fiber_is_cancelled(fiber))
        return false;
    copies_question(conf, b, &(struct sought_content){ read->path, .plain = read->wanted },
        &question);
    proxy_ask_history(self->route.handle, fiber, bytes_view(&question), &items, &ignored);
    for (struct view rest = bytes_view(&items);
         !is_read && !fiber_is_cancelled(fiber) && item_next(&rest, &item);)
        is_read = strcmp(item.path, read->path) != 0 &&
            reads_from(self, fiber, read, reading, item.row.path,
                item.copy.exists ? item.copy.mtime_ns : read->wanted.mtime_ns);
    item_fini(&item);
    bytes_free(&question);
    bytes_free(&items);
    return is_read;
}

/*
 * Read from the path, from the other paths, or from any copy with the hash. At the end we try the
 * path again, because the backup may just have renamed its copy. If no path has a right copy, the
 * report is about the first attempt.
 */
static enum outcome
read_any_copy(struct backup_handle *self, struct fiber *fiber, const struct backup_read *read,
    struct reading *reading, struct report *report)
{
    const struct view paths = body_view(&read->other_paths);
    const uint64_t mtime_ns = read->wanted.mtime_ns;
    const char *const first = reading->path;
    enum outcome outcome;

    if (read->may_search && follows_detour(self, fiber, read, reading))
        return DONE;
    reading->path = first;
    outcome = read_copy(self, fiber, read, reading, report);
    if (read->content_id && outcome == REFUSED &&
        (is_absent(outcome, report) || is_wrong_copy(outcome, report)))
        send_bad_copy(self, reading->path, report->cause);
    if (outcome != REFUSED || (paths.length == 0 && !read->may_search))
        return outcome;
    for (size_t at = 0; at < paths.length; at += strlen(paths.at + at) + 1)
        if (reads_from(self, fiber, read, reading, view_of(paths.at + at), mtime_ns))
            return DONE;
    if (read->may_search && reads_by_hash(self, fiber, read, reading))
        return DONE;
    const bool is_back =
        !read->content_id && reads_from(self, fiber, read, reading, view_of(read->path), mtime_ns);

    return is_back ? DONE : outcome;
}

/*
 * Report redirected content that cannot be read, although its place works. Only a scan of the
 * content ends that finding, so the read must fail both before and after a good read of the marker.
 * Otherwise a disk that was unplugged for a second would leave a lasting alarm. A bucket's I/O error
 * says nothing about the object, because it may only mean that the service is overloaded.
 */
static void
report_if_unreadable(struct backup_handle *self, struct fiber *fiber,
    const struct backup_read *read, struct reading *reading, enum cause cause)
{
    const struct blocking place = { &proxy_kind, self->route.handle, fiber };
    struct reading marker = { .path = PLACE_MARKER, .into = &(char){ 0 }, .length = 1 };
    const bool may_concern_file =
        cause == CAUSE_PERMISSION_DENIED || (cause == CAUSE_IO && !self->is_bucket);
    struct report again;

    if (!may_concern_file || blocking_read(place, &marker, &again) != DONE)
        return;
    reading->got = 0;
    if (read_copy(self, fiber, read, reading, &again) != DONE && again.cause == cause)
        send_bad_copy(self, reading->path, cause);
}

static enum outcome
read_job(struct fiber *fiber, void *handle, void *arg, struct report *report)
{
    struct backup_handle *self = handle;
    struct backup_read *read = arg;
    char redirected[REDIRECTED_PATH_BYTES];
    struct reading reading = { .path = read->content_id ? redirected : read->path,
        .owner = read->path,
        .offset = read->offset,
        .into = self->spare ? self->spare : memory_resize(NULL, CHUNK_BYTES),
        .length = read->length < CHUNK_BYTES ? (size_t) read->length : CHUNK_BYTES,
        .shows_damage = read->shows_damage,
        .ahead_key = fingerprint_is_known(&read->wanted)
            ? XXH3_64bits(read->wanted.hash, sizeof read->wanted.hash)
            : 0 };
    enum outcome outcome;
    struct body body;

    self->spare = NULL;
    redirected_path(redirected, read->content_id);
    outcome = read_any_copy(self, fiber, read, &reading, report);
    body_init(&body);
    if (outcome == DONE)
        content_body(&reading, &body);
    else if (fiber_is_cancelled(fiber))
        *report = replaced;
    send_answer(self, read, &reading, outcome, report, &body);
    if (outcome != DONE && read->content_id)
        report_if_unreadable(self, fiber, read, &reading, report->cause);
    free(self->spare);
    self->spare = reading.into;
    body_clear(&read->other_paths);
    free(read);
    return outcome;
}

static void
begin_read(struct backup_handle *self, const struct backup_read *fields, struct view path,
    struct body *take)
{
    struct backup_read *read = memory_new(sizeof *read + path.length + 1);

    *read = *fields;
    memcpy(read->path, path.at, path.length);
    body_move(&read->other_paths, take);
    fiber_start(&self->jobs, read_job, NULL, read);
}

/* ---- verifications for a backup ------------------------------------------------------------ */

struct question {
    uint64_t ticket;
    char *path;
    struct item wanted;
};

static void
send_result(const struct backup_handle *self, uint64_t ticket, bool is_outdated,
    enum outcome outcome, const struct report *report)
{
    host_post(self->route.host, self->route.mailbox,
        &(struct message){ .tag = PIECE,
            .piece = { .backup = self->route.backup,
                .ticket = ticket,
                .outcome = outcome,
                .cause = report->cause,
                .reason = view_of(report->text),
                .outdated = is_outdated } },
        NULL);
}

/* If the wanted item has no hash, any content that we can decrypt is right. */
static enum outcome
verification_job(struct fiber *fiber, void *handle, void *arg, struct report *report)
{
    struct backup_handle *self = handle;
    struct question *question = arg;
    struct verification verification = { .path = question->path,
        .owner = question->wanted.path,
        .plain_size = question->wanted.row.size };
    struct fingerprint found = { .size = question->wanted.row.size };
    struct file_header header;
    enum outcome outcome =
        file_header_read(&header, (struct blocking){ &proxy_kind, self->route.handle, fiber },
            question->path, found.size, report);

    if (outcome == DONE)
        outcome = verify_copy((struct blocking){ self->kind, self->backend, fiber }, &verification,
            &found, report);
    if (outcome == DONE)
        content_hash_result(verification.hash, found.hash);
    form_hash(&self->form, verification.owner, &found);
    if (outcome != RETRY && question->wanted.row.hash.length > 0 &&
        !view_equal(content_hash_view(found.hash), question->wanted.row.hash))
        outcome = report_set(report, REFUSED, CAUSE_DAMAGED, "%.400s is not the recorded version",
            verification.owner);
    if (!fiber_is_cancelled(fiber))
        send_result(self, question->ticket,
            !self->form.encrypts || !form_fits(&self->form, verification.owner, header.view),
            outcome, report);
    self->questions--;
    verification_fini(&verification);
    item_fini(&question->wanted);
    free(question->path);
    free(question);
    return outcome;
}

/* ---- the backups --------------------------------------------------------------------------- */

static struct backup_handle *
handle_new(struct verifier *verifier, unsigned b)
{
    const struct conf_backend *backup = &verifier->conf->backups[b];
    struct backup_handle *self = memory_new(sizeof *self);
    const struct form form = form_of(verifier->conf, b);
    const struct backend_args args = { .name = backup->name,
        .is_reader = true,
        .route = &self->route,
        .pool = host_pool(verifier->host),
        .encrypted = { .kind = &proxy_kind,
            .keys = form.keys,
            .is_plain = !form.encrypts,
            .allows_other = verifier->conf->allows_plain,
            .segments_from = form.segments_from } };
    char name[MAILBOX_NAME_BYTES];
    struct report ignored;

    self->route = (struct proxy_route){ .host = verifier->host,
        .backup = backup->serial,
        .conf = &verifier->conf };
    strcpy(self->route.mailbox, backup_mailbox(backup, name));
    self->verifier = verifier;
    self->form = form; /* the handle holds the keys */
    self->is_bucket = backup->bucket != NULL;
    self->verified.is_near = place_kind(backup->kind)->traits & HAS_NO_NETWORK;
    self->route.is_far = self->verified.has_spools = !self->verified.is_near;
    self->jobs = (struct fibers){ .owner = self, .limit = JOBS_MAX };
    self->verifications = (struct fibers){ .owner = self, .limit = VERIFICATIONS_MAX };
    self->browses = (struct fibers){ .owner = self, .limit = BROWSES_MAX };
    self->kind = form.keys ? encrypted_kind(&proxy_kind) : &proxy_kind;
    self->kind->open(&self->backend, &args, &ignored);
    return self;
}

static void
handle_free(struct backup_handle **handle)
{
    struct backup_handle *self = *handle;

    if (!self)
        return;
    fibers_cancel(&self->jobs);
    fibers_cancel(&self->verifications);
    fibers_cancel(&self->browses);
    self->kind->close(&self->backend);
    verified_copies_fini(&self->verified);
    for (size_t i = 0; i < DETOURS; i++)
        free(self->detours[i].path);
    free(self->spare);
    free(self);
    *handle = NULL;
}

/* Find or open the handle of a backup. NULL: a reload has replaced the backup. */
static struct backup_handle *
handle_of(struct verifier *self, uint64_t serial)
{
    struct backup_handle **handle = &self->handles[serial % BACKUPS_MAX];
    const unsigned b = conf_index_of(self->conf, serial);

    if (b == self->conf->backup_count)
        return NULL;
    if (!*handle)
        *handle = handle_new(self, b);
    return *handle;
}

/* ---- the actor ----------------------------------------------------------------------------- */

static void
start_read(struct verifier *self, uint64_t backup, const struct backup_read *read, struct view path,
    struct envelope *envelope)
{
    struct backup_handle *handle = handle_of(self, backup);

    if (handle)
        begin_read(handle, read, path, envelope_body(envelope));
    else
        send_answer(&(struct backup_handle){ .route = { .host = self->host, .backup = backup } },
            read, NULL, RETRY, &replaced, NULL);
}

static void
on_read_backup(void *self, struct envelope *envelope)
{
    const struct message_read_backup *m = &envelope_message(envelope)->read_backup;
    const struct backup_read read = { .request = m->request,
        .offset = m->offset,
        .length = m->length,
        .content_id = m->content_id,
        .is_for_reader = m->for_reader,
        .shows_damage = m->shows_damage,
        .as_stored = m->as_stored,
        .is_hashed = m->is_hashed,
        .may_search = m->may_search,
        .wanted = fingerprint_from(m->wanted) };

    start_read(self, m->backup, &read, m->path, envelope);
}

static enum outcome
browse_job(struct fiber *fiber, void *handle, void *arg, struct report *report)
{
    const struct backup_handle *self = handle;
    struct envelope *envelope = arg;
    const struct message_browse *m = &envelope_message(envelope)->browse;
    const enum outcome outcome =
        browse(self->route.host, (struct blocking){ self->kind, self->backend, fiber }, m, report);

    if (outcome != DONE)
        browse_refuse(self->route.host, m->request, outcome,
            fiber_is_cancelled(fiber) ? &replaced : report);
    envelope_close(&envelope);
    return outcome;
}

static void
on_browse(void *arg, struct envelope *envelope)
{
    const struct message_browse *m = &envelope_message(envelope)->browse;
    struct verifier *self = arg;
    struct backup_handle *handle = handle_of(self, m->backup);

    if (handle)
        fiber_start(&handle->browses, browse_job, NULL,
            envelope_make(envelope_message(envelope), envelope_body(envelope)));
    else
        browse_refuse(self->host, m->request, RETRY, &replaced);
}

static bool
is_narrow(const struct backup_handle *self)
{
    const struct conf *conf = self->verifier->conf;

    return conf->backups[conf_index_of(conf, self->route.backup)].is_narrow;
}

static void
on_verify_copy(void *self, struct envelope *envelope)
{
    const struct message_verify_copy *m = &envelope_message(envelope)->verify_copy;
    struct backup_handle *handle = handle_of(self, m->backup);
    struct question question = { .ticket = m->ticket };
    struct report report = { .cause = CAUSE_NONE };
    struct view item = m->item;
    enum outcome outcome;
    bool is_retired;

    if (!handle || path_flaw(m->path) || handle->questions >= QUESTIONS_MAX)
        return;
    if (is_narrow(handle)) { /* it has no encrypted copy, and could test a stolen one */
        report_set(&report, REFUSED, CAUSE_INVALID_OPERATION, "this backup stores plain files");
        send_result(handle, m->ticket, false, REFUSED, &report);
        return;
    }
    question.path = view_dup(m->path);
    if (item_next(&item, &question.wanted)) {
        handle->questions++;
        fiber_start(&handle->verifications, verification_job, NULL,
            memory_copy(&question, sizeof question));
        return;
    }
    outcome = file_header_check(handle->form.keys, question.path, m->header, &is_retired, &report);
    send_result(handle, m->ticket, is_retired, outcome, &report);
    free(question.path);
}

static void
on_past(void *arg, struct envelope *envelope)
{
    struct verifier *self = arg;

    if (!self->histories)
        self->histories = histories_new(self->host, self->conf, self->has_frozen);
    histories_receive(self->histories, envelope);
}

/* Tell those who wait for the backup that it is only slow. One answer may need a whole file. */
static void
send_advance(struct backup_handle *self)
{
    const struct message message = { .tag = BACKUP_ADVANCES,
        .backup_advances = { self->route.backup } };
    const bool is_awaited = self->jobs.running || self->browses.running;

    if (!is_awaited || clock_ms() - self->advanced_ms < ADVANCES_MS)
        return;
    self->advanced_ms = clock_ms();
    host_post(self->route.host, "reader", &message, NULL);
    host_post(self->route.host, "router", &message, NULL);
}

static void
on_accessed(void *arg, struct envelope *envelope)
{
    struct verifier *self = arg;
    struct backup_handle *handle = handle_of(self, envelope_message(envelope)->accessed.backup);

    if (handle)
        proxy_receive(handle->route.handle, envelope);
    if (handle && envelope_message(envelope)->accessed.outcome == DONE)
        send_advance(handle);
    if (self->histories)
        histories_receive(self->histories, envelope);
}

static void
on_reconfigure(void *arg, struct envelope *envelope)
{
    struct verifier *self = arg;

    conf_follow(&self->conf);
    if (self->histories && !histories_fits(self->histories, self->conf))
        histories_free(&self->histories);
    for (size_t i = 0; i < BACKUPS_MAX; i++)
        if (self->handles[i] && !handle_of(self, self->handles[i]->route.backup))
            handle_free(&self->handles[i]);
    host_post(self->host, "reader", envelope_message(envelope), NULL);
}

static void
verifier_after_batch(void *arg)
{
    struct verifier *self = arg;

    if (self->histories)
        histories_work(self->histories);
    for (size_t i = 0; i < BACKUPS_MAX; i++) {
        struct backup_handle *handle = self->handles[i];

        if (!handle)
            continue;
        if (handle->jobs.paused)
            send_advance(handle);
        fibers_resume(&handle->jobs);
        if (fibers_resume(&handle->verifications) || handle->jobs.paused)
            host_wake_at(self->host, 0);
        host_wake_at(self->host, verified_copies_close_idle(&handle->verified));
    }
}

static enum outcome
verifier_open(void *arg, struct host *host, const void *verifier_args, struct report *report)
{
    const struct verifier_args *args = verifier_args;
    struct verifier *self = arg;

    (void) report;
    self->host = host;
    self->conf = conf_hold(args->conf);
    self->has_frozen = args->has_frozen;
    return DONE;
}

static void
verifier_close(void *arg)
{
    struct verifier *self = arg;

    for (size_t i = 0; i < BACKUPS_MAX; i++)
        handle_free(&self->handles[i]);
    histories_free(&self->histories);
    conf_free(&self->conf);
}

static const struct handler handlers[] = {
    { ACCESSED, on_accessed },
    { READ_BACKUP, on_read_backup },
    { BROWSE, on_browse },
    { LIST_PAST, on_past },
    { READ_PAST, on_past },
    { READ_VERSION, on_past },
    { VERIFY_COPY, on_verify_copy },
    { RECONFIGURE, on_reconfigure },
};

const struct actor_kind verifier_actor = {
    .name = "verifier",
    .size = sizeof(struct verifier),
    .open = verifier_open,
    .close = verifier_close,
    .after_batch = verifier_after_batch,
    HANDLERS(handlers),
};
