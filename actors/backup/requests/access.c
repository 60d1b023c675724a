/*
 * access - lookups, reads and listings of the stored files, for a proxy (actors/verifier/proxy.h).
 *
 * A backup that is paused or down opens its place only for the moment of a request. So a disk can
 * be unmounted during a pause, and a read-only disk still answers.
 *
 * A command may also change the marker, the guard and the doctor's test files, and no other path.
 */
#include "actors/backup/requests/requests.h"

#include "actors/backup/claim/claim.h"
#include "actors/backup/redirect/target.h"
#include "actors/backup/versions/versions.h"
#include "backends/shorthand.h"
#include "base/clock.h"
#include "base/system/program.h"

enum { NAMES_MAX = 256, BOOKMARKS_MAX = 16, BOOKMARK_MS = 60000, ALIVE_MS = 2000 };

struct access {
    struct access *prev, *next;
    struct envelope *envelope;
    char *path, *to, *after;
    bool is_running, was_cancelled;
    uint64_t session, round; /* the request waits for this round */
    struct message_accessed answer;
    struct bytes found, body;
};

static void
access_free(struct backup *self, struct access *access)
{
    DL_DELETE(self->accesses.open, access);
    envelope_close(&access->envelope);
    bytes_free(&access->found);
    bytes_free(&access->body);
    free(access->path);
    free(access->to);
    free(access->after);
    free(access);
}

void
accesses_drop(struct backup *self)
{
    while (self->accesses.open)
        access_free(self, self->accesses.open);
}

static const char *
asker_of(const struct access *access)
{
    return envelope_message(access->envelope)->access.for_recovery ? "recovery" : "verifier";
}

/* Send the ACCESSED. On a slow link, small parts show the server that the worker is alive. */
static void
answer(struct backup *self, struct access *access, enum outcome outcome,
    const struct report *report)
{
    struct message message = { .tag = ACCESSED, .accessed = access->answer };
    struct message_accessed *m = &message.accessed;
    struct view rest = bytes_view(&access->body);
    struct body body;

    m->ticket = envelope_message(access->envelope)->access.ticket;
    m->outcome = outcome;
    m->found = bytes_view(&access->found);
    if (outcome != DONE) {
        m->cause = report->cause;
        m->reason = view_of(report->text);
    }
    do {
        const size_t length =
            rest.length < self->args.piece_bytes ? rest.length : self->args.piece_bytes;

        if (length > 0 && length == access->body.length)
            body_take(&body, &access->body);
        else
            body_copy(&body, (struct view){ rest.at, length });
        rest = view_after(rest, length);
        m->continues = rest.length > 0;
        backup_post(self, asker_of(access), message, &body);
    } while (m->continues);
}

/* Append a FOUND. The attributes may be NULL. */
static void
found_pack(const char *name, const struct entry *entry, const struct attributes *attributes,
    struct bytes *packed)
{
    message_append(&(struct message){ .tag = FOUND,
                       .found = { .name = view_of(name),
                           .is_directory = entry->is_directory,
                           .mode = entry->mode,
                           .size = entry->size,
                           .mtime_ns = entry->mtime_ns,
                           .version = entry->version,
                           .is_dated_late = entry->is_dated_late,
                           .holes = entry->holes,
                           .has_no_mode = entry->has_no_mode,
                           .least_ns = entry->least_ns,
                           .most_ns = entry->most_ns,
                           .lacks_attributes = attributes && attributes->are_unsupported,
                           .attributes = attributes ? attributes_view(attributes) : view_of("") } },
        packed);
}

/*
 * Return true if a drill's read may have met a damaged segment. We see only one piece of a large
 * segment, and cannot check it, so its last piece counts as doubtful.
 */
static bool
may_show_damaged_segment(const struct reading *reading, enum outcome outcome,
    const struct report *report)
{
    if (!view_begins(view_of(reading->path), MANIFEST_DIRECTORY))
        return false;
    if (outcome != DONE)
        return !is_absent(outcome, report);
    return reading->offset + reading->got >= reading->entry.size &&
        !segment_has_right_checksum((struct view){ reading->into, reading->got });
}

static enum outcome
read_file(struct backup *self, struct fiber *fiber, struct access *access,
    const struct message_access *m, struct report *report)
{
    struct attributes attributes = { .length = 0 };
    struct reading reading = { .path = access->path,
        .offset = m->offset,
        .if_version = m->version,
        .length = m->limit < ACCESS_READ_MAX ? (size_t) m->limit : ACCESS_READ_MAX,
        .attributes = m->attributes ? &attributes : NULL,
        .shows_damage = m->shows_damage,
        .is_check = m->for_recovery }; /* which may be a drill */
    struct lookup lookup = { .path = access->path, .attributes = reading.attributes };
    const bool is_read = m->kind == ACCESS_READ;
    enum outcome outcome;

    reading.into = bytes_more(&access->body, reading.length + 1);
    outcome = is_read ? blocking_read(backup_place(self, fiber), &reading, report)
                      : blocking_lookup(backup_place(self, fiber), &lookup, report);
    access->body.length = outcome == DONE ? reading.got : 0;
    if (is_read && may_show_damaged_segment(&reading, outcome, report))
        self->manifest.doubted_until = self->manifest.head.number + 1;
    found_pack("", is_read ? &reading.entry : &lookup.entry, &attributes, &access->found);
    return outcome;
}

