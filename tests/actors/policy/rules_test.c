/*
 * rules_test - the backups and the quorum that follow from the rules.
 */

#include "actors/policy/rules.h"
#include "base/memory.h"
#include "conf/policy.h"
#include "tests/check.h"

#define MIB (UINT64_C(1) << 20)

/* Backup 0 gets everything, 1 no "zip", 2 nothing over 1 MiB; 3 does not receive. */
enum { ALL = 1, NO_ZIP = 2, NO_LARGE = 4, READS = 8, RECEIVERS = ALL | NO_ZIP | NO_LARGE };

static struct conf_backend backups[4];
static const struct conf conf = { .backups = backups, .backup_count = 4 };

static void
make_rules(void)
{
    policies_begin(&backups[1].excludes, 0, memory_print("no zip"));
    policies_add_extensions(backups[1].excludes, &(struct extensions){ (char *[]){ "zip" }, 1 });
    policies_begin(&backups[2].excludes, 0, memory_print("no large"));
    policies_add_limit(backups[2].excludes, MIB);
    policies_begin(&backups[3].excludes, 0, memory_print("nothing"));
    policies_add_limit(backups[3].excludes, 0);
}

static void
forget_rules(void)
{
    for (size_t b = 0; b < conf.backup_count; b++)
        policies_free(&backups[b].excludes);
}

static void
excludes_select_the_backups_of_a_change(void)
{
    static const struct {
        const char *why;
        struct subject subject;
        uint64_t targets;
    } rows[] = {
        { "an ordinary file", { PUT, "/a.txt", NULL, 1, false }, RECEIVERS },
        { "an excluded extension", { PUT, "/a.ZIP", NULL, 1, false }, ALL | NO_LARGE },
        { "an excluded size", { PUT, "/a.txt", NULL, MIB + 1, false }, ALL | NO_ZIP },
        { "both", { PUT, "/a.zip", NULL, MIB + 1, false }, ALL },
        { "just not too large", { PUT, "/a.txt", NULL, MIB, false }, RECEIVERS },
        { "a directory", { MKDIR, "/a.zip", NULL, 0, false }, RECEIVERS },
        { "a tree that goes", { REMOVE_TREE, "/a.zip", NULL, 0, true }, RECEIVERS },
        { "the mode of a directory", { CHMOD, "/a.zip", NULL, 0, true }, RECEIVERS },
        { "the mode of a file", { CHMOD, "/a.zip", NULL, 1, false }, ALL | NO_LARGE },
        { "a file that goes", { REMOVE, "/a.zip", NULL, 1, false }, ALL | NO_LARGE },
        { "a directory gets a name", { RENAME, "/a", "/a.zip", 0, true }, RECEIVERS },
        { "a file stays outside", { RENAME, "/a.txt", "/b.txt", 1, false }, RECEIVERS },
        { "a file goes in", { RENAME, "/a.txt", "/b.zip", 1, false }, ALL | NO_LARGE },
        { "a file comes out", { RENAME, "/a.zip", "/b.txt", 1, false }, RECEIVERS },
        { "a file stays inside", { RENAME, "/a.zip", "/b.zip", 1, false }, ALL | NO_LARGE },
        { "a large file", { RENAME, "/a", "/b", MIB + 1, false }, ALL | NO_ZIP },
    };

    make_rules();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const uint64_t targets = rules_targets(&conf, RECEIVERS, &rows[i].subject);

        if (targets != rows[i].targets)
            fprintf(stderr, "%s\n", rows[i].why);
        check(targets == rows[i].targets);
    }
    forget_rules();
}

static void
an_exclusion_names_its_rule(void)
{
    make_rules();
    check(strcmp(rules_exclusion(&conf, 1, "/d/a.zip", 0), "no zip") == 0);
    check(!rules_exclusion(&conf, 1, "/d.zip/a", 2 * MIB));
    check(strcmp(rules_exclusion(&conf, 2, "/d.zip/a", 2 * MIB), "no large") == 0);
    check(!rules_exclusion(&conf, 0, "/d/a.zip", 2 * MIB));
    forget_rules();
}

