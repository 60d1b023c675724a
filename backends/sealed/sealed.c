#include "backends/sealed/sealed_internal.h"

#include "base/crypto/seal.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/past.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>

bool
sealed_is_mark(const char *path)
{
    return strncmp(path, "/" INTERNAL_PREFIX "-place", sizeof INTERNAL_PREFIX + 6) == 0 ||
        strcmp(path, "/backend_meta.json") == 0;
}

const char *
sealed_owner(const struct backend *self, const char *path, const char *owner)
{
    if (self->how.owner)
        return self->how.owner;
    return past_time(view_of(path)) > 0 ? past_plain(view_of(path)).at : owner ? owner : path;
}

/* Without `allows_other`, plain attributes in an encrypted place may be forged. */
void
sealed_present(const struct backend *self, const char *owner, struct attributes *attributes)
{
    if (!attributes)
        return;
    if (attributes_are_sealed(attributes_view(attributes)))
        attributes_open(self->how.keys, owner, attributes);
    else if (!self->how.is_plain && !self->how.allows_other)
        attributes->length = 0;
}

/* ---- sizes ---------------------------------------------------------------------------- */

static bool
has_old_key(struct backend *self, const char *path, const char *header)
{
    struct seal_key key;
    struct report report;
    const char *owner = sealed_owner(self, path, NULL);
    const bool is_old =
        seal_open_key(self->how.keys, owner, header, &key, &report) == DONE && key.root > 0;

    seal_forget(&key);
    return is_old;
}

/* A file without encryption keeps its stored size. */
static enum outcome
look_inside(struct backend *self, struct fiber *fiber, const char *path, struct entry *entry,
    struct report *report)
{
    const struct reading reading = { .path = path,
        .if_version = entry->version,
        .shows_damage = true };
    struct report untold;
    struct entry read;
    char header[SEAL_HEADER];
    size_t got;
    bool is_sealed;
    enum outcome outcome =
        sealed_read_raw(self, fiber, &reading, 0, header, sizeof header, &got, &read, report);

    if (outcome != DONE)
        return outcome;
    is_sealed =
        seal_plain_size((struct view){ header, got }, read.size, &entry->size, &untold) == DONE;
    entry->is_odd = is_sealed == self->how.is_plain ||
        (is_sealed && keys_count(self->how.keys) > 1 && has_old_key(self, path, header));
    return DONE;
}

enum outcome
sealed_resize(struct backend *self, struct fiber *fiber, const char *path, bool wants_odd,
    struct entry *entry, struct report *report)
{
    const bool is_sealing_here = !self->how.is_plain;
    const bool may_be_old = wants_odd && keys_count(self->how.keys) > 1;

    if (entry->is_directory || sealed_is_mark(path))
        return DONE;
    if (self->how.allows_other || (is_sealing_here && may_be_old) ||
        (is_sealing_here && entry->size > SEGMENTS_MIN + SEAL_OVERHEAD))
        return look_inside(self, fiber, path, entry, report);
    if (is_sealing_here && entry->size >= SEAL_OVERHEAD)
        entry->size -= SEAL_OVERHEAD;
    return DONE;
}

/* The file may be replaced between the lookup and the read of its header. */
static enum outcome
look(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct backend *self = owner;
    struct lookup *lookup = arg;
    enum outcome outcome;
    int tries = 0;

    do {
        outcome = blocking_lookup(sealed_inner(self, fiber), lookup, report);
        if (outcome == DONE)
            outcome =
                sealed_resize(self, fiber, lookup->path, lookup->wants_odd, &lookup->entry, report);
    } while (outcome != DONE && report->cause == CAUSE_CONFLICT && ++tries < SEALED_TRIES);
    if (outcome == DONE)
        sealed_present(self, sealed_owner(self, lookup->path, NULL), lookup->attributes);
    return outcome;
}

