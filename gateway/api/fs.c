/*
 * /api/v1/fs: operations on directories and whole files.
 */

#include "base/memory.h"
#include "gateway/answer.h"
#include "gateway/api/entries.h"
#include "gateway/copy.h"
#include "gateway/patience.h"
#include "gateway/routes.h"
#include "gateway/text.h"
#include "gateway/users/access.h"

#include <string.h>

enum { NODES_MAX = 100000, LEVELS_OF_LS = 3, COUNTED_MAX = 10000 };

/* ---- ls and tree ------------------------------------------------------------------------- */

static size_t
length_of_base(const char *uri)
{
    return strlen(uri) + !text_ends_with_slash(uri); /* only "viking://" ends with a slash */
}

/* Reads the requested part of the list: `offset`, and `limit` or `node_limit`. */
static bool
read_page(struct request *request, struct entries *entries)
{
    int64_t offset = 0, limit = 1000;

    if (!request_number(request, "offset", &offset) ||
        !request_number(request, "node_limit", &limit) || !request_number(request, "limit", &limit))
        return false;
    entries->offset = offset > 0 ? (size_t) offset : 0;
    entries->limit = limit >= 0 && limit < NODES_MAX ? (size_t) limit : NODES_MAX;
    if (entries->offset <= 100 * NODES_MAX)
        return true;
    answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "an offset beyond %d is refused",
        100 * NODES_MAX);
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

    for (size_t i = 0; i < entries->count; i++)
        json_array_append_new(list,
            is_simple ? text_json(entries->at[i].uri)
                      : entry_json(request, &entries->at[i], entries->base, form));
    answer_page(request, list, entries->has_more);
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
        if (access_list(request, request->knarr, uri, depth > 0 ? (uint64_t) depth : 0, is_hidden,
                entries_add, entries, &result) == KNARR_DONE) {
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
keep(void *context, const struct knarr_entry *entry)
{
    *(struct entry *) context = entry_copy(entry);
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
    if (knarr_stat(request->knarr, uri, keep, &entry, &result) == KNARR_DONE) {
        answer_result(request, entry_json(request, &entry, 0, &form));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    free(entry.uri);
}

/* Only OpenViking's index has tags. */
void
fs_attrs(struct request *request)
{
    struct knarr_result result;
    struct entry entry = { 0 };
    const char *uri;

    if (!request_text(request, "uri", &uri))
        return;
    if (knarr_stat(request->knarr, uri, keep, &entry, &result) == KNARR_DONE) {
        answer_result(request,
            json_pack("{s:o, s:s, s:{s:[]}}", "uri", text_json(entry.uri), "context_type",
                "resource", "attrs", "tags"));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    free(entry.uri);
}

/* ---- changes ----------------------------------------------------------------------------- */

/*
 * The directory exists already.  False: the description cannot be written, and the error is
 * answered.
 */
static bool
describe(struct request *request, const char *uri, const char *description)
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

/* OpenViking has different error codes for existing directories and existing files. */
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
    if (!description || !*description || describe(request, uri, description))
        answer_result(request, json_pack("{s:o}", "uri", text_json(uri)));
}

static bool
count(void *context, const struct knarr_entry *entry)
{
    json_int_t *counted = context;

    (void) entry;
    return ++*counted < COUNTED_MAX;
}

/* The number of files and directories that a removal takes, counted up to COUNTED_MAX. */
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
refuse_directory(struct request *request, const char *uri)
{
    answer_error_code(request, 412, "FAILED_PRECONDITION",
        json_pack("{s:o, s:s}", "resource", text_json(uri), "expected_flag", "recursive"),
        "Cannot remove directory without --recursive: %s", uri);
}

void
fs_rm(struct request *request)
{
    bool is_recursive = false;
    struct knarr_result result;
    struct patience patience;
    json_int_t counted;
    const char *uri;
    uint64_t seq;

    if (!request_text(request, "uri", &uri) || !request_flag(request, "recursive", &is_recursive) ||
        !patience_read(request, &patience))
        return;
    counted = count_below(request, uri);
    if (knarr_remove(request->knarr, uri, is_recursive, NULL, &result) != KNARR_DONE) {
        if (!is_recursive && is_cause(&result, CAUSE_IS_A_DIRECTORY)) {
            refuse_directory(request, uri);
            knarr_result_clear(&result);
        } else {
            answer_failure(request, &result, uri);
        }
        return;
    }
    seq = result.seq;
    knarr_result_clear(&result);
    if (!patience.waits || patience_wait(request, &patience, seq, uri))
        answer_result(request,
            json_pack("{s:o, s:I}", "uri", text_json(uri), "estimated_deleted_count", counted));
}

static bool
read_both(struct request *request, const char **from, const char **to)
{
    return request_text(request, "from_uri", from) && request_text(request, "to_uri", to);
}

/* The server lets a directory become an unused scope.  That would bring files for other users. */
static bool
is_all_users(const struct request *request, const char *uri)
{
    char *canonical = request_canonical(request, uri);
    const bool is_so = strcmp(canonical, "viking://user") == 0;

    free(canonical);
    return is_so;
}

void
fs_mv(struct request *request)
{
    struct knarr_result result;
    const char *from, *to;

    if (!read_both(request, &from, &to))
        return;
    if (is_all_users(request, to)) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "%s is a directory", to);
        return;
    }
    if (knarr_move(request->knarr, from, to, NULL, &result) != KNARR_DONE) {
        if (is_cause(&result, CAUSE_ALREADY_EXISTS)) { /* a directory; a file would be replaced */
            answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "%s is a directory", to);
            knarr_result_clear(&result);
        } else {
            answer_failure(request, &result, from);
        }
        return;
    }
    knarr_result_clear(&result);
    answer_result(request, json_pack("{s:o, s:o}", "from", text_json(from), "to", text_json(to)));
}

