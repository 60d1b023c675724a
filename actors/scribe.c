#include "actors/scribe.h"

#include "actors/global.h"
#include "actors/sidecar.h"
#include "actors/synclog.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/path.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#define uthash_malloc(bytes) memory_new(bytes)
#include <uthash.h>
#include <utlist.h>

enum { RECIPIENTS_MAX = 64, PLACE_ROOM = PATH_BYTES_MAX + 64 };

/* A sheet that waits for PUBLISH. */
struct leaf {
    struct leaf *next;
    bool is_empty; /* there is to be no log */
    char directory[];
};

/* A name that the sheet has, where all others in the directory are to come behind. */
struct told {
    UT_hash_handle hh;
    char name[];
};

struct scribe {
    struct host *host;
    struct sidecar_home primary;
    bool is_careless;

    char *directory; /* of the sheet under way, or NULL */
    bool is_gone;    /* the directory, meanwhile */
    struct sidecar_draft draft;
    bool has_draft;
    uint64_t count;
    struct told *told;

    struct leaf *leaves;
};

/* What is written of one name. */
struct line {
    struct view name;
    uint64_t seq, owed; /* the set of those that lack it */
    bool is_tree, removes;
    const struct entry *found; /* what is there; NULL: that is to be looked up */
    struct synclog_copy copies[RECIPIENTS_MAX];
};

struct page {
    struct scribe *scribe;
    const struct message_sheet *sheet;
    struct view recipients[RECIPIENTS_MAX];
    size_t recipient_count;
    char *found; /* PLACEs */
    size_t used, room;
    enum outcome outcome;
    struct report report;
};

/* ---- what is there ------------------------------------------------------------------ */

/* Also of a file whose content is elsewhere. */
static enum outcome
look(struct scribe *self, const char *name, struct entry *found, struct report *report)
{
    char *path = memory_print("%s/%s", self->directory[1] ? self->directory : "", name);
    enum outcome outcome =
        backend_look(self->primary.kind, self->primary.backend, path, found, report);

    free(path);
    return outcome;
}

/* `found` NULL: there is nothing. */
static struct synclog_entry
entry_of(const struct entry *found, bool is_tree)
{
    if (!found)
        return (struct synclog_entry){ .op = is_tree ? OP_REMOVE_ALL : OP_REMOVE };
    if (found->is_directory)
        return (struct synclog_entry){ .op = OP_MKDIR, .mode = found->mode };
    return (struct synclog_entry){ .op = OP_SYNC_FILE, .size = found->size };
}

/* ---- one name ------------------------------------------------------------------------- */

static void
append(struct page *page, const char *text)
{
    if (page->outcome == DONE)
        page->outcome = sidecar_append(&page->scribe->draft, view_of(text), &page->report);
}

static void
begin_draft(struct page *page)
{
    struct scribe *self = page->scribe;

    if (self->has_draft || page->outcome != DONE)
        return;
    page->outcome = sidecar_begin(&(struct sidecar){ &self->primary, self->directory, SYNC_LOG },
        &self->draft, &page->report);
    self->has_draft = true;
    append(page, "{\"entries\":{");
}

static void
append_copies(struct page *page, struct line *line)
{
    const char *before = "";

    for (size_t i = 0; i < page->recipient_count; i++) {
        char *backup, *text;

        if (page->recipients[i].length == 0)
            continue;
        if (!(line->owed & (UINT64_C(1) << i)))
            line->copies[i].acked_seq = line->seq;
        backup = view_dup(page->recipients[i]);
        text = synclog_print_copy(backup, &line->copies[i]);
        append(page, before);
        append(page, text);
        before = ",";
        free(text);
        free(backup);
    }
}

static void
write_line(struct page *page, struct line *line)
{
    struct scribe *self = page->scribe;
    char *name = view_dup(line->name), *key = synclog_print_name(name), *op, *head;
    const struct entry *found = line->found;
    struct synclog_entry entry;
    struct entry looked;

    if (key) /* OpenViking knows no names but UTF-8 */
        begin_draft(page);
    if (key && page->outcome == DONE && !found) {
        struct report report;
        const enum outcome outcome = look(self, name, &looked, &report);

        found = outcome == DONE ? &looked : NULL;
        if (outcome == RETRY) { /* that it is gone must not be said of a file that may be there */
            page->outcome = outcome;
            page->report = report;
        }
    }
    free(name);
    /* Of a file that nobody removed by the server, OpenViking must not remove the last copy. */
    if (!key || page->outcome != DONE || (!found && !line->removes)) {
        free(key);
        return;
    }
    entry = entry_of(found, line->is_tree);
    op = synclog_print_op(&entry);
    head = memory_print("%s%s:{\"latest_seq\":%" PRIu64
                        ",\"primary_committed\":true,\"op\":%s,\"backends\":{",
        self->count > 0 ? "," : "", key, line->seq, op);
    append(page, head);
    append_copies(page, line);
    append(page, "}}");
    self->count++;
    free(head);
    free(op);
    free(key);
}