static void
a_redirected_file_is_for_its_targets_only(void)
{
    struct conf_targets targets = { .set = ALL | NO_LARGE, .count = 2, .at = { 2, 0 } };
    struct conf redirecting = conf;
    const struct conf_targets *found;
    const struct subject zip = { PUT, "/a.zip", NULL, 1, false };
    const struct subject away = { RENAME, "/a.txt", "/a.zip", 1, false };
    const struct subject within = { RENAME, "/b.zip", "/a.zip", 1, false };
    const struct subject back = { RENAME, "/a.zip", "/a.txt", 1, false };

    policies_begin(&redirecting.redirects, 0, memory_print("zip goes"));
    policies_add_extensions(redirecting.redirects, &(struct extensions){ (char *[]){ "zip" }, 1 });
    redirecting.redirect_targets = &targets;
    check(rules_targets(&redirecting, RECEIVERS, &zip) == (ALL | NO_LARGE));
    check(rules_targets(&redirecting, RECEIVERS, &away) == (ALL | NO_LARGE));
    check(rules_targets(&redirecting, RECEIVERS, &within) == (ALL | NO_LARGE));
    check(rules_targets(&redirecting, RECEIVERS, &back) == RECEIVERS);
    check(strcmp(rules_exclusion(&redirecting, 1, "/a.zip", 1), "zip goes") == 0);
    check(!rules_exclusion(&redirecting, 2, "/a.zip", 1) &&
        !rules_exclusion(&redirecting, 1, "/a.txt", 1));
    check(rules_redirect(&redirecting, "/a.zip", 1, &found) && found == &targets);
    check(!rules_redirect(&redirecting, "/a.txt", 1, &found) && !found);
    policies_free(&redirecting.redirects);
}

/* Return a configuration that redirects "zip" to backup 0, and "iso" to backup 1. */
static struct conf
with_two_redirects(void)
{
    static struct conf_targets targets[] = { { .set = 1, .count = 1, .at = { 0 } },
        { .set = 2, .count = 1, .at = { 1 } } };
    static char *extensions[] = { "zip", "iso" };
    struct conf redirecting = conf;

    for (unsigned i = 0; i < 2; i++) {
        policies_begin(&redirecting.redirects, i, memory_print("%s", extensions[i]));
        policies_add_extensions(redirecting.redirects, &(struct extensions){ &extensions[i], 1 });
    }
    redirecting.redirect_targets = targets;
    return redirecting;
}

static void
a_rename_that_drops_a_copy_needs_a_recall(void)
{
    static const struct {
        const char *why;
        struct renamed_file file;
        bool needs_recall;
    } rows[] = {
        { "the same target holds the content", { "/a.zip", "/b.zip", .is_released = true }, false },
        { "the new target lacks the content", { "/a.zip", "/a.iso", .is_released = true }, true },
        { "the new name has no target", { "/a.zip", "/a.txt", .is_released = true }, true },
        { "the rule is gone", { "/a.txt", "/b.txt", .is_released = true }, true },
        { "every backup keeps its copy", { "/a.txt", "/b.txt", .is_unverified = true }, false },
        { "backups only gain copies", { "/a.zip", "/a.txt", .is_unverified = true }, false },
        { "the primary may be damaged", { "/a.txt", "/a.zip", .is_unverified = true }, true },
        { "the primary is verified", { "/a.txt", "/a.zip", .is_unverified = false }, false },
    };
    struct conf redirecting = with_two_redirects();

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const bool needs_recall = rules_rename_needs_recall(&redirecting, &rows[i].file);

        if (needs_recall != rows[i].needs_recall)
            fprintf(stderr, "%s\n", rows[i].why);
        check(needs_recall == rows[i].needs_recall);
    }
    policies_free(&redirecting.redirects);
}

