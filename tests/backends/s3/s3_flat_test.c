/*
 * A walk that reads ahead finds the same entries as a walk by directories, with few requests.
 */
#include "backends/place/walk.h"
#include "backends/s3/s3_internal.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

enum flaw { NO_FLAW, IGNORES_START, NEEDS_DELIMITER, HIDES_KEYS };

#define FORMER_FILE "p/a/notes"

static struct service {
    struct names keys; /* sorted */
    size_t page_keys;
    enum flaw flaw;
    struct bytes body;
} service;

static void
take_key(char *key)
{
    names_add(&service.keys, key, &(struct entry){ .size = 0 });
    free(key);
}

static int
by_key(const void *a, const void *b)
{
    return strcmp(((const struct name *) a)->name, ((const struct name *) b)->name);
}

static void
read_parameter(const char *url, const char *name, char value[KEY_MAX])
{
    const char *at = strstr(url, name) ? strstr(url, name) + strlen(name) : "";

    snprintf(value, KEY_MAX, "%.*s", (int) strcspn(at, "&"), at);
    key_decode(value);
}

static void
take_text(char *text)
{
    bytes_add_text(&service.body, text);
    free(text);
}

/* MinIO shows nothing below a removed file, unless the request passes over its file "xl.meta". */
static bool
is_hidden(const char *key, const char *prefix, const char *after)
{
    const char *metadata = FORMER_FILE "/xl.meta";
    const bool begins_later =
        view_begins(view_of(prefix), FORMER_FILE "/") && strcmp(after, metadata) > 0;

    return service.flaw == HIDES_KEYS && view_begins(view_of(key), FORMER_FILE "/") &&
        key[sizeof FORMER_FILE] && view_begins(view_of(metadata), prefix) && !begins_later;
}

static struct response
head(const struct http_call *call)
{
    const char *key = strstr(call->url, "/p/") + 1;

    for (size_t i = 0; i < service.keys.count; i++)
        if (strcmp(service.keys.at[i].name, key) == 0) {
            service.body.length = 0;
            take_text(memory_print("%*s", (int) i, ""));
            return (struct response){ .status = 200,
                .tag = "\"1\"",
                .body = bytes_text(&service.body) };
        }
    return (struct response){ .status = 404,
        .delete_marker = strcmp(key, FORMER_FILE) == 0 ? "true" : NULL };
}

/* Answer a LIST. The token is the index of the next key. */
static struct response
list(const struct http_call *call)
{
    const bool is_shallow = strstr(call->url, "delimiter=");
    char prefix[KEY_MAX], after[KEY_MAX], token[KEY_MAX], group[KEY_MAX] = "/";
    size_t count = 0;

    if (call->method == HTTP_HEAD)
        return head(call);
    if (service.flaw == NEEDS_DELIMITER && !is_shallow)
        return (
            struct response){ .status = 501, .body = "<Error><Code>NotImplemented</Code></Error>" };
    read_parameter(call->url, "prefix=", prefix);
    read_parameter(service.flaw == IGNORES_START ? "" : call->url, "start-after=", after);
    read_parameter(call->url, "continuation-token=", token);
    if (*token)
        strcpy(after, service.keys.at[strtoul(token, NULL, 10) - 1].name);
    service.body.length = 0;
    bytes_add_text(&service.body, "<ListBucketResult>");
    for (size_t i = strtoul(token, NULL, 10); i < service.keys.count; i++) {
        const char *key = service.keys.at[i].name, *slash;

        if (strncmp(key, prefix, strlen(prefix)) != 0 || strcmp(key, after) <= 0 ||
            view_begins(view_of(key), group) || is_hidden(key, prefix, after))
            continue;
        if (count++ == service.page_keys) {
            take_text(memory_print("<IsTruncated>true</IsTruncated>"
                                   "<NextContinuationToken>%zu</NextContinuationToken>",
                i));
            break;
        }
        slash = is_shallow ? strchr(key + strlen(prefix), '/') : NULL;
        if (slash) {
            snprintf(group, sizeof group, "%.*s/", (int) (slash - key), key);
            take_text(memory_print("<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", group));
        } else {
            take_text(memory_print("<Contents><Key>%s</Key><Size>%zu</Size></Contents>", key, i));
        }
    }
    bytes_add_text(&service.body, "</ListBucketResult>");
    return (struct response){ .status = 200,
        .body = bytes_text(&service.body),
        .server = service.flaw == HIDES_KEYS ? "MinIO" : NULL };
}

struct listed_tree {
    bool reads_ahead;
    struct bytes lines; /* one for each entry */
};

