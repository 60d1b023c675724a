/*
 * What is due is told to the scribe in small steps, one at each turn of the
 * journal: a page of a sheet, or that all that were told go into their places.
 */
#include "actors/global.h"
#include "actors/sheets_internal.h"

#include "base/clock.h"
#include "base/memory.h"

#include <string.h>
#include <utlist.h>

enum {
    PAGE_ROWS = 512,       /* of one backup: about a millisecond in which nothing is promised */
    LAST_PAGE_ROWS = 8192, /* at a stop nobody waits for that */
    STEPS_MAX = 32,        /* sheets in one turn that are needless */
    BATCH_SHEETS = 256,
    SWEEP_MS = 200,  /* between two looks for what is due */
    OWED_ROOM = 512, /* bytes of a packed OWED or RECIPIENT */
};

/* ---- pages ------------------------------------------------------------------------------ */

struct row {
    char *path;
    struct message_owed owed;
};

struct rows {
    struct row *at;
    size_t count, room;
    unsigned recipient;
};

static void
take_row(void *context, const struct catalog_lag *lag)
{
    struct rows *rows = context;

    if (rows->count == rows->room) {
        rows->room = rows->room ? 2 * rows->room : PAGE_ROWS;
        rows->at = memory_resize(rows->at, rows->room * sizeof *rows->at);
    }
    rows->at[rows->count++] = (struct row){
        .path = memory_copy(lag->path, strlen(lag->path)),
        .owed = { .recipient = rows->recipient,
            .seq = lag->seq,
            .is_tree = lag->kind != LAG_PATH,
            .failures = lag->failures,
            .quarantined = lag->rest_until_ms > 0,
            .removes = lag->removes },
    };
}

static int
compare_rows(const void *a, const void *b)
{
    const struct row *left = a, *right = b;
    int order = strcmp(left->path, right->path);

    return order ? order : (int) left->owed.recipient - (int) right->owed.recipient;
}

/* What is kept nowhere over a restart is nobody's business after it. */
static bool
is_told(const struct journal *self, unsigned b)
{
    return self->backups[b].receives && !self->backups[b].is_fresh;
}

/* The next rows of all backups; `from` moves on to where the shortest of them ended. */
static void
read_page(struct journal *self, const struct sheet *sheet, struct rows *rows)
{
    struct sheets *s = self->sheets;
    size_t limit = s->is_finishing ? LAST_PAGE_ROWS : PAGE_ROWS;
    char end[CATALOG_FROM_BYTES] = "", from[CATALOG_FROM_BYTES];

    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!is_told(self, b))
            continue;
        strcpy(from, s->from);
        rows->recipient = b;
        catalog_lag_in(self->catalog, self->ids[b], sheet->path, from, limit, take_row, rows);
        if (from[0] && (!end[0] || strcmp(from, end) < 0))
            strcpy(end, from);
    }
    strcpy(s->from, end);
    if (rows->count > 0)
        qsort(rows->at, rows->count, sizeof *rows->at, compare_rows);
    while (end[0] && rows->count > 0 && strcmp(rows->at[rows->count - 1].path, end) >= 0)
        free(rows->at[--rows->count].path); /* they come again */
}

static void
pack_page(const struct journal *self, const struct rows *rows, struct body *body)
{
    size_t room = (self->backup_count + rows->count) * (size_t) OWED_ROOM, used = 0;
    char *bytes = memory_resize(NULL, room);

    for (unsigned b = 0; b < self->backup_count; b++) {
        const char *name = self->backups[b].receives ? self->backups[b].name : "";

        used += message_pack(
            &(struct message){ .tag = RECIPIENT, .recipient = { .backup = view_of(name) } },
            bytes + used, room - used);
    }
    for (size_t i = 0; i < rows->count; i++) {
        struct message message = { .tag = OWED, .owed = rows->at[i].owed };

        message.owed.name = path_name(view_of(rows->at[i].path));
        used += message_pack(&message, bytes + used, room - used);
    }
    body_wrap(body, bytes, used);
}

/*
 * The backups that are to compare the directory, or one above it, as a tree.  Not the root: no change
 * is pending there, and to list every file of the primary takes long.  What the comparison finds is told.
 */
static void
find_whole(struct journal *self, const struct sheet *sheet)
{
    struct sheets *s = self->sheets;
    char *path = memory_copy(sheet->path, strlen(sheet->path));

    s->whole = s->whole_seq = 0;
    for (size_t length = strlen(path); length > 1;) {
        path[length] = '\0';
        for (unsigned b = 0; b < self->backup_count; b++) {
            struct catalog_lag lag;

            if (!is_told(self, b) || !catalog_lag_get(self->catalog, self->ids[b], path, &lag) ||
                lag.kind != LAG_TREE)
                continue;
            s->whole |= UINT64_C(1) << b;
            s->whole_seq = lag.seq > s->whole_seq ? lag.seq : s->whole_seq;
        }
        length = path_parent((struct view){ path, length }).length;
    }
    free(path);
}