/* ---- cp ---------------------------------------------------------------------------------- */

/* KNARR_DONE: the URI exists.  Otherwise the caller gets the result with the reason. */
static enum knarr_outcome
look(struct request *request, const char *uri, bool *is_directory, struct knarr_result *result)
{
    struct entry entry = { 0 };

    knarr_stat(request->knarr, uri, keep, &entry, result);
    *is_directory = entry.is_directory;
    free(entry.uri);
    return result->outcome;
}

static bool
is_below(const char *uri, const char *directory)
{
    const size_t length = strlen(directory);

    return strncmp(uri, directory, length) == 0 &&
        (uri[length] == '/' || !uri[length] || text_ends_with_slash(directory)); /* "viking://" */
}

/* A copy needs an existing parent and a new target.  False: the error is answered. */
static bool
may_copy(struct request *request, const char *from, const char *to, bool is_recursive)
{
    const char *slash = strrchr(to, '/');
    char *parent = memory_copy(to, slash ? (size_t) (slash - to) : 0);
    struct knarr_result result = { 0 };
    bool is_directory, is_fine = false;

    if (look(request, from, &is_directory, &result) != KNARR_DONE)
        answer_failure(request, &result, from);
    else if (is_directory && !is_recursive)
        answer_error_code(request, 412, "FAILED_PRECONDITION",
            json_pack("{s:o, s:s}", "resource", text_json(from), "expected_flag", "recursive"),
            "Cannot copy directory without --recursive: %s", from);
    else if (is_below(to, from))
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "%s is inside of %s", to, from);
    else if (!strstr(parent, "://") || look(request, parent, &is_directory, &result) == KNARR_DONE)
        is_fine = true;
    else
        answer_failure(request, &result, parent);
    if (is_fine && look(request, to, &is_directory, &result) == KNARR_DONE) {
        refuse_existing(request, &result, to);
        is_fine = false;
    }
    knarr_result_clear(&result);
    free(parent);
    return is_fine;
}

void
fs_cp(struct request *request)
{
    struct copy copy = { 0 };
    bool is_recursive = false;
    struct knarr_result result;
    char *from, *to;

    if (!read_both(request, &copy.from, &copy.to) ||
        !request_flag(request, "recursive", &is_recursive))
        return;
    from = request_canonical(request, copy.from);
    to = request_canonical(request, copy.to);
    if (may_copy(request, from, to, is_recursive)) {
        if (copy_tree(request, &copy, &result) == KNARR_DONE) {
            answer_result(request,
                json_pack("{s:o, s:o, s:b, s:s, s:s, s:I}", "from", text_json(copy.from), "to",
                    text_json(copy.to), "recursive", is_recursive, "operation", "copy", "phase",
                    "completed", "files_created", (json_int_t) copy.files));
            knarr_result_clear(&result);
        } else {
            answer_failure(request, &result, from);
        }
    }
    free(from);
    free(to);
}
