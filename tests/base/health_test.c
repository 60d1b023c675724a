#include "base/health/assess.h"

#include "base/bytes.h"
#include "tests/check.h"

enum { MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS, DAY_MS = 24 * HOUR_MS };

/* True if the facts give exactly these codes, in this order. */
static bool
gives(struct health_facts facts, const char *expected)
{
    struct health health = health_assess(&facts);
    struct bytes codes = { NULL, 0, 0 };
    bool is_same;

    for (size_t i = 0; i < health.count; i++) {
        bytes_add_text(&codes, i > 0 ? " " : "");
        bytes_add_text(&codes, health.items[i].code);
    }
    is_same = strcmp(bytes_text(&codes), expected) == 0;
    if (!is_same)
        fprintf(stderr, "found '%s', expected '%s'\n", codes.at, expected);
    bytes_free(&codes);
    health_fini(&health);
    return is_same;
}

static const struct {
    const char *codes;
    uint64_t max_lag_ms;
    struct backup_facts backup;
} backups[] = {
    { "", 0, { .state = STATE_IDLE } },
    { "", 0, { .state = STATE_BEHIND, .lag_ms = 5 * MINUTE_MS, .unprotected.count = 1 } },
    { "backup_lagging", 0, { .state = STATE_BEHIND, .lag_ms = 5 * MINUTE_MS + 1 } },
    { "backup_lagging", 100, { .state = STATE_SYNCING, .lag_ms = 101 } },
    { "", DAY_MS, { .state = STATE_BEHIND, .lag_ms = HOUR_MS } },
    { "", 0, { .state = STATE_BEHIND, .lag_ms = HOUR_MS, .away_ms = DAY_MS } },
    { "backup_down", 0, { .state = STATE_DOWN, .lag_ms = DAY_MS, .stuck = 1 } },
    { "server_replaced", 0, { .state = STATE_DOWN, .is_promoted = true } },
    { "copies_failing", 0, { .state = STATE_STALLED, .pending = 1, .lag_ms = 1 } },
    { "", 0, { .state = STATE_STALLED, .pending = 1 } },
    { "copies_failing", 0, { .state = STATE_SYNCING, .stuck = 1 } },
    { "copies_failing backup_paused", 0, { .state = STATE_PAUSED, .stuck = 1 } },
    { "backup_filling", 0, { .state = STATE_FILLING, .lag_ms = DAY_MS } },
    { "first_copy_pending", DAY_MS, { .state = STATE_FILLING, .unprotected.count = 1 } },
    { "backup_paused", 0, { .state = STATE_PAUSED, .lag_ms = MINUTE_MS } },
    { "pause_unsafe", 0, { .state = STATE_PAUSED, .lag_ms = HOUR_MS } },
    { "pause_unsafe", 0, { .state = STATE_PAUSED, .unprotected.count = 1 } },
    { "backup_paused", HOUR_MS, { .state = STATE_PAUSED, .unprotected.count = 1 } },
    { "pause_unsafe", HOUR_MS,
        { .state = STATE_PAUSED, .unprotected.count = 1, .is_incomplete = true } },
    { "pause_unsafe", HOUR_MS, { .state = STATE_PAUSED, .moved.count = 1 } },
    { "backup_away", 100, { .state = STATE_AWAY, .lag_ms = DAY_MS, .unprotected.count = 1 } },
    { "moved_without_backup backup_away", DAY_MS, { .state = STATE_AWAY, .moved.count = 1 } },
    { "", 0, { .state = STATE_SYNCING, .moved.count = 1 } },
    { "moved_without_backup", 0, { .state = STATE_BEHIND, .moved.count = 1 } },
    { "", HOUR_MS, { .state = STATE_BEHIND, .moved.count = 1 } },
    { "older_files_left_out same_disk", 0, { .left_out = "viking://a", .shares_disk = true } },
    { "no_backup", 0, { .purpose = PURPOSE_CACHE, .state = STATE_PAUSED, .lag_ms = DAY_MS } },
    { "no_backup", 0, { .purpose = PURPOSE_READ_ONLY } },
    { "no_backup", 0, { .purpose = PURPOSE_STANDBY } },
    { "no_backup node_incomplete", 0, { .purpose = PURPOSE_STANDBY, .is_incomplete = true } },
    { "no_backup node_incomplete", 0, { .purpose = PURPOSE_STANDBY, .state = STATE_DOWN } },
};

static void
the_facts_of_a_backup_give_its_codes(void)
{
    for (size_t i = 0; i < sizeof backups / sizeof *backups; i++) {
        struct backup_facts backup = backups[i].backup;
        const struct health_facts facts = { .knows_all_backups = true,
            .backups = &backup,
            .backup_count = 1,
            .max_lag_ms = backups[i].max_lag_ms };

        backup.name = "b";
        backup.absence = "away";
        check(gives(facts, backups[i].codes));
    }
}

static void
a_node_that_is_down_comes_with_its_reason(void)
{
    const struct backup_facts node = { "c", PURPOSE_STANDBY, STATE_DOWN,
        .reason = "has an older version" };
    struct health health =
        health_assess(&(struct health_facts){ .backups = &node, .backup_count = 1 });

    check(health.count == 1 && strstr(health.items[0].text, "is down: has an older version"));
    health_fini(&health);
}

static void
only_open_backups_count_for_the_quorum(void)
{
    const struct backup_facts all[] = {
        { "open", .state = STATE_IDLE },
        { "paused", .state = STATE_PAUSED },
        { "cache", .purpose = PURPOSE_CACHE },
    };
    struct health_facts facts = { .backups = all, .backup_count = 3, .required_acks = 1 };

    check(gives(facts, "backup_paused"));
    facts.required_acks = 2;
    check(gives(facts, "quorum_unreachable backup_paused"));
}

static void
a_note_is_on_the_ok_line_and_a_name_cannot_break_the_line(void)
{
    struct health health = health_assess(
        &(struct health_facts){ .backups = &(struct backup_facts){ "b", .pending = 2 },
            .backup_count = 1,
            .excluded = "viking://a\nb\xff\xc3\xa4" });
    char *summary = health_summary(&health);

    check(strcmp(health_word(&health), "OK") == 0);
    check(strcmp(summary,
              "1 backup, 2 pending; note: some excluded files have no backup at all, "
              "such as viking://a?b?\xc3\xa4") == 0);
    free(summary);
    health_fini(&health);
}

static void
an_unknown_problem_of_a_newer_server_fails_the_check(void)
{
    struct health health = health_assess(&(struct health_facts){ .excluded = "viking://a" });

    health_add(&health, &(struct health_item){ true, "new_code", "b", "text", "", "remedy", NULL });
    check(!health_is_ok(&health) && !health_is_ok_for(&health, "b") &&
        health_is_ok_for(&health, "c"));
    health_fini(&health);
}

static const struct test tests[] = {
    { "the facts of a backup give its codes", the_facts_of_a_backup_give_its_codes },
    { "a node that is down comes with its reason", a_node_that_is_down_comes_with_its_reason },
    { "only open backups count for the quorum", only_open_backups_count_for_the_quorum },
    { "a note is on the OK line, and a name cannot break the line",
        a_note_is_on_the_ok_line_and_a_name_cannot_break_the_line },
    { "an unknown problem of a newer server fails the check",
        an_unknown_problem_of_a_newer_server_fails_the_check },
};

TEST_MAIN(tests)