static void
tell_page(struct journal *self)
{
    struct sheets *s = self->sheets;
    struct sheet *sheet = s->current;
    bool is_first = !s->from[0];
    struct rows rows = { .at = NULL };
    struct body body;

    if (is_first)
        find_whole(self, sheet);
    read_page(self, sheet, &rows);
    if (is_first && !s->from[0] && rows.count == 0 && !s->whole && !sheet->may_be_there) {
        s->current = NULL; /* all had it before this was to be written */
        sheet_forget(self, sheet);
        return;
    }
    sheet->may_be_there = s->is_asked = true;
    s->ticket = self->next_own++;
    pack_page(self, &rows, &body);
    host_post(self->host, "scribe",
        &(struct message){ .tag = SHEET,
            .sheet = { .ticket = s->ticket,
                .directory = view_of(sheet->path),
                .whole = s->whole,
                .seq = s->whole_seq,
                .first = is_first,
                .last = !s->from[0] } },
        &body);
    for (size_t i = 0; i < rows.count; i++)
        free(rows.at[i].path);
    free(rows.at);
}

/* ---- when ------------------------------------------------------------------------------------ */

/* What changed and is due; when the next will be. */
static void
sweep(struct sheets *s, uint64_t now)
{
    struct sheet *sheet, *next;
    uint64_t next_ms = UINT64_MAX;

    DL_FOREACH_SAFE(s->changed, sheet, next)
    {
        if (s->is_finishing && sheet->is_final)
            continue;
        if (!sheet->is_fresh && (s->is_finishing || sheet->due_ms <= now))
            sheet_set_state(s, sheet, DUE);
        else if (!sheet->is_fresh && sheet->due_ms < next_ms)
            next_ms = sheet->due_ms;
    }
    s->sweep_ms = next_ms < now + SWEEP_MS ? now + SWEEP_MS : next_ms;
}

/* The ledger is in the catalog as it is, and the names of new sheets with it. */
void
sheets_committed(struct journal *self)
{
    struct sheets *s = self->sheets;
    struct sheet *sheet;

    if (!s)
        return;
    s->is_unsaved = false;
    if (!s->has_fresh)
        return;
    DL_FOREACH(s->changed, sheet)
    {
        sheet->is_fresh = false;
    }
    s->has_fresh = false;
    s->sweep_ms = 0;
}

static void
save(struct journal *self)
{
    struct report report;

    if (ledger_save(self->ledger, SIZE_MAX, &report) != DONE ||
        catalog_checkpoint(self->catalog, self->checkpoint_seq, &report) != DONE)
        journal_break(self, &report);
    else
        sheets_committed(self);
}

/*
 * A checkpoint saves the ledger, but none comes without a change; and a tree that
 * was compared leaves names that are not saved yet where its row was.
 */
static void
save_without_checkpoint(struct journal *self)
{
    struct sheets *s = self->sheets;
    uint64_t due_ms = s->unsaved_ms + self->conf->settings.checkpoint_interval_ms;

    if (!s->is_unsaved || self->dirty_ms > 0 || self->is_checkpointing)
        return;
    if (s->is_finishing ? s->has_fresh : clock_ms() >= due_ms)
        save(self);
    else if (!s->is_finishing)
        host_wake_at(self->host, due_ms);
}

static void
publish(struct journal *self, uint64_t next_seq)
{
    struct sheets *s = self->sheets;

    s->is_asked = s->is_publishing = true;
    s->ticket = self->next_own++;
    s->published_seq = next_seq;
    host_post(self->host, "scribe",
        &(struct message){ .tag = PUBLISH,
            .publish = { .ticket = s->ticket, .next_seq = next_seq } },
        NULL);
}

static bool
has_page(const struct sheets *s)
{
    return s->current || (s->due && s->told_count < BATCH_SHEETS);
}

/* One step: the next page, the next sheet, or all that were told into their places. */
static void
go_on(struct journal *self, uint64_t now)
{
    struct sheets *s = self->sheets;

    if (now >= s->sweep_ms)
        sweep(s, now);
    for (int steps = 0; steps < STEPS_MAX && !s->is_asked && has_page(s); steps++) {
        if (!s->current) {
            s->current = s->due;
            s->from[0] = '\0';
            s->current->is_final = s->is_finishing;
            sheet_set_state(s, s->current, TOLD);
        }
        tell_page(self);
    }
    if (!s->is_asked && has_page(s))
        host_wake_at(self->host, now);
    else if (s->is_asked)
        return;
    else if (s->told)
        publish(self, 0);
    else if (self->next_seq + GLOBAL_STEP / 2 <= s->next_seq || s->is_finishing)
        return;
    else if (now < s->again_ms)
        host_wake_at(self->host, s->again_ms);
    else
        publish(self, global_ahead_of(self->next_seq));
}

void
sheets_consider(struct journal *self)
{
    struct sheets *s = self->sheets;

    if (!s || self->redo || self->is_broken || s->is_over)
        return;
    save_without_checkpoint(self);
    if (!s->is_asked && !self->is_broken)
        go_on(self, clock_ms());
    if (s->changed && !s->is_asked)
        host_wake_at(self->host, s->sweep_ms);
}

/* The last word is the exact number: it says that all the rest is current. */
bool
sheets_finished(struct journal *self)
{
    struct sheets *s = self->sheets;

    if (!s || self->is_broken || s->is_over)
        return true;
    if (!s->is_finishing) {
        s->is_finishing = true;
        s->sweep_ms = 0;
        save(self);
    }
    sheets_consider(self);
    if (!s->is_asked && !s->says_last && !has_page(s)) {
        s->says_last = true;
        publish(self, s->is_stuck ? global_ahead_of(self->next_seq) : global_exact(self->next_seq));
    }
    return false;
}
