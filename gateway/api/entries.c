#include "gateway/api/entries.h"

#include "base/memory.h"
#include "base/mtime.h"
#include "gateway/api/summary.h"
#include "gateway/api/tags.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <stdlib.h>
#include <strings.h>
#include <time.h>

enum { CAPACITY_MIN = 1024 };

/* ---- the order ------------------------------------------------------------------------------- */

static size_t
part_length(const char *path)
{
    return strcspn(path, "/");
}

/*
 * Return true if this part of the entry's path is a directory.  A part with another part below is a
 * directory.
 */
static bool
is_directory(const struct entry *entry, const char *part)
{
    return entry->is_directory || part[part_length(part)] == '/';
}

static int
compare_names(const char *a, const char *b)
{
    const size_t length_a = part_length(a), length_b = part_length(b);
    const size_t both = length_a < length_b ? length_a : length_b;
    int order = strncasecmp(a, b, both);

    if (order == 0)
        order = (length_a > length_b) - (length_a < length_b);
    return order ? order : strncmp(a, b, both);
}

static int
compare_times(const struct entry *a, const struct entry *b)
{
    return mtime_is_before(b->mtime_ns, a->mtime_ns) - mtime_is_before(a->mtime_ns, b->mtime_ns);
}

static int
compare(const void *first, const void *second, void *context)
{
    const struct entries *self = context;
    const struct entry *a = first, *b = second;
    const char *at_a = a->uri + self->base, *at_b = b->uri + self->base;
    int order;

    for (;;) { /* up to the first different part */
        const size_t length = part_length(at_a);

        if (length != part_length(at_b) || strncmp(at_a, at_b, length) != 0)
            break;
        if (!at_a[length] || !at_b[length]) /* a directory comes before its content */
            return (at_a[length] != '\0') - (at_b[length] != '\0');
        at_a += length + 1;
        at_b += length + 1;
    }
    if (is_directory(a, at_a) != is_directory(b, at_b))
        return is_directory(a, at_a) ? -1 : 1;
    order = self->by_mtime ? compare_times(a, b) : 0;
    order = order ? order : compare_names(at_a, at_b);
    return self->is_descending ? -order : order;
}

/* ---- the entries in memory --------------------------------------------------------------- */

static void
drop_from(struct entries *self, size_t first)
{
    for (size_t i = first; i < self->count; i++)
        free(self->at[i].uri);
    if (self->count > first)
        self->count = first;
}

static void
sort(struct entries *self)
{
    if (self->count > 0)
        qsort_r(self->at, self->count, sizeof *self->at, compare, self);
    self->has_more = self->has_more || self->count > self->offset + self->limit;
    drop_from(self, self->offset + self->limit);
}

static size_t
capacity_of(const struct entries *self)
{
    return 2 * (self->offset + self->limit) + CAPACITY_MIN;
}

struct entry
entry_copy(const struct knarr_entry *entry)
{
    return (struct entry){
        .uri = memory_copy(entry->uri, strlen(entry->uri)),
        .is_directory = entry->is_directory,
        .mode = entry->mode,
        .size = entry->size,
        .mtime_ns = entry->mtime_ns,
    };
}

bool
entries_add(void *entries, const struct knarr_entry *entry)
{
    struct entries *self = entries;

    if ((self->directories_only && !entry->is_directory) ||
        (self->request && !tags_match(self->request, entry->uri)))
        return true;
    if (self->count == capacity_of(self))
        sort(self);
    if (self->request && !self->has_more && /* later entries take the place of dropped ones */
        !request_hold(self->request, 2 * sizeof *self->at + strlen(entry->uri))) {
        self->has_failed = true;
        return false;
    }
    if ((self->count & (self->count - 1)) == 0) /* a power of two: the memory is full */
        self->at = memory_resize(self->at, (self->count ? 2 * self->count : 1) * sizeof *self->at);
    self->at[self->count] = entry_copy(entry);
    if (entry->is_directory)
        self->at[self->count].size = 0;
    self->count++;
    return true;
}