static void
remember(struct scribe *self, struct view name)
{
    struct told *told = memory_new(sizeof *told + name.length + 1);

    memcpy(told->name, name.at, name.length);
    HASH_ADD_KEYPTR(hh, self->told, told->name, name.length, told);
}

static void
forget_told(struct scribe *self)
{
    struct told *told, *next;

    HASH_ITER(hh, self->told, told, next)
    {
        HASH_DEL(self->told, told);
        free(told);
    }
}

/* ---- a directory that is lacked whole ---------------------------------------------------- */

static void
add_place(struct page *page, const char *name)
{
    const char *directory = page->scribe->directory;
    char *path = memory_print("%s/%s", directory[1] ? directory : "", name);

    if (page->room - page->used < PLACE_ROOM) {
        page->room = 2 * page->room + PLACE_ROOM;
        page->found = memory_resize(page->found, page->room);
    }
    if (strlen(path) <= PATH_BYTES_MAX)
        page->used += message_pack(&(struct message){ .tag = PLACE,
                                       .place = { .path = view_of(path), .is_directory = true } },
            page->found + page->used, page->room - page->used);
    free(path);
}

static bool
on_found(void *context, const char *name, const struct entry *entry)
{
    struct page *page = context;
    struct line line = { .name = view_of(name),
        .seq = page->sheet->seq,
        .owed = page->sheet->whole,
        .found = entry };
    char *path =
        memory_print("%s/%s", page->scribe->directory[1] ? page->scribe->directory : "", name);
    struct told *told;

    HASH_FIND(hh, page->scribe->told, name, strlen(name), told);
    if (!path_is_internal(view_of(path))) {
        if (!told)
            write_line(page, &line);
        if (entry->is_directory)
            add_place(page, name);
    }
    free(path);
    return page->outcome == DONE;
}

/* What can never be listed has nothing in it to be copied. */
static void
write_all_others(struct page *page)
{
    const struct sidecar_home *primary = &page->scribe->primary;
    struct report report;

    if (backend_each(primary->kind, primary->backend, page->scribe->directory, on_found, page,
            &report) != RETRY ||
        page->outcome != DONE)
        return;
    page->outcome = RETRY;
    page->report = report;
}

/* ---- sheets -------------------------------------------------------------------------------- */

static void
end_line(struct page *page, struct line *line)
{
    if (line->name.length == 0)
        return;
    line->owed |= page->sheet->whole;
    write_line(page, line);
    if (page->sheet->whole)
        remember(page->scribe, line->name);
    *line = (struct line){ .seq = 0 };
}

static void
write_page(struct page *page, struct view body)
{
    struct line line = { .seq = 0 };
    struct message m;

    while (page->outcome == DONE && message_next(&body, &m)) {
        if (m.tag == RECIPIENT && page->recipient_count < RECIPIENTS_MAX)
            page->recipients[page->recipient_count++] = m.recipient.backup;
        if (m.tag != OWED || m.owed.recipient >= RECIPIENTS_MAX)
            continue;
        if (!view_equal(line.name, m.owed.name))
            end_line(page, &line);
        line.name = m.owed.name;
        line.seq = m.owed.seq > line.seq ? m.owed.seq : line.seq;
        line.owed |= UINT64_C(1) << m.owed.recipient;
        line.is_tree = line.is_tree || m.owed.is_tree;
        line.removes = line.removes || m.owed.removes;
        line.copies[m.owed.recipient] = (struct synclog_copy){ .retry_failures = m.owed.failures,
            .is_quarantined = m.owed.quarantined };
    }
    end_line(page, &line);
    if (page->sheet->last && page->sheet->whole)
        write_all_others(page);
}

static void
begin_sheet(struct scribe *self, struct view directory)
{
    free(self->directory);
    self->directory = view_dup(directory);
    self->is_gone = false;
    self->count = 0;
}

/* What that says of the directory: there is nothing left to speak of. */
static void
note_gone(struct page *page)
{
    struct scribe *self = page->scribe;

    if (page->outcome == DONE ||
        (page->report.cause != CAUSE_NOT_FOUND && page->report.cause != CAUSE_NOT_A_DIRECTORY))
        return;
    page->outcome = DONE;
    self->is_gone = true;
    self->count = 0;
    if (self->has_draft)
        sidecar_drop(&self->draft);
    self->has_draft = false;
}

