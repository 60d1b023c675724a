#include "actors/reader/search.h"

#include "actors/reader/entry.h"
#include "actors/reader/glob.h"
#include "actors/reader/grep.h"
#include "actors/reader/reader.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "base/privacy.h"

#include <inttypes.h>
#include <stdio.h>

enum { PAGE_BYTES_MIN = 4 << 10, AFTER_MARK = '>', AFTER_MARK_DETAILS = '/' /* begins no name */ };

struct search {
    const struct search_args *args;
    struct sources *sources;
    struct fiber *fiber;
    struct page *page;
    struct report *report;
    char *start;
    char path[PATH_BYTES_MAX + NAME_BYTES_MAX + 2]; /* of the current entry or directory */
    uint64_t level;                                 /* of the current directory; the start has 0 */
    const struct entry *entry;
    bool descends; /* into the current entry */
    struct children children;
    struct glob *glob;
    struct pattern *pattern;       /* of a GREP; else NULL */
    char last[PATH_BYTES_MAX + 1]; /* the last processed path, relative */
};

static enum outcome
refuse_slow_pattern(struct search *self)
{
    return report_set(self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "the pattern takes too long; use a simpler pattern, or search fewer files");
}

static bool
has_time(const struct search *self)
{
    return self->args->has_time(self->args->context);
}

/* Let other work run. A page cannot end in the middle of a match. */
static bool
pause_match(void *context)
{
    const struct search *self = context;

    has_time(self);
    return !fiber_is_cancelled(self->fiber);
}

static char
after_mark(const struct search *self)
{
    return self->args->kind == SEARCH_DETAILS ? AFTER_MARK_DETAILS : AFTER_MARK;
}

/* End the page. The next page begins after the last processed entry. */
static enum outcome
end_page_after(struct search *self)
{
    self->page->next = self->args->kind == SEARCH_DETAILS && self->args->depth <= 1
        ? view_dup(view_of(self->last))
        : memory_print("%c%s", after_mark(self), self->last);
    return DONE;
}

static enum outcome
end_page_within(struct search *self, const struct grep_position *position)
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
    size_t length;

    if (self->args->limit > 0 && page->count == self->args->limit)
        return false;
    if (!page->bytes) {
        page->capacity = PAGE_BYTES_MIN;
        page->bytes = memory_new(page->capacity);
    }
    length = message_pack(message, page->bytes + page->length, page->capacity - page->length);
    while (length == 0 && page->capacity < PAGE_BYTES_MAX) {
        page->capacity *= 2;
        page->bytes = memory_resize(page->bytes, page->capacity);
        length = message_pack(message, page->bytes + page->length, page->capacity - page->length);
    }
    page->length += length;
    if (length > 0)
        page->count++;
    return length > 0;
}

static bool
add_match(struct search *self, const char *path, const struct grep *grep)
{
    char uri[URI_BYTES_MAX + 1];
    struct message message = { .tag = MATCH,
        .match = { .line = grep->match.line + 1, .text = grep->text } };

    if (!path_to_uri(view_of(path), uri))
        return true; /* hidden from clients */
    message.match.uri = view_of(uri);
    return page_add(self, &message);
}

/* ---- lines of a file ------------------------------------------------------------------------ */

static enum outcome
feed(struct search *self, const char *path, struct grep *grep)
{
    static const struct source_options fresh = { READ_RECORDED, .asks_backups = true };
    struct reading reading = { .path = path, .offset = grep_offset(grep) };
    enum outcome outcome;

    reading.into = grep_buffer(grep, &reading.length);
    outcome = source_read(self->sources, self->fiber, &fresh, &reading, NULL, self->report);
    if (outcome == DONE)
        grep_feed(grep, reading.got, reading.got < reading.length);
    return outcome;
}

