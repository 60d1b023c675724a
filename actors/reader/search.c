#include "actors/reader/search.h"

#include "actors/place/walk.h"
#include "actors/reader/entry.h"
#include "actors/reader/glob.h"
#include "actors/reader/grep.h"
#include "actors/reader/reader.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/uri.h"

#include <inttypes.h>
#include <stdio.h>

enum { PAGE_LEAST = 4 << 10, BEHIND = '>' };

struct search {
    const struct search_args *args;
    struct blocking place;
    struct page *page;
    struct report *report;
    char *path;
    struct walk walk;
    struct glob *glob;
    struct pattern *grep;
    char last[PATH_BYTES_MAX + 1]; /* the last processed path, relative */
};

static enum outcome
give_up(struct search *self)
{
    return report_set(self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "the pattern takes too long; use a simpler pattern, or search fewer files");
}

static bool
has_time(const struct search *self)
{
    return self->args->has_time(self->args->context);
}

/* A page cannot end in the middle of a match. */
static bool
pause_match(void *context)
{
    const struct search *self = context;

    has_time(self);
    return !self->place.fiber || !fiber_is_cancelled(self->place.fiber);
}

/* The next page begins after the last processed entry. */
static enum outcome
end_page_behind(struct search *self)
{
    self->page->next = memory_print("%c%s", BEHIND, self->last);
    return DONE;
}

static enum outcome
end_page_within(struct search *self, const struct position *position)
{
    self->page->next = memory_print("%" PRIu64 " %" PRIu64 " %d %s", position->offset,
        position->line, position->is_skipping, self->last);
    return DONE;
}

/* ---- pages ------------------------------------------------------------------------------ */

static bool
page_add(struct search *self, const struct message *message)
{
    struct page *page = self->page;
    const bool is_counted = message->tag != UNLISTED;
    size_t length;

    if (self->args->limit > 0 && page->count == self->args->limit && is_counted)
        return false;
    if (!page->bytes) {
        page->room = PAGE_LEAST;
        page->bytes = memory_new(page->room);
    }
    length = message_pack(message, page->bytes + page->length, page->room - page->length);
    while (length == 0 && page->room < PAGE_BYTES_MAX) {
        page->room *= 2;
        page->bytes = memory_resize(page->bytes, page->room);
        length = message_pack(message, page->bytes + page->length, page->room - page->length);
    }
    page->length += length;
    page->count += length > 0 && is_counted;
    return length > 0;
}

static bool
add_entry(struct search *self, const char *uri)
{
    const struct message message = entry_message(uri, &self->walk.entry);

    return page_add(self, &message);
}

static bool
add_place(struct search *self, const char *path, const struct entry *entry)
{
    const struct message message = { .tag = PLACE,
        .place = { .path = view_of(path),
            .is_directory = entry->is_directory,
            .mode = entry->mode,
            .size = entry->is_directory ? 0 : entry->size,
            .mtime_ns = entry->is_dated_late ? 0 : entry->mtime_ns,
            .odd = entry->is_odd } };

    return page_add(self, &message);
}

static bool
add_closed(struct search *self)
{
    const struct message message = { .tag = UNLISTED,
        .unlisted = { .path = view_of(self->walk.path),
            .reason = view_of(self->walk.report.text) } };

    return page_add(self, &message);
}

static bool
add_match(struct search *self, const char *path, const struct scan *scan)
{
    char uri[URI_BYTES_MAX + 1];
    struct message message = { .tag = MATCH,
        .match = { .line = scan->match.line + 1, .text = scan->text } };

    if (!path_to_uri(view_of(path), uri))
        return true; /* hidden from clients */
    message.match.uri = view_of(uri);
    return page_add(self, &message);
}

/* ---- lines of a file ------------------------------------------------------------------------ */

static enum outcome
feed(struct search *self, const char *path, struct scan *scan)
{
    struct reading reading = { .path = path, .offset = scan_offset(scan) };
    enum outcome outcome;

    reading.into = scan_room(scan, &reading.length);
    outcome = blocking_read(self->place, &reading, self->report);
    if (outcome == DONE)
        scan_feed(scan, reading.got, reading.got < reading.length);
    return outcome;
}