/* State for a walker in another process: the later pages of a listing, or the keys read ahead. */
struct bookmark {
    struct bookmark *prev, *next;
    struct names names;
    struct flat_listing flat; /* only with an empty path */
    uint64_t until_ms;
    char path[];
};

static void
bookmark_free(struct bookmark *bookmark)
{
    names_free(&bookmark->names);
    flat_listing_fini(&bookmark->flat);
    free(bookmark);
}

static void
drop_oldest_bookmark(struct backup *self)
{
    struct bookmark *bookmark = self->accesses.bookmarks;

    DL_DELETE(self->accesses.bookmarks, bookmark);
    bookmark_free(bookmark);
}

void
bookmarks_drop(struct backup *self)
{
    while (self->accesses.bookmarks)
        drop_oldest_bookmark(self);
}

static const char *
last_name(const struct bookmark *bookmark)
{
    return bookmark->names.last ? bookmark->names.last : "";
}

/* Continue the listing that has stopped at this name, or else return a new bookmark. */
static struct bookmark *
take_bookmark(struct backup *self, const char *path, const char *after)
{
    struct bookmark *bookmark;

    for (bookmark = self->accesses.bookmarks; bookmark; bookmark = bookmark->next)
        if (strcmp(bookmark->path, path) == 0 && strcmp(last_name(bookmark), after) == 0) {
            DL_DELETE(self->accesses.bookmarks, bookmark);
            return bookmark;
        }
    bookmark = memory_new(sizeof *bookmark + strlen(path) + 1);
    strcpy(bookmark->path, path);
    return bookmark;
}

/* Keep the bookmark if its listing goes on. An abandoned listing at the same name is dropped. */
static void
return_bookmark(struct backup *self, struct bookmark *bookmark, bool goes_on)
{
    size_t count;

    if (!goes_on) {
        bookmark_free(bookmark);
        return;
    }
    bookmark_free(take_bookmark(self, bookmark->path, last_name(bookmark)));
    bookmark->until_ms = clock_ms() + BOOKMARK_MS;
    DL_APPEND(self->accesses.bookmarks, bookmark);
    DL_COUNT(self->accesses.bookmarks, bookmark, count);
    if (count > BOOKMARKS_MAX)
        drop_oldest_bookmark(self);
}

/* List one page. The root begins a new walk, which must not see the keys of an earlier walk. */
static enum outcome
list(struct backup *self, struct fiber *fiber, struct access *access,
    const struct message_access *m, struct report *report)
{
    struct bookmark *walk = m->reads_ahead ? take_bookmark(self, "", "") : NULL;
    struct bookmark *directory = take_bookmark(self, access->path, access->after);
    struct names *names = &directory->names;
    const enum outcome outcome = blocking_list(backup_place(self, fiber),
        &(struct listing){ .path = access->path,
            .after = names->last ? NULL : access->after,
            .limit = m->limit > 0 && m->limit < NAMES_MAX ? (size_t) m->limit : NAMES_MAX,
            .flat = walk ? &walk->flat : NULL },
        names, report);

    for (size_t i = 0; i < names->count; i++)
        found_pack(names->at[i].name, &names->at[i].entry, NULL, &access->body);
    access->answer.more = names->has_more;
    return_bookmark(self, directory, names->has_more);
    if (walk)
        return_bookmark(self, walk, outcome == DONE && !view_is(m->path, "/"));
    return outcome;
}

static enum outcome
measure(struct blocking place, struct message_accessed *answer, struct report *report)
{
    struct space space = { 0 };
    const enum outcome outcome = place.kind->space(place.backend, &space, report);

    answer->free_bytes = space.free_bytes;
    answer->total_bytes = space.total_bytes;
    answer->free_files = space.free_files;
    return outcome;
}

static bool
may_change(struct view path)
{
    return view_is(path, PLACE_MARKER) || view_is(path, PLACE_GUARD) ||
        view_begins(path, PLACE_PROBE);
}

/*
 * Replay the journal of a former primary, before the operator's acceptance gives it a backup's marker.
 * We cannot do that any earlier, because its server may still be in use. The replay has its own
 * process, so the worker never sees the root key.
 */
