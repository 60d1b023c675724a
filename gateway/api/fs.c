/*
 * fs - /api/v1/fs: operations on directories and whole files.
 */

#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "client/change.h"
#include "gateway/api/api.h"
#include "gateway/api/entries.h"
#include "gateway/api/system.h"
#include "gateway/api/tags.h"
#include "gateway/files/copy.h"
#include "gateway/http/quick.h"
#include "gateway/request/answer.h"
#include "gateway/server/direct.h"
#include "gateway/server/presence.h"
#include "gateway/server/wait.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <string.h>

enum { ENTRIES_MAX = 100000, LEVELS_OF_LS = 3, COUNTED_MAX = 10000, MERGE_DEPTH_MAX = 32 };

/* ---- ls and tree ------------------------------------------------------------------------- */

static size_t
length_of_base(const char *uri)
{
    return strlen(uri) + !text_ends_with_slash(uri); /* only "viking://" ends with a slash */
}

/* Read the requested part of the list: `offset`, and `limit` or `node_limit`. */
static bool
read_page(struct request *request, struct entries *entries)
{
    int64_t offset = 0, limit = 1000;

    if (!request_number(request, "offset", &offset) ||
        !request_number(request, "node_limit", &limit) || !request_number(request, "limit", &limit))
        return false;
    entries->offset = offset > 0 ? (size_t) offset : 0;
    entries->limit = limit >= 0 && limit < ENTRIES_MAX ? (size_t) limit : ENTRIES_MAX;
    if (entries->offset <= 100 * ENTRIES_MAX)
        return true;
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "an offset beyond %d is refused",
        100 * ENTRIES_MAX);
    return false;
}

static bool
read_order(struct request *request, struct entries *entries)
{
    const char *by = "name", *order = "asc";

    if (!request_choice(request, "sort_by", "name mtime", &by) ||
        !request_choice(request, "sort_order", "asc desc", &order))
        return false;
    entries->by_mtime = strcmp(by, "mtime") == 0;
    entries->is_descending = strcmp(order, "desc") == 0;
    return true;
}

static void
answer_entries(struct request *request, const struct entries *entries,
    const struct entry_form *form, bool is_simple)
{
    json_t *list = json_array();
    bool fits = !entries->has_failed;

    for (size_t i = 0; i < entries->count && fits; i++)
        fits = answer_add_item(request, list,
            is_simple ? text_json(entries->at[i].uri)
                      : entry_json(request, &entries->at[i], entries->base, form));
    if (fits)
        answer_page(request, list, entries->has_more);
    else
        json_decref(list);
}

static void
list(struct request *request, const char *given, int64_t depth, struct entries *entries,
    const struct entry_form *form, bool is_simple)
{
    char *uri = request_canonical(request, given);
    struct knarr_result result;
    bool is_hidden = false;

    if (request_flag(request, "show_all_hidden", &is_hidden)) {
        entries->base = length_of_base(uri);
        entries->request = request;
        if (access_list(request, request->knarr, uri, depth > 0 ? (uint64_t) depth : 0, is_hidden,
                entries_add, entries, &result) == KNARR_DONE ||
            request_is_preset(request, uri, &result)) {
            entries_finish(entries);
            answer_entries(request, entries, form, is_simple);
            knarr_result_clear(&result);
        } else {
            answer_failure(request, &result, uri);
        }
    }
    entries_fini(entries);
    free(uri);
}

void
fs_ls(struct request *request)
{
    struct entries entries = { 0 };
    struct entry_form form = { 0 };
    bool is_simple = false, is_recursive = false;
    const char *uri;

    if (request_text(request, "uri", &uri) && request_flag(request, "simple", &is_simple) &&
        request_flag(request, "recursive", &is_recursive) && read_page(request, &entries) &&
        read_order(request, &entries) && entry_form_read(request, &form))
        list(request, uri, is_recursive ? LEVELS_OF_LS : 1, &entries, &form, is_simple);
}

void
fs_tree(struct request *request)
{
    struct entries entries = { 0 };
    struct entry_form form = { .has_path = true };
    int64_t levels = 3;
    const char *uri;

    if (request_text(request, "uri", &uri) && request_number(request, "level_limit", &levels) &&
        request_flag(request, "directories_only", &entries.directories_only) &&
        read_page(request, &entries) && entry_form_read(request, &form))
        list(request, uri, levels, &entries, &form, false);
}

/* ---- one file or directory --------------------------------------------------------------- */

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    *(struct entry *) context = entry_copy(entry);
    return true;
}