static enum outcome
grep_file(struct search *self, const char *path, const struct grep_position *position)
{
    enum outcome outcome = DONE;
    enum grep_step step;
    struct grep grep;

    grep_init(&grep, self->pattern, position);
    while (outcome == DONE && !self->page->next && (step = grep_next(&grep)) != GREP_OVER) {
        if (step == GREP_GAVE_UP)
            outcome = refuse_slow_pattern(self);
        else if (step == GREP_NEEDS_INPUT)
            outcome = feed(self, path, &grep);
        else if (step == GREP_MATCH && !add_match(self, path, &grep))
            end_page_within(self, &grep.match);
        if (outcome == DONE && !self->page->next && grep.position.offset != position->offset &&
            !has_time(self))
            end_page_within(self, &grep.position);
    }
    grep_fini(&grep);
    return outcome;
}

/* Ignore the failure if the file is gone since the listing. */
static enum outcome
unless_gone(const struct search *self, enum outcome outcome)
{
    const bool is_gone = is_absent(outcome, self->report) ||
        (outcome != DONE && self->report->cause == CAUSE_IS_A_DIRECTORY);

    return is_gone ? DONE : outcome;
}

/* ---- entries of the tree --------------------------------------------------------------------- */

/* Return the current path without the start: "b/c.txt". */
static struct view
relative_path(const struct search *self)
{
    return view_of(self->path + (self->start[1] ? self->args->path.length : 0) + 1);
}

static bool
is_forbidden(const struct search *self)
{
    return self->args->is_confined && path_is_forbidden_to(view_of(self->path), self->args->user);
}

static const char *
closed_top(const struct search *self)
{
    return privacy_top_of(self->args->closed, view_of(self->path));
}

static bool
is_hidden(const struct search *self)
{
    return !self->args->hidden && !self->entry->is_directory &&
        path_name(view_of(self->path)).at[0] == '.';
}

static bool
is_wanted(struct search *self)
{
    struct view relative = relative_path(self);

    if (self->args->kind == SEARCH_LIST)
        return !is_hidden(self);
    if (self->entry->is_directory && !glob_reaches(self->glob, relative))
        self->descends = false;
    return glob_matches(self->glob, relative);
}

/* A search shows unfinished uploads if it begins there, or if it wants hidden names. */
static bool
is_in_other_tree(const struct search *self)
{
    const struct view start = view_of(self->start);
    const bool shows_uploads = self->args->hidden || path_is_in_uploads(start);

    return path_is_in_other_tree(view_of(self->path), start, shows_uploads);
}

/* Add the current entry to the page, if the search wants the entry. False if the page is full. */
static bool
take_entry(struct search *self)
{
    char uri[URI_BYTES_MAX + 1];
    struct message message;

    if (!path_to_uri(view_of(self->path), uri) || is_in_other_tree(self)) {
        self->descends = false;
        return true;
    }
    if (self->args->kind == SEARCH_GREP)
        return true;
    message = entry_message(uri, self->entry);
    return !is_wanted(self) || page_add(self, &message);
}

static void
note_processed(struct search *self, struct view relative)
{
    memcpy(self->last, relative.at, relative.length);
    self->last[relative.length] = '\0';
}

/* Ask the primary for what the row of the current entry lacks. A region has no primary. */
static enum outcome
complete_row(struct search *self, struct file *file, struct attributes *attributes)
{
    if (!self->sources->primary)
        return report_set(self->report, REFUSED, CAUSE_ELSEWHERE, "a row is not complete");
    return files_lookup(self->sources->catalog, source_primary(self->sources, self->fiber),
        self->path, file, attributes, self->report);
}

static enum outcome
visit_for_details(struct search *self, const struct child *child, struct attributes *attributes)
{
    char uri[URI_BYTES_MAX + 1];
    struct message message;
    struct file file = { .entry = child->entry };
    const enum outcome outcome = child->is_complete ? DONE : complete_row(self, &file, attributes);

    if (outcome != DONE || !path_to_uri(view_of(self->path), uri)) {
        self->descends = false;
        return unless_gone(self, outcome);
    }
    message = entry_message(uri, &file.entry);
    entry_add_details(&message, self->path, &file.entry, attributes);
    message.entry.name = relative_path(self);
    message.entry.hash = content_hash_view(child->is_complete ? child->hash : file.recorded.hash);
    if (!page_add(self, &message))
        return end_page_after(self);
    note_processed(self, relative_path(self));
    return has_time(self) ? DONE : end_page_after(self);
}

