/* What the primary retains. tests/stories/files/retained_story.py follows it to the files. */

#include "actors/journal/feed/retained_rules.h"

#include "tests/check.h"

#include <ctype.h>

constexpr uint64_t DAY_NS = UINT64_C(86'400'000'000'000);
constexpr size_t VERSIONS_MAX = 40;
constexpr uint64_t MANY = 1'000'000;

static void
the_first_and_the_last_of_each_day_stay(void)
{
    /* A letter is a day, and a capital is a version for an undo. */
    static const struct {
        const char *versions, *kept;
    } cases[] = {
        { "a", "+" }, { "aa", "++" }, { "aaaa", "+--+" }, { "aaabccc", "+-+++-+" },
        { "aaAaa", "+-+-+" }, { "bbbaaa", "+-++-+" }, /* the clock has gone back */
    };

    for (size_t c = 0; c < sizeof cases / sizeof *cases; c++) {
        const size_t count = strlen(cases[c].versions);
        struct retained_version versions[VERSIONS_MAX];

        for (size_t i = 0; i < count; i++)
            versions[i] = (struct retained_version){ (uint64_t) tolower(cases[c].versions[i]),
                isupper(cases[c].versions[i]) != 0 };
        for (size_t i = 0; i < count; i++)
            check(retained_stays(versions, count, i) == (cases[c].kept[i] == '+'));
    }
}

/* The journal thins after each change, and never sees the versions that have gone. */
static void
thinning_step_by_step_leaves_what_the_whole_history_would(void)
{
    for (unsigned first_seed = 0; first_seed < 2000; first_seed++) {
        unsigned seed = first_seed;
        struct retained_version all[VERSIONS_MAX];
        size_t kept[VERSIONS_MAX];
        size_t count = 0;
        uint64_t day = 0;

        for (size_t next = 0; next < VERSIONS_MAX; next++) {
            struct retained_version left[VERSIONS_MAX];

            day += rand_r(&seed) % 5 == 0;
            all[next] = (struct retained_version){ day, rand_r(&seed) % 10 == 0 };
            kept[count++] = next;
            const size_t before = count;

            for (size_t i = 0; i < before; i++)
                left[i] = all[kept[i]];
            count = 0;
            for (size_t i = 0; i < before; i++)
                if (retained_stays(left, before, i))
                    kept[count++] = kept[i];
        }
        size_t at = 0;

        for (size_t i = 0; i < VERSIONS_MAX; i++)
            if (retained_stays(all, VERSIONS_MAX, i))
                check(at < count && kept[at++] == i);
        check(at == count);
    }
}

static void
a_version_expires_after_30_days_without_an_alarm(void)
{
    static const struct {
        uint64_t lost_ns, now_ns;
        bool has_alarm, has_expired;
    } cases[] = {
        { DAY_NS, 31 * DAY_NS, false, false }, { DAY_NS, (31 * DAY_NS) + 1, false, true },
        { DAY_NS, 400 * DAY_NS, true, false },
        { 400 * DAY_NS, DAY_NS, false, false }, /* the clock has gone back */
    };

    for (size_t c = 0; c < sizeof cases / sizeof *cases; c++)
        check(retained_has_expired(cases[c].lost_ns, cases[c].now_ns, cases[c].has_alarm) ==
            cases[c].has_expired);
}

static void
versions_give_way_to_a_tenth_of_the_disk_and_to_writes(void)
{
    static const struct {
        struct space space;
        uint64_t wanted;
        struct retained_usage excess; /* of 300 bytes in 50 files */
    } cases[] = {
        { { 100, 1000, MANY }, 0, { 0, 0 } },
        { { 99, 1000, MANY }, 0, { 1, 0 } },
        { { 200, 1000, MANY }, 150, { 50, 0 } },
        { { 200, 1000, MANY }, 500, { 300, 0 } },      /* it just fits */
        { { 200, 1000, MANY }, 501, { 0, 0 } },        /* it fails anyway */
        { { 50, 1000, MANY }, UINT64_MAX, { 50, 0 } }, /* likewise, but the tenth still counts */
        { { 500, 1000, 1000 }, 0, { 0, 24 } },
        { { 500, 1000, 0 }, 0, { 0, 50 } },
        { { 0, 0, 0 }, 10, { 0, 0 } },
        { { UINT64_MAX, UINT64_MAX, UINT64_MAX }, UINT64_MAX, { 0, 0 } },
    };

    for (size_t c = 0; c < sizeof cases / sizeof *cases; c++) {
        const struct retained_usage excess =
            retained_excess(cases[c].space, (struct retained_usage){ 300, 50 }, cases[c].wanted);

        check(excess.bytes == cases[c].excess.bytes && excess.files == cases[c].excess.files);
    }
}

static void
a_write_that_fits_without_the_versions_gets_its_space_and_no_more(void)
{
    for (unsigned first_seed = 0; first_seed < 20000; first_seed++) {
        unsigned seed = first_seed;
        const uint64_t total = 1 + ((uint64_t) rand_r(&seed) % 1000);
        const uint64_t free_bytes = (uint64_t) rand_r(&seed) % (total + 1);
        const uint64_t retained = (uint64_t) rand_r(&seed) % (total - free_bytes + 1);
        const uint64_t asked = (uint64_t) rand_r(&seed) % (2 * total);
        const uint64_t written = asked <= free_bytes + retained ? asked : 0;
        const uint64_t gone = retained_excess((struct space){ free_bytes, total, MANY },
            (struct retained_usage){ retained, 1 }, asked)
                                  .bytes;

        check(gone <= retained && free_bytes + gone >= written);
        const uint64_t left_free = free_bytes + gone - written;

        check(gone == retained || left_free >= total / 10);
        check(gone == 0 || left_free <= total / 10);
    }
}

static const struct test tests[] = {
    { "the first and the last of each day stay", the_first_and_the_last_of_each_day_stay },
    { "thinning step by step leaves what the whole history would",
        thinning_step_by_step_leaves_what_the_whole_history_would },
    { "a version expires after 30 days without an alarm",
        a_version_expires_after_30_days_without_an_alarm },
    { "versions give way to a tenth of the disk and to writes",
        versions_give_way_to_a_tenth_of_the_disk_and_to_writes },
    { "a write that fits without the versions gets its space and no more",
        a_write_that_fits_without_the_versions_gets_its_space_and_no_more },
};

TEST_MAIN(tests)
