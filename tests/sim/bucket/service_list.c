/*
 * service_list - lists a bucket in pages, sorted by key.
 *
 *     prefix=a/  delimiter=/    ──▶  a/  a/b  a/c      and only "a/d/" for the keys below a/d/
 *
 * The next page starts after a token, which is the last name of the previous page. Names have no
 * characters that need escapes in XML or URLs.
 */
#include "tests/sim/bucket/service.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <string.h>

enum { BLANK_PER_MILLE = 100 };

#define BEGINNING " " /* sorts before every key */

struct page {
    const char *prefix, *delimiter, *after;
    uint64_t capacity;
    char *last; /* the last name in the page */
    bool has_more;
    struct bytes contents, prefixes;
};

/* Return the listed name: the object's key, or a common prefix. */
static char *
name_of(const struct page *page, const struct object *object)
{
    const char *below = object->key + strlen(page->prefix);
    const char *end = *page->delimiter ? strstr(below, page->delimiter) : NULL;

    return memory_copy(object->key, end ? (size_t) (end + 1 - object->key) : strlen(object->key));
}

static void
add_text(struct bytes *bytes, char *take_text)
{
    bytes_add(bytes, view_of(take_text));
    free(take_text);
}

/* Add a key or a common prefix.  The marker of a subdirectory is also listed as a common prefix. */
static void
add(struct page *page, const struct object *object, const char *name)
{
    const char *below = object->key + strlen(page->prefix);
    char date[DATE_BYTES];

    page->capacity--;
    if (*page->delimiter && strstr(below, page->delimiter)) {
        add_text(&page->prefixes,
            memory_print("<CommonPrefixes><Prefix>%s</Prefix></CommonPrefixes>", name));
        return;
    }
    date_print(object->made_ns, DATE_LISTED, date);
    add_text(&page->contents,
        memory_print("<Contents><Key>%s</Key><LastModified>%s</LastModified>"
                     "<ETag>\"%s\"</ETag><Size>%zu</Size></Contents>",
            name, date, object->tag, object->content.length));
}

/* Add an object if it belongs on the page.  Return true if the object belongs to a later page. */
static bool
visit(struct page *page, const struct object *object)
{
    char *name;

    if (strncmp(object->key, page->prefix, strlen(page->prefix)) != 0)
        return false;
    name = name_of(page, object);
    if (strcmp(name, page->last ? page->last : page->after) <= 0) {
        free(name);
        return false;
    }
    if (page->capacity == 0) {
        free(name);
        return true;
    }
    add(page, object, name);
    free(page->last);
    page->last = name;
    return false;
}

static void
answer_page(const struct page *page, struct answer *answer)
{
    answer_text(answer,
        "<ListBucketResult><EncodingType>url</EncodingType><IsTruncated>%s</IsTruncated>",
        page->has_more ? "true" : "false");
    if (page->has_more)
        answer_text(answer, "<NextContinuationToken>%s</NextContinuationToken>",
            page->last ? page->last : page->after);
    bytes_add(&answer->body, (struct view){ page->contents.at, page->contents.length });
    bytes_add(&answer->body, (struct view){ page->prefixes.at, page->prefixes.length });
    answer_text(answer, "</ListBucketResult>");
}

/* Choose the size of a page.  Some services return empty pages before the last page. */
static uint64_t
choose_page_size(const char *wanted)
{
    const uint64_t max = world->settings.page_keys,
                   keys = wanted ? strtoull(wanted, NULL, 10) : max;

    if (max < 1000 && random_chance(&world->random, BLANK_PER_MILLE))
        return 0;
    return keys < max ? keys : max;
}

void
service_list(const struct service_request *request, struct answer *answer)
{
    char *prefix = service_request_value(request, "prefix"),
         *delimiter = service_request_value(request, "delimiter"),
         *token = service_request_value(request, "continuation-token"),
         *after = service_request_value(request, "start-after"),
         *keys = service_request_value(request, "max-keys");
    struct page page = { .prefix = prefix ? prefix : "",
        .delimiter = delimiter ? delimiter : "",
        .after = token ? token
            : after    ? after
                       : BEGINNING,
        .capacity = choose_page_size(keys) };

    for (const struct object *object = objects_first(request->place); object && !page.has_more;
         object = object->next)
        page.has_more = visit(&page, object);
    answer_page(&page, answer);
    bytes_free(&page.contents);
    bytes_free(&page.prefixes);
    free(page.last);
    free(prefix);
    free(delimiter);
    free(token);
    free(after);
    free(keys);
}
