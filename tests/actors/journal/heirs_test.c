/* Clients wait for backups while the policies change. The next journal answers these clients. */

#include "tests/actors/support/journal_place.h"
#include "tests/check.h"

static void
put(uint64_t request, const char *path)
{
    journal_say((struct message){ .tag = COMMIT,
        .commit = { .request = request,
            .kind = PUT,
            .path = view_of(path),
            .mode = 0644,
            .targets = 1,
            .acks = 1 } });
    check(journal_hear(to_primary)->tag == APPLY);
    journal_say((struct message){ .tag = APPLIED,
        .applied = { .attempt = envelope_message(journal_heard)->apply.attempt } });
    check(journal_hear(to_router)->tag == COMMITTED &&
        !envelope_message(journal_heard)->committed.is_final);
}

static bool
nobody_has(uint64_t request)
{
    const struct message *m = journal_hear(to_router);

    return m->tag == COMMITTED && m->committed.request == request && m->committed.is_final &&
        m->committed.cause == CAUSE_QUORUM && m->committed.acked == 0;
}

/* The second write has replaced the first write's queue entry, and the stored version. */
static void
a_file_that_was_written_again_is_waited_for_no_longer_where_it_may_not_be(void)
{
    journal_begin();
    put(1, "/f.x");
    put(2, "/f.x");
    journal_excludes = "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"x\"]}";
    journal_succeed();
    check(nobody_has(1));
    check(nobody_has(2));
    journal_excludes = "";
    journal_end();
}

static const struct test tests[] = {
    { "a file that was written again is waited for no longer where it may not be",
        a_file_that_was_written_again_is_waited_for_no_longer_where_it_may_not_be },
};

TEST_MAIN(tests)
