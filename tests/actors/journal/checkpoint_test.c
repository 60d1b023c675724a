/* Checkpoints that begin while no client writes. */

#include "tests/actors/support/journal_place.h"
#include "tests/check.h"

/*
 * The primary's place stays open, and its later flushes are not trusted. Without a checkpoint, all
 * large files would be refused.
 */
static void
one_follows_a_flush_that_failed(void)
{
    journal_begin();
    journal_send((struct message){ .tag = FLUSHED,
        .flushed = { .outcome = RETRY,
            .cause = CAUSE_IO,
            .reason = view_of("as the test wants") } });
    journal_send((struct message){ .tag = FINISH });
    check(journal_receive(to_primary)->tag == FLUSH);
    journal_end();
}

static const struct test tests[] = {
    { "one follows a flush that failed", one_follows_a_flush_that_failed },
};

TEST_MAIN(tests)