static void
sealed_lookup(struct backend *self, struct lookup *lookup)
{
    fiber_start(&self->fibers, look, blocking_lookup_ended, lookup);
}

/* A file that is gone meanwhile is left out. */
static enum outcome
tell_name(struct backend *self, struct fiber *fiber, struct listing *listing,
    const struct name *name, struct report *report)
{
    char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 2];
    struct lookup told = { .path = path, .wants_odd = listing->wants_odd, .entry = name->entry };

    snprintf(path, sizeof path, "%s/%s", listing->path[1] ? listing->path : "", name->name);
    if (sealed_resize(self, fiber, path, told.wants_odd, &told.entry, report) != DONE &&
        look(fiber, self, &told, report) != DONE)
        return report->cause == CAUSE_NOT_FOUND ? DONE : RETRY;
    listing->found(listing, name->name, &told.entry);
    return DONE;
}

static enum outcome
list(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct listing *listing = arg;
    struct names names = { 0 };
    enum outcome outcome = blocking_list(sealed_inner(owner, fiber), listing, &names, report);

    for (size_t i = 0; i < names.count && outcome == DONE; i++)
        outcome = tell_name(owner, fiber, listing, &names.at[i], report);
    listing->has_more = names.has_more;
    names_free(&names);
    return outcome;
}

static void
sealed_list(struct backend *self, struct listing *listing)
{
    fiber_start(&self->fibers, list, blocking_list_ended, listing);
}

/* ---- calls that go to the wrapped kind --------------------------------------------------- */

static void
sealed_close(struct backend **backend)
{
    struct backend *self = *backend;

    if (!self)
        return;
    self->how.kind->close(&self->inner);
    fibers_cancel(&self->fibers);
    fibers_cancel(&self->wholes);
    sealed_forget(self);
    keys_free(&self->how.keys);
    free(self->name);
    free(self);
    *backend = NULL;
}

static enum outcome
sealed_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);
    enum outcome outcome;

    assert(args->sealed.keys);
    self->name = memory_copy(args->name, strlen(args->name));
    self->how = args->sealed;
    self->fibers = blocking_fibers(self, self->how.kind);
    self->wholes = (struct fibers){ .owner = self, .limit = 1 };
    keys_hold(self->how.keys);
    outcome = self->how.kind->open(&self->inner, args, report);
    if (outcome == DONE)
        *backend = self;
    else
        sealed_close(&self);
    return outcome;
}

static bool
sealed_is_sound(struct backend *self, struct report *report)
{
    return self->how.kind->is_sound(self->inner, report);
}

static void
sealed_flush(struct backend *self, struct flush *flush)
{
    self->how.kind->flush(self->inner, flush);
}

static enum outcome
sealed_space(struct backend *self, struct space *space, struct report *report)
{
    return self->how.kind->space(self->inner, space, report);
}

static int
sealed_watch(struct backend *self, struct pollfd *fds, int limit, int *timeout_ms)
{
    return self->how.kind->watch(self->inner, fds, limit, timeout_ms);
}

static void
sealed_turn(struct backend *self)
{
    self->how.kind->turn(self->inner);
}

static int
sealed_directory(struct backend *self)
{
    return self->how.kind->directory(self->inner);
}

/* Only the wrapped key changes, in the header. Attributes have a key of their own. */
static enum outcome
rewrap(struct backend *self, const char *path, const char *owner, const char *header,
    uint64_t version, bool has_attributes, struct report *report)
{
    struct bytes renewed = { NULL, 0, 0 };
    struct seal_key key;
    enum outcome outcome = seal_open_key(self->how.keys, owner, header, &key, report);

    if (outcome == DONE && key.root > 0 && (!self->how.kind->patch || has_attributes)) {
        outcome = report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s: it has to be written again",
            self->name);
    } else if (outcome == DONE && key.root > 0) {
        seal_rewrap(self->how.keys, owner, &key, &renewed);
        outcome =
            self->how.kind->patch(self->inner, path, version, renewed.at, renewed.length, report);
    }
    bytes_free(&renewed);
    seal_forget(&key);
    return outcome;
}

