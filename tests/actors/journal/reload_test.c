/*
 * reload_test - the journal changes its configuration while changes and waiting clients are under
 * way.
 */

#include "conf/conf.h"
#include "tests/actors/support/journal_fixture.h"
#include "tests/check.h"

static struct journal_backup
backup(const char *name, const char *place)
{
    return (struct journal_backup){ .name = name,
        .kind = backend_kind_find("local"),
        .args = { .place = place },
        .place_id = "",
        .receives = true };
}

/* For the first backup of the router's configuration. */
static struct gate_call *
commit(uint64_t request, const char *path)
{
    journal_send((struct message){ .tag = COMMIT,
        .commit = { .request = request,
            .kind = PUT,
            .path = view_of(path),
            .mode = 0644,
            .hash = view_of("the 32 bytes of the file's hash."),
            .targets = 1,
            .acks = 1 } });
    return gate_change();
}

static void
begin_wait(struct gate_call *attempt)
{
    gate_pass(attempt);
    check(journal_receive(to_router)->tag == COMMITTED &&
        !envelope_message(journal_received)->committed.is_final);
}

static bool
ends(uint64_t request, uint64_t acked)
{
    const struct message *m = journal_receive(to_router);

    return m->tag == COMMITTED && m->committed.request == request && m->committed.is_final &&
        m->committed.cause == (acked ? CAUSE_NONE : CAUSE_QUORUM) && m->committed.acked == acked;
}

static struct inbox *
open_backup(uint64_t serial)
{
    char name[MAILBOX_NAME_BYTES], kind[] = "local";

    return inbox_open(
        backup_mailbox(&(struct conf_backend){ .kind = kind, .serial = serial }, name));
}

static void
begin(void)
{
    const struct journal_backup one = backup("b1", "here");

    journal_begin_with(&one, 1, JOURNAL_CONCURRENCY);
}

/* The second write has replaced the first write's row. */
static void
a_new_exclude_ends_all_waits_for_the_file(void)
{
    const struct journal_backup same = backup("b1", "here");

    begin();
    begin_wait(commit(1, "/f.x"));
    begin_wait(commit(2, "/f.x"));
    journal_excludes = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"x\"]}";
    journal_reload(&same, 1);
    check(ends(1, 0));
    check(ends(2, 0));
    journal_excludes = "";
    journal_end();
}

/* One change is at the backup, one at the primary, and one still comes from the router. */
static void
changes_follow_their_backup_to_another_index_and_reach_a_new_backup(void)
{
    const struct journal_backup next[] = { backup("new", "there"), backup("b1", "here") };
    static const char *const paths[] = { "/sent", "/logged", "/planned" };
    struct backup_work sent;
    struct gate_call *logged, *flush;
    struct inbox *to_new;

    begin();
    begin_wait(commit(1, paths[0]));
    sent = backup_await_offer(to_backup, paths[0]);
    flush = journal_begin_reload(next, 2);
    logged = commit(2, paths[1]);
    to_new = open_backup(journal_end_reload(flush));
    backup_answer(sent, DONE, CAUSE_NONE);
    check(ends(1, 1));
    for (uint64_t i = 1; i < 3; i++) {
        begin_wait(i == 1 ? logged : commit(3, paths[i]));
        backup_answer(backup_await_offer(to_backup, paths[i]), DONE, CAUSE_NONE);
        check(ends(1 + i, 1));
    }
    journal_reloaded();
    for (size_t i = 1; i < 3; i++)
        backup_await_offer(to_new, paths[i]);
    inbox_close(&to_new);
    journal_end();
}

/* The backup also has another index. */
static void
only_the_new_actor_acknowledges(void)
{
    const struct journal_backup next[] = { backup("new", "far"), backup("b1", "there") };
    struct backup_work attempt, again;
    uint64_t serial;
    struct inbox *to_new;

    begin();
    begin_wait(commit(1, "/f"));
    attempt = backup_await_offer(to_backup, "/f");
    serial = journal_reload(next, 2) + 1; /* the next slot */
    to_new = open_backup(serial);
    journal_reloaded();
    again = backup_await_offer(to_new, "/f");
    backup_answer(attempt, DONE, CAUSE_NONE);
    check(!journal_receive_soon(to_router));
    backup_answer(again, DONE, CAUSE_NONE);
    check(ends(1, 1));
    inbox_close(&to_new);
    journal_end();
}

static const struct test tests[] = {
    { "a new exclude ends all waits for the file", a_new_exclude_ends_all_waits_for_the_file },
    { "changes follow their backup to another index, and reach a new backup",
        changes_follow_their_backup_to_another_index_and_reach_a_new_backup },
    { "only the new actor of a backup acknowledges", only_the_new_actor_acknowledges },
};

TEST_MAIN(tests)
