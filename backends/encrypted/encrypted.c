#include "backends/encrypted/encrypted_internal.h"

#include "base/crypto/cipher.h"
#include "base/log.h"
#include "base/memory.h"

#include <assert.h>
#include <pthread.h>
#include <stdio.h>

bool
encrypted_is_marker(const char *path)
{
    return strncmp(path, "/" INTERNAL_PREFIX "-place", sizeof INTERNAL_PREFIX + 6) == 0 ||
        strcmp(path, "/backend_meta.json") == 0;
}

const char *
encrypted_owner(const struct backend *self, const char *path, const char *owner)
{
    if (self->args.owner)
        return self->args.owner;
    return owner ? owner : path;
}

/*
 * Decrypt attributes. Drop plain attributes in an encrypted place without `allows_other`, because
 * they may be forged.
 */
void
encrypted_plain_attributes(const struct backend *self, const char *owner,
    struct attributes *attributes)
{
    if (!attributes)
        return;
    if (attributes_are_encrypted(attributes_view(attributes)))
        attributes_decrypt(self->args.keys, owner, attributes);
    else if (!self->args.is_plain && !self->args.allows_other)
        attributes->length = 0;
}

/* ---- sizes ---------------------------------------------------------------------------- */

bool
encrypted_is_known_plain(const struct backend *self, const struct reading *reading,
    const struct entry *stored)
{
    const struct encrypted_args *args = &self->args;
    const char *path = reading->owner ? reading->owner : reading->path;

    if (!args->allows_other)
        return false;
    return stored->size == reading->plain_size ||
        (args->is_recorded &&
            args->is_recorded(args->records, path, stored->size, stored->mtime_ns));
}

static bool
has_old_key(struct backend *self, const char *path, const char *header)
{
    struct file_key key;
    struct report report;
    const char *owner = encrypted_owner(self, path, NULL);
    const bool is_old =
        file_key_unwrap(self->args.keys, owner, header, &key, &report) == DONE && key.root > 0;

    file_key_erase(&key);
    return is_old;
}

/*
 * Return true if the file has the wrong encryption, or segments where only OpenViking's layout may
 * be.
 */
static bool
has_other_form(const struct backend *self, bool is_encrypted, const char *header)
{
    if (is_encrypted == self->args.is_plain)
        return true;
    return is_encrypted && self->args.segments_from == UINT64_MAX && cipher_has_segments(header);
}

/*
 * Read the header of a file, for the plain size and the form. A file without encryption keeps its
 * stored size.
 */
static enum outcome
examine_header(struct backend *self, struct fiber *fiber, const char *path, uint64_t ahead_key,
    bool *is_outdated, struct entry *entry, struct report *report)
{
    const struct reading reading = { .path = path,
        .if_version = entry->version,
        .shows_damage = true,
        .ahead_key = ahead_key };
    struct report ignored;
    struct entry read;
    char header[CIPHER_HEADER];
    size_t got;
    bool is_encrypted;
    enum outcome outcome =
        encrypted_read_raw(self, fiber, &reading, 0, header, sizeof header, &got, &read, report);

    if (outcome != DONE)
        return outcome;
    is_encrypted = !encrypted_is_known_plain(self, &reading, &read) &&
        cipher_plain_size((struct view){ header, got }, read.size, &entry->size, &ignored) == DONE;
    if (is_outdated)
        *is_outdated = has_other_form(self, is_encrypted, header) ||
            (is_encrypted && keys_count(self->args.keys) > 1 && has_old_key(self, path, header));
    return DONE;
}

enum outcome
encrypted_plain_size(struct backend *self, struct fiber *fiber, const char *path,
    uint64_t ahead_key, bool *is_outdated, struct entry *entry, struct report *report)
{
    const bool is_encrypting_here = !self->args.is_plain;
    const bool may_be_old = is_outdated && keys_count(self->args.keys) > 1;
    const bool may_have_segments = entry->size > SEGMENTS_MIN + CIPHER_OVERHEAD;

    if (entry->is_directory || entry->is_placeholder || encrypted_is_marker(path))
        return DONE;
    if (self->args.allows_other || (is_encrypting_here && (may_be_old || may_have_segments)))
        return examine_header(self, fiber, path, ahead_key, is_outdated, entry, report);
    if (is_encrypting_here && entry->size >= CIPHER_OVERHEAD)
        entry->size -= CIPHER_OVERHEAD;
    return DONE;
}

static_assert(PLACEHOLDER_HASH_BYTES >= CONTENT_HASH_BYTES + CIPHER_OVERHEAD,
    "space for encryption");

/* A hash that cannot be decrypted becomes none. So does a plain one where it may be forged. */
static void
decrypt_placeholder(struct backend *self, const char *path, struct placeholder *placeholder,
    bool *is_outdated)
{
    const struct view stored = placeholder_hash(placeholder);
    const bool is_encrypted = stored.length == CONTENT_HASH_BYTES + CIPHER_OVERHEAD;
    struct bytes hash = { NULL, 0, 0 };
    struct report ignored;

    if (is_outdated)
        *is_outdated = is_encrypted == self->args.is_plain ||
            (is_encrypted && has_old_key(self, path, stored.at));
    if (!is_encrypted && (self->args.is_plain || self->args.allows_other))
        return;
    if (is_encrypted &&
        cipher_decrypt(self->args.keys, encrypted_owner(self, path, NULL), stored, &hash,
            &ignored) != DONE)
        hash.length = 0;
    *placeholder = placeholder_of(placeholder->size, bytes_view(&hash));
    bytes_free(&hash);
}

