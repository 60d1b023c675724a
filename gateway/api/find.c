/* find - /api/v1/fs/find: a person's search for a name (gateway/wire/name_match.h), in pages. */

#include "base/cleanup.h"
#include "gateway/api/api.h"
#include "gateway/api/entries.h"
#include "gateway/api/shortlist.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/name_match.h"
#include "gateway/wire/text.h"

#include <string.h>
#include <sys/param.h>

constexpr int64_t FOUND_MAX = 5000;

struct search {
    struct request *request;
    const char *pattern, *after;
    struct shortlist found;
};

static bool
add_if_matching(void *context, const struct knarr_entry *found)
{
    struct search *self = context;
    AUTO_FREE char *name = uri_unescape(view_of(strrchr(found->uri, '/') + 1));
    json_t *uri;

    if (!name_matches(self->pattern, name))
        return true;
    uri = text_json(
        found->uri); /* the client's `after` has this form, even if the name is not UTF-8 */
    if (strcmp(text_in(uri), self->after) > 0)
        shortlist_add(&self->found, 0,
            json_pack("{s:O, s:b, s:I, s:o}", "uri", uri, "isDir", found->is_directory, "size",
                (json_int_t) (found->is_directory ? 0 : found->size), "modTime",
                entry_time_json(found->mtime_ns, true)));
    json_decref(uri);
    return true;
}

/* Unlike a listing, a glob passes over the private folders of other users. */
void
fs_find(struct request *request)
{
    struct search self = { request, .after = "" };
    int64_t limit = FOUND_MAX;
    struct knarr_result result;
    const char *uri;
    json_t *entries, *answer;

    if (!request_text(request, "uri", &uri) || !request_text(request, "name", &self.pattern) ||
        !request_option(request, "after", &self.after) || !request_number(request, "limit", &limit))
        return;
    if (limit < 1 || strlen(self.pattern) > NAME_PATTERN_BYTES_MAX) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr,
            "limit must be positive, and name may have at most %zu bytes", NAME_PATTERN_BYTES_MAX);
        return;
    }
    self.found.limit = (size_t) MIN(limit, FOUND_MAX);
    access_confine(request, request->knarr);
    knarr_glob(request->knarr, uri, "**/*", add_if_matching, &self, &result);
    entries = shortlist_finish(&self.found, request);
    if (!entries) {
        knarr_result_clear(&result);
        return;
    }
    answer = json_pack("{s:o, s:O?}", "entries", entries, "next",
        self.found.has_more ? json_object_get(json_array_get(entries, self.found.limit - 1), "uri")
                            : nullptr);
    if (result.outcome == KNARR_DONE || !request_is_preset(request, uri, &result)) {
        answer_outcome(request, &result, uri, answer);
        return;
    }
    knarr_result_clear(&result);
    answer_result(request, answer);
}