static enum outcome
replay_old_journal(const struct backup *self, struct report *report)
{
    struct marker found;
    struct report ignored;
    char *program;
    int status;

    if (!self->args.config ||
        place_read_marker(self->args.kind, &self->args.backend, &found, &ignored) != DONE ||
        !found.id[0] || found.name[0])
        return DONE;
    program = program_beside("knarr-worker");
    status =
        program_run((const char *[]){ program, "replay", "--config", self->args.config, NULL });
    free(program);
    if (status == 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "'%s' was a primary, and its journal may have the last writes, but the worker cannot "
        "replay it. The worker's log says why, and what to do",
        self->args.backend.name);
}

static enum outcome
change(struct backup *self, struct access *access, const struct message_access *m,
    struct report *report)
{
    const struct backend_kind *kind = self->args.kind;
    const struct view content = body_view(envelope_body(access->envelope));
    const struct change change = { .kind = (enum change_kind) m->kind,
        .path = access->path,
        .to = m->to.length > 0 ? access->to : NULL,
        .seq = ++self->number,
        .size = content.length,
        .mode = m->kind == MKDIR ? 0700 : 0600,
        .attributes = m->written };
    struct backend_args args = self->args.backend;
    struct backend *backend;
    enum outcome outcome;

    if (m->kind > RENAME || !may_change(m->path) || (m->kind == RENAME && !may_change(m->to)))
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%s: a worker's files can change only through replication", args.name);
    if (!view_begins(m->path, PLACE_PROBE) && replay_old_journal(self, report) != DONE)
        return REFUSED;
    args.is_trial = true;
    outcome = kind->open(&backend, &args, report);
    if (outcome != DONE)
        return outcome;
    outcome = backend_change(kind, backend, &change, content.at, report);
    if (outcome == DONE)
        outcome = backend_flush(kind, backend, report);
    kind->close(&backend);
    return outcome;
}

/*
 * Open a closed place for this one request. The directory of an unmounted disk is missing, but that
 * must not look like a missing file. Only a command that checks the place itself gets "not found".
 */
static enum outcome
open_for_now(struct backup *self, struct fiber *fiber, const struct message_access *m,
    struct report *report)
{
    struct backend_args args = self->args.backend;

    args.is_reader = true;
    args.pool = backup_pool(self);
    if (!self->backend && self->args.kind->open(&self->backend, &args, report) != DONE) {
        self->backend = NULL;
        if (m->by_command && cause_is_absent(report->cause) &&
            (may_change(m->path) || view_is(m->path, "/")))
            return REFUSED;
        report->cause = CAUSE_NETWORK;
        return RETRY;
    }
    if (!m->by_command && claim_check_reader(self, fiber, report) != DONE)
        return RETRY;
    if (!self->claim || (self->assigned.receives && !self->claim->is_foreign))
        claim_redo_intake(self);
    return DONE;
}

/*
 * Return true if the request has failed on a disk that has been mounted again since we opened it.
 * The next handle can then answer, so the client needs no error, and the copy no blame.
 */
static bool
has_met_old_mount(struct backup *self, struct report *failure)
{
    return failure->cause == CAUSE_IO && self->phase == FOLLOWING &&
        claim_check_path(self, failure) != DONE;
}

static enum outcome
access_job(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backup *self = owner;
    struct access *access = arg;
    const struct message_access *m = &envelope_message(access->envelope)->access;
    enum outcome outcome = fiber_is_cancelled(fiber) ? RETRY : DONE;

    access->found.length = access->body.length = 0;
    if (outcome == DONE && self->phase == CLOSED && m->kind >= ACCESS_LOOKUP)
        outcome = open_for_now(self, fiber, m, report);
    if (outcome == DONE && (m->kind == ACCESS_LOOKUP || m->kind == ACCESS_READ))
        outcome = target_resolve(self, fiber, &access->path, report);
    if (outcome == DONE && m->kind < ACCESS_LOOKUP)
        outcome = change(self, access, m, report);
    else if (outcome == DONE && m->kind == ACCESS_LIST)
        outcome = list(self, fiber, access, m, report);
    else if (outcome == DONE && m->kind == ACCESS_HISTORY)
        outcome = answers_give(self, fiber, body_view(envelope_body(access->envelope)),
            &access->body, report);
    else if (outcome == DONE && m->kind == ACCESS_SPACE)
        outcome = measure(backup_place(self, fiber), &access->answer, report);
    else if (outcome == DONE)
        outcome = read_file(self, fiber, access, m, report);
    access->is_running = false;
    if (fiber_is_cancelled(fiber)) {
        access->was_cancelled = true;
        return outcome;
    }
    if (outcome != DONE && has_met_old_mount(self, report)) {
        backup_fail(self, report);
        return outcome;
    }
    answer(self, access, outcome, report);
    access_free(self, access);
    return outcome;
}