/*
 * Look up the plain size and attributes. The file may be replaced between the lookup and the read
 * of its header.
 */
static enum outcome
lookup_plain(struct backend *self, struct fiber *fiber, struct lookup *lookup, bool *is_outdated,
    struct report *report)
{
    struct placeholder *const wanted = lookup->placeholder, placeholder;
    enum outcome outcome;
    int tries = 0;

    lookup->placeholder = &placeholder;
    do {
        outcome = blocking_lookup(encrypted_inner(self, fiber), lookup, report);
        if (outcome == DONE)
            outcome = encrypted_plain_size(self, fiber, lookup->path, 0, is_outdated,
                &lookup->entry, report);
    } while (outcome != DONE && report->cause == CAUSE_CONFLICT && ++tries < ENCRYPTED_TRIES);
    lookup->placeholder = wanted;
    if (outcome == DONE && lookup->entry.is_placeholder && (wanted || is_outdated)) {
        decrypt_placeholder(self, lookup->path, &placeholder, is_outdated);
        if (wanted)
            *wanted = placeholder;
    }
    if (outcome == DONE)
        encrypted_plain_attributes(self, encrypted_owner(self, lookup->path, NULL),
            lookup->attributes);
    return outcome;
}

static enum outcome
encrypted_lookup(struct backend *self, struct fiber *fiber, struct lookup *lookup,
    struct report *report)
{
    return lookup_plain(self, fiber, lookup, NULL, report);
}

struct blocking
encrypted_unwrap(struct blocking place)
{
    return place.kind->lookup == encrypted_lookup ? encrypted_inner(place.backend, place.fiber)
                                                  : place;
}

enum outcome
encrypted_examine(struct blocking place, struct lookup *lookup, bool *is_outdated,
    struct report *report)
{
    *is_outdated = false;
    if (place.kind->lookup != encrypted_lookup)
        return blocking_lookup(place, lookup, report);
    return lookup_plain(place.backend, place.fiber, lookup, is_outdated, report);
}

/* Give the names of a page their plain sizes. A file that is gone meanwhile is left out. */
static enum outcome
resize_page(struct backend *self, struct fiber *fiber, const char *directory, struct names *names,
    struct report *report)
{
    char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 2];

    for (size_t i = 0; i < names->count;) {
        struct lookup found = { .path = path, .entry = names->at[i].entry };

        snprintf(path, sizeof path, "%s/%s", directory[1] ? directory : "", names->at[i].name);
        if (found.entry.is_special ||
            encrypted_plain_size(self, fiber, path, 0, NULL, &found.entry, report) == DONE ||
            lookup_plain(self, fiber, &found, NULL, report) == DONE) {
            names->at[i++].entry = found.entry;
            continue;
        }
        if (report->cause != CAUSE_NOT_FOUND)
            return RETRY;
        free(names->at[i].name);
        memmove(names->at + i, names->at + i + 1, (--names->count - i) * sizeof *names->at);
    }
    return DONE;
}

static enum outcome
encrypted_list(struct backend *self, struct fiber *fiber, const struct listing *listing,
    struct names *names, struct report *report)
{
    enum outcome outcome;

    do {
        outcome = blocking_list(encrypted_inner(self, fiber), listing, names, report);
        if (outcome == DONE)
            outcome = resize_page(self, fiber, listing->path, names, report);
    } while (outcome == DONE && names->count == 0 && names->has_more);
    return outcome;
}

/* ---- calls that go to the wrapped kind --------------------------------------------------- */

static void
encrypted_close(struct backend **backend)
{
    struct backend *self = *backend;

    if (!self)
        return;
    self->args.kind->close(&self->inner);
    encrypted_wipe_all(self);
    keys_free(&self->args.keys);
    free(self->name);
    free(self);
    *backend = NULL;
}

static enum outcome
encrypted_open(struct backend **backend, const struct backend_args *args, struct report *report)
{
    struct backend *self = memory_new(sizeof *self);
    enum outcome outcome;

    assert(args->encrypted.keys);
    self->name = memory_copy(args->name, strlen(args->name));
    self->args = args->encrypted;
    self->pool = args->pool;
    self->is_reader = args->is_reader;
    keys_hold(self->args.keys);
    outcome = self->args.kind->open(&self->inner, args, report);
    if (outcome == DONE)
        *backend = self;
    else
        encrypted_close(&self);
    return outcome;
}

static enum outcome
encrypted_flush(struct backend *self, struct fiber *fiber, struct report *report)
{
    return blocking_flush(encrypted_inner(self, fiber), report);
}