static void
memory_is_no_part_of_a_quorum(void)
{
    static struct conf_backend cache_and_disk[] = { { .receives = true, .is_volatile = true },
        { .receives = true } };
    static const struct {
        const char *why;
        enum sync_type sync_type;
        size_t backups;
        uint64_t count, quorum;
        bool needs_memory;
    } rows[] = {
        { "the disk is enough", SYNC_SYNC, 2, 1, 1, false },
        { "all means the disk", SYNC_SYNC, 2, UINT64_MAX, 1, false },
        { "the count includes the cache", SYNC_SYNC, 2, 2, 1, true },
        { "only a cache", SYNC_SYNC, 1, UINT64_MAX, 0, true },
        { "no backup", SYNC_SYNC, 0, UINT64_MAX, 0, false },
        { "async", SYNC_ASYNC, 2, 2, 0, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct conf mixed = { .backups = cache_and_disk,
            .backup_count = rows[i].backups,
            .sync_type = rows[i].sync_type,
            .write_ack_count = rows[i].count };
        const bool is_right = rules_quorum(&mixed, conf_receivers(&mixed)) == rows[i].quorum &&
            conf_quorum_needs_memory(&mixed) == rows[i].needs_memory;

        if (!is_right)
            fprintf(stderr, "%s\n", rows[i].why);
        check(is_right);
    }
}

static void
some_backups_may_acknowledge_alone(void)
{
    enum { A = 1, B = 2, C = 4, CACHE = 8 };
    static const struct {
        const char *why;
        enum sync_type sync_type;
        uint64_t count;
        bool has_excludes; /* A gets no zip, and B nothing large */
        uint64_t asked, sole;
    } rows[] = {
        { "one of three is enough", SYNC_SYNC, 1, false, C, C },
        { "a second backup must answer", SYNC_SYNC, 2, false, C, 0 },
        { "two answer together", SYNC_SYNC, 2, false, B | C, B | C },
        { "a cache does not count", SYNC_SYNC, 2, false, C | CACHE, 0 },
        { "all must answer", SYNC_SYNC, UINT64_MAX, false, B | C, 0 },
        { "only C gets a large zip", SYNC_SYNC, UINT64_MAX, true, C, C },
        { "C gets whatever B gets", SYNC_SYNC, 2, true, B, 0 },
        { "nobody waits", SYNC_ASYNC, 1, true, B | C, 0 },
    };
    struct conf_backend items[4] = { { .receives = true }, { .receives = true },
        { .receives = true }, { .receives = true, .is_volatile = true } };

    make_rules();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const struct conf settings = { .backups = items,
            .backup_count = 4,
            .sync_type = rows[i].sync_type,
            .write_ack_count = rows[i].count };

        items[0].excludes = rows[i].has_excludes ? backups[1].excludes : NULL;
        items[1].excludes = rows[i].has_excludes ? backups[2].excludes : NULL;
        if (rules_sole_acknowledgers(&settings, rows[i].asked) != rows[i].sole)
            fprintf(stderr, "%s\n", rows[i].why);
        check(rules_sole_acknowledgers(&settings, rows[i].asked) == rows[i].sole);
    }
    forget_rules();
}

static const struct test tests[] = {
    { "some backups may acknowledge alone", some_backups_may_acknowledge_alone },
    { "memory is no part of a quorum", memory_is_no_part_of_a_quorum },
    { "excludes select the backups of a change", excludes_select_the_backups_of_a_change },
    { "an exclusion names its rule", an_exclusion_names_its_rule },
    { "a redirected file is for its targets only", a_redirected_file_is_for_its_targets_only },
    { "a rename that drops a copy needs a recall", a_rename_that_drops_a_copy_needs_a_recall },
};

TEST_MAIN(tests)