void
on_access(void *arg, struct envelope *envelope)
{
    const struct message_access *m = &envelope_message(envelope)->access;
    struct access *access;
    struct backup *self = arg;
    struct report report;

    if (m->by_command && self->phase == FOLLOWING && claim_check_path(self, &report) != DONE)
        backup_fail(self, &report); /* `accept` must see the new disk */
    if (m->kind == ACCESS_PRUNE) {
        prune_ask(self, m);
        return;
    }
    access = memory_new(sizeof *access);
    access->envelope = envelope_make(envelope_message(envelope), envelope_body(envelope));
    access->path = view_dup(m->path);
    access->to = view_dup(m->to);
    access->after = view_dup(m->after);
    if (m->for_recovery && view_begins(m->path, MANIFEST_DIRECTORY))
        self->manifest.read_until_ms = clock_ms() + BOOKMARK_MS;
    if (m->for_recovery && view_is(m->path, MANIFEST_DIRECTORY) && self->phase == FOLLOWING) {
        access->session = self->session;
        access->round = rounds_next(&self->rounds) + 1; /* a flush, and then the segment */
    }
    if (!self->claim)
        self->assigned.backup = m->backup; /* for the answer, without an ASSIGN */
    if (!self->accesses.open)
        self->accesses.alive_ms = clock_ms();
    DL_APPEND(self->accesses.open, access);
}

/*
 * Return true if the request must wait for a segment, and ask for one. A drill reads the manifest,
 * and would otherwise miss the acknowledged changes that are only in the intake log so far.
 */
static bool
awaits_round(struct backup *self, const struct access *access)
{
    if (self->phase != FOLLOWING || access->session != self->session ||
        self->rounds.flushed >= access->round)
        return false;
    rounds_want_segment(self);
    return true;
}

/*
 * Return true if the next opening must wait, because it would cancel a request for the second time.
 * Otherwise:
 *
 *     1. A bucket is down. A drill's request needs some seconds for its attempts.
 *     2. The next probe is due earlier. It closes the handle, fails, and the request begins again.
 *     3. The bucket's error messages count as signs of life, so the drill waits for ever.
 *
 * Test: a_read_that_is_slower_than_the_probes_gets_its_answer, in backup_requests_test.c.
 */
bool
accesses_delay_opening(const struct backup *self)
{
    for (const struct access *access = self->accesses.open; access; access = access->next)
        if (access->was_cancelled)
            return true;
    return self->accesses.answers.is_opening;
}

static void
send_empty_part(struct backup *self, const struct access *access)
{
    const uint64_t ticket = envelope_message(access->envelope)->access.ticket;

    backup_post(self, asker_of(access),
        (struct message){ .tag = ACCESSED, .accessed = { .ticket = ticket, .continues = true } },
        NULL);
}

/*
 * A bucket gives us only whole pieces, which may take minutes on a shared line. As long as its bytes
 * arrive, we send empty parts, so that those who wait can tell it from a bucket that hangs.
 */
static void
send_signs_of_life(struct backup *self)
{
    const struct bucket *bucket = self->args.backend.bucket;
    struct accesses *accesses = &self->accesses;

    if (!bucket || !accesses->open)
        return;
    if (clock_ms() >= accesses->alive_ms + ALIVE_MS) {
        const bool is_alive = bucket->received_ms > accesses->alive_ms;

        for (struct access *access = accesses->open; access && is_alive; access = access->next)
            send_empty_part(self, access);
        accesses->alive_ms = clock_ms();
    }
    host_wake_at(self->host, accesses->alive_ms + ALIVE_MS);
}

/* Start the waiting requests, except during the check of the place's marker. */
void
accesses_work(struct backup *self)
{
    struct access *access, *next;

    while (self->accesses.bookmarks && self->accesses.bookmarks->until_ms <= clock_ms())
        drop_oldest_bookmark(self);
    send_signs_of_life(self);
    if (self->phase == CLOSING || (self->phase == OPENING && !self->backend))
        return;
    DL_FOREACH_SAFE(self->accesses.open, access, next)
    {
        const bool needs_index = envelope_message(access->envelope)->access.kind == ACCESS_HISTORY;

        if (access->is_running || awaits_round(self, access) ||
            (needs_index && answers_must_wait(self)))
            continue;
        access->is_running = true;
        fiber_start(&self->accesses.fibers, access_job, NULL, access);
    }
    if (fibers_resume(&self->accesses.fibers))
        host_wake_at(self->host, 0);
    answers_work(self);
    if (self->phase == CLOSED && !self->accesses.open && backup_has(self, HAS_NO_NETWORK))
        self->args.kind->close(&self->backend);
}