void
entries_finish(struct entries *self)
{
    size_t skipped;

    sort(self);
    skipped = self->offset < self->count ? self->offset : self->count;
    for (size_t i = 0; i < skipped; i++)
        free(self->at[i].uri);
    self->count -= skipped;
    if (self->count > 0)
        memmove(self->at, self->at + skipped, self->count * sizeof *self->at);
}

void
entries_fini(struct entries *self)
{
    drop_from(self, 0);
    free(self->at);
    self->at = NULL;
}

/* ---- the form in the answer -------------------------------------------------------------- */

bool
entry_form_read(struct request *request, struct entry_form *form)
{
    const char *output = "agent", *field;
    size_t at = 0;

    form->abstract_max = 256;
    form->overview_max = 4000;
    if (!request_choice(request, "output", "agent original", &output) ||
        !request_number(request, "overview_limit", &form->overview_max) ||
        !request_number(request, "abs_limit", &form->abstract_max) ||
        !request_flag(request, "include_tags", &form->has_tags))
        return false;
    form->is_original = strcmp(output, "original") == 0;
    form->has_abstract = !form->is_original;
    if (!request_flag(request, "include_abstract", &form->has_abstract) ||
        !request_flag(request, "include_overview", &form->has_overview))
        return false;
    while ((field = request_query_next(request, "extra_fields", &at))) {
        form->is_full = true;
        form->has_count = form->has_count || strcmp(field, "count") == 0;
    }
    form->has_tags |= tags_are_wanted(request);
    return true;
}

json_t *
entry_time_json(uint64_t time_ns, bool has_ms)
{
    const time_t seconds = mtime_seconds(time_ns);
    char text[64], *all;
    struct tm parts;
    json_t *json;

    gmtime_r(&seconds, &parts);
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
    all = has_ms ? memory_print("%s.%03dZ", text, (int) (mtime_timespec(time_ns).tv_nsec / 1000000))
                 : memory_print("%sZ", text);
    json = json_string(all);
    free(all);
    return json;
}

static bool
count_entry(void *context, const struct knarr_entry *entry)
{
    (void) entry;
    ++*(json_int_t *) context;
    return true;
}

static void
add_count(struct request *request, const char *uri, json_t *json)
{
    struct knarr_result result;
    json_int_t count = 0;

    if (access_list(request, request->knarr, uri, 1, true, count_entry, &count, &result) ==
        KNARR_DONE)
        json_object_set_new(json, "count", json_integer(count));
    knarr_result_clear(&result);
}

json_t *
entry_json(struct request *request, const struct entry *entry, size_t base,
    const struct entry_form *form)
{
    const char *slash = strrchr(entry->uri, '/');
    json_t *json = json_pack("{s:o, s:I, s:b, s:o}", "uri", text_json(entry->uri), "size",
        (json_int_t) entry->size, "isDir", entry->is_directory, "modTime",
        entry_time_json(entry->mtime_ns, !form->is_original));

    if (form->is_original || form->is_full) {
        json_object_set_new(json, "name", text_json(slash ? slash + 1 : entry->uri));
        json_object_set_new(json, "mode", json_integer(entry->mode));
        json_object_set_new(json, "isLocked", json_false());
    }
    if (form->has_overview && entry->is_directory)
        json_object_set_new(json, "overview",
            summary_cut(summary_read(request, entry->uri, ".overview.md", "overview"),
                form->overview_max));
    if (form->has_abstract)
        json_object_set_new(json, "abstract",
            entry->is_directory
                ? summary_cut(summary_read(request, entry->uri, ".abstract.md", "abstract"),
                      form->abstract_max)
                : json_string(""));
    if (form->has_path)
        json_object_set_new(json, "rel_path", text_json(entry->uri + base));
    if (form->has_tags)
        json_object_set_new(json, "tags", tags_of(request, entry->uri));
    if (form->has_count && entry->is_directory)
        add_count(request, entry->uri, json);
    return json;
}