static enum outcome
visit(struct search *self)
{
    if (is_forbidden(self)) {
        self->descends = false;
        return DONE; /* the page must not end here: the next page would enter the directory */
    }
    if (!take_entry(self))
        return end_page_after(self);
    if (self->glob && glob_gave_up(self->glob))
        return refuse_slow_pattern(self);
    note_processed(self, relative_path(self));
    if (self->pattern && !self->entry->is_directory) {
        const enum outcome outcome = grep_file(self, self->path, &(struct grep_position){ 0 });

        if (unless_gone(self, outcome) != DONE || self->page->next)
            return outcome;
    }
    return has_time(self) ? DONE : end_page_after(self);
}

/* ---- the tree, depth first ------------------------------------------------------------------- */

static bool
is_listed(const struct search *self, uint64_t level)
{
    if (self->args->kind == SEARCH_DETAILS && self->args->depth == 0)
        return level == 0;
    return self->args->depth == 0 || level < self->args->depth;
}

/* Return true if the pattern of a GLOB spells out the way into this directory. */
static bool
aims_at(const struct search *self, const char *top)
{
    return self->glob && strlen(top) > self->args->path.length &&
        path_is_under(self->args->pattern,
            view_of(top + (self->start[1] ? self->args->path.length : 0) + 1));
}

/* A listing ends with the closed top, and its next page fails. */
static enum outcome
pass_closed(struct search *self, const char *top)
{
    char uri[URI_BYTES_MAX + 1];

    self->children.has_more = false;
    if ((self->glob || self->pattern) && !aims_at(self, top))
        return DONE;
    if (self->page->count > 0)
        return end_page_after(self);
    return report_set(self->report, REFUSED, CAUSE_PERMISSION_DENIED, PRIVACY_REFUSAL,
        path_to_uri_or_path(top, uri));
}

/* Visit the next names of the current directory. The last name may become the current directory. */
static enum outcome
visit_children(struct search *self)
{
    const size_t length = strlen(self->path), prefix = length > 1 ? length : 0;
    const uint64_t wanted = self->glob || self->pattern ? 0 : self->args->limit;
    struct children *children = &self->children;
    enum outcome outcome;

    children->limit = wanted > 0 && wanted < CHILDREN_MAX ? (size_t) wanted + 1 : CHILDREN_MAX;
    children->ends_at_directory = is_listed(self, self->level + 1);
    outcome = files_list(self->sources->catalog, self->fiber, self->path, children, self->report);
    self->descends = false;
    for (size_t i = 0; i < children->count && outcome == DONE && !self->page->next; i++) {
        self->path[prefix] = '/';
        strcpy(self->path + prefix + 1, children->at[i].name);
        self->entry = &children->at[i].entry;
        self->descends = self->entry->is_directory && children->ends_at_directory;
        outcome = children->attributes
            ? visit_for_details(self, &children->at[i], &children->attributes[i])
            : visit(self);
    }
    has_time(self);
    self->level += self->descends;
    if (self->descends)
        children->after[0] = '\0';
    else
        self->path[length] = '\0';
    return outcome;
}

/*
 * Walk the tree until the page is full. The current path is the only state, so changes between two
 * steps or pages do no harm.
 */
static enum outcome
walk_on(struct search *self)
{
    for (;;) {
        if (is_listed(self, self->level)) {
            const char *top = closed_top(self);
            const enum outcome outcome = top ? pass_closed(self, top) : visit_children(self);

            if (outcome != DONE || self->page->next)
                return outcome;
            if (self->children.has_more)
                continue;
        }
        if (self->level-- == 0)
            return DONE;
        strcpy(self->children.after, path_name(view_of(self->path)).at);
        self->path[path_parent(view_of(self->path)).length] = '\0';
    }
}

/* ---- the first page, and later pages --------------------------------------------------------- */