static enum outcome
scan_file(struct search *self, const char *path, const struct position *position)
{
    enum outcome outcome = DONE;
    enum scan_step step;
    struct scan scan;

    scan_init(&scan, self->grep, position);
    while (outcome == DONE && !self->page->next && (step = scan_next(&scan)) != SCAN_OVER) {
        if (step == SCAN_GAVE_UP)
            outcome = give_up(self);
        else if (step == SCAN_HUNGRY)
            outcome = feed(self, path, &scan);
        else if (step == SCAN_MATCH && !add_match(self, path, &scan))
            end_page_within(self, &scan.match);
        if (outcome == DONE && !self->page->next && scan.position.offset != position->offset &&
            !has_time(self))
            end_page_within(self, &scan.position);
    }
    scan_fini(&scan);
    return outcome;
}

/* A file of the tree may be gone since the listing. */
static enum outcome
unless_gone(const struct search *self, enum outcome outcome)
{
    const bool is_gone = is_absent(outcome, self->report) ||
        (outcome != DONE && self->report->cause == CAUSE_IS_A_DIRECTORY);

    return is_gone ? DONE : outcome;
}

/* ---- entries of the tree --------------------------------------------------------------------- */

static bool
is_closed(const struct search *self)
{
    const struct view path = view_of(self->walk.path);
    struct view rest = path, account, scope, owner;

    if (!self->args->is_confined)
        return false;
    return path_is_in_uploads(path) ||
        (path_next(&rest, &account) && path_next(&rest, &scope) && view_is(scope, "user") &&
            path_next(&rest, &owner) && !view_equal(owner, self->args->user));
}

static bool
is_hidden(const struct search *self)
{
    return !self->args->hidden && !self->walk.entry.is_directory &&
        path_name(view_of(self->walk.path)).at[0] == '.';
}

static bool
is_wanted(struct search *self)
{
    struct view relative = walk_relative(&self->walk);

    if (self->args->kind == SEARCH_LIST)
        return !is_hidden(self);
    if (self->walk.entry.is_directory && !glob_reaches(self->glob, relative))
        walk_prune(&self->walk);
    return glob_matches(self->glob, relative);
}

/* False if the page is full. */
static bool
take_entry(struct search *self)
{
    char uri[URI_BYTES_MAX + 1];

    if (self->args->kind == SEARCH_WALK)
        return add_place(self, self->walk.path, &self->walk.entry);
    if (!path_to_uri(view_of(self->walk.path), uri) ||
        (!self->args->hidden && path_is_in_uploads(view_of(self->walk.path)) &&
            !path_is_in_uploads(view_of(self->path))) ||
        /* The buckets are not a part of viking://. */
        path_is_in_buckets(view_of(self->walk.path)) != path_is_in_buckets(view_of(self->path))) {
        walk_prune(&self->walk);
        return true;
    }
    if (self->args->kind == SEARCH_GREP)
        return true;
    return !is_wanted(self) || add_entry(self, uri);
}

static void
deal_with(struct search *self, struct view relative)
{
    memcpy(self->last, relative.at, relative.length);
    self->last[relative.length] = '\0';
}

static enum outcome
visit(struct search *self)
{
    struct walk *walk = &self->walk;

    if (is_closed(self)) {
        walk_prune(walk);
        has_time(self); /* the page must not end here: the next page would enter the directory */
        return DONE;
    }
    if (self->args->is_exact && walk->entry.is_dated_late && !walk->entry.is_directory) {
        struct lookup lookup = { .path = walk->path };
        const enum outcome outcome = blocking_lookup(self->place, &lookup, self->report);

        if (outcome != DONE)
            return unless_gone(self, outcome);
        lookup.entry.is_odd = walk->entry.is_odd;
        walk->entry = lookup.entry;
    }
    if (!take_entry(self))
        return end_page_behind(self);
    if (self->glob && glob_gave_up(self->glob))
        return give_up(self);
    deal_with(self, walk_relative(walk));
    if (self->grep && !walk->entry.is_directory) {
        const enum outcome outcome = scan_file(self, walk->path, &(struct position){ 0 });

        if (unless_gone(self, outcome) != DONE || self->page->next)
            return outcome;
    }
    return has_time(self) ? DONE : end_page_behind(self);
}

