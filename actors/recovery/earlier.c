/*
 * earlier - the rows of an earlier time, for a recovery with --at.
 *
 *     each backup's index ──▶ history_page() ──▶ past_merge_pages() ──▶ the inventory
 *
 * These rows take the place of all others, which can then only lead to content.
 *
 * An intruder may have changed the root key, and with it the guards, so we refuse no backup here
 * because of its guard. Instead, the operator's key must prove itself by opening a file from that
 * time.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/form.h"
#include "actors/encryption/mac.h"
#include "actors/past/past.h"
#include "base/cleanup.h"
#include "base/names/database.h"
#include "base/names/moment.h"
#include "base/text_set.h"
#include "conf/gateway/key_list.h"

#include <sys/param.h>
#include <sys/stat.h>

struct earlier {
    struct recovery_run *run;
    struct fiber *fiber;
    struct recovery_time time;
    struct recovery_source *backups;
    size_t count;
    struct history_page pages[BACKUPS_MAX];
    uint64_t row_count;
    struct text_set *gaps; /* the possible databases whose history has one */
};

/* ---- the key ------------------------------------------------------------------------------- */

/* If a guard does not fit, read files until the operator's key has opened one of them. */
static void
try_key(struct earlier *self, const char *path, const struct message_item *row)
{
    struct recovery_run *run = self->run;
    struct attempt attempt = { .run = run, .fiber = self->fiber, .path = path, .version = row };
    bool is_doubted = false;

    for (size_t i = 0; i < self->count; i++)
        is_doubted |= self->backups[i].guard_refusal.text[0] != '\0';
    for (unsigned i = SOURCE_BACKUPS; i < run->source_count && is_doubted && !run->has_right_key;
         i++)
        if (run->sources[i].backup->is_encrypted || !run->conf->keys)
            run->has_right_key = fetch_kept(&attempt, i);
}

/* Refuse a key that fits no guard and no file, because the new primary would be bound to it. */
static enum outcome
check_key(const struct earlier *self, struct report *report)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->backups[i].has_rows && !self->backups[i].guard_refusal.text[0])
            return DONE;
    for (size_t i = 0; i < self->count && !self->run->has_right_key; i++)
        if (self->backups[i].has_rows) {
            *report = self->backups[i].guard_refusal;
            return REFUSED;
        }
    return DONE;
}

enum outcome
earlier_renew_guard(struct fiber *fiber, void *owner, void *arg, struct report *report)
{
    struct recovery_run *run = owner;
    const struct recovery_source *source = arg;
    const struct form form = form_of(run->conf, (unsigned) (source->backup - run->conf->backups));
    struct bytes guard = { NULL, 0, 0 };

    if (!source->guard_refusal.text[0] || source_has_forked(source) || source->backup->is_read_only)
        return DONE;
    if (source->is_rewound)
        source->backup->bucket->as_of_ns = 0;
    *report = source->guard_refusal;
    form_make_guard(&form, &guard);
    if (run->has_right_key &&
        blocking_change(source_place(source, fiber),
            &(struct change){ .kind = PUT,
                .path = PLACE_GUARD,
                .size = guard.length,
                .mode = 0600 },
            guard.at, report) == DONE)
        summary_note(run, NOTE_REKEYED, NULL, source->name);
    else
        summary_warn(run, "the server cannot use '%s': %s", source->name, report->text);
    bytes_free(&guard);
    return DONE;
}

/* ---- rows ---------------------------------------------------------------------------------- */

/*
 * Return true for access keys or bucket settings that have changed since the time, unless the
 * operator has asked for their path. Neither version is safe: the earlier one may undo a
 * revocation, and the later one may be an intruder's.
 */
static bool
is_withheld(const struct earlier *self, const char *path, const struct message_item *row)
{
    bool has_changed = false;

    if (run_scope(self->run)[1] || !path_is_under(view_of(path), view_of("/" GATEWAY_ACCOUNT)))
        return false;
    for (size_t i = 0; i < self->count; i++) {
        const struct history history = { .manifest = &self->backups[i].manifest };
        struct item newest = { .path = NULL };

        has_changed |= self->backups[i].has_rows && history_previous(&history, path, &newest) &&
            row_since_ns(&newest.row) > row_since_ns(row) &&
            !history_is_same_change(&newest.row, row);
        item_fini(&newest);
    }
    return has_changed;
}

