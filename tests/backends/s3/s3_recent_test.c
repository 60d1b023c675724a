/*
 * Removal and rename of trees when the service does not yet list very recent objects.
 */
#include "backends/s3/s3_object.h"
#include "base/bucket/bucket.h"
#include "base/memory.h"
#include "tests/backends/support/answers.h"
#include "tests/backends/support/bucket.h"
#include "tests/check.h"

enum { KEYS_MAX = 32, LONG_MS = 61000 };

/* The existing objects: a key like "d/a", and whether listings show the key. */
static struct object {
    char key[64];
    bool is_listed;
} objects[KEYS_MAX];
static unsigned removals; /* of objects below "d/" */

static struct object *
find(const char *key)
{
    for (size_t i = 0; i < KEYS_MAX; i++)
        if (strcmp(objects[i].key, key) == 0)
            return &objects[i];
    return NULL;
}

static struct response
list(const char *url)
{
    static char text[KEYS_MAX * 128];
    const char *prefix = strstr(url, "prefix=") + strlen("prefix=");
    size_t length =
        (size_t) snprintf(text, sizeof text, "<ListBucketResult><IsTruncated>false</IsTruncated>");

    for (size_t i = 0; i < KEYS_MAX; i++)
        if (objects[i].is_listed && *prefix == *objects[i].key)
            length += (size_t) snprintf(text + length, sizeof text - length,
                "<Contents><Key>%s</Key><ETag>1</ETag></Contents>", objects[i].key);
    snprintf(text + length, sizeof text - length, "</ListBucketResult>");
    return (struct response){ .status = 200, .body = text };
}

/* The copy source of a PUT. NULL: the PUT has its own content. */
static const char *
source_of(const struct http_call *call)
{
    for (const char *const *header = call->headers; *header; header++)
        if (strncmp(*header, "x-amz-copy-source: /knarr/", 26) == 0)
            return *header + 26;
    return NULL;
}

static struct response
say(const struct http_call *call)
{
    static const struct response missing = { .status = 404,
        .body = "<Error><Code>NoSuchKey</Code></Error>" };
    const char *key = strstr(call->url, "/knarr") + strlen("/knarr/");
    const char *source = source_of(call);
    struct object *there = find(key);

    if (strchr(call->url, '?'))
        return list(call->url);
    removals += call->method == HTTP_DELETE && strncmp(key, "d/", 2) == 0;
    if (call->method == HTTP_PUT && source && !find(source))
        return missing;
    if (call->method == HTTP_PUT) {
        there = there ? there : find("");
        check(there);
        snprintf(there->key, sizeof there->key, "%s", key);
        there->is_listed = !strstr(key, "late");
    } else if (!there) {
        return missing;
    } else if (call->method == HTTP_DELETE) {
        *there = (struct object){ "", false };
    }
    return (struct response){ .status = 200,
        .tag = "\"1\"",
        .body = source ? "<CopyObjectResult><ETag>\"1\"</ETag></CopyObjectResult>" : NULL };
}

static struct backend *
open_store(void)
{
    struct bucket *bucket = bucket_at("http://store", "", "key", "secret");

    bucket->deletes_singly = true;
    bucket->copy_bytes = 1 << 20;
    memset(objects, 0, sizeof objects);
    removals = 0;
    answers.to = say;
    return answers_open(bucket);
}

static void
change(struct backend *store, enum change_kind kind, const char *path, const char *to)
{
    const struct change wanted = { .kind = kind,
        .path = path,
        .to = to,
        .size = kind == PUT,
        .mode = 0644 };

    check(answers_do(store, wanted, "x") == DONE);
}

static struct backend *
open_with_files(void)
{
    struct backend *store = open_store();

    change(store, PUT, "/d/a", NULL);
    change(store, PUT, "/d/late", NULL);
    return store;
}

static void
the_removal_of_a_tree_includes_objects_that_are_listed_late(void)
{
    struct backend *store = open_with_files();

    change(store, REMOVE_TREE, "/d", NULL);
    check(!find("d/a") && !find("d/late"));
    answers_close(&store);
}

static void
objects_that_are_listed_late_follow_each_move(void)
{
    struct backend *store = open_with_files();

    change(store, RENAME, "/d", "/e");
    check(!find("d/a") && !find("d/late") && find("e/a") && find("e/late"));
    change(store, RENAME, "/e", "/f");
    check(!find("e/a") && !find("e/late") && find("f/a") && find("f/late"));
    answers_close(&store);
}

static void
a_move_brings_no_deleted_object_back(void)
{
    struct backend *store = open_with_files();

    *find("d/late") = (struct object){ "", false }; /* removed by a different client */
    change(store, RENAME, "/d", "/e");
    check(find("e/a") && !find("e/late"));
    answers_close(&store);
}

/* One request per removal, and no request for an object that is old enough to be listed. */
static void
removed_and_old_objects_are_not_removed_again(void)
{
    struct backend *store = open_with_files();

    change(store, REMOVE, "/d/late", NULL);
    change(store, REMOVE_TREE, "/d", NULL);
    check(removals == 2);
    change(store, PUT, "/d/late", NULL);
    answers_turns(LONG_MS);
    change(store, REMOVE_TREE, "/d", NULL);
    check(removals == 2);
    answers_close(&store);
}

static const struct test tests[] = {
    { "the removal of a tree includes objects that are listed late",
        the_removal_of_a_tree_includes_objects_that_are_listed_late },
    { "objects that are listed late follow each move",
        objects_that_are_listed_late_follow_each_move },
    { "a move brings no deleted object back", a_move_brings_no_deleted_object_back },
    { "removed and old objects are not removed again",
        removed_and_old_objects_are_not_removed_again },
};

TEST_MAIN(tests)