static void
end_sheet(struct scribe *self, struct page *page)
{
    size_t length = strlen(self->directory);
    struct leaf *leaf = memory_new(sizeof *leaf + length + 1);

    append(page, self->has_draft ? "}}" : "");
    if (self->has_draft && page->outcome == DONE)
        page->outcome = sidecar_end(&self->draft, &page->report);
    else if (self->has_draft)
        sidecar_drop(&self->draft);
    note_gone(page);
    memcpy(leaf->directory, self->directory, length);
    leaf->is_empty = !self->has_draft || page->outcome != DONE;
    if (page->outcome == DONE)
        LL_PREPEND(self->leaves, leaf);
    else
        free(leaf);
    self->has_draft = false;
    forget_told(self);
}

static void
tell(struct scribe *self, uint64_t ticket, enum outcome outcome, const struct report *report,
    uint64_t count, struct body *take_body)
{
    host_post(self->host, "journal",
        &(struct message){ .tag = SCRIBED,
            .scribed = { .ticket = ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .count = count } },
        take_body);
}

static void
on_sheet(void *arg, struct envelope *envelope)
{
    struct scribe *self = arg;
    struct page page = { .scribe = self, .sheet = &envelope_message(envelope)->sheet };
    struct body body;

    if (page.sheet->first)
        begin_sheet(self, page.sheet->directory);
    if (!self->is_gone)
        write_page(&page, body_view(envelope_body(envelope)));
    note_gone(&page);
    if (page.sheet->last || page.outcome != DONE)
        end_sheet(self, &page);
    body_init(&body);
    if (page.used > 0)
        body_copy(&body, (struct view){ page.found, page.used });
    free(page.found);
    tell(self, page.sheet->ticket, page.outcome, &page.report, self->count, &body);
}

/* ---- into their places ------------------------------------------------------------------------ */

static enum outcome
sync_all(struct scribe *self, struct report *report)
{
    if (self->is_careless || self->primary.root < 0 || disk->syncfs(self->primary.root) == 0)
        return DONE;
    return report_errno(report, errno, "cannot sync the logs for OpenViking");
}

static enum outcome
place(const struct sidecar *log, struct report *report)
{
    enum outcome outcome = sidecar_place(log, report);

    if (outcome != DONE && report->cause == CAUSE_IS_A_DIRECTORY) {
        sidecar_give_up(log, CAUSE_DAMAGED, "it is a directory");
        outcome = sidecar_place(log, report);
    }
    if (outcome != DONE &&
        (report->cause == CAUSE_NOT_FOUND || report->cause == CAUSE_NOT_A_DIRECTORY))
        return DONE; /* the directory went */
    return outcome;
}

/* One that cannot be placed keeps no other from it; the first failure is told. */
static enum outcome
place_leaves(struct scribe *self, struct report *report)
{
    enum outcome outcome = self->leaves ? sync_all(self, report) : DONE, synced = outcome;
    bool has_placed = self->leaves;

    while (self->leaves) {
        struct leaf *leaf = self->leaves;
        struct sidecar log = { &self->primary, leaf->directory, SYNC_LOG };
        struct report failure;
        enum outcome placed = synced;

        self->leaves = leaf->next;
        if (synced == DONE)
            placed = leaf->is_empty ? sidecar_remove(&log, &failure) : place(&log, &failure);
        if (placed != DONE && outcome == DONE) {
            outcome = placed;
            *report = failure;
        }
        free(leaf);
    }
    return outcome == DONE && has_placed ? sync_all(self, report) : outcome;
}

static void
on_publish(void *arg, struct envelope *envelope)
{
    const struct message_publish *m = &envelope_message(envelope)->publish;
    struct scribe *self = arg;
    struct report report;
    enum outcome outcome = place_leaves(self, &report);

    if (outcome == DONE && m->next_seq > 0)
        outcome = global_write(&self->primary, m->next_seq, &report);
    tell(self, m->ticket, outcome, &report, 0, NULL);
}

/* ---- the actor ---------------------------------------------------------------------------------- */

static void
scribe_close(void *arg)
{
    struct scribe *self = arg;

    if (self->has_draft)
        sidecar_drop(&self->draft);
    while (self->leaves) {
        struct leaf *leaf = self->leaves;

        self->leaves = leaf->next;
        free(leaf);
    }
    forget_told(self);
    free(self->directory);
    sidecar_close(&self->primary);
}

static enum outcome
scribe_open(void *arg, struct host *host, const void *scribe_args, struct report *report)
{
    const struct scribe_args *args = scribe_args;
    struct scribe *self = arg;

    self->host = host;
    self->is_careless = args->backend.is_careless;
    return sidecar_open(&self->primary, args->kind, &args->backend, report);
}

static const struct handler handlers[] = {
    { SHEET, on_sheet },
    { PUBLISH, on_publish },
};

const struct actor_kind scribe_actor = {
    .name = "scribe",
    .size = sizeof(struct scribe),
    .open = scribe_open,
    .close = scribe_close,
    HANDLERS(handlers),
};
