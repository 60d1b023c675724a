#include "backends/place/seq_name.h"

#include "base/cleanup.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    PAGE_NAMES = 1000,
    DIGITS = 16,
    PATH_BYTES = sizeof SEQ_NAME_DIRECTORY + (2 * (DIGITS + 1))
};

static const char *
path_of(struct seq_name name, char path[PATH_BYTES])
{
    snprintf(path, PATH_BYTES, SEQ_NAME_DIRECTORY "/%016" PRIx64 "-%016" PRIx64, name.tag,
        name.seq);
    return path;
}

static bool
parse(struct seq_name *name, const char *text)
{
    char *end, path[PATH_BYTES];

    name->tag = strtoull(text, &end, 16);
    name->seq = *end ? strtoull(end + 1, nullptr, 16) : 0;
    return name->seq <= INT64_MAX &&
        strcmp(path_of(*name, path) + sizeof SEQ_NAME_DIRECTORY, text) == 0;
}

/* Append a struct seq_name for each name in the bucket. */
static enum outcome
list(struct blocking place, struct bytes *found, struct report *report)
{
    [[gnu::cleanup(names_free)]] struct names names = { .has_more = true };
    enum outcome outcome = DONE;

    while (names.has_more && outcome == DONE) {
        outcome = blocking_list(place,
            &(struct listing){ .path = SEQ_NAME_DIRECTORY, .limit = PAGE_NAMES }, &names, report);
        for (size_t i = 0; i < names.count; i++) {
            struct seq_name name;

            if (parse(&name, names.at[i].name))
                bytes_add(found, (struct view){ (const char *) &name, sizeof name });
        }
    }
    return is_absent(outcome, report) ? DONE : outcome;
}

enum outcome
seq_name_find(struct blocking place, struct seq_name *self, struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes found = {};
    const enum outcome outcome = list(place, &found, report);
    const struct seq_name *names = (const void *) found.at;

    self->seq = 0;
    for (size_t i = 0; i < found.length / sizeof *names; i++)
        if (names[i].tag == self->tag && names[i].seq > self->seq)
            self->seq = names[i].seq;
    return outcome;
}

static enum outcome
change(struct blocking place, enum change_kind kind, struct seq_name name, uint64_t number,
    struct report *report)
{
    char path[PATH_BYTES];

    return blocking_change(place,
        &(struct change){ .kind = kind,
            .path = path_of(name, path),
            .seq = number,
            .mode = 0600,
            .has_parents = true,
            .is_path_clear = true },
        "", report);
}

/* A name that stays does no harm, and the next start tries again. */
enum outcome
seq_name_store(struct blocking place, struct seq_name *last, struct seq_name next, uint64_t number,
    struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes older = {};
    enum outcome outcome = DONE;
    struct report ignored;

    if (last->seq > 0)
        bytes_add(&older, (struct view){ (const char *) last, sizeof *last });
    else
        outcome = list(place, &older, report);
    if (outcome == DONE)
        outcome = change(place, PUT, next, number, report);
    if (outcome != DONE)
        return outcome;
    const struct seq_name *names = (const void *) older.at;

    *last = next;
    for (size_t i = 0; i < older.length / sizeof *names && outcome == DONE; i++)
        if (names[i].tag != next.tag || names[i].seq != next.seq)
            outcome = change(place, REMOVE, names[i], number, &ignored);
    return DONE;
}

bool
seq_name_is_gone(struct blocking place, struct seq_name name)
{
    char path[PATH_BYTES];
    struct report report;

    return is_absent(
        blocking_lookup(place, &(struct lookup){ .path = path_of(name, path) }, &report), &report);
}