static enum outcome
encrypted_space(struct backend *self, struct space *space, struct report *report)
{
    return self->args.kind->space(self->inner, space, report);
}

static enum outcome
encrypted_lifecycle(struct backend *self, struct fiber *fiber, struct lifecycle *rules,
    struct report *report)
{
    return self->args.kind->lifecycle(self->inner, fiber, rules, report);
}

static int
encrypted_directory(struct backend *self)
{
    return self->args.kind->directory(self->inner);
}

/*
 * Wrap the file key with the current root key, in the header. Refuse a file with attributes, which
 * have a key of their own.
 */
static enum outcome
rewrap(struct backend *self, const char *path, const char *owner, const char *header,
    uint64_t version, bool has_attributes, struct report *report)
{
    struct bytes renewed = { NULL, 0, 0 };
    struct file_key key;
    enum outcome outcome = file_key_unwrap(self->args.keys, owner, header, &key, report);

    if (outcome == DONE && key.root > 0 && (!self->args.kind->patch || has_attributes)) {
        outcome = report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s: it has to be written again",
            self->name);
    } else if (outcome == DONE && key.root > 0) {
        file_key_rewrap(self->args.keys, owner, &key, &renewed);
        outcome =
            self->args.kind->patch(self->inner, path, version, renewed.at, renewed.length, report);
    }
    bytes_free(&renewed);
    file_key_erase(&key);
    return outcome;
}

enum outcome
encrypted_renew(struct blocking place, const char *path, struct report *report)
{
    struct backend *self = place.backend;
    struct attributes attributes = { .length = 0 };
    const struct reading reading = { .path = path, .attributes = &attributes };
    char header[CIPHER_HEADER];
    struct entry entry;
    size_t got;
    bool is_encrypted;
    enum outcome outcome;

    assert(place.kind->lookup == encrypted_lookup);
    outcome = encrypted_read_raw(self, place.fiber, &reading, 0, header, sizeof header, &got,
        &entry, report);
    if (outcome != DONE)
        return outcome; /* also for a placeholder, which is simply written again */
    is_encrypted = got == sizeof header && cipher_is_encrypted((struct view){ header, got }) &&
        !encrypted_is_known_plain(self, &reading, &entry);
    if (has_other_form(self, is_encrypted, header))
        return report_set(report, REFUSED, CAUSE_UNSUPPORTED, "%s: it has to be written again",
            self->name);
    return is_encrypted ? rewrap(self, path, encrypted_owner(self, path, NULL), header,
                              entry.version, attributes.length > 0, report)
                        : DONE;
}

enum { KINDS_MAX = 8 };

const struct backend_kind *
encrypted_kind(const struct backend_kind *inner)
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
            .traits = inner->traits & ~(unsigned) (EXTENDS | RESUMES),
            .open = encrypted_open,
            .close = encrypted_close,
            .begin = encrypted_begin,
            .write = encrypted_write,
            .finish = encrypted_finish,
            .drop = encrypted_drop,
            .change = encrypted_change,
            .flush = encrypted_flush,
            .lookup = encrypted_lookup,
            .read = encrypted_read,
            .list = encrypted_list,
            .space = encrypted_space,
            .lifecycle = inner->lifecycle ? encrypted_lifecycle : NULL,
            .directory = inner->directory ? encrypted_directory : NULL,
        };
        wrapped[i] = inner;
    }
    pthread_mutex_unlock(&mutex);
    return &wrappers[i];
}

bool
encrypted_may_begin_with(struct view first)
{
    return first.length > 0 && (first.length < CIPHER_HEADER || cipher_is_encrypted(first));
}

/* ---- attributes ------------------------------------------------------------------------------ */

/*
 * Encrypted attributes have the format of a small encrypted file. The form shows in the first
 * bytes: plain attributes never begin with a capital letter.
 */

static_assert(ATTRIBUTES_STORED_BYTES == ATTRIBUTES_BYTES + CIPHER_OVERHEAD,
    "space for encryption");

bool
attributes_are_encrypted(struct view text)
{
    return text.length > 0 && cipher_is_encrypted(text);
}

void
attributes_encrypt(struct keys *keys, const char *owner, struct attributes *attributes)
{
    struct bytes encrypted = { NULL, 0, 0 };

    if (attributes->length == 0 || attributes_are_encrypted(attributes_view(attributes)))
        return;
    cipher_encrypt(keys, owner, attributes_view(attributes), &encrypted);
    attributes_fill(attributes, (struct view){ encrypted.at, encrypted.length });
    bytes_free(&encrypted);
}

void
attributes_decrypt(struct keys *keys, const char *owner, struct attributes *attributes)
{
    struct bytes plain = { NULL, 0, 0 };
    struct report report;

    if (!attributes_are_encrypted(attributes_view(attributes)))
        return;
    if (cipher_decrypt(keys, owner, attributes_view(attributes), &plain, &report) != DONE)
        LOG(WARN, "attributes_unreadable", "path=%s reason=%s", log_quote(owner),
            log_quote(report.text));
    attributes_fill(attributes, (struct view){ plain.at, plain.length });
    bytes_free(&plain);
}