static enum outcome
walk_on(struct search *self)
{
    enum outcome outcome = DONE;

    while (outcome == DONE && !self->page->next) {
        switch (walk_next(&self->walk)) {
        case WALK_OVER: return DONE;
        case WALK_FAILED: *self->report = self->walk.report; return self->walk.outcome;
        case WALK_CLOSED: outcome = add_closed(self) ? DONE : end_page_behind(self); break;
        case WALK_ENTRY: outcome = visit(self); break;
        }
    }
    return outcome;
}

/* ---- the first page, and later pages --------------------------------------------------------- */

static bool
open_walk(struct search *self, struct view after)
{
    const bool is_valid =
        walk_init(&self->walk, self->place.kind, self->place.backend, self->path, after);

    self->walk.depth = self->args->depth;
    self->walk.wants_odd = self->walk.tells_closed = self->args->kind == SEARCH_WALK;
    self->walk.fiber = self->place.fiber;
    return is_valid;
}

/* A GREP or a WALK may start at a file. */
static enum outcome
first_page(struct search *self)
{
    struct lookup start = { .path = self->path };
    enum outcome outcome;

    open_walk(self, view_of(""));
    if (self->args->kind == SEARCH_LIST || self->args->kind == SEARCH_GLOB)
        return walk_on(self);
    outcome = blocking_lookup(self->place, &start, self->report);
    if (outcome != DONE)
        return outcome;
    if (self->args->kind == SEARCH_WALK)
        add_place(self, self->path, &start.entry);
    if (start.entry.is_directory)
        return walk_on(self);
    return self->grep ? scan_file(self, self->path, &(struct position){ 0 }) : DONE;
}

/* Parse the position in "OFFSET LINE SKIPPING a/b". Returns its length, or 0 if invalid. */
static size_t
parse_position(struct view after, struct position *position)
{
    char *text = view_dup(after);
    int used = 0, skipping = 0;

    if (sscanf(text, "%" SCNu64 " %" SCNu64 " %1d%n", &position->offset, &position->line, &skipping,
            &used) != 3 ||
        text[used] != ' ')
        used = -1;
    free(text);
    position->is_skipping = skipping;
    return (size_t) (used + 1);
}

/* ">a/b" means after that entry; any other text is a position in a file. */
static enum outcome
later_page(struct search *self, struct view after)
{
    const bool is_within = after.at[0] != BEHIND;
    struct position position = { 0 };
    enum outcome outcome = DONE;
    size_t prefix = 1;

    if (is_within)
        prefix = self->grep ? parse_position(after, &position) : 0;
    after = (struct view){ after.at + prefix, after.length - prefix };
    if (prefix == 0 || !open_walk(self, after))
        return report_set(self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "`after` is not what a page of this request said");
    deal_with(self, after);
    if (is_within && after.length == 0)
        return scan_file(self, self->path, &position);
    if (is_within)
        outcome = unless_gone(self, scan_file(self, self->walk.path, &position));
    return outcome == DONE ? walk_on(self) : outcome;
}

enum outcome
search_run(struct blocking place, const struct search_args *args, struct page *page,
    struct report *report)
{
    struct search search = { args, place, page, report, .path = view_dup(args->path) };
    const struct pause pause = { pause_match, &search };
    enum outcome outcome = DONE;

    *page = (struct page){ 0 };
    if (args->kind == SEARCH_GLOB)
        outcome = glob_open(&search.glob, args->pattern, pause, report);
    if (args->kind == SEARCH_GREP)
        outcome = grep_compile(&search.grep, args->pattern, args->ignore_case, pause, report);
    if (outcome == DONE)
        outcome = args->after.length > 0 ? later_page(&search, args->after) : first_page(&search);
    /* A scope without files is an empty directory for clients. */
    if (outcome != DONE && args->kind != SEARCH_WALK && report->cause == CAUSE_NOT_FOUND &&
        path_is_scope(args->path))
        outcome = DONE;
    walk_fini(&search.walk);
    glob_close(&search.glob);
    pattern_free(&search.grep);
    free(search.path);
    return outcome;
}