static bool
add_version(void *earlier, const char *path, const struct past_version *version)
{
    struct earlier *self = earlier;
    const struct message_item *row = version->row;
    const struct recovery_destination *destination = self->run->destination;
    struct message_item closed;

    if (version->has_gap && run_covers(self->run, path))
        summary_note(self->run, NOTE_UNCERTAIN, path, NULL);
    if (!row)
        return true;
    if (version->has_gap && database_may_have_size(row->size))
        text_set_add(&self->gaps, path);
    if (row->kind == PUT && databases_doubt_log(self->run, path, version->has_gap, self->gaps))
        return true;
    if (row->kind == PUT && is_withheld(self, path, row)) {
        summary_note(self->run, NOTE_WITHHELD, path, NULL);
        return true;
    }
    if (row->kind == PUT)
        try_key(self, path, row);
    if (row->kind == MKDIR && version->has_gap && destination && destination->extraction) {
        closed = *row; /* as it may have been by then */
        closed.mode &= S_IRWXU;
        row = &closed;
    }
    self->row_count++;
    source_add_earlier(self->run, &self->backups[version->backup], row);
    return true;
}

static struct history_query
query_of(const struct recovery_time *time, const char *path, enum history_scope scope)
{
    return (struct history_query){ path, NULL, scope, time->at_ns,
        .is_consistent = time->is_consistent || path_is_in_snapshot(view_of(path)) };
}

struct history_span
earlier_span(const struct recovery_run *run, struct recovery_source *source)
{
    const struct history_query query = query_of(run_time(run), "/", SCOPE_PATH);
    struct history_page page = { .end = NULL };
    struct history_span span;

    history_page(&(struct history){ .manifest = &source->manifest }, &query, &page);
    span = source_is_narrow(source) ? (struct history_span){} : page.span;
    history_page_fini(&page);
    return span;
}

static bool
has_right_mac(void *keys, const struct message_item *row)
{
    return mac_fits_row(keys, row);
}

static void
add_versions(struct earlier *self, const char *path, enum history_scope scope)
{
    const struct conf *conf = self->run->conf;
    struct history_query query = query_of(&self->time, path, scope);
    char after[PATH_BYTES_MAX + 1] = "";

    query.after = after;
    do {
        for (size_t i = 0; i < self->count; i++) {
            struct recovery_source *source = &self->backups[i];
            struct history_page *page = &self->pages[i];

            if (!source_tells_past(self->run, source) ||
                (source->lacks_snapshot && path_is_in_snapshot(view_of(path))))
                continue;
            history_page(&(struct history){ .manifest = &source->manifest,
                             .is_authentic = mac_is_required(conf) ? has_right_mac : NULL,
                             .context = conf->keys,
                             .marker = source->is_rewound ? NULL : &source->marker },
                &query, page);
            page->span.reached_ns = MAX(page->span.reached_ns, source->idle_until_ns);
            if (!authenticate_page(self->run, source, page, &query))
                history_page_fini(page);
            if (source_is_narrow(source)) /* see past.h */
                page->span = (struct history_span){};
        }
        fiber_pause(self->fiber);
    } while (self->run->outcome == DONE &&
        past_merge_pages(self->pages, self->count, &query, add_version, self, after));
}

/* Add OpenViking's snapshot, which the query of a larger tree leaves out. */
static void
add_snapshot(struct earlier *self)
{
    add_versions(self, SNAPSHOT_DIRECTORY, SCOPE_TREE);
    if (self->row_count > 0)
        add_versions(self, SNAPSHOT_DIRECTORY, SCOPE_PATH);
    else if (run_covers(self->run, SNAPSHOT_LIST) &&
        inventory_lists(self->run->inventory, SNAPSHOT_LIST))
        summary_note(self->run, NOTE_MISSING, SNAPSHOT_LIST, NULL);
    self->row_count = 0;
}

/* Explain why no row is left. Under a wrong key, every row looks forged. */
static enum outcome
refuse_forged(const struct earlier *self, const struct recovery_source *source,
    struct report *report)
{
    if (check_key(self, report) != DONE)
        return REFUSED;
    return report_set(report, REFUSED, CAUSE_DAMAGED,
        "the versions of '%s' are not signed with your root key. They are forged, older than the "
        "encryption, or signed with a key that you have removed. If you trust this backup, add "
        "--unverified",
        source->name);
}

/*
 * Return true if we have read backups, but none of them keeps versions. Such a backup still dates
 * its rows, so the files that have not changed since would pass for the whole tree. A rewound
 * bucket has versions of its own.
 */
static bool
lacks_versions(const struct earlier *self)
{
    bool has_source = false;

    for (size_t i = 0; i < self->count; i++) {
        const struct recovery_source *source = &self->backups[i];

        if (!source_tells_past(self->run, source))
            continue;
        if (source->manifest.head.keep_days > 0 || source->is_rewound)
            return false;
        has_source = true;
    }
    return has_source;
}

static enum outcome
refuse_without_versions(const struct earlier *self, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "nothing can be recovered for that time: %s; see \"keep_days\" in ov.conf(5). "
        "Without --at, you get the newest files",
        self->run->named ? "this backup keeps no versions"
                         : "no backup that was seen keeps versions");
}

