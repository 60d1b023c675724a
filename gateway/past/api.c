/* api - fs/past, fs/ticket, and the download to which a ticket leads. */

#include "base/cleanup.h"
#include "base/names/percent.h"
#include "gateway/api/entries.h"
#include "gateway/api/inquiry.h"
#include "gateway/past/archive.h"
#include "gateway/past/past.h"
#include "gateway/past/times.h"
#include "gateway/request/answer.h"
#include "gateway/users/link.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <stdio.h>

constexpr int64_t ENTRIES_MAX = 5000;

/* Read `uri`, and `at` unless it is absent. False: the error is answered. */
static bool
read_address(struct request *request, const char **uri, struct past_time *time)
{
    const char *at = "now";

    return request_text(request, "uri", uri) && request_option(request, "at", &at) &&
        past_time_parse(request, at, CAUSE_INVALID_ARGUMENT, time);
}

/* ---- a listing ------------------------------------------------------------------------------ */

struct page {
    struct request *request;
    struct past_listing listing;
    int64_t limit;
    json_t *entries;
    struct bytes last; /* the path below the directory; percent-encoded, because JSON is UTF-8 */
    bool has_more;
};

static enum past_step
add_entry(void *context, const struct earlier_entry *found)
{
    struct page *self = context;
    const struct knarr_entry *entry = &found->entry;
    const uint64_t since_ns = found->since_ns > 0 ? found->since_ns : self->listing.time.at_ns;

    self->has_more = json_array_size(self->entries) == (size_t) self->limit;
    if (self->has_more)
        return PAST_ENOUGH;
    self->last.length = 0;
    percent_encode(&self->last, view_of(found->path + strlen(self->listing.directory->path) + 1),
        "/");
    return answer_add_item(self->request, self->entries,
               json_pack("{s:o, s:b, s:I, s:o, s:o}", "uri", text_json(entry->uri), "isDir",
                   entry->is_directory, "size",
                   (json_int_t) (entry->is_directory ? 0 : entry->size), "modTime",
                   entry_time_json(entry->mtime_ns, true), "since_ns", inquiry_time(since_ns)))
        ? PAST_GO_ON
        : PAST_FAILED;
}

static void
answer_entries(struct page *self, const char *after)
{
    const struct earlier_entry *directory = self->listing.directory;
    AUTO_FREE char *last = memory_print("%s/%s", directory->path, after);

    self->listing.after = *after ? last : nullptr;
    self->entries = json_array();
    if (!directory->entry.is_directory)
        answer_error(self->request, CAUSE_INVALID_ARGUMENT, nullptr,
            "%.400s was not a directory at that time", directory->entry.uri);
    else if (*after &&
        (!percent_decode(last + strlen(directory->path)) || path_flaw(view_of(last))))
        answer_error(self->request, CAUSE_INVALID_ARGUMENT, nullptr,
            "`after` must be the `next` of the page before");
    else if (past_list(self->request, &self->listing))
        answer_result(self->request,
            json_pack("{s:o, s:O, s:s?}", "at_ns", inquiry_time(self->listing.time.at_ns),
                "entries", self->entries, "next",
                self->has_more ? bytes_text(&self->last) : nullptr));
    json_decref(self->entries);
    bytes_free(&self->last);
}

void
fs_past(struct request *request)
{
    struct page self = { request, { .on_entry = add_entry, .context = &self },
        .limit = ENTRIES_MAX };
    const char *uri, *after = "";

    if (!read_address(request, &uri, &self.listing.time) ||
        !request_flag(request, "recursive", &self.listing.is_recursive) ||
        !request_option(request, "name", &self.listing.name) ||
        !request_option(request, "after", &after) || !request_number(request, "limit", &self.limit))
        return;
    if (self.limit < 1 || self.limit > ENTRIES_MAX) {
        answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr, "`limit` must be from 1 to %" PRId64,
            ENTRIES_MAX);
        return;
    }
    AUTO_FREE struct earlier_entry *directory = past_find(request, self.listing.time, uri);

    self.listing.directory = directory;
    if (directory)
        answer_entries(&self, after);
}

/* ---- a download ----------------------------------------------------------------------------- */

static enum past_step
skip_entry(void *, const struct earlier_entry *)
{
    return PAST_GO_ON;
}

/* A browser does not say why a download has failed, so the page learns of a refusal here. */
void
fs_ticket(struct request *request)
{
    struct past_time time;
    char at[TEXT_BYTES] = "now";
    const char *uri;

    if (!read_address(request, &uri, &time))
        return;
    AUTO_FREE struct earlier_entry *found = past_find(request, time, uri);

    if (!found ||
        (found->entry.is_directory &&
            !past_list(request,
                &(struct past_listing){ time, found, .is_recursive = true,
                    .on_entry = skip_entry })))
        return;
    if (!time.is_present)
        snprintf(at, sizeof at, "%" PRIu64, time.at_ns);
    link_answer_ticket(request, found->entry.uri, at);
}

void
fs_download(struct request *request)
{
    struct past_time time;
    const char *uri;

    if (read_address(request, &uri, &time))
        past_answer_download(request, time, uri);
}
