/* What the primary's lost rows change in a listing of one time. Seqs are times here. */

#include "actors/verifier/past/lost_rows.h"

#include "tests/check.h"

constexpr uint64_t AT_NS = 50;
constexpr size_t PATHS = 26;

/* What the backup and the ledger know of one path. */
struct knowledge {
    uint64_t backup_seq; /* of its last row up to the time; 0: none */
    uint64_t next_seq;   /* of its next row, which counts only after the time; 0: none */
    uint64_t lost_seq;   /* of the lost row that covers the time; 0: none */
    bool has_content;    /* of the lost row, under any name */
};

struct answer {
    uint64_t seq; /* 0: the path did not exist */
    bool has_gap;
    unsigned visits;
};

struct listing_seen {
    struct answer answers[PATHS];
    size_t room; /* on this page */
};

static const char *
path_of(size_t index)
{
    static char paths[PATHS][3];

    paths[index][0] = '/';
    paths[index][1] = (char) ('a' + index);
    return paths[index];
}

static struct message_item
row_of(size_t index, uint64_t seq, uint64_t since_ns)
{
    return (struct message_item){ .path = view_of(path_of(index)),
        .seq = seq,
        .changed_ns = seq,
        .kind = seq > 0 ? PUT : (uint64_t) NO_ROW,
        .arrival = seq,
        .since_ns = since_ns };
}

static bool
note_version(void *context, const char *path, const struct past_version *version)
{
    struct listing_seen *self = context;
    struct answer *answer = &self->answers[path[1] - 'a'];

    if (self->room == 0)
        return false;
    self->room--;
    *answer = (struct answer){ version->row ? version->row->seq : 0, version->has_gap,
        answer->visits + 1 };
    return true;
}

/* The most paths that a page of each side covers, and the most entries of a merged page. */
struct page_limits {
    size_t backup;
    size_t ledger;
    size_t merged;
};

static char *
end_after(size_t first, size_t limit)
{
    return first + limit < PATHS ? view_dup(view_of(path_of(first + limit - 1))) : nullptr;
}

static bool
list_page(const struct knowledge known[static PATHS], struct page_limits limits,
    struct listing_seen *seen, char after[static PATH_BYTES_MAX + 1])
{
    const size_t first = after[0] ? (size_t) (after[1] - 'a' + 1) : 0;
    const struct history_query query = { "/", first > 0 ? path_of(first - 1) : "", SCOPE_TREE,
        .at_ns = AT_NS };
    struct history_page pages[BACKUPS_MAX] = {
        { .span = { .point = { .arrival = 1, .seq = 1, .since_ns = 1 }, .reached_ns = UINT64_MAX },
            .end = end_after(first, limits.backup) }
    };
    struct lost_rows lost = { .at = memory_new(PATHS * sizeof *lost.at),
        .end = end_after(first, limits.ledger) };

    for (size_t i = first; i < PATHS; i++) {
        const struct knowledge *path = &known[i];

        if (i < first + limits.backup && (path->backup_seq > 0 || path->next_seq > 0)) {
            item_pack(&(struct item){ .row = row_of(i, path->backup_seq, 0) }, &pages->rows);
            item_pack(&(struct item){ .row = row_of(i, path->next_seq, AT_NS + 1) }, &pages->rows);
        }
        if (i < first + limits.ledger && path->lost_seq > 0)
            lost.at[lost.count++] = (struct lost_row){ row_of(i, path->lost_seq, 0),
                .is_known = path->lost_seq == path->backup_seq || path->lost_seq == path->next_seq,
                .holders = path->has_content };
    }
    seen->room = limits.merged;
    const bool has_more = lost_rows_merge_pages(&lost, pages, 1, &query, note_version, seen, after);

    history_page_fini(pages);
    lost_rows_fini(&lost);
    return has_more;
}

static struct listing_seen
list_all(const struct knowledge known[static PATHS], struct page_limits limits)
{
    struct listing_seen seen = {};
    char after[PATH_BYTES_MAX + 1] = "";

    for (size_t pages = 1; list_page(known, limits, &seen, after); pages++)
        check(pages <= PATHS);
    return seen;
}

static const struct {
    const char *reason;
    struct knowledge known;
    struct answer answer;
} cases[] = {
    { "nobody knows the path", {}, {} },
    { "only the backup knows it", { .backup_seq = 10 }, { 10, false, 1 } },
    { "both know the version", { 10, 0, 10, false }, { 10, false, 1 } },
    { "its content has another name", { 0, 0, 20, true }, { 20, false, 1 } },
    { "it has followed the backup's version", { 10, 0, 20, true }, { 20, false, 1 } },
    { "without content, the older version stays", { 10, 0, 20, false }, { 10, true, 1 } },
    { "without any version, a gap stays", { 0, 0, 20, false }, { 0, true, 1 } },
    { "the backup has a later version", { 30, 0, 20, true }, { 30, false, 1 } },
    { "the backup dates the change later", { 10, 20, 20, true }, { 10, false, 1 } },
};
constexpr size_t CASES = sizeof cases / sizeof *cases;

static bool
is_answer_of(size_t row, struct answer answer)
{
    const struct answer wanted = cases[row].answer;
    const bool is_same = answer.seq == wanted.seq && answer.has_gap == wanted.has_gap &&
        answer.visits == wanted.visits;

    if (!is_same)
        printf("wrong: %s\n", cases[row].reason);
    return is_same;
}

static void
a_lost_row_counts_only_where_it_helps(void)
{
    for (size_t row = 0; row < CASES; row++) {
        const struct knowledge known[PATHS] = { cases[row].known };
        const struct page_limits none = { PATHS, PATHS, PATHS };

        check(is_answer_of(row, list_all(known, none).answers[0]));
    }
}

static void
each_path_comes_once_wherever_the_pages_end(void)
{
    for (unsigned seed = 1; seed <= 2000; seed++) {
        unsigned state = seed;
        struct knowledge known[PATHS];
        size_t rows[PATHS];
        struct page_limits limits;

        for (size_t i = 0; i < PATHS; i++) {
            rows[i] = (size_t) rand_r(&state) % CASES;
            known[i] = cases[rows[i]].known;
        }
        limits.backup = 1 + ((size_t) rand_r(&state) % PATHS);
        limits.ledger = 1 + ((size_t) rand_r(&state) % PATHS);
        limits.merged = 1 + ((size_t) rand_r(&state) % PATHS);
        const struct listing_seen seen = list_all(known, limits);

        for (size_t i = 0; i < PATHS; i++)
            check(is_answer_of(rows[i], seen.answers[i]));
    }
}

static const struct test tests[] = {
    { "a lost row counts only where it helps", a_lost_row_counts_only_where_it_helps },
    { "each path comes once wherever the pages end", each_path_comes_once_wherever_the_pages_end },
};

TEST_MAIN(tests)