/* Refuse a time for which only narrow backups were read, unless they may tell it. */
static enum outcome
check_narrow(const struct earlier *self, struct report *report)
{
    const struct recovery_source *narrow = nullptr;

    for (size_t i = 0; i < self->count; i++) {
        const struct recovery_source *source = &self->backups[i];

        if (source_tells_past(self->run, source))
            return DONE;
        if (source->has_rows && source_is_narrow(source) && !self->run->destination->extraction &&
            (!self->run->named || source == self->run->named))
            narrow = source;
    }
    if (!narrow)
        return DONE;
    return report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "nothing can be recovered for that time: '%s' has only the buckets that it serves, so it "
        "cannot tell which other files existed. To copy its files into a directory, add --to",
        narrow->name);
}

/* Return a clause on the heap that says where the history begins, if that is after the time; or "". */
static char *
describe_beginning(const struct earlier *self)
{
    uint64_t first_ns = UINT64_MAX;
    char time[MOMENT_BYTES];

    for (size_t i = 0; i < self->count; i++)
        if (self->pages[i].span.first_ns > 0)
            first_ns = MIN(first_ns, self->pages[i].span.first_ns);
    if (first_ns == UINT64_MAX || first_ns <= self->time.at_ns)
        return memory_print("%s", "");
    return memory_print("; the history begins at %s", moment_print_second(first_ns, time));
}

/* Record the point that the rows start from, and warn if the history does not cover the time. */
static enum outcome
conclude(struct earlier *self, struct report *report)
{
    struct recovery_run *run = self->run;
    const struct history_query query = query_of(&self->time, "/", SCOPE_TREE);
    const size_t base = past_base(self->pages, self->count);
    AUTO_FREE char *beginning = describe_beginning(self);
    char time[MOMENT_BYTES], since[MOMENT_BYTES];

    for (size_t i = 0; i < self->count; i++)
        if (self->backups[i].has_rows && catalog_is_broken(self->backups[i].manifest.index, report))
            return RETRY;
    moment_print_second(query.at_ns, time);
    for (size_t i = 0; i < self->count && (self->row_count == 0 || lacks_versions(self)); i++)
        if (self->backups[i].has_forged_past)
            return refuse_forged(self, &self->backups[i], report);
    if (check_narrow(self, report) != DONE)
        return REFUSED;
    if (lacks_versions(self))
        return refuse_without_versions(self, report);
    if (self->row_count == 0)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "nothing can be recovered: the backups that were seen have no %s of %s%s",
            query.is_consistent ? "recovery point with a file" : "file", time, beginning);
    if (base == self->count) {
        summary_warn(run, "no backup's history covers %s%s", time, beginning);
    } else {
        run->point = self->pages[base].span.point;
        if (!past_is_covered(self->pages, self->count, &query))
            summary_warn(run, "no backup reaches %s. Changes after %s may be missing", time,
                moment_print_second(run->point.since_ns, since));
    }
    run->summary.recovery_ns = query.is_consistent ? run->point.since_ns : 0;
    run->summary.moment_ns = query.is_consistent ? run->point.since_ns : query.at_ns;
    return check_key(self, report);
}

/* Between the ends of two months, take the earlier one. */
static void
choose_month(struct earlier *self)
{
    const struct history_query query = query_of(&self->time, "/", SCOPE_PATH);
    uint64_t month_ns, next_ns = UINT64_MAX;

    for (size_t i = 0; i < self->count; i++) {
        struct history_span *span = &self->pages[i].span;

        if (!source_tells_past(self->run, &self->backups[i]))
            continue;
        *span = earlier_span(self->run, &self->backups[i]);
        span->reached_ns = MAX(span->reached_ns, self->backups[i].idle_until_ns);
        if (span->next_point.arrival > 0)
            next_ns = MIN(next_ns, span->next_point.since_ns);
    }
    month_ns = past_month_ns(self->pages, self->count, &query);
    for (size_t i = 0; i < self->count; i++)
        history_page_fini(&self->pages[i]);
    if (month_ns == 0)
        return;
    self->time.at_ns = month_ns;
    self->run->summary.next_month_ns = next_ns < UINT64_MAX ? next_ns : 0;
}

enum outcome
earlier_load(struct recovery_run *run, struct fiber *fiber, struct report *report)
{
    struct earlier self = { run, fiber, *run_time(run), &run->sources[SOURCE_BACKUPS],
        .count = run->source_count - SOURCE_BACKUPS };
    enum outcome outcome;

    choose_month(&self);
    add_snapshot(&self);
    add_versions(&self, "/", SCOPE_TREE);
    outcome = conclude(&self, report);
    text_set_clear(&self.gaps);
    for (size_t i = 0; i < self.count; i++)
        history_page_fini(&self.pages[i]);
    return outcome;
}