/* Make the entry `after` the current directory. False: an invalid path. */
static bool
resume_at(struct search *self, struct view after)
{
    if (after.length == 0)
        return true;
    if (self->args->path.length + after.length > PATH_BYTES_MAX ||
        memchr(after.at, '\0', after.length))
        return false;
    sprintf(self->path, "%s/%.*s", self->start[1] ? self->start : "", VIEW(after));
    self->level = 1;
    for (size_t i = 0; i < after.length; i++)
        if (after.at[i] == '/')
            self->level++;
    return !path_flaw(view_of(self->path));
}

/* Parse the position in "OFFSET LINE SKIPPING a/b". Returns its length, or 0 if invalid. */
static size_t
parse_position(struct view after, struct grep_position *position)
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

/*
 * Fill the page that begins at a position. ">a/b" means after that entry; any other text is a
 * position in a file.
 */
static enum outcome
later_page(struct search *self, struct view after)
{
    const bool is_within = after.at[0] != after_mark(self);
    struct grep_position position = { 0 };
    enum outcome outcome = DONE;
    size_t prefix = 1;

    if (is_within)
        prefix = self->pattern ? parse_position(after, &position) : 0;
    after = (struct view){ after.at + prefix, after.length - prefix };
    if (prefix == 0 || !resume_at(self, after))
        return report_set(self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "`after` is not what a page of this request said");
    note_processed(self, after);
    if (is_within && after.length == 0)
        return grep_file(self, self->start, &position);
    if (is_within && !is_forbidden(self) && !closed_top(self))
        outcome = unless_gone(self, grep_file(self, self->path, &position));
    return outcome == DONE ? walk_on(self) : outcome;
}

static bool
is_below_file(struct search *self)
{
    struct report ignored;
    struct file parent;

    do
        self->path[path_parent(view_of(self->path)).length] = '\0';
    while (files_find(self->sources->catalog, self->fiber, self->path, &parent, NULL, &ignored) ==
        REFUSED);
    return parent.entry.version != 0 && !parent.entry.is_directory;
}

/* Check the start, and fill a page. A GREP may start at a file. */
static enum outcome
fill_page(struct search *self, struct view after)
{
    struct file start;
    const enum outcome outcome =
        files_find(self->sources->catalog, self->fiber, self->start, &start, NULL, self->report);

    strcpy(self->path, self->start);
    if (outcome == RETRY || (outcome == REFUSED && (self->pattern || !is_below_file(self))))
        return outcome;
    if (!start.entry.is_directory && !self->pattern)
        return report_set(self->report, REFUSED, CAUSE_NOT_A_DIRECTORY, "%.400s is not a directory",
            self->start);
    if (after.length > 0 &&
        (self->args->kind != SEARCH_DETAILS || after.at[0] == AFTER_MARK_DETAILS))
        return later_page(self, after);
    if (after.length > NAME_BYTES_MAX)
        return report_set(self->report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "`after` is longer than a name");
    snprintf(self->children.after, sizeof self->children.after, "%.*s", VIEW(after));
    return start.entry.is_directory ? walk_on(self)
                                    : grep_file(self, self->start, &(struct grep_position){ 0 });
}

enum outcome
search_run(struct sources *sources, struct fiber *fiber, const struct search_args *args,
    struct page *page, struct report *report)
{
    struct search search = { args, sources, fiber, page, report, .start = view_dup(args->path) };
    const struct pause pause = { pause_match, &search };
    enum outcome outcome = DONE;

    *page = (struct page){ 0 };
    if (args->kind == SEARCH_DETAILS)
        search.children.attributes = memory_resize(NULL, CHILDREN_MAX * sizeof(struct attributes));
    if (args->kind == SEARCH_GLOB)
        outcome = glob_open(&search.glob, args->pattern, pause, report);
    if (args->kind == SEARCH_GREP)
        outcome = grep_compile(&search.pattern, args->pattern, args->ignore_case, pause, report);
    if (outcome == DONE)
        outcome = fill_page(&search, args->after);
    /* A scope without files is an empty directory for clients. */
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND && path_is_scope(args->path))
        outcome = DONE;
    glob_close(&search.glob);
    pattern_free(&search.pattern);
    free(search.children.attributes);
    free(search.start);
    return outcome;
}
