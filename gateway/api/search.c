/*
 * /api/v1/search: by name and by content.  Other searches need OpenViking's index.
 */

#include "base/memory.h"
#include "gateway/answer.h"
#include "gateway/api/entries.h"
#include "gateway/routes.h"
#include "gateway/text.h"
#include "gateway/users/access.h"

#include <string.h>

enum { MATCHES_MAX = 100000 };

/* ---- glob -------------------------------------------------------------------------------- */

struct globbing {
    struct entry *at;
    size_t count, limit;
    bool wants_hidden; /* a part of the pattern begins with a dot */
};

static bool
add_match(void *context, const struct knarr_entry *entry)
{
    struct globbing *self = context;
    const bool is_hidden = !entry->is_directory && strrchr(entry->uri, '/')[1] == '.';

    if (is_hidden && !self->wants_hidden)
        return true;
    if (self->count == self->limit)
        return false;
    if ((self->count & (self->count - 1)) == 0)
        self->at = memory_resize(self->at, (self->count ? 2 * self->count : 1) * sizeof *self->at);
    self->at[self->count++] = entry_copy(entry);
    return true;
}

/* With `extra_fields`, a match is an object, otherwise a URI. */
static json_t *
matches_of(struct request *request, const struct globbing *found)
{
    const json_t *fields = json_object_get(request->json, "extra_fields");
    struct entry_form form = { .is_original = true, .is_full = true };
    json_t *matches = json_array(), *field;
    size_t i;

    json_array_foreach(fields, i, field)
    {
        const char *name = json_string_value(field);

        form.has_count = form.has_count || (name && strcmp(name, "count") == 0);
    }
    for (i = 0; i < found->count; i++)
        json_array_append_new(matches,
            json_array_size(fields) > 0 ? entry_json(request, &found->at[i], 0, &form)
                                        : text_json(found->at[i].uri));
    return matches;
}

static bool
read_limit(struct request *request, size_t *limit)
{
    int64_t number = 256;

    if (!request_number(request, "node_limit", &number))
        return false;
    *limit = number >= 0 && number < MATCHES_MAX ? (size_t) number : MATCHES_MAX;
    return true;
}

void
search_glob(struct request *request)
{
    const char *uri = "viking://", *pattern;
    struct globbing found = { 0 };
    struct knarr_result result;

    if (!request_text(request, "pattern", &pattern) || !request_option(request, "uri", &uri) ||
        !read_limit(request, &found.limit) || !request_has_no_tags(request, request->json))
        return;
    found.wants_hidden = *pattern == '.' || strstr(pattern, "/.");
    access_confine(request, request->knarr);
    if (knarr_glob(request->knarr, uri, pattern, add_match, &found, &result) == KNARR_DONE) {
        answer_result(request,
            json_pack("{s:o, s:I}", "matches", matches_of(request, &found), "count",
                (json_int_t) found.count));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    for (size_t i = 0; i < found.count; i++)
        free(found.at[i].uri);
    free(found.at);
}

/* ---- grep -------------------------------------------------------------------------------- */

struct grepping {
    json_t *matches;
    size_t limit;
    char *excluded, *last; /* URIs: to skip; of the last match */
    json_int_t files;
};

static bool
is_excluded(const struct grepping *self, const char *uri)
{
    const size_t length = self->excluded ? strlen(self->excluded) : 0;

    return length > 0 && strncmp(uri, self->excluded, length) == 0 &&
        (uri[length] == '/' || !uri[length]);
}

static bool
add_line(void *context, const char *uri, uint64_t line, const char *text)
{
    struct grepping *self = context;

    if (is_excluded(self, uri))
        return true;
    if (!self->last || strcmp(self->last, uri) != 0) {
        free(self->last);
        self->last = memory_print("%s", uri);
        self->files++;
    }
    json_array_append_new(self->matches,
        json_pack("{s:I, s:o, s:o}", "line", (json_int_t) line, "uri", text_json(uri), "content",
            text_json(text)));
    return json_array_size(self->matches) < self->limit;
}

static void
answer_lines(struct request *request, struct grepping *found)
{
    const json_int_t count = (json_int_t) json_array_size(found->matches);

    answer_result(request,
        json_pack("{s:O, s:I, s:I, s:I}", "matches", found->matches, "count", count, "match_count",
            count, "files_scanned", found->files));
}

static bool
wants_no_context(struct request *request)
{
    int64_t before = 0, after = 0;

    if (!request_number(request, "before_context", &before) ||
        !request_number(request, "after_context", &after))
        return false;
    if (before == 0 && after == 0)
        return true;
    answer_error(request, CAUSE_UNSUPPORTED, NULL,
        "grep returns only the matching lines. Leave out before_context and after_context");
    return false;
}

void
search_grep(struct request *request)
{
    const char *uri, *pattern, *excluded = NULL;
    struct grepping found = { 0 };
    struct knarr_result result;
    bool ignores_case = false;
    int64_t levels = 10;

    if (!request_text(request, "uri", &uri) || !request_text(request, "pattern", &pattern) ||
        !request_option(request, "exclude_uri", &excluded) ||
        !request_flag(request, "case_insensitive", &ignores_case) ||
        !request_number(request, "level_limit", &levels) || !read_limit(request, &found.limit) ||
        !request_has_no_tags(request, request->json) || !wants_no_context(request))
        return;
    found.matches = json_array();
    found.excluded = excluded ? request_canonical(request, excluded) : NULL;
    access_confine(request, request->knarr);
    /* The server's limit would also count the matches that add_line() skips. */
    if (knarr_grep(request->knarr, uri, pattern, ignores_case, excluded ? MATCHES_MAX : found.limit,
            levels > 0 ? (uint64_t) levels : 0, add_line, &found, &result) == KNARR_DONE) {
        answer_lines(request, &found);
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    json_decref(found.matches);
    free(found.excluded);
    free(found.last);
}
