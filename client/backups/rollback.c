#include "client/backups/rollback.h"

#include "base/content_hash.h"
#include "base/hex.h"
#include "base/names/uri.h"
#include "client/batch.h"
#include "client/change.h"
#include "client/pages.h"
#include "client/put.h"

#include <stdlib.h>
#include <sys/stat.h>

enum rollback_action
rollback_decide(struct rollback_facts facts)
{
    if (facts.is_directory)
        return ROLLBACK_KEEP_DIRECTORY;
    if (facts.has_same_size && facts.earlier == CONTENT_NOT_COMPARED)
        return ROLLBACK_COMPARE_EARLIER;
    if (facts.earlier == CONTENT_SAME)
        return ROLLBACK_UNCHANGED;
    if (!facts.may_overwrite)
        return ROLLBACK_KEEP_CHANGED;
    if (facts.backup == CONTENT_NOT_COMPARED)
        return ROLLBACK_COMPARE_BACKUP;
    if (facts.backup == CONTENT_SAME)
        return ROLLBACK_REPLACE;
    return facts.may_set_aside ? ROLLBACK_SET_ASIDE : ROLLBACK_KEEP_ONLY_COPY;
}

/* ---- what the backups have ------------------------------------------------------------------ */

struct comparison {
    struct rollback *rollback;
    const char *path;
    struct view hash;
    const char *backup; /* that is being asked */
    bool is_same;
};

static bool
compare(struct comparison *self, struct earlier_listing listing)
{
    struct knarr_result result;

    listing.path = self->path;
    listing.context = self;
    listing.hash = self->hash;
    earlier_list(self->rollback->reader, &listing, &result);
    knarr_result_clear(&result);
    return self->is_same;
}

static bool
note_hash(void *comparison, const struct earlier_entry *found)
{
    ((struct comparison *) comparison)->is_same = found->has_hash;
    return true;
}

/* An encrypted backup's row has a keyed hash, which only the server can compare. */
bool
rollback_has_hash(struct rollback *self, const struct earlier_entry *earlier, struct view hash)
{
    struct view row = earlier->row;
    struct message message;

    if (hash.length > 0 && message_next(&row, &message) && message.tag == ITEM &&
        view_equal(message.item.hash, hash))
        return true;
    return compare(&(struct comparison){ self, earlier->path, .hash = hash },
        (struct earlier_listing){ self->time, .on_entry = note_hash });
}

/* Have the server verify the copy of the backup that is being asked. */
static bool
verify_copy(void *comparison, const struct earlier_entry *found)
{
    struct comparison *self = comparison;
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (self->backup && found->has_hash && !found->is_excluded)
        self->is_same = earlier_get(self->rollback->reader, found, self->backup, EARLIER_DRAFT,
                            found->entry.size, 0, NULL, NULL, &result) == KNARR_DONE;
    knarr_result_clear(&result);
    return true;
}

/*
 * A promoted primary would verify the very file that we are about to replace.
 * Test: a_restore_does_not_take_the_present_file_for_its_own_backup, in versions_kept_story.py.
 */
static void
ask_backup(void *comparison, const struct earlier_backup *backup)
{
    struct comparison *self = comparison;

    if (self->is_same || backup->keep_days == 0 || earlier_is_frozen(backup))
        return;
    self->backup = backup->name;
    compare(self,
        (struct earlier_listing){ { self->rollback->began_ns, .backup = backup->name },
            .on_entry = verify_copy });
    self->backup = NULL;
}

bool
rollback_keeps_content(struct rollback *self, const char *path, struct view hash)
{
    return compare(&(struct comparison){ self, path, .hash = hash },
        (struct earlier_listing){ .time.at_ns = self->began_ns,
            .on_entry = verify_copy,
            .on_backup = ask_backup });
}

/* ---- what the primary has ------------------------------------------------------------------- */

static bool
copy_entry(void *into, const struct knarr_entry *entry)
{
    *(struct knarr_entry *) into = *entry;
    return true;
}

/* Hash the present file. Another program may have changed the bytes, so the catalog is not asked. */
static struct view
present_hash(struct rollback_path *self)
{
    const struct knarr_read_options options = { KNARR_PRIMARY, .version = self->present.version };
    struct content_hash *hash = content_hash_new();
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (content_hash_view(self->hash).length == 0 &&
        knarr_get(self->rollback->writer, self->uri, 0, UINT64_MAX, content_hash_take, hash,
            &options, &result) == KNARR_DONE)
        content_hash_result(hash, self->hash);
    knarr_result_clear(&result);
    content_hash_free(&hash);
    return content_hash_view(self->hash);
}

bool
rollback_is_answer(const struct rollback *self, const struct knarr_entry *present,
    const struct earlier_entry *earlier)
{
    const bool asks_only_backups = self->time.backup || self->time.is_consistent;
    const bool was_set_back = earlier && earlier->since_ns > present->since_ns;

    return present->since_ns > 0 && present->since_ns <= self->time.at_ns && !was_set_back &&
        !asks_only_backups;
}

