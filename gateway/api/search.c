/*
 * search - /api/v1/search: by name and by content.  Other searches need OpenViking's index.
 */

#include "base/memory.h"
#include "gateway/api/api.h"
#include "gateway/api/content.h"
#include "gateway/api/entries.h"
#include "gateway/api/tags.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <string.h>

enum { MATCHES_MAX = 100000, LINE_OBJECT_BYTES = 100 };

/* ---- glob -------------------------------------------------------------------------------- */

struct glob_search {
    struct request *request;
    struct entry_form form;
    json_t *matches;
    size_t limit;
    bool wants_hidden; /* a part of the pattern begins with a dot */
    bool has_failed;   /* the error is answered */
};

static bool
add_match(void *context, const struct knarr_entry *entry)
{
    struct glob_search *self = context;
    const bool is_hidden = !entry->is_directory && strrchr(entry->uri, '/')[1] == '.';

    struct entry found;

    if ((is_hidden && !self->wants_hidden) || !tags_match(self->request, entry->uri))
        return true;
    found = entry_copy(entry);
    if (entry->is_directory && !self->form.is_full) {
        free(found.uri);
        found.uri = memory_print("%s/", entry->uri);
    }
    self->has_failed = !answer_add_item(self->request, self->matches,
        self->form.is_full ? entry_json(self->request, &found, 0, &self->form)
                           : text_json(found.uri));
    free(found.uri);
    return !self->has_failed && json_array_size(self->matches) != self->limit &&
        json_array_size(self->matches) < MATCHES_MAX;
}

/*
 * Return the form of a match.  With `extra_fields` or tags, a match is a full entry, otherwise a
 * URI.
 */
static struct entry_form
form_of(struct request *request)
{
    const json_t *fields = json_object_get(request->json, "extra_fields");
    struct entry_form form = { .is_original = true, .has_tags = tags_are_wanted(request) };

    form.is_full = form.has_tags || json_is_array(fields);
    for (size_t i = 0; i < json_array_size(fields); i++) {
        const char *name = json_string_value(json_array_get(fields, i));

        form.has_count = form.has_count || (name && strcmp(name, "count") == 0);
    }
    return form;
}

