/*
 * holds_test - what a hold covers, and that none ends early.
 */
#include "actors/region/holds.h"
#include "base/names/object.h"
#include "tests/check.h"

static void
a_hold_covers_its_object_and_the_listings_that_show_it(void)
{
    static const struct {
        const char *path;
        bool is_tree, is_covered, is_listing_covered;
    } rows[] = {
        { "/b/d/k", false, true, true },
        { "/b/d", false, false, true },
        { "/b", false, false, true },
        { "/b/d/k2", false, false, false },
        { "/b/d/k/below", false, false, false },
        { "/b/e", false, false, false },
        { "/b/d/k/below", true, true, true },
        { "/b/d", true, false, true },
        { "/b/d/k2", true, false, false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        [[gnu::cleanup(holds_fini)]] struct holds holds = {};

        holds_add(&holds, "/b/d/k", rows[i].is_tree, (struct marks){ .question = 1 });
        check(holds_cover(&holds, rows[i].path) == rows[i].is_covered);
        check(holds_cover_listing(&holds, rows[i].path) == rows[i].is_listing_covered);
        check(holds_have_tree(&holds) == rows[i].is_tree);
    }
}

static void
a_hold_on_changed_keys_misses_none_and_spares_most_others(void)
{
    [[gnu::cleanup(holds_fini)]] struct holds holds = {}, loaded = {};
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};
    const struct marks until = { .question = 1 };
    unsigned others = 0;
    char text[64];

    holds_add_changed(&holds, "/a/buckets/b", &(struct key_filter){}, until);
    check(holds.count == 0);
    for (unsigned i = 0; i < 100; i++) {
        struct key_filter changed = {};

        snprintf(text, sizeof text, "d//%u", i);
        key_filter_add(&changed, view_of(text));
        holds_add_changed(&holds, "/a/buckets/b", &changed, until);
    }
    holds_add(&holds, "/a/buckets/c/k", false, until);
    holds_pack(&holds, &packed);
    holds_unpack(&loaded, bytes_view(&packed), 1);
    for (unsigned i = 0; i < 1100; i++) {
        snprintf(text, sizeof text, "/a/buckets/b/d/%%/%s%u", i % 2 ? OBJECT_SHADOWED : "", i);
        check(i >= 100 || holds_cover(&loaded, text));
        others += i >= 100 && holds_cover(&loaded, text);
    }
    check(others < 30 && holds_cover(&loaded, "/a/buckets/c/k"));
    check(holds_cover_listing(&loaded, "/a/buckets/b") &&
        holds_cover_listing(&loaded, "/a/buckets/b/d/%"));
    check(!holds_cover_listing(&loaded, "/a/buckets/b/e"));
}

static uint64_t
perhaps_ahead_of(uint64_t number, unsigned *seed)
{
    return rand_r(seed) % 3 == 0 ? 0 : number + 1 + (uint64_t) (rand_r(seed) % 9);
}

/* The model keeps every hold apart. The real ones merge, and overflow into one. */
static void
no_hold_ends_before_its_marks_and_all_end_with_an_answer(void)
{
    enum { ADDED = HOLDS_MAX + 500 };
    static struct {
        char path[16];
        struct marks until;
    } model[ADDED];

    for (unsigned first_seed = 0; first_seed < 40; first_seed++) {
        [[gnu::cleanup(holds_fini)]] struct holds holds = {};
        const bool overflows = first_seed == 0;
        const size_t count = overflows ? ADDED : 200;
        struct marks rows = { 1, 1, 1 };
        unsigned seed = first_seed;

        for (size_t added = 0; added < count; added++) {
            snprintf(model[added].path, sizeof model->path, "/b/%d",
                overflows ? (int) added : rand_r(&seed) % 8);
            model[added].until = (struct marks){ rows.question + 1 + (uint64_t) (rand_r(&seed) % 3),
                perhaps_ahead_of(rows.seq, &seed), perhaps_ahead_of(rows.position, &seed) };
            holds_add(&holds, model[added].path, false, model[added].until);
            check(holds.count <= HOLDS_MAX);
            if (overflows && added + 1 < count)
                continue;
            rows.question += !overflows && rand_r(&seed) % 8 == 0;
            rows.seq += (uint64_t) rand_r(&seed) % 2;
            rows.position += (uint64_t) rand_r(&seed) % 2;
            holds_release(&holds, rows);
            for (size_t i = 0; i <= added; i++)
                check(marks_reach(rows, model[i].until) || holds_cover(&holds, model[i].path));
        }
        holds_release(&holds, (struct marks){ .question = rows.question + 3 });
        check(holds.count == 0);
    }
}

static void
after_a_restart_only_an_answer_ends_a_hold(void)
{
    [[gnu::cleanup(holds_fini)]] struct holds stored = {}, loaded = {};
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};

    holds_add(&stored, "/b/k", false, (struct marks){ 5, 5, 5 });
    holds_add(&stored, "/c", true, (struct marks){ 5, 5, 5 });
    holds_pack(&stored, &packed);
    holds_unpack(&loaded, bytes_view(&packed), 2);
    check(!holds_release(&loaded, (struct marks){ 1, 9, 9 }));
    check(holds_cover(&loaded, "/b/k") && !holds_cover(&loaded, "/b/k/x") &&
        holds_cover(&loaded, "/c/x"));
    check(holds_release(&loaded, (struct marks){ .question = 2 }) && loaded.count == 0);
}

static const struct test tests[] = {
    { "a hold covers its object and the listings that show it",
        a_hold_covers_its_object_and_the_listings_that_show_it },
    { "a hold on changed keys misses none, and spares most others",
        a_hold_on_changed_keys_misses_none_and_spares_most_others },
    { "no hold ends before its marks, and all end with an answer",
        no_hold_ends_before_its_marks_and_all_end_with_an_answer },
    { "after a restart only an answer ends a hold", after_a_restart_only_an_answer_ends_a_hold },
};

TEST_MAIN(tests)