bool
rollback_is_intact(struct rollback_path *self)
{
    char hash[sizeof self->present.hash];

    if (self->present.is_directory)
        return true;
    present_hash(self);
    hex_write(hash, self->hash, sizeof self->hash);
    return strcmp(hash, self->present.hash) == 0;
}

bool
rollback_has_earlier(struct rollback_path *self, const struct earlier_entry *earlier)
{
    return self->present.size == earlier->entry.size &&
        rollback_has_hash(self->rollback, earlier, present_hash(self));
}

static enum content_match
match_if(bool is_same)
{
    return is_same ? CONTENT_SAME : CONTENT_DIFFERENT;
}

/* `earlier` is the version to compare the file with; NULL: it differs. */
static enum rollback_action
examine(struct rollback_path *self, const struct earlier_entry *earlier)
{
    struct rollback *rollback = self->rollback;
    struct rollback_facts facts = { .may_overwrite = rollback->overwrites,
        .may_set_aside = rollback->sets_aside && !self->present.is_placeholder,
        .is_directory = self->present.is_directory,
        .has_same_size = earlier && self->present.size == earlier->entry.size };

    if (!self->present.uri)
        return ROLLBACK_CREATE;
    if (rollback_decide(facts) == ROLLBACK_COMPARE_EARLIER)
        facts.earlier = match_if(rollback_has_earlier(self, earlier));
    if (rollback_decide(facts) == ROLLBACK_COMPARE_BACKUP)
        facts.backup = match_if(rollback_keeps_content(rollback, self->path, present_hash(self)));
    return rollback_decide(facts);
}

/* ---- files ---------------------------------------------------------------------------------- */

/* The read of an earlier file, while we write it. */
struct file {
    struct rollback *rollback;
    const struct earlier_entry *earlier;
    uint64_t version; /* that it replaces */
    uint64_t offset;  /* of the next read */
    char *into;
    struct knarr_result read;
};

static bool
take_bytes(void *file, const void *bytes, size_t length, uint64_t size)
{
    struct file *self = file;

    (void) size;
    memcpy(self->into, bytes, length);
    self->into += length;
    self->offset += length;
    if (self->rollback->on_bytes)
        self->rollback->on_bytes(self->rollback->context, length);
    return true;
}

static ssize_t
read_more(void *file, void *into, size_t capacity)
{
    struct file *self = file;

    self->into = into;
    if (self->offset < self->earlier->entry.size &&
        earlier_get(self->rollback->reader, self->earlier, self->rollback->time.backup,
            EARLIER_DRAFT, self->offset, capacity, take_bytes, self, &self->read) != KNARR_DONE)
        return -1;
    return self->into - (char *) into;
}

/* Write the earlier file. Replace only the examined version: a later version has no copy yet. */
static void
write_earlier(struct file *self, struct knarr_result *result)
{
    const struct knarr_entry *earlier = &self->earlier->entry;
    const struct knarr_write_options options = { .how =
                                                     self->version ? KNARR_REPLACE : KNARR_CREATE,
        .version = self->version,
        .attributes = earlier->attributes,
        .mode = earlier->mode,
        .mtime_ns = earlier->mtime_ns > 0 ? earlier->mtime_ns : 1 };

    do {
        self->offset = 0;
        result_init(&self->read);
        knarr_result_clear(result);
        knarr_put(self->rollback->writer, earlier->uri, KNARR_SIZE_UNKNOWN, read_more, self,
            &options, result);
    } while (put_may_start_again(self->rollback->writer, result));
    if (self->read.outcome != KNARR_DONE) {
        knarr_result_clear(result);
        *result = self->read;
    }
}

/* Describe the primary's entry. False: a failure. An absent path gives no `uri`. */
static bool
describe(struct rollback *self, const char *uri, struct knarr_entry *present,
    struct knarr_result *result)
{
    present->uri = NULL;
    knarr_describe(self->writer, uri, copy_entry, present, result);
    if (strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) == 0) {
        knarr_result_clear(result);
        result_init(result);
    }
    return result->outcome == KNARR_DONE;
}

static void
carry_out(struct rollback_path *self, enum rollback_action action,
    const struct earlier_entry *earlier, struct knarr_result *result)
{
    struct rollback *rollback = self->rollback;
    struct file file = { rollback, earlier, .version = self->present.version };

    if (action == ROLLBACK_SET_ASIDE &&
        pages_ask(rollback->writer,
            &(struct message){ .tag = SET_ASIDE, .set_aside.uri = view_of(self->uri) },
            &rollback->aside) != KNARR_DONE)
        *result = rollback->aside;
    else if (action >= ROLLBACK_CREATE && earlier)
        write_earlier(&file, result);
    else if (action >= ROLLBACK_CREATE)
        knarr_remove(rollback->writer, self->uri, false,
            &(struct knarr_write_options){ .version = file.version }, result);
    if (file.read.outcome == KNARR_RETRY && strcmp(file.read.cause, cause_name(CAUSE_DAMAGED)) == 0)
        write_earlier(&file, result); /* the server now looks for another copy */
    self->is_unreadable = file.read.outcome != KNARR_DONE;
}

