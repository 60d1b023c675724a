#include "tests/actors/support/journal_fixture.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "base/memory.h"
#include "tests/check.h"

#include <czmq.h>

enum { TIMEOUT_MS = 60000, SOON_MS = 100 };

char journal_directory[64];
const char *journal_redirects = "", *journal_excludes = "";
const struct backend_kind *journal_primary;
static struct conf *conf;
static struct catalog *catalog;
struct inbox *to_supervisor, *to_router, *to_reader, *to_backup;
static struct inbox *to_verifier;
static struct actor *journal;
static zsock_t *to_journal; /* sends to the journal */
struct envelope *journal_received;

static const struct message *
receive(struct inbox *inbox, int timeout_ms)
{
    do {
        envelope_close(&journal_received);
        journal_received = inbox_wait(inbox, -1, timeout_ms);
    } while (journal_received && envelope_message(journal_received)->tag == INSPECT);
    return journal_received ? envelope_message(journal_received) : NULL;
}

const struct message *
journal_receive(struct inbox *inbox)
{
    check(receive(inbox, TIMEOUT_MS));
    return envelope_message(journal_received);
}

const struct message *
journal_receive_soon(struct inbox *inbox)
{
    return receive(inbox, SOON_MS);
}

void
journal_send_with(struct message message, struct body *take_body)
{
    check(message_send(zsock_resolve(to_journal), view_of(""), &message, take_body));
}

void
journal_send(struct message message)
{
    journal_send_with(message, NULL);
}

static void
configure(struct conf **into, const struct journal_backup *backups, unsigned count,
    unsigned concurrency)
{
    struct conf_problems problems = { 0 };
    char *text = memory_print("{\"encryption\": {\"local\": {\"key_file\": \"/nowhere/key\"}}, "
                              "\"storage\": {\"workspace\": \"%s\", \"agfs\": {\"backend\": "
                              "\"local\", \"redirects\": [%s], "
                              "\"knarr\": {\"journal_segment_bytes\": 1048576, "
                              "\"checkpoint_interval_ms\": 3600000}, "
                              "\"backups\": {\"write_concurrency\": %u, \"items\": [",
        journal_directory, journal_redirects, concurrency);

    for (unsigned b = 0; b < count; b++) {
        char *more =
            memory_print("%s%s{\"name\": \"%s\", \"backend\": \"local\", "
                         "\"excludes\": [%s], \"local\": {\"local_dir\": \"/nowhere/%s/%s\"}}%s",
                text, b > 0 ? ", " : "", backups[b].name, journal_excludes, backups[b].name,
                backups[b].args.place ? backups[b].args.place : "", b + 1 == count ? "]}}}}" : "");

        free(text);
        text = more;
    }
    check(conf_parse(into, text, strlen(text), "ov.conf", &problems) == DONE);
    conf_problems_free(&problems);
    free(text);
}

void
journal_commit(struct message_commit commit)
{
    uint8_t hash[CONTENT_HASH_BYTES];
    struct body body;

    content_hash_of(view_of("x"), hash);
    commit.hash = content_hash_view(hash);
    commit.size = 1;
    commit.mode = 0644;
    commit.mtime_ns = 5;
    body_copy(&body, view_of(commit.kind == PUT ? "x" : ""));
    journal_send_with((struct message){ .tag = COMMIT, .commit = commit }, &body);
}

static struct journal_backup next_backups[BACKUPS_MAX];

static enum outcome
describe(void *context, struct catalog *unused, struct journal_sources sources,
    struct journal_backup *backups, struct report *report)
{
    (void) context, (void) unused, (void) sources, (void) report;
    memcpy(backups, next_backups, sizeof next_backups);
    return DONE;
}

static void
open_with(const struct journal_backup *backups, unsigned count, unsigned concurrency)
{
    struct journal_args args = { .directory = journal_directory,
        .primary_kind = journal_primary ? journal_primary : gate_kind(),
        .primary = { .name = "primary", .place = journal_directory },
        .backup_count = count,
        .describe = describe };
    struct report report = { CAUSE_NONE, "" };

    memcpy(args.backups, backups, count * sizeof *backups);
    configure(&conf, backups, count, concurrency);
    args.conf = conf;
    to_supervisor = inbox_open("supervisor");
    to_router = inbox_open("router");
    to_verifier = inbox_open("verifier");
    to_reader = inbox_open("reader");
    check(catalog_open(&catalog, journal_directory, &report) == DONE);
    journal_note_shared_disk(catalog, "", true); /* or the first session would ask for a flush */
    args.catalog = catalog;
    to_backup = inbox_open("backup/0");
    journal = actor_start(&journal_actor, "journal", &args, &report);
    check(journal);
    to_journal = zsock_new_push(">inproc://knarr/journal");
}

static void
await_serving(void)
{
    if (!journal_primary) {
        gate_pass(gate_flush());  /* the checkpoint that ends the replay */
        gate_pass(gate_change()); /* uncommitted stages are removed before new stages come */
    }
    check(journal_receive(to_supervisor)->tag == SERVING);
}

void
journal_open(void)
{
    open_with(&(struct journal_backup){ .name = "b1",
                  .kind = backend_kind_find("memory"),
                  .args = { .place = "here" },
                  .place_id = "",
                  .receives = true },
        1, JOURNAL_CONCURRENCY);
}

void
journal_start(void)
{
    journal_open();
    await_serving();
}

