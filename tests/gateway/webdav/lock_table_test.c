#include "base/clock.h"
#include "base/memory.h"
#include "gateway/webdav/lock_table.h"
#include "tests/check.h"

#include <stdio.h>
#include <string.h>

enum { OWNER_BYTES = 64 << 10 };

static const struct lock_client bob = { .request = &bob, .user = "bob", .tokens = "" };

/* Return the cause of the refusal, or CAUSE_NONE. */
static enum cause
grant(struct lock_table *table, struct lock lock)
{
    struct report report;

    lock.user = lock.user ? lock.user : "ann";
    lock.owner = lock.owner ? lock.owner : "";
    lock.until_ms = UINT64_MAX;
    return lock_table_grant(table, &lock, &report) == DONE ? CAUSE_NONE : report.cause;
}

static void
a_lock_and_a_change_exclude_each_other_in_either_order(void)
{
    static const struct {
        const char *locked, *changed;
        enum lock_reach reach;
        bool is_deep, conflicts;
    } rows[] = {
        { "r/d", "r/d", ALTERS_SELF, false, true },
        { "r/d", "r/dd", ALTERS_SELF, true, false },
        { "r/d", "r/d/e/a", ALTERS_SELF, true, true },
        { "r/d", "r/d/a", ALTERS_SELF, false, false },
        { "r/d", "r/d/a", ALTERS_PARENT, false, true },
        { "r/d", "r/d/e/a", ALTERS_PARENT, false, false },
        { "r/d/e/a", "r/d", ALTERS_MEMBERS, false, true },
        { "r/d/e/a", "r/d", ALTERS_SELF, false, false },
        { "r/d.txt", "r/d", ALTERS_MEMBERS, true, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct lock lock = { .path = rows[i].locked, .is_deep = rows[i].is_deep };
        struct lock_table *table = lock_table_new();
        struct report report;

        check(
            lock_table_begin_change(table, &bob, rows[i].changed, rows[i].reach, &report) == DONE);
        check(grant(table, lock) == (rows[i].conflicts ? CAUSE_CONFLICT : CAUSE_NONE));
        lock_table_end_changes(table, bob.request);
        check(!rows[i].conflicts || grant(table, lock) == CAUSE_NONE);
        check(lock_table_begin_change(table, &bob, rows[i].changed, rows[i].reach, &report) ==
            (rows[i].conflicts ? RETRY : DONE));
        lock_table_end_changes(table, bob.request);
        lock_table_free(&table);
    }
}

static void
only_so_many_share_a_lock_and_each_of_them_may_write(void)
{
    const struct lock_client sharer = { .request = &sharer, .user = "bob", .tokens = "(<t>)" };
    struct lock_table *table = lock_table_new();
    struct report report;

    check(grant(table,
              (struct lock){ .token = "t", .path = "r/d/a", .user = "bob", .is_shared = true }) ==
        CAUSE_NONE);
    check(grant(table, (struct lock){ .path = "r/d/a" }) == CAUSE_CONFLICT);
    for (size_t count = 2; count <= LOCK_SHARERS_MAX + 1; count++)
        check(grant(table, (struct lock){ .path = "r/d", .is_deep = true, .is_shared = true }) ==
            (count <= LOCK_SHARERS_MAX ? CAUSE_NONE : CAUSE_CONFLICT));
    check(lock_table_begin_change(table, &bob, "r/d/a", ALTERS_SELF, &report) == RETRY);
    check(lock_table_begin_change(table, &sharer, "r/d/a", ALTERS_SELF, &report) == DONE);
    lock_table_end_changes(table, sharer.request);
    lock_table_free(&table);
}

/* Take large locks until one is refused, and return their number. */
static size_t
fill(struct lock_table *table, const char *user)
{
    char *owner = memset(memory_new(OWNER_BYTES + 1), 'x', OWNER_BYTES);
    enum cause cause = CAUSE_NONE;
    size_t count = 0;

    for (; cause == CAUSE_NONE; count++) {
        char *path = memory_print("%s/%zu", user, count);

        cause = grant(table, (struct lock){ .path = path, .user = user, .owner = owner });
        free(path);
    }
    check(cause == CAUSE_NO_SPACE);
    free(owner);
    return count - 1;
}

static void
count_lock(void *count, const struct lock *)
{
    ++*(size_t *) count;
}

static void
one_user_cannot_fill_the_table(void)
{
    struct lock_table *table = lock_table_new();
    const size_t share = fill(table, "ann");
    size_t count = 2 * share, swept = 0;

    check(share == LOCK_USER_BYTES_MAX / OWNER_BYTES - 1);
    check(fill(table, "bob") == share);
    for (char user[] = "a"; *user <= 'z'; ++*user)
        count += fill(table, user);
    check(count * OWNER_BYTES <= LOCK_TABLE_BYTES_MAX);
    lock_table_forget(table, "ann", ALTERS_MEMBERS);
    lock_table_sweep(table, count_lock, &swept);
    check(swept == share && fill(table, "ann") == share);
    lock_table_free(&table);
}

static const struct test tests[] = {
    { "a lock and a change exclude each other in either order",
        a_lock_and_a_change_exclude_each_other_in_either_order },
    { "only so many share a lock, and each of them may write",
        only_so_many_share_a_lock_and_each_of_them_may_write },
    { "one user cannot fill the table", one_user_cannot_fill_the_table },
};
TEST_MAIN(tests)
