#include "tests/actors/support/backup_fixture.h"

#include "actors/scan/scan.h"
#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/check.h"

#define WORKSPACE "7d1c1e5a-0000-4000-8000-000000000001"
#define PRIMARY_MARKER \
    WORKSPACE "\nworkspace " WORKSPACE "\nrole primary\nlife 8a1f0c2299d3b5e7 0\n"

enum { TIMEOUT_MS = 20000 };

struct reported reported;
bool has_later_rows, is_batch_open, is_in_server;
const struct backend_kind *backup_kind;
char backup_directory[64];
uint64_t backup_keep_days, backup_keep_months, offered_series = 7, deadline_ms, unended_changes;
const struct backend_kind *backup_kind;
bool has_second_run;

static struct actor *backup;
static struct inbox *server, *pulls; /* in the server: the journal and the reader */
static zsock_t *to_backup;
static struct report report;

/* ---- the server ----------------------------------------------------------------------------- */

void
send_to_backup(struct message message, struct view bytes)
{
    struct body body;

    body_copy(&body, bytes);
    check(message_send(zsock_resolve(to_backup), view_of(""), &message, &body));
    deadline_ms = clock_ms() + TIMEOUT_MS;
}

static void
on_progress(const struct message_progress *progress, struct view results)
{
    struct message m;

    reported.is_open = progress->state == PLACE_OPEN;
    reported.is_down = progress->reason.length > 0;
    reported.cursor = progress->cursor;
    reported.saved = progress->saved;
    reported.recovery_seq = progress->recovery_seq;
    reported.has_newer = progress->has_newer;
    while (message_next(&results, &m)) {
        if (m.result.kind == RESULT_FAILED)
            reported.failed = m.result.position;
        reported.rows[m.result.position].has_ended = m.result.kind == RESULT_ROW;
        reported.rows[m.result.position].is_orphaned = m.result.orphaned;
        reported.rows[m.result.position].outcome = m.result.outcome;
    }
}

static void
on_scanned(const struct message_scanned *scanned, struct view seen)
{
    struct message m;

    check(scanned->reason.length == 0);
    reported.scan_reports++;
    reported.is_scan_over = scanned->is_over;
    while (message_next(&seen, &m)) {
        reported.bad_versions += m.seen.kind == FINDING_BAD_VERSION;
        reported.unexplained_files += m.seen.kind == FINDING_UNKNOWN && !m.seen.is_explained;
    }
}

static struct envelope *
next_message(void)
{
    struct envelope *envelope = NULL;

    for (int ms = 0; !envelope && ms < TIMEOUT_MS; ms++) {
        envelope = inbox_wait(pulls, -1, 0);
        envelope = envelope ? envelope : inbox_wait(server, -1, 1);
    }
    return envelope;
}

void
receive_report(void)
{
    struct envelope *envelope = next_message();
    const struct message *m;

    check(envelope && clock_ms() < deadline_ms);
    m = envelope_message(envelope);
    if (m->tag == FOLLOW) {
        reported = (struct reported){ .session = m->follow.session,
            .followed = m->follow.cursor,
            .series = m->follow.series };
        send_to_backup((struct message){ .tag = FEED,
                           .feed = { .session = reported.session,
                               .series = offered_series,
                               .cursor = reported.followed } },
            view_of(""));
    }
    if (m->tag == PULL && m->pull.kind == PULL_CONTENT) {
        reported.pull = m->pull.ticket;
        reported.offset = m->pull.offset;
    }
    if (m->tag == PULL && (m->pull.kind == PULL_PRESENCE || m->pull.kind == PULL_VERIFICATION))
        send_to_backup((struct message){ .tag = PIECE, .piece.ticket = m->pull.ticket },
            view_of(""));
    if (m->tag == ACCESSED) {
        reported.was_accessed = true;
        reported.access = m->accessed.outcome;
        snprintf(reported.read, sizeof reported.read, "%.*s",
            VIEW(body_view(envelope_body(envelope))));
    }
    reported.resends += m->tag == RESEND;
    reported.reports += m->tag == PROGRESS;
    if (m->tag == PROGRESS)
        on_progress(&m->progress, body_view(envelope_body(envelope)));
    if (m->tag == SCANNED)
        on_scanned(&m->scanned, body_view(envelope_body(envelope)));
    envelope_close(&envelope);
}

void
start_backup(void)
{
    struct bytes known = { NULL, 0, 0 };

    reported = (struct reported){ .session = 0 };
    server = inbox_open(is_in_server ? "journal" : "server");
    pulls = inbox_open("reader");
    backup = actor_start(&backup_actor, "backup/0",
        &(struct backup_args){ .kind = backup_kind ? backup_kind : backend_kind_find("local"),
            .backend = { .name = "b1",
                .place = backup_directory,
                .keep_days = backup_keep_days,
                .keep_months = backup_keep_months },
            .indexes = "",
            .relay = is_in_server ? NULL : "server",
            .piece_bytes = 4096 },
        &report);
    to_backup = zsock_new_push(">inproc://knarr/backup/0");
    check(backup && to_backup);
    message_append(&(struct message){ .tag = PLACE_FACT, .place_fact.name = view_of("b1") },
        &known);
    send_to_backup((struct message){ .tag = ASSIGN,
                       .assign = { .session = 1,
                           .name = view_of("b1"),
                           .receives = true,
                           .marker = view_of(has_second_run ? PRIMARY_MARKER SECOND_RUN "\n"
                                                            : PRIMARY_MARKER) } },
        bytes_view(&known));
    bytes_free(&known);
    send_to_backup(
        (struct message){ .tag = TUNE,
            .tune = { .window_bytes = 1 << 20, .interval_ms = HOUR_MS, .quarantine_ms = HOUR_MS } },
        view_of(""));
    while (!reported.is_open && !reported.is_down)
        receive_report();
}