struct gate_call *
journal_begin_reload(const struct journal_backup *backups, unsigned count)
{
    memcpy(next_backups, backups, count * sizeof *backups);
    configure(&conf->next, backups, count, JOURNAL_CONCURRENCY);
    journal_send((struct message){ .tag = RECONFIGURE });
    return gate_flush();
}

uint64_t
journal_end_reload(struct gate_call *flush)
{
    gate_pass(flush);
    check(journal_receive(to_verifier)->tag == RECONFIGURE);
    conf_follow(&conf);
    return conf->backups[0].serial;
}

uint64_t
journal_reload(const struct journal_backup *backups, unsigned count)
{
    return journal_end_reload(journal_begin_reload(backups, count));
}

void
journal_reloaded(void)
{
    journal_send((struct message){ .tag = RECONFIGURED });
    check(journal_receive(to_supervisor)->tag == RECONFIGURED);
}

void
journal_start_with(const struct journal_backup *backups, unsigned count, unsigned concurrency)
{
    open_with(backups, count, concurrency);
    await_serving();
}

static void
make_place(void)
{
    strcpy(journal_directory, "/tmp/knarr-journal-XXXXXX");
    check(mkdtemp(journal_directory));
}

void
journal_begin(void)
{
    make_place();
    journal_start();
}

void
journal_begin_with(const struct journal_backup *backups, unsigned count, unsigned concurrency)
{
    make_place();
    journal_start_with(backups, count, concurrency);
}

void
journal_run(const char *what)
{
    char *command = memory_print("cd '%s' && %s", journal_directory, what);

    check(system(command) == 0);
    free(command);
}

void
journal_stop(void)
{
    envelope_close(&journal_received);
    actor_stop(&journal);
    zsock_destroy(&to_journal);
    inbox_close(&to_supervisor);
    inbox_close(&to_router);
    inbox_close(&to_verifier);
    inbox_close(&to_reader);
    catalog_close(&catalog);
    inbox_close(&to_backup);
    conf_free(&conf);
}

void
journal_end(void)
{
    journal_stop();
    journal_run("rm -r \"$PWD\"");
}

/* ---- the test as a backup ------------------------------------------------------------------- */

/* Only PLACE_OPEN moves the cursor. */
static void
send_result(struct message_progress progress, struct message_result result)
{
    struct bytes results = { NULL, 0, 0 };
    struct body body;

    message_append(&(struct message){ .tag = RESULT, .result = result }, &results);
    body_take(&body, &results);
    journal_send_with((struct message){ .tag = PROGRESS, .progress = progress }, &body);
}

/* `*work` has a path only after an OFFER or a TASK. */
static const struct message *
backup_receive(struct inbox *inbox, struct backup_work *work)
{
    const struct message *m = journal_receive(inbox);
    struct message item;

    *work = (struct backup_work){ .is_task = m->tag == TASK };
    if (m->tag == ASSIGN)
        journal_send((struct message){ .tag = FOLLOW,
            .follow = { .backup = m->assign.backup, .session = m->assign.session } });
    if (m->tag == FEED)
        send_result(
            (struct message_progress){ m->feed.backup, m->feed.session, .state = PLACE_OPEN },
            (struct message_result){ .path = view_of("") });
    if (m->tag == SCAN)
        journal_send((struct message){ .tag = SCANNED,
            .scanned = { m->scan.backup, m->scan.session, m->scan.ticket, .is_over = true } });
    if (m->tag == OFFER || m->tag == TASK) {
        struct view packed = work->is_task ? m->task.item : m->offer.item;

        check(message_next(&packed, &item));
        work->backup = m->offer.backup; /* both messages begin with the same fields */
        work->session = m->offer.session;
        work->position = item.item.position;
        work->content_id = item.item.holds ? item.item.content_id : 0;
        snprintf(work->path, sizeof work->path, "%.*s", VIEW(item.item.path));
    }
    return m;
}

struct backup_work
backup_await_offer(struct inbox *inbox, const char *path)
{
    struct backup_work work;

    while (backup_receive(inbox, &work)->tag != OFFER || strcmp(work.path, path) != 0)
        ;
    return work;
}

void
backup_answer(struct backup_work work, enum outcome outcome, enum cause cause)
{
    send_result((struct message_progress){ work.backup, work.session, .state = PLACE_OPENING },
        (struct message_result){ .kind = work.is_task ? RESULT_TASK : RESULT_ROW,
            .path = view_of(work.path),
            .position = work.position,
            .outcome = outcome,
            .cause = cause,
            .content_id = work.content_id,
            .hashed = work.content_id != 0,
            .failures = outcome != DONE });
}

static struct backup_work
work_until(struct inbox *inbox, enum message_tag last)
{
    for (;;) {
        struct backup_work work;
        const struct message *m = backup_receive(inbox, &work);

        if (last == OFFER && work.content_id != 0)
            return work;
        if (work.path[0])
            backup_answer(work, DONE, CAUSE_NONE);
        if (m->tag != OFFERED || !m->offered.is_last)
            continue;
        journal_send((struct message){ .tag = PROGRESS,
            .progress = { m->offered.backup, m->offered.session, .state = PLACE_OPEN,
                .cursor = m->offered.position, .complete = m->offered.position,
                .complete_seq = m->offered.seq, .complete_ms = m->offered.at_ms } });
        if (last == OFFERED)
            return work;
    }
}

struct backup_work
backup_await_redirected(struct inbox *inbox)
{
    return work_until(inbox, OFFER);
}

void
backup_catch_up(struct inbox *inbox)
{
    work_until(inbox, OFFERED);
}