/* Remove empty parts and dots: "./a//b/" means "a/b".  The caller frees the result. */
static char *
normalize_pattern(const char *given)
{
    char *normalized = memory_new(strlen(given) + 1), *end = normalized;

    for (size_t length; *given; given += length + (given[length] == '/')) {
        length = strcspn(given, "/");
        if (length > 1 || (length == 1 && *given != '.'))
            end = mempcpy(stpcpy(end, end > normalized ? "/" : ""), given, length);
    }
    return normalized;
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
    struct glob_search found = { request, .form = form_of(request) };
    char *normalized;
    struct knarr_result result;

    if (!request_text(request, "pattern", &pattern) || !request_option(request, "uri", &uri) ||
        !read_limit(request, &found.limit) || !tags_are_valid(request, request->json))
        return;
    normalized = normalize_pattern(pattern);
    found.matches = json_array();
    found.wants_hidden = *normalized == '.' || strstr(normalized, "/.");
    access_confine(request, request->knarr);
    if (knarr_glob(request->knarr, uri, *normalized ? normalized : pattern, add_match, &found,
            &result) == KNARR_DONE ||
        request_is_preset(request, uri, &result)) {
        if (!found.has_failed)
            answer_result(request,
                json_pack("{s:O, s:I}", "matches", found.matches, "count",
                    (json_int_t) json_array_size(found.matches)));
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    json_decref(found.matches);
    free(normalized);
}

/* ---- grep -------------------------------------------------------------------------------- */

struct grep_search {
    struct request *request;
    json_t *matches;
    size_t limit;
    char *excluded, *last; /* URIs: to skip; of the last match */
    json_int_t files;
    int64_t before, after; /* lines of context */
    struct bytes text;     /* of the last match's file, for the context */
    struct view rest;      /* of the text, from `rest_line` on */
    int64_t rest_line;
    size_t context_bytes; /* in the whole answer */
    bool has_failed;      /* the error is answered */
};

static bool
is_excluded(const struct grep_search *self, const char *uri)
{
    const size_t length = self->excluded ? strlen(self->excluded) : 0;

    return length > 0 && strncmp(uri, self->excluded, length) == 0 &&
        (uri[length] == '/' || !uri[length]);
}

/* Take up to `count` lines from `text`, whose first line has the number `line`. */
static json_t *
take_context(struct grep_search *self, struct view *text, int64_t line, int64_t count)
{
    json_t *lines = json_array();

    for (; count > 0 && text->length > 0 && !self->has_failed &&
         self->context_bytes <= READ_BYTES_MAX;
         count--) {
        struct view content = content_take_lines(text, 1);

        self->context_bytes += content.length + LINE_OBJECT_BYTES;
        while (content.length > 0 && memchr("\r\n", content.at[content.length - 1], 2))
            content.length--;
        self->has_failed = !answer_add_item(self->request, lines,
            json_pack("{s:I, s:o}", "line", (json_int_t) line++, "content", text_json_of(content)));
    }
    return lines;
}

static void
add_context(struct grep_search *self, json_t *match, int64_t line)
{
    const int64_t first = line > self->before ? line - self->before : 1;
    struct view text;

    content_take_lines(&self->rest, first - self->rest_line);
    self->rest_line = first;
    text = self->rest;
    if (self->before > 0)
        json_object_set_new(match, "before_context",
            take_context(self, &text, first, line - first));
    content_take_lines(&text, 1);
    if (self->after > 0)
        json_object_set_new(match, "after_context",
            take_context(self, &text, line + 1, self->after));
    if (self->context_bytes <= READ_BYTES_MAX)
        return;
    self->has_failed = true;
    answer_error(self->request, CAUSE_TOO_LARGE, NULL,
        "too many lines of context; lower before_context, after_context or node_limit");
}

static bool
add_line(void *context, const char *uri, uint64_t line, const char *text)
{
    struct grep_search *self = context;
    json_t *match;

    if (self->limit == 0 || is_excluded(self, uri) || !tags_match(self->request, uri))
        return self->limit > 0;
    if (!self->last || strcmp(self->last, uri) != 0) {
        free(self->last);
        self->last = memory_print("%s", uri);
        self->files++;
        self->has_failed =
            (self->before || self->after) && !content_load(self->request, uri, &self->text);
        self->rest = bytes_view(&self->text);
        self->rest_line = 1;
    }
    match = json_pack("{s:I, s:o, s:o, s:o*}", "line", (json_int_t) line, "uri", text_json(uri),
        "content", text_json(text), "tags",
        tags_are_wanted(self->request) ? tags_of(self->request, uri) : NULL);
    self->has_failed |= !answer_add_item(self->request, self->matches, match);
    add_context(self, match, (int64_t) line);
    return !self->has_failed && json_array_size(self->matches) < self->limit;
}

static void
answer_lines(struct request *request, struct grep_search *found)
{
    const json_int_t count = (json_int_t) json_array_size(found->matches);

    answer_result(request,
        json_pack("{s:O, s:I, s:I, s:I}", "matches", found->matches, "count", count, "match_count",
            count, "files_scanned", found->files));
}

static bool
read_context(struct request *request, const char *name, int64_t *lines)
{
    if (!request_number(request, name, lines))
        return false;
    if (*lines < 0)
        answer_error(request, CAUSE_INVALID_ARGUMENT, NULL, "%s must be 0 or more", name);
    return *lines >= 0;
}

void
search_grep(struct request *request)
{
    const char *uri, *pattern, *excluded = NULL;
    struct grep_search found = { .request = request };
    struct knarr_result result;
    bool ignores_case = false;
    int64_t levels = 10;

    if (!request_text(request, "uri", &uri) || !request_text(request, "pattern", &pattern) ||
        !request_option(request, "exclude_uri", &excluded) ||
        !request_flag(request, "case_insensitive", &ignores_case) ||
        !request_number(request, "level_limit", &levels) || !read_limit(request, &found.limit) ||
        !tags_are_valid(request, request->json) ||
        !read_context(request, "before_context", &found.before) ||
        !read_context(request, "after_context", &found.after))
        return;
    found.matches = json_array();
    found.excluded = excluded ? request_canonical(request, excluded) : NULL;
    access_confine(request, request->knarr);
    /* The server's limit would also count the matches that add_line() skips. */
    if (knarr_grep(request->knarr, uri, pattern, ignores_case,
            excluded || tags_are_wanted(request) ? MATCHES_MAX : found.limit,
            levels > 0 ? (uint64_t) levels : 0, add_line, &found, &result) == KNARR_DONE ||
        request_is_preset(request, uri, &result)) {
        if (!found.has_failed)
            answer_lines(request, &found);
        knarr_result_clear(&result);
    } else {
        answer_failure(request, &result, uri);
    }
    json_decref(found.matches);
    free(found.excluded);
    free(found.last);
    bytes_free(&found.text);
}