static bool
find_entry(struct request *request, const char *uri, struct entry *entry,
    struct knarr_result *result)
{
    if (knarr_stat(request->knarr, uri, on_entry, entry, result) != KNARR_DONE &&
        request_is_preset(request, uri, result))
        *entry = (struct entry){ request_canonical(request, uri), true, .mode = 0755 };
    return entry->uri;
}

/* Describe a file in the HTTP thread.  False: there is no answer yet. */
static bool
find_file_quickly(struct request *request, const char *uri, struct entry *entry)
{
    struct stat found;
    const int fd = direct_open(request, uri, &found);
    const struct peeked *peeked = fd < 0 ? quick_peek(request, uri, PEEK_ENTRY) : nullptr;

    if (fd >= 0) {
        disk->close(fd);
        *entry = (struct entry){ .mode = found.st_mode & ACCESSPERMS,
            .size = (uint64_t) found.st_size,
            .mtime_ns = mtime_of(&found.st_mtim) };
    } else if (peeked) {
        *entry = (struct entry){ .mode = peeked->mode,
            .size = peeked->size,
            .mtime_ns = peeked->mtime_ns };
    } else {
        return false;
    }
    entry->uri = request_canonical(request, uri);
    return true;
}

void
fs_stat(struct request *request)
{
    const struct entry_form form = { .is_original = true, .has_count = true };
    struct entry entry = { 0 };
    struct knarr_result result;
    const char *uri;

    if (!request_text(request, "uri", &uri))
        return;
    if (!request->knarr) {
        if (find_file_quickly(request, uri, &entry))
            answer_result(request, entry_json(request, &entry, 0, &form));
    } else if (find_entry(request, uri, &entry, &result)) {
        answer_result(request, entry_json(request, &entry, 0, &form));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    free(entry.uri);
}

void
fs_attrs(struct request *request)
{
    struct knarr_result result;
    struct entry entry = { 0 };
    const char *uri;

    if (!request_text(request, "uri", &uri))
        return;
    if (find_entry(request, uri, &entry, &result)) {
        answer_result(request,
            json_pack("{s:o, s:s, s:{s:o}}", "uri", text_json(entry.uri), "context_type",
                "resource", "attrs", "tags", tags_of(request, uri)));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    free(entry.uri);
}

/* ---- changes ----------------------------------------------------------------------------- */

/* Write the description of an existing directory.  False: the error is answered. */
static bool
write_description(struct request *request, const char *uri, const char *description)
{
    char *file = memory_print("%s/.abstract.md", uri);
    struct knarr_result result;
    const bool is_done = knarr_write(request->knarr, file, description, strlen(description), NULL,
                             &result) == KNARR_DONE;

    if (is_done)
        knarr_result_clear(&result);
    else
        answer_failure(request, &result, file);
    free(file);
    return is_done;
}

static bool
is_cause(const struct knarr_result *result, enum cause cause)
{
    return strcmp(result->cause, cause_name(cause)) == 0;
}

/*
 * Answer that the directory exists.  OpenViking has different error codes for existing directories
 * and existing files.
 */
static void
refuse_existing(struct request *request, struct knarr_result *result, const char *uri)
{
    answer_error(request, CAUSE_CONFLICT, json_pack("{s:o}", "resource", text_json(uri)),
        "already exists: %s", uri);
    knarr_result_clear(result);
}

void
fs_mkdir(struct request *request)
{
    const char *uri, *description = NULL;
    struct knarr_result result;

    if (!request_text(request, "uri", &uri) ||
        !request_option(request, "description", &description) ||
        !request_has_no_acl(request, request->json))
        return;
    if (knarr_mkdir(request->knarr, uri, NULL, &result) != KNARR_DONE) {
        if (is_cause(&result, CAUSE_ALREADY_EXISTS))
            refuse_existing(request, &result, uri);
        else
            answer_failure(request, &result, uri);
        return;
    }
    knarr_result_clear(&result);
    if (!description || !*description || write_description(request, uri, description))
        answer_result(request, json_pack("{s:o}", "uri", text_json(uri)));
}

static bool
count(void *context, const struct knarr_entry *entry)
{
    json_int_t *counted = context;

    (void) entry;
    return ++*counted < COUNTED_MAX;
}

/* Return the number of files and directories that a removal takes, counted up to COUNTED_MAX. */
static json_int_t
count_below(struct request *request, const char *uri)
{
    struct knarr_result result;
    json_int_t counted = 0;

    knarr_stat(request->knarr, uri, count, &counted, &result);
    knarr_result_clear(&result);
    if (counted == 0)
        return 0;
    /* A file has no entries. */
    access_list(request, request->knarr, uri, 0, true, count, &counted, &result);
    knarr_result_clear(&result);
    return counted;
}

static void
refuse_directory(struct request *request, const char *act, const char *uri)
{
    answer_error(request, CAUSE_INVALID_ARGUMENT,
        json_pack("{s:o, s:s}", "resource", text_json(uri), "expected_flag", "recursive"),
        "Cannot %s directory without --recursive: %s", act, uri);
}

void
fs_rm(struct request *request)
{
    bool is_recursive = false;
    struct knarr_result result;
    struct wait_options wait;
    json_int_t counted;
    const char *uri;
    uint64_t seq;

    if (!request_text(request, "uri", &uri) || !request_flag(request, "recursive", &is_recursive) ||
        !wait_options_read(request, &wait))
        return;
    counted = count_below(request, uri);
    if (knarr_remove(request->knarr, uri, is_recursive, NULL, &result) != KNARR_DONE) {
        if (!is_recursive && is_cause(&result, CAUSE_DIRECTORY_NOT_EMPTY)) {
            refuse_directory(request, "remove", uri);
            knarr_result_clear(&result);
        } else {
            answer_failure(request, &result, uri);
        }
        return;
    }
    seq = result.seq;
    knarr_result_clear(&result);
    if (!wait.waits || wait_for_backups(request, &wait, seq, uri))
        answer_result(request,
            json_pack("{s:o, s:I, s:o}", "uri", text_json(uri), "estimated_deleted_count", counted,
                "task_id", system_task_id(seq)));
}

/* ---- cp and mv --------------------------------------------------------------------------- */

/*
 * A file replaces a file.  A directory onto a directory is a merge: each entry goes by itself, and
 * the other entries of the target stay.  After an error, each file is in the source or the target.
 */
struct transfer {
    struct request *request;
    char *from, *to; /* canonical, on the heap */
    bool moves;
    unsigned depth; /* of the merge */
    uint64_t files;
    bool has_failed;  /* the error is answered */
    struct bulk bulk; /* the entries of a merge */
};

static bool
refuse(struct transfer *self, const char *why)
{
    answer_error(self->request, CAUSE_INVALID_ARGUMENT, NULL, "%s: %s, %s", why, self->from,
        self->to);
    self->has_failed = true;
    return false;
}

static bool
accept_result(struct transfer *self, struct knarr_result *result, const char *uri)
{
    if (result->outcome != KNARR_DONE) {
        self->has_failed = true;
        answer_failure(self->request, result, uri);
    }
    knarr_result_clear(result);
    return !self->has_failed;
}

static knarr_found merge_entry;

static bool
merge_entries(struct transfer *self)
{
    struct knarr_result result;

    bulk_init(&self->bulk, self->request);
    access_list(self->request, self->request->knarr, self->from, 1, true, merge_entry, self,
        &result);
    bulk_run(&self->bulk);
    if (!bulk_note(&self->bulk, self->from, &result) && !self->has_failed)
        accept_result(self, &self->bulk.result, self->bulk.failed_uri);
    bulk_end(&self->bulk, &result);
    knarr_result_clear(&result);
    self->files += self->bulk.copied_files;
    return !self->has_failed;
}

static bool
transfer_run(struct transfer *self, bool is_directory)
{
    struct knarr *knarr = self->request->knarr;
    struct knarr_result result;
    const enum presence target = presence_of(knarr, self->to, &result);
    struct copy copy = { self->from, self->to, .replaces = target == IS_FILE };

    if (target == IS_UNKNOWN)
        return accept_result(self, &result, self->to);
    if (target != IS_ABSENT && is_directory != (target == IS_DIRECTORY))
        return refuse(self, "a file and a directory cannot replace each other");
    if (self->depth > MERGE_DEPTH_MAX)
        return refuse(self, "the directories are too deep for a merge");
    if (self->moves) /* before a merge, too: the server refuses to move a scope */
        knarr_move(knarr, self->from, self->to, NULL, &result);
    else if (target != IS_DIRECTORY)
        copy_tree(self->request, &copy, &result);
    self->files = copy.files;
    if (target != IS_DIRECTORY || (self->moves && !is_cause(&result, CAUSE_ALREADY_EXISTS)))
        return accept_result(self, &result, self->from);
    if (self->moves)
        knarr_result_clear(&result);
    if (!merge_entries(self) || !self->moves)
        return !self->has_failed;
    knarr_remove_empty(knarr, self->from, NULL, &result);
    return accept_result(self, &result, self->from);
}

static void
transfer_fini(struct transfer *self)
{
    free(self->from);
    free(self->to);
}

/* Add an entry of a merge to the batch, if a single change can transfer it. */
static bool
transfer_later(const struct transfer *self, struct bulk *bulk, const struct knarr_entry *entry)
{
    struct knarr_result result = { .outcome = KNARR_DONE };
    const enum presence target = presence_of(self->request->knarr, self->to, &result);
    const bool fits = target == IS_ABSENT || (target == IS_FILE && !entry->is_directory);

    knarr_result_clear(&result);
    if (!fits || self->depth > MERGE_DEPTH_MAX || (entry->is_directory && !self->moves))
        return false;
    if (self->moves) {
        const struct message request =
            move_message(self->from, self->to, &(struct knarr_write_options){});

        bulk_add(bulk, &request, nullptr);
    } else {
        copy_in_bulk(bulk, self->from, self->to,
            &(struct knarr_write_options){ .how = target == IS_FILE ? KNARR_REPLACE : KNARR_CREATE,
                .mode = entry->mode });
    }
    return true;
}

static bool
merge_entry(void *context, const struct knarr_entry *entry)
{
    struct transfer *above = context;
    struct transfer self = { above->request, memory_print("%s", entry->uri),
        writable_uri(above->to, strrchr(entry->uri, '/')), above->moves,
        .depth = above->depth + 1 };

    if (!transfer_later(&self, &above->bulk, entry) && bulk_run(&above->bulk))
        above->has_failed = !transfer_run(&self, entry->is_directory);
    above->files += self.files;
    transfer_fini(&self);
    return !above->has_failed && !above->bulk.failed_uri;
}

static bool
require_entry(struct transfer *self, const char *uri, bool *is_directory)
{
    struct entry entry = { 0 };
    struct knarr_result result;
    const bool exists = find_entry(self->request, uri, &entry, &result);

    *is_directory = entry.is_directory;
    free(entry.uri);
    return exists || accept_result(self, &result, uri);
}

/*
 * Read and check the two URIs.  A directory in the place of viking://user or s3:// would bring
 * files for other users.
 */
static bool
transfer_init(struct transfer *self, const char **from, const char **to, bool *is_directory)
{

    if (!request_text(self->request, "from_uri", from) ||
        !request_text(self->request, "to_uri", to))
        return false;
    self->from = request_canonical(self->request, *from);
    self->to = request_canonical(self->request, *to);
    if (!require_entry(self, self->from, is_directory))
        return false;
    if (copy_overlaps(self->from, self->to))
        return refuse(self, "the target is inside of the source, or the reverse");
    if (strcmp(self->to, "viking://user") == 0 || text_ends_with_slash(self->to))
        return refuse(self, "the target is a directory of the server");
    free(self->to);
    self->to = copy_writable(self->request, *to);
    return true;
}

void
fs_mv(struct request *request)
{
    struct transfer self = { request, .moves = true };
    const char *from, *to;
    bool is_directory;

    if (transfer_init(&self, &from, &to, &is_directory) && transfer_run(&self, is_directory))
        answer_result(request,
            json_pack("{s:o, s:o}", "from", text_json(from), "to", text_json(to)));
    transfer_fini(&self);
}

static bool
has_parent(struct transfer *self)
{
    const char *slash = strrchr(self->to, '/');
    char *parent = memory_copy(self->to, slash ? (size_t) (slash - self->to) : 0);
    const bool exists = !strstr(parent, "://") || require_entry(self, parent, &(bool){ false });

    free(parent);
    return exists;
}

void
fs_cp(struct request *request)
{
    struct transfer self = { request, .moves = false };
    bool is_recursive = false, is_directory;
    const char *from, *to;

    if (request_flag(request, "recursive", &is_recursive) &&
        transfer_init(&self, &from, &to, &is_directory)) {
        if (is_directory && !is_recursive)
            refuse_directory(request, "copy", self.from);
        else if (has_parent(&self) && transfer_run(&self, is_directory))
            answer_result(request,
                json_pack("{s:o, s:o, s:b, s:s, s:s, s:I}", "from", text_json(from), "to",
                    text_json(to), "recursive", is_recursive, "operation", "copy", "phase",
                    "completed", "files_created", (json_int_t) self.files));
    }
    transfer_fini(&self);
}
