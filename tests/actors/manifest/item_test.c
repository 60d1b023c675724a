/* The transitions between the kinds of item: what each keeps, and what it clears. */

#include "actors/manifest/item.h"

#include "tests/check.h"

static const struct item_end end = {
    .series = 7, .until = 20, .arrival = 21, .time_ns = 22, .use_ns = 23
};

static bool
are_equal(const struct item *one, const struct item *other)
{
    struct bytes first = { NULL, 0, 0 }, second = { NULL, 0, 0 };
    bool is_equal;

    item_pack(one, &first);
    item_pack(other, &second);
    is_equal = view_equal(bytes_view(&first), bytes_view(&second));
    bytes_free(&first);
    bytes_free(&second);
    return is_equal;
}

static bool
has_end(const struct message_item *row)
{
    return row->until == end.until && row->end_arrival == end.arrival &&
        row->end_ns == end.time_ns && row->end_use_ns == end.use_ns;
}

/* A hostile server dresses its offer up as a failed old row with a copy and redirected content. */
static void
an_announcement_keeps_only_the_fields_of_the_catalog(void)
{
    struct item honest = { .row = { view_of("/a"), .seq = 5, .size = 3, .mac = 9 } };
    struct item hostile = { .row = { view_of("/a"), .seq = 5, .size = 3, .mac = 9,
                                .state = ITEM_FAILED, .series = 1, .failures = 1, .refused = true,
                                .cause = view_of("invalid_path"), .reason = view_of("none"),
                                .until = 1, .origin = view_of("/b"), .moved = true, .chain = 1,
                                .end_arrival = 1, .end_ns = 1, .end_use_ns = 1, .period_ns = 1,
                                .holds = true, .content_path = view_of("/c") },
        .copy = copy_unread("/a") };

    item_announce(&honest, 4, 10, 11);
    item_announce(&hostile, 4, 10, 11);
    check(are_equal(&honest, &hostile));
    check(honest.row.seq == 5 && honest.row.size == 3 && honest.row.mac == 9);
    check(honest.row.previous_seq == 4 && honest.row.arrival == 10 && honest.row.since_ns == 11);
}

static void
an_old_row_keeps_its_change_and_joins_the_chain_of_its_successor(void)
{
    const struct message_item row = { view_of("/a"), .seq = 5, .state = ITEM_FAILED, .series = 6,
        .reason = view_of("no space"), .chain = 1 };
    char path[] = "/old";
    const struct item old = item_old_row(&row, path, 2, end);

    check(item_is_history(&old) && has_end(&old.row) && !old.copy.exists);
    check(view_is(old.row.path, path) && view_is(item_origin(&old), "/a"));
    check(old.row.seq == 5 && old.row.series == 6 && old.row.chain == 2);
    check(old.row.state == ITEM_APPLIED && old.row.reason.length == 0);
    check(item_old_row(&row, path, 0, end).row.chain == 1);
}

static void
a_prior_keeps_its_copy_but_not_the_version_id(void)
{
    const struct copy copy = { .exists = true, .seq = 5, .etag = 8, .version_id = { "v1" } };
    char path[] = "/prior";
    const struct item prior = item_prior(&copy, path, view_of("/a"), false, end);

    check(prior.row.kind == NO_ROW && has_end(&prior.row) && view_is(prior.row.origin, "/a"));
    check(prior.copy.seq == 5 && prior.copy.etag == 8 && !prior.copy.version_id.text[0]);
}

/* The seqs of another series mean nothing in this one, so its `until` does not count. */
static void
a_prior_keeps_the_claims_of_its_earlier_item(void)
{
    const struct item of_other_series = { .row = { .series = 6, .until = 30, .moved = true },
        .copy.chain = 2 };
    const struct item of_this_series = { .row = { .series = end.series, .until = 30 } };
    char path[] = "/prior";
    struct item prior = item_prior(&(struct copy){ .exists = true }, path, view_of(""), false, end);

    item_merge_prior(&prior, &of_other_series);
    check(prior.row.until == end.until);
    item_merge_prior(&prior, &of_this_series);
    check(prior.row.until == 30 && prior.row.moved && prior.copy.chain == 2);
}

static const struct test tests[] = {
    { "an announcement keeps only the fields of the catalog",
        an_announcement_keeps_only_the_fields_of_the_catalog },
    { "an old row keeps its change and joins the chain of its successor",
        an_old_row_keeps_its_change_and_joins_the_chain_of_its_successor },
    { "a prior keeps its copy but not the version id",
        a_prior_keeps_its_copy_but_not_the_version_id },
    { "a prior keeps the claims of its earlier item",
        a_prior_keeps_the_claims_of_its_earlier_item },
};

TEST_MAIN(tests)
