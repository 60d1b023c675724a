#include "tests/check.h"
#include "tests/history/counters.h"
#include "tests/history/support/fixture.h"

static size_t
broken(enum rule rule, const char *first, const char *second)
{
    fixture_begin();
    add_line("b 10 1 0 put 20 /a -");
    add_line("b 12 2 1 put 20 /b -");
    add_line(first);
    add_line(second);
    add_payload(&fixture.primary, "/a", 1, 20);
    add_payload(&fixture.primary, "/b", 2, 20);
    return fixture_count(rule);
}

static void
two_changes_never_have_one_seq(void)
{
    check(broken(RULE_SEQ_TWICE, "e 20 1 done 5 0 0 none", "e 21 2 done 5 0 0 none") == 1);
    check(broken(RULE_SEQ_TWICE, "e 20 1 done 5 0 0 none", "e 21 2 done 6 0 0 none") == 0);
}

static void
seqs_of_changes_without_overlap_follow_real_time(void)
{
    check(broken(RULE_SEQ_ORDER, "e 11 1 done 6 0 0 none", "e 21 2 done 5 0 0 none") == 1);
    check(broken(RULE_SEQ_ORDER, "e 20 1 done 6 0 0 none", "e 21 2 done 5 0 0 none") == 0);
}

static void
an_acknowledgement_names_a_seq(void)
{
    check(broken(RULE_SEQ_MISSING, "e 20 1 done 0 0 0 none", "e 21 2 done 5 0 0 none") == 1);
    fixture_begin();
    add_line("b 10 1 0 remove 0 /a -");
    add_line("e 11 1 done 0 0 0 none");
    check(fixture_is_valid());
}

static void
done_means_that_as_many_acknowledged_as_were_required(void)
{
    check(broken(RULE_ACKS, "e 20 1 done 1 2 1 none", "e 21 2 done 5 2 2 none") == 1);
    check(broken(RULE_ACKS, "e 20 1 retry 1 2 1 sync_write_quorum", "e 21 2 done 5 1 2 none") == 0);
}

static void
counters_add_up(void)
{
    struct violations violations = { 0 };

    check(counters_check("local-backup 10 4 3 1 1 1", &violations));
    check(violations.total == 0);
    check(counters_check("local-backup 10 4 3 1 1 0", &violations));
    check(violations.counts[RULE_COUNTERS] == 1);
    check(!counters_check("local-backup 10 4", &violations));
}

static void
invalid_lines_are_refused(void)
{
    static const char *const lines[] = { "", "b", "b x 1 0 put 20 /a -", "b 1 1 0 chew 20 /a -",
        "b 1 1 0 rename 0 /a -", "b 1 1 0 put 20 /a /b", "e 1 99 done 1 0 0 none", "m 1",
        "b 1 1 0 put 20 /a - more" };
    struct op_history *history = history_new();

    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++)
        check(!history_line(history, lines[i]));
    check(history->count == 0);
    history_free(&history);
    check(!history);
}

static void
escaping_preserves_a_name(void)
{
    static const char name[] = "/a b%c\n\xc3\xa4";
    char *field = field_escape(name), *back = field_unescape(field);

    check(!strchr(field, ' ') && !strchr(field, '\n'));
    check(strcmp(back, name) == 0);
    free(field);
    free(back);
}

static void
a_hundred_thousand_operations_can_be_checked(void)
{
    char line[256];

    fixture_begin();
    for (unsigned i = 1; i <= 100000; i++) {
        const unsigned t = i * 10;
        snprintf(line, sizeof line, "b %u %u 0 %s 100 /d%u/f%u -", t, i, i % 3 ? "put" : "append",
            i % 10, i % 1000);
        add_line(line);
        if (i % 100 == 0) {
            snprintf(line, sizeof line, "m %u kill", t + 1);
            add_line(line);
            continue;
        }
        snprintf(line, sizeof line, "e %u %u done %u 0 0 none", t + 1, i, i);
        add_line(line);
    }
    check(fixture_count(RULE_LOST) > 900);
}

static const struct test tests[] = {
    { "two changes never have one seq", two_changes_never_have_one_seq },
    { "seqs of changes without overlap follow real time",
        seqs_of_changes_without_overlap_follow_real_time },
    { "an acknowledgement names a seq", an_acknowledgement_names_a_seq },
    { "done means that as many acknowledged as were required",
        done_means_that_as_many_acknowledged_as_were_required },
    { "counters add up", counters_add_up },
    { "invalid lines are refused", invalid_lines_are_refused },
    { "escaping preserves a name", escaping_preserves_a_name },
    { "a hundred thousand operations can be checked",
        a_hundred_thousand_operations_can_be_checked },
};

TEST_MAIN(tests)
