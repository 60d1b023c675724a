/* Waits, and the queue entries that hold the waits. */

#include "actors/backup/wait.h"
#include "tests/check.h"

enum { BACKUPS = 2 };

static struct wait *
wait_for_both(void)
{
    struct wait *wait = wait_new(BACKUPS, 1, 7, 3);

    wait->required = BACKUPS;
    return wait;
}

static void
a_wait_is_met_when_all_that_hold_it_let_go(void)
{
    struct wait_link *a = NULL, *b = NULL, *c = NULL;
    struct wait *wait = wait_for_both();

    wait_hold(wait, 0, &a);
    wait_hold(wait, 0, &b);
    wait_hold(wait, 1, &c);
    check(wait_acked(wait) == 0);
    wait_release(&a, 0);
    check(wait_acked(wait) == 0);
    wait_release(&c, 1);
    check(wait_acked(wait) == 1 && !wait_is_met(wait));
    wait_release(&b, 0);
    check(wait_is_met(wait) && !a && !b && !c);
    wait_free(wait);
}

/* Three waits on one queue entry. Their links move to a second entry that already has links. */
static void
a_wait_that_ends_leaves_the_others_held(void)
{
    for (int ends = 0; ends < 3; ends++) {
        struct wait_link *old = NULL, *heir = NULL, *none = NULL;
        struct wait *waits[3];

        for (int i = 0; i < 3; i++) {
            waits[i] = wait_for_both();
            wait_hold(waits[i], 0, &old);
            wait_hold(waits[i], 0, &heir);
        }
        wait_pass_on(&old, &heir);
        wait_pass_on(&old, &heir); /* no effect */
        wait_pass_on(&heir, &none);
        check(!old && !heir);
        wait_free(waits[ends]);
        wait_blame(none, 0, CAUSE_IO, view_of("why"));
        wait_release(&none, 0);
        check(!none);
        for (int i = 0; i < 3; i++)
            if (i != ends) {
                check(wait_is_met(waits[i]) && waits[i]->backup[0].cause == CAUSE_IO);
                wait_free(waits[i]);
            }
    }
}

/* One of two backups refuses the name. The wait fails only if it needs both backups. */
static void
a_wait_ends_when_too_many_backups_refuse_for_good(void)
{
    struct wait_link *a = NULL, *b = NULL, *other = NULL;
    struct wait *wait = wait_for_both();

    wait_hold(wait, 0, &a);
    wait_hold(wait, 0, &other);
    wait_hold(wait, 1, &b);
    wait_blame(a, 0, CAUSE_PERMISSION_DENIED, view_of("no rights"));
    check(wait_can_end(wait));
    wait_blame(a, 0, CAUSE_INVALID_PATH, view_of("too long"));
    check(wait_can_end(wait)); /* the other path may still arrive */
    wait_release(&other, 0);
    check(!wait_can_end(wait));
    wait->required = 1;
    check(wait_can_end(wait));
    wait_release(&a, 0);
    wait->required = 2;
    check(wait_can_end(wait));
    wait_release(&b, 1);
    check(wait_is_met(wait));
    wait_free(wait);
}

static void
a_mark_whose_waits_have_ended_holds_nothing(void)
{
    struct wait_link *links = NULL;

    for (int i = 0; i < 3; i++) {
        struct wait *wait = wait_for_both();

        wait_hold(wait, 0, &links);
        wait_hold(wait, 1, &links);
        check(links);
        wait_free(wait);
        check(!links);
    }
}

static const struct test tests[] = {
    { "a wait is met when all that hold it let go", a_wait_is_met_when_all_that_hold_it_let_go },
    { "a wait ends when too many backups refuse for good",
        a_wait_ends_when_too_many_backups_refuse_for_good },
    { "a wait that ends leaves the others held", a_wait_that_ends_leaves_the_others_held },
    { "a mark whose waits have ended holds nothing", a_mark_whose_waits_have_ended_holds_nothing },
};

TEST_MAIN(tests)
