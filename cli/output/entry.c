#include "cli/output/entry.h"

#include "base/attributes.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "cli/output/text.h"
#include "client/tree/local.h"
#include "client/tree/symlink.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

const char *
entry_below(const char *uri, const char *base)
{
    size_t length = strlen(base);

    if (length == 0 || strncmp(uri, base, length) != 0)
        return uri;
    if (uri[length] == '/')
        return uri + length + 1;
    return uri[length] == '\0' || base[length - 1] == '/' ? uri + length : uri;
}

void
entry_name(const struct knarr_entry *entry, const char *base)
{
    const char *name = base ? entry_below(entry->uri, base) : local_name(entry->uri);

    text_listing("%s%s", *name ? name : entry->uri, entry->is_directory ? "/" : "");
}

/* Write the mode as "drwxr-xr-x". */
static const char *
mode_text(const struct knarr_entry *entry, uint32_t mode, char into[11])
{
    static const char letters[] = "rwxrwxrwx";

    into[0] = entry->is_directory ? 'd' : '-';
    for (unsigned i = 0; i < 9; i++)
        into[1 + i] = mode >> (8 - i) & 1 ? letters[i] : '-';
    if (mode & S_ISGID)
        into[6] = mode & S_IXGRP ? 's' : 'S';
    if (mode & S_ISVTX)
        into[9] = mode & S_IXOTH ? 't' : 'T';
    into[10] = '\0';
    return into;
}

void
entry_line(const struct knarr_entry *entry, const char *base, bool has_units, const char *time)
{
    char mode[11], size[TEXT_FIELD_BYTES];

    snprintf(size, sizeof size, "%" PRIu64, entry->size);
    printf("%s %12s  %s  ", mode_text(entry, entry->mode, mode),
        has_units ? size_text(entry->size, size) : size, time);
    entry_name(entry, base);
}

/* Print the ordinary lines to `json`, or with NULL as lines of a sheet. */
static void
print_attributes(struct json *json, const char *attributes)
{
    struct view found, value;

    while (attributes_next(&attributes, &found, &value) && !view_begins(found, METADATA_PREFIX)) {
        char *name = view_dup(found), *text = view_dup(value);

        if (json) {
            json_text(json, name, text);
        } else {
            text_listing("attribute %s: %s", name, text);
        }
        free(name);
        free(text);
    }
}

void
entry_details(const struct knarr_entry *entry, uint32_t true_mode)
{
    char mode[11], when[TEXT_FIELD_BYTES];

    text_listing("uri       %s", entry->uri);
    printf("type      %s\n",
        entry->is_directory            ? "directory"
            : symlink_is_marked(entry) ? "symbolic link"
                                       : "file");
    printf("mode      %04o %s\n", true_mode, mode_text(entry, true_mode, mode));
    printf("size      %" PRIu64 "\n", entry->size);
    printf("modified  %s\n", text_moment(entry->mtime_ns, when));
    print_attributes(NULL, entry->attributes);
}

static const char *
iso_time(uint64_t wall_ns, char into[TEXT_FIELD_BYTES])
{
    const time_t seconds = mtime_seconds(wall_ns);
    char clock[sizeof "2026-11-22T19:30:01"];
    struct tm parts;

    if (!gmtime_r(&seconds, &parts) || strftime(clock, sizeof clock, "%FT%T", &parts) == 0)
        return "";
    snprintf(into, TEXT_FIELD_BYTES, "%s.%09uZ", clock, (unsigned) mtime_timespec(wall_ns).tv_nsec);
    return into;
}

void
entry_json_members(struct json *json, const struct knarr_entry *entry)
{
    char when[TEXT_FIELD_BYTES];

    json_text(json, "name", local_name(entry->uri));
    json_number(json, "size", entry->size);
    json_number(json, "mode", entry->mode);
    json_text(json, "modTime", iso_time(entry->mtime_ns, when));
    json_mtime(json, "mtime_ns", entry->mtime_ns);
    json_flag(json, "isDir", entry->is_directory);
    json_text(json, "uri", entry->uri);
    if (entry->attributes && attributes_ordinary(view_of(entry->attributes)).length > 0) {
        json_open(json, "attributes", '{');
        print_attributes(json, entry->attributes);
        json_close(json, '}');
    }
}

void
entry_json(struct json *json, const char *key, const struct knarr_entry *entry)
{
    json_open(json, key, '{');
    entry_json_members(json, entry);
    json_close(json, '}');
}

/* ---- a sorted tree --------------------------------------------------------------------------- */

/* The entries of a tree, sorted: a directory comes directly before its content. */

struct branch {
    char *uri;
    const char *below; /* points into uri */
    struct knarr_entry entry;
};

bool
branches_add(void *context, const struct knarr_entry *entry)
{
    struct branches *self = context;
    struct branch *branch;

    if (self->count == BRANCHES_MAX) {
        self->is_cut = true;
        return false;
    }
    if (self->count == self->capacity) {
        self->capacity = self->capacity ? 2 * self->capacity : 64;
        self->at = memory_resize(self->at, self->capacity * sizeof *self->at);
    }
    branch = &self->at[self->count++];
    branch->uri = memory_copy(entry->uri, strlen(entry->uri));
    branch->below = entry_below(branch->uri, self->base);
    branch->entry = *entry;
    branch->entry.uri = branch->uri;
    return true;
}

/* Compare bytes, but '/' comes before every character: "a", "a/b", "a.txt". */
static int
compare(const void *a, const void *b)
{
    const unsigned char *one = (const unsigned char *) ((const struct branch *) a)->below;
    const unsigned char *two = (const unsigned char *) ((const struct branch *) b)->below;

    while (*one && *one == *two) {
        one++;
        two++;
    }
    return (*one == '/' ? 1 : *one ? *one + 1 : 0) - (*two == '/' ? 1 : *two ? *two + 1 : 0);
}

static void
print_branch(const struct branch *branch)
{
    for (const char *at = branch->below; *at; at++)
        if (*at == '/')
            fputs("    ", stdout);
    text_listing("%s%s", local_name(branch->below), branch->entry.is_directory ? "/" : "");
}

static void
print_plain(const struct branches *self)
{
    text_listing("%s", self->base);
    for (size_t i = 0; i < self->count; i++)
        print_branch(&self->at[i]);
}

static void
print_json(const struct branches *self)
{
    struct json json = { stdout, false };

    json_open(&json, NULL, '[');
    for (size_t i = 0; i < self->count; i++)
        entry_json(&json, NULL, &self->at[i].entry);
    json_close(&json, ']');
    json_end(&json);
}

void
branches_print(struct branches *self, bool is_json)
{
    if (self->count > 0)
        qsort(self->at, self->count, sizeof *self->at, compare);
    if (is_json)
        print_json(self);
    else
        print_plain(self);
    if (self->is_cut)
        fprintf(stderr, "knarr: only the first %d entries are shown\n", BRANCHES_MAX);
}

void
branches_free(struct branches *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->at[i].uri);
    free(self->at);
}