void
stop_backup(void)
{
    actor_stop(&backup);
    zsock_destroy(&to_backup);
    inbox_close(&server);
    inbox_close(&pulls);
}

void
offer_row(struct message_item row, const char *content, struct message_offer m)
{
    struct item item = { .row = row };
    struct bytes packed = { NULL, 0, 0 };
    uint8_t hash[CONTENT_HASH_BYTES];

    if (content) {
        content_hash_of(view_of(content), hash);
        item.row.hash = content_hash_view(hash);
        item.row.size = strlen(content);
    }
    item_pack(&item, &packed);
    m.session = reported.session;
    m.item = bytes_view(&packed);
    send_to_backup((struct message){ .tag = OFFER, .offer = m }, view_of(m.inlined ? content : ""));
    bytes_free(&packed);
    if (is_batch_open)
        return;
    send_to_backup((struct message){ .tag = OFFERED,
                       .offered = { .session = reported.session,
                           .position = row.position,
                           .is_last = !has_later_rows,
                           .seq = row.seq - unended_changes,
                           .wall_ns = 1 } },
        view_of(""));
}

struct message_item
row_at(uint64_t position, const char *path, uint64_t kind)
{
    return (struct message_item){ .path = view_of(path),
        .position = position,
        .seq = position,
        .kind = kind,
        .mode = 0644,
        .mtime_ns = 1000000000 };
}

void
offer_file(uint64_t position, const char *path, const char *content, struct message_offer m)
{
    offer_row(row_at(position, path, content ? PUT : REMOVE), content, m);
}

enum outcome
result_of(uint64_t position)
{
    while (!reported.rows[position].has_ended)
        receive_report();
    return reported.rows[position].outcome;
}

bool
offer_row_pulls(struct message_item row, const char *content)
{
    reported.pull = 0;
    offer_row(row, content, plain);
    while (!reported.pull && !reported.rows[row.position].has_ended)
        receive_report();
    return reported.pull != 0;
}

bool
offer_pulls(uint64_t position, const char *path, const char *content)
{
    return offer_row_pulls(row_at(position, path, content ? PUT : REMOVE), content);
}

void
supply_content(const char *content)
{
    send_to_backup((struct message){ .tag = PIECE,
                       .piece = { .ticket = reported.pull, .size = strlen(content) } },
        view_of(content));
}

enum outcome
ask_backup(uint64_t kind, const char *path)
{
    send_to_backup((struct message){ .tag = ACCESS,
                       .access = { .kind = kind, .path = view_of(path), .limit = 7 } },
        view_of(""));
    for (reported.was_accessed = false; !reported.was_accessed;)
        receive_report();
    return reported.access;
}

uint64_t
count_bad_versions(void)
{
    static uint64_t ticket;
    const struct message scan = { .tag = SCAN,
        .scan = { .session = reported.session, .ticket = ++ticket, .depth = SCAN_CONTENT } };

    reported.bad_versions = 0;
    do {
        send_to_backup(scan, view_of(""));
        for (reported.scan_reports = 0; reported.scan_reports == 0;)
            receive_report();
    } while (!reported.is_scan_over);
    return reported.bad_versions;
}

/* ---- the place ------------------------------------------------------------------------------ */

bool
in_place(const char *what)
{
    char *command = memory_print("cd %s && %s", backup_directory, what);
    const bool is_true = system(command) == 0;

    free(command);
    return is_true;
}

/* Read a path's item from the place, and return the head. The caller must finish the item. */
static struct message_segment
read_item(const char *path, struct item *item)
{
    struct blocking reader = { .kind = backend_kind_find("local") };
    struct manifest manifest = { .index = NULL };
    struct message_segment head;

    check(reader.kind->open(&reader.backend,
              &(struct backend_args){ .name = "b1", .place = backup_directory, .is_reader = true },
              &report) == DONE);
    check(manifest_open(&manifest, reader, NULL, &report) == DONE);
    manifest_get(&manifest, path, item);
    head = manifest.head;
    head.previous = view_of("");
    manifest_close(&manifest);
    reader.kind->close(&reader.backend);
    return head;
}

bool
manifest_says(const char *path, uint64_t position, enum item_state state)
{
    struct item item = { .path = NULL };
    bool is_equal;

    read_item(path, &item);
    is_equal = item.path && item.row.position == position && item.row.state == state;
    item_fini(&item);
    return is_equal;
}

bool
manifest_has_valid_row(const char *path)
{
    struct item item = { .path = NULL };
    const struct message_segment head = read_item(path, &item);
    const bool is_valid = item.path && item_is_valid_row(&item, &head);

    item_fini(&item);
    return is_valid;
}

void
begin_backup(void)
{
    check(mkdtemp(strcpy(backup_directory, "/tmp/knarr-backup-XXXXXX")));
    start_backup();
    check(reported.is_open);
    offer_file(1, "/a", "old", inlined);
    check(result_of(1) == DONE && reported.cursor == 1 && in_place("grep -qx old a"));
}

void
end_backup(void)
{
    stop_backup();
    fault_plan(NULL);
    backup_kind = NULL;
    has_second_run = false;
    check(in_place("rm -r \"$PWD\""));
}