/* Walk all trees but "/foreign". */
static enum outcome
walk_job(struct fiber *fiber, void *store, void *listed_tree, struct report *unused)
{
    struct listed_tree *tree = listed_tree;
    struct walk walk;

    (void) unused;
    walk_init(&walk, backend_kind_find("s3"), store, "/");
    walk.fiber = fiber;
    walk.reads_ahead = tree->reads_ahead;
    while (walk_next(&walk) == WALK_ENTRY) {
        char *line = memory_print("%s %d %zu\n", walk.path, walk.entry.is_directory,
            (size_t) walk.entry.size);

        bytes_add_text(&tree->lines, line);
        free(line);
        check(walk.flat.keys.count <= 17000);
        if (strcmp(walk.path, "/foreign") == 0)
            walk_prune(&walk);
    }
    check(walk.outcome == DONE && tree->lines.length > 0);
    walk_fini(&walk);
    return DONE;
}

static char *
walk_all(bool reads_ahead)
{
    struct backend *store = answers_open(bucket_at("http://store", "p", "key", "secret"));
    struct fibers fibers = { .owner = store, .limit = 1 };
    struct listed_tree tree = { .reads_ahead = reads_ahead };

    answers.to = list;
    answers.asked = 0;
    for (fiber_start(&fibers, walk_job, NULL, &tree); fibers.running_count > 0; answers_turns(1))
        fibers_resume(&fibers);
    fibers_cancel(&fibers);
    answers_close(&store);
    return bytes_text(&tree.lines);
}

/* Compare both walks, and remove the keys. Return the requests of the walk that reads ahead. */
static unsigned
compare_walks(size_t page_keys, enum flaw flaw)
{
    char *expected, *by_directories, *flat;

    qsort(service.keys.at, service.keys.count, sizeof *service.keys.at, by_key);
    service.page_keys = page_keys;
    service.flaw = NO_FLAW;
    expected = flaw == HIDES_KEYS ? walk_all(false) : NULL;
    service.flaw = flaw;
    by_directories = walk_all(false);
    flat = walk_all(true);
    check(strcmp(flat, by_directories) == 0);
    check(!expected || strcmp(flat, expected) == 0);
    free(expected);
    free(by_directories);
    free(flat);
    names_free(&service.keys);
    bytes_free(&service.body);
    return answers.asked;
}

/* Add files, markers and directories whose keys sort differently from their names. */
static void
add_odd_keys(void)
{
    static const char *const names[] = { "!3F", "a", "a b", "a!3F", "a-b", "a.b", "a0", "b" };
    const size_t count = sizeof names / sizeof *names;

    for (size_t i = 0; i < count * count; i++) {
        const char *upper = names[i / count], *lower = names[i % count];

        if (i % 5 == 0)
            take_key(memory_print("p/%s/%s", upper, lower));
        if (i % 2 == 0)
            take_key(memory_print("p/%s/%s/", upper, lower));
        if (i % 3 != 0)
            take_key(memory_print("p/%s/%s/d/f", upper, lower));
    }
}

static void
the_order_of_keys_hides_no_entry(void)
{
    for (size_t page_keys = 1; page_keys < 200; page_keys += 1 + page_keys / 2) {
        add_odd_keys();
        compare_walks(page_keys, NO_FLAW);
    }
}

static void
a_service_without_flat_listings_is_walked_by_directories(void)
{
    add_odd_keys();
    compare_walks(3, IGNORES_START);
    add_odd_keys();
    compare_walks(3, NEEDS_DELIMITER);
}

static void
a_walk_costs_its_pages_and_jumps_over_a_foreign_tree(void)
{
    for (unsigned i = 0; i < 10000; i++) {
        take_key(memory_print("p/%s/d%u/f%u", i < 5000 ? "a" : "z", i / 50, i));
        take_key(memory_print("p/foreign/%u", i));
    }
    check(compare_walks(1000, NO_FLAW) == 12);
}

static void
a_tree_may_be_larger_than_the_window(void)
{
    for (unsigned i = 0; i < 20000; i++) {
        take_key(memory_print("p/a/deep/d%u/f%u", i / 300, i));
        take_key(memory_print("p/a/wide/f%u", i));
    }
    check(compare_walks(1000, NO_FLAW) <= 45);
}

static void
a_removed_file_hides_no_directory_of_its_name(void)
{
    static const char *const names[] = { "", ".git", "1", "d/", "d/f", "d-e/", "d-e/f", "x", "xa",
        "xl/", "xl/f", "xl.md", "z", "\xc3\xa9" };

    for (size_t page_keys = 1; page_keys <= 1000; page_keys *= 1000) {
        take_key(memory_print("p/a/z"));
        for (size_t i = 0; i < sizeof names / sizeof *names; i++)
            take_key(memory_print(FORMER_FILE "/%s", names[i]));
        compare_walks(page_keys, HIDES_KEYS);
    }
}

static const struct test tests[] = {
    { "a removed file hides no directory of its name",
        a_removed_file_hides_no_directory_of_its_name },
    { "the order of keys hides no entry", the_order_of_keys_hides_no_entry },
    { "a service without flat listings is walked by directories",
        a_service_without_flat_listings_is_walked_by_directories },
    { "a walk costs its pages and jumps over a foreign tree",
        a_walk_costs_its_pages_and_jumps_over_a_foreign_tree },
    { "a tree may be larger than the window", a_tree_may_be_larger_than_the_window },
};

TEST_MAIN(tests)