static enum outcome
sealed_renew(struct backend *self, struct fiber *fiber, const char *path, const char *owner,
    struct report *report)
{
    struct attributes attributes = { .length = 0 };
    const struct reading reading = { .path = path, .attributes = &attributes };
    char header[SEAL_HEADER];
    struct entry entry;
    size_t got;
    bool is_sealed;
    enum outcome outcome =
        sealed_read_raw(self, fiber, &reading, 0, header, sizeof header, &got, &entry, report);

    if (outcome != DONE)
        return outcome;
    is_sealed = got == sizeof header && seal_is((struct view){ header, got });
    if (is_sealed == self->how.is_plain)
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s: it has to be written again",
            self->name);
    return is_sealed ? rewrap(self, path, sealed_owner(self, path, owner), header, entry.version,
                           attributes.length > 0, report)
                     : DONE;
}

enum { KINDS_MAX = 8 };

const struct backend_kind *
sealed_kind(const struct backend_kind *inner)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static struct backend_kind wrappers[KINDS_MAX];
    static const struct backend_kind *wrapped[KINDS_MAX];
    unsigned i = 0;

    pthread_mutex_lock(&mutex);
    while (wrapped[i] && wrapped[i] != inner)
        i++;
    assert(i < KINDS_MAX - 1);
    if (!wrapped[i]) {
        wrappers[i] = (struct backend_kind){
            .name = inner->name,
            .traits = inner->traits & ~(unsigned) EXTENDS,
            .open = sealed_open,
            .close = sealed_close,
            .begin = sealed_begin,
            .write = sealed_write,
            .finish = sealed_finish,
            .cancel = sealed_cancel,
            .flush = sealed_flush,
            .is_sound = inner->is_sound ? sealed_is_sound : NULL,
            .lookup = sealed_lookup,
            .read = sealed_read,
            .list = sealed_list,
            .space = sealed_space,
            .directory = inner->directory ? sealed_directory : NULL,
            .renew = sealed_renew,
            .watch = inner->watch ? sealed_watch : NULL,
            .turn = inner->turn ? sealed_turn : NULL,
        };
        wrapped[i] = inner;
    }
    pthread_mutex_unlock(&mutex);
    return &wrappers[i];
}

/* ---- attributes ------------------------------------------------------------------------------ */

/*
 * Encrypted attributes have the format of a small encrypted file. The form shows in the first
 * bytes: plain attributes never begin with a capital letter.
 */

static_assert(ATTRIBUTES_STORED_BYTES == ATTRIBUTES_BYTES + SEAL_OVERHEAD, "room for encryption");

bool
attributes_are_sealed(struct view text)
{
    return text.length > 0 && seal_is(text);
}

void
attributes_seal(struct keys *keys, const char *owner, struct attributes *attributes)
{
    struct bytes sealed = { NULL, 0, 0 };

    if (attributes->length == 0 || attributes_are_sealed(attributes_view(attributes)))
        return;
    seal_whole(keys, owner, attributes_view(attributes), &sealed);
    attributes_fill(attributes, (struct view){ sealed.at, sealed.length });
    bytes_free(&sealed);
}

void
attributes_open(struct keys *keys, const char *owner, struct attributes *attributes)
{
    struct bytes plain = { NULL, 0, 0 };
    struct report report;

    if (!attributes_are_sealed(attributes_view(attributes)))
        return;
    if (seal_open(keys, owner, attributes_view(attributes), &plain, &report) != DONE)
        LOG(WARN, "attributes_unreadable", "path=%s reason=%s", log_quote(owner),
            log_quote(report.text));
    attributes_fill(attributes, (struct view){ plain.at, plain.length });
    bytes_free(&plain);
}