enum rollback_action
rollback_replace(struct rollback_path *self, const struct earlier_entry *earlier,
    struct knarr_result *result)
{
    const enum rollback_action action = examine(self, NULL);

    carry_out(self, action, earlier, result);
    if (!earlier && action >= ROLLBACK_CREATE && result->outcome == KNARR_DONE)
        self->present = (struct knarr_entry){ .uri = NULL };
    return action;
}

enum rollback_action
rollback_file(struct rollback *self, const struct earlier_entry *earlier,
    struct knarr_result *result)
{
    struct rollback_path path = { self, earlier->path, .uri = earlier->entry.uri };
    const enum rollback_action action =
        describe(self, path.uri, &path.present, result) ? examine(&path, earlier) : ROLLBACK_CREATE;

    if (result->outcome == KNARR_DONE && !self->is_dry)
        carry_out(&path, action, earlier, result);
    return action;
}

/* ---- directories ---------------------------------------------------------------------------- */

struct final_mode {
    char *uri;
    uint32_t mode;
};

enum knarr_outcome
rollback_directory(struct rollback *self, const struct earlier_entry *earlier,
    struct knarr_result *result)
{
    const struct knarr_entry *wanted = &earlier->entry;
    const struct knarr_write_options options = { .mode = wanted->mode | S_IRWXU };
    struct knarr_entry present = { .mode = options.mode };

    result_init(result);
    if (self->is_dry || path_is_scope(view_of(earlier->path)) ||
        !describe(self, wanted->uri, &present, result))
        return result->outcome;
    if (!present.is_directory)
        knarr_mkdir(self->writer, wanted->uri, &options, result);
    if (result->outcome == KNARR_DONE && present.mode != wanted->mode &&
        (!present.uri || self->overwrites)) {
        const struct final_mode final = { view_dup(view_of(wanted->uri)), wanted->mode };

        bytes_add(&self->modes, (struct view){ (const char *) &final, sizeof final });
    }
    return result->outcome;
}

static bool
make_parent(void *self, const struct earlier_entry *earlier)
{
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (earlier->entry.is_directory && earlier->entry.uri[0])
        rollback_directory(self, earlier, &result);
    knarr_result_clear(&result);
    return true;
}

void
rollback_parents(struct rollback *self, const char *path)
{
    const bool overwrites = self->overwrites;

    self->overwrites = false;
    for (const char *end = strchr(path + 1, '/'); end; end = strchr(end + 1, '/')) {
        char *parent = memory_copy(path, (size_t) (end - path));
        struct knarr_result result;

        earlier_list(self->reader,
            &(struct earlier_listing){ self->time, parent, SCOPE_PATH, make_parent,
                .context = self },
            &result);
        knarr_result_clear(&result);
        free(parent);
    }
    self->overwrites = overwrites;
}

void
rollback_take_modes(struct rollback *self, struct rollback *other)
{
    if (other->modes.length > 0)
        bytes_add(&self->modes, bytes_view(&other->modes));
    bytes_free(&other->modes);
}

static size_t
depth_of(const struct final_mode *directory)
{
    size_t depth = 0;

    for (const char *at = directory->uri; *at; at++)
        depth += *at == '/';
    return depth;
}

static int
deepest_first(const void *a, const void *b)
{
    return (int) depth_of(b) - (int) depth_of(a);
}

static void
keep_first_failure(void *first, struct batch_answer *answer)
{
    struct knarr_result *result = first;

    if (result->outcome == KNARR_DONE && answer->result.outcome != KNARR_DONE)
        *result = answer->result;
    else
        knarr_result_clear(&answer->result);
}

enum knarr_outcome
rollback_finish(struct rollback *self, struct knarr_result *result)
{
    const struct knarr_write_options options = { .how = KNARR_REPLACE };
    struct final_mode *modes = (void *) self->modes.at;
    const size_t count = self->modes.length / sizeof *modes;
    struct batch *batch = batch_new(self->writer, false);

    result_init(result);
    if (count > 0) /* a mode may close the way to the children */
        qsort(modes, count, sizeof *modes, deepest_first);
    for (size_t i = 0; i < count; i++) {
        const struct message request = chmod_message(modes[i].uri, modes[i].mode, &options);

        batch_settle(batch, modes[i].uri);
        if (result->outcome == KNARR_DONE)
            batch_add(batch, &request, NULL, keep_first_failure, result);
        free(modes[i].uri);
    }
    batch_run(batch);
    batch_free(&batch);
    bytes_free(&self->modes);
    return result->outcome;
}
