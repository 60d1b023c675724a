/*
 * A sweep deletes or copies the objects of a whole tree, page by page.
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/directory/s3_listed.h"
#include "base/bucket/xml.h"
#include "base/memory.h"

#include <stdio.h>
#include <xxhash.h>

enum { EMPTY_PAGES_MAX = 1000 };

/* A page of the listing, and the requests for the listed objects. */
struct sweep_page {
    struct listed_page keys;
    struct sweep_one {
        union {
            struct copy copy; /* must be first */
            struct ask ask;
        };
        struct sweep *sweep;
        bool is_recent; /* and not listed */
    } * at;
    size_t count, left;
    struct bytes body;
    enum outcome outcome;
    struct report report;
};

static void
page_free(struct sweep *sweep)
{
    struct sweep_page *page = sweep->page;

    if (!page)
        return;
    for (size_t i = 0; i < page->count; i++)
        if (sweep->to)
            copy_end(&page->at[i].copy);
        else
            ask_end(&page->at[i].ask);
    listed_free(&page->keys);
    bytes_free(&page->body);
    free(page->at);
    free(page);
    sweep->page = NULL;
}

void
sweep_end(struct sweep *sweep)
{
    page_free(sweep);
    ask_end(&sweep->list);
    free(sweep->prefix);
    free(sweep->to);
    free(sweep->after);
    free(sweep->token);
    sweep->prefix = sweep->to = sweep->after = sweep->token = NULL;
    sweep->spares_marker = sweep->spares_moved = false;
    sweep->copied = NULL;
}

static void list_more(struct sweep *);

static void
tell(struct sweep *sweep, enum outcome outcome, const struct report *report)
{
    const struct report told = *report;

    sweep->ended(sweep, outcome, &told);
}

/* The first failure is reported after all requests of the page have ended. */
static void
one_ended(struct sweep *sweep, enum outcome outcome, const struct report *report)
{
    struct sweep_page *page = sweep->page;

    /* A missing object is acceptable for a delete, but an error for a copy. */
    if (outcome != DONE && (sweep->to || report->cause != CAUSE_NOT_FOUND) &&
        page->outcome == DONE) {
        page->outcome = sweep->to ? RETRY : outcome;
        page->report = *report;
    }
    if (--page->left > 0)
        return;
    for (size_t i = 0; i < page->keys.count && !sweep->to && page->outcome == DONE; i++)
        recent_forget(sweep->place, page->keys.at[i].key);
    if (page->outcome != DONE || !sweep->has_more)
        tell(sweep, page->outcome, &page->report);
    else
        list_more(sweep);
}

static struct sweep_one *
add_one(struct sweep *sweep)
{
    struct sweep_one *one = &sweep->page->at[sweep->page->count++];

    one->sweep = sweep;
    sweep->page->left++;
    return one;
}

/* ---- copying ---- */

static void
on_one_copied(struct copy *copy, enum outcome outcome, const struct report *report)
{
    const struct sweep_one *one = (struct sweep_one *) copy;

    if (one->is_recent && outcome != DONE && report->cause == CAUSE_NOT_FOUND) {
        recent_forget(copy->place, copy->from); /* deleted since the upload */
        outcome = DONE;
    }
    one_ended(one->sweep, outcome, report);
}

static void
copy_one(struct sweep *sweep, const struct listed *listed)
{
    struct sweep_one *one = add_one(sweep);
    const char *below = listed->key + strlen(sweep->prefix);

    one->copy.from = memory_copy(listed->key, strlen(listed->key));
    one->copy.to = memory_print("%s%s", sweep->to, below);
    one->copy.tag = *listed->tag ? tag_copy(listed->tag) : NULL;
    one->copy.size = listed->size;
    one->copy.ended = on_one_copied;
    one->is_recent = listed->is_recent;
}

/* ---- deleting ---- */

static void
on_one_deleted(struct ask *ask, enum outcome outcome, const struct report *report)
{
    one_ended(((struct sweep_one *) ask)->sweep, outcome, report);
}

static void
delete_one(struct sweep *sweep, const struct listed *listed)
{
    struct sweep_one *one = add_one(sweep);

    one->ask.method = HTTP_DELETE;
    one->ask.key = memory_copy(listed->key, strlen(listed->key));
    one->ask.heard = on_one_deleted;
}

struct undeleted {
    char key[KEY_MAX + 1], code[CODE_BYTES], first[KEY_MAX + CODE_BYTES + 8];
};

static void
on_undeleted(void *context, const char *path, char *text)
{
    struct undeleted *found = context;

    if (strcmp(path, "DeleteResult/Error/Key") == 0)
        snprintf(found->key, sizeof found->key, "%s", text);
    else if (strcmp(path, "DeleteResult/Error/Code") == 0)
        snprintf(found->code, sizeof found->code, "%s", text);
    else if (strcmp(path, "DeleteResult/Error") == 0 && !*found->first)
        snprintf(found->first, sizeof found->first, "%s: %s", found->key, found->code);
}

static void
on_batch_deleted(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct sweep *sweep = ((struct sweep_one *) ask)->sweep;
    struct undeleted found = { "", "", "" };
    struct report failed;

    if (outcome == DONE)
        xml_read(ask_answer(ask), on_undeleted, &found);
    if (*found.first) {
        outcome = report_set(&failed, RETRY, CAUSE_IO, "%s: S3 did not delete %.300s",
            sweep->place->name, found.first);
        report = &failed;
    }
    one_ended(sweep, outcome, report);
}

static void
add_escaped(struct bytes *out, const char *text)
{
    for (; *text; text++)
        switch (*text) {
        case '&': bytes_add(out, view_of("&amp;")); break;
        case '<': bytes_add(out, view_of("&lt;")); break;
        case '>': bytes_add(out, view_of("&gt;")); break;
        default: bytes_add(out, (struct view){ text, 1 });
        }
}

static void
add_to_batch(struct bytes *body, const char *key)
{
    bytes_add(body, view_of(body->length > 0 ? "" : "<Delete><Quiet>true</Quiet>"));
    bytes_add(body, view_of("<Object><Key>"));
    add_escaped(body, key);
    bytes_add(body, view_of("</Key></Object>"));
}

static void
delete_batch(struct sweep *sweep)
{
    struct sweep_page *page = sweep->page;
    struct sweep_one *one = add_one(sweep);

    bytes_add(&page->body, view_of("</Delete>"));
    one->ask.method = HTTP_POST;
    one->ask.proof = "DeleteResult";
    one->ask.query = query_of("delete", "", (char *) NULL);
    one->ask.body = (struct view){ page->body.at, page->body.length };
    ask_header_md5(&one->ask); /* services require the MD5, even with other checksums */
    one->ask.heard = on_batch_deleted;
}

static void
delete_all(struct sweep *sweep)
{
    struct sweep_page *page = sweep->page;
    const bool is_single = sweep->place->bucket->deletes_singly;

    for (size_t i = 0; i < page->keys.count; i++)
        if (!is_single && i < LIST_MAX && key_fits_xml(page->keys.at[i].key))
            add_to_batch(&page->body, page->keys.at[i].key);
        else
            delete_one(sweep, &page->keys.at[i]);
    if (page->body.length > 0)
        delete_batch(sweep);
}

/* ---- page by page ---- */

static int
by_number(const void *a, const void *b)
{
    const uint64_t one = *(const uint64_t *) a, other = *(const uint64_t *) b;

    return one < other ? -1 : one > other;
}

static void
note_copied(struct sweep *sweep, const struct listed_page *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        const uint64_t hash = XXH3_64bits(keys->at[i].key, strlen(keys->at[i].key));

        bytes_add(sweep->copied, (struct view){ (const char *) &hash, sizeof hash });
    }
}

static bool
was_copied(const struct sweep *sweep, const char *key)
{
    const uint64_t hash = XXH3_64bits(key, strlen(key));

    return bsearch(&hash, sweep->copied->at, sweep->copied->length / sizeof hash, sizeof hash,
        by_number);
}

/* Remove the spared keys from the page. */
static void
forget_spared(struct sweep *sweep, struct listed_page *keys)
{
    const size_t above = strlen(sweep->prefix);
    size_t kept = 0;

    for (size_t i = 0; i < keys->count; i++) {
        const char *below = keys->at[i].key + above;
        bool is_spared =
            (sweep->spares_marker && !*below) || (sweep->spares_moved && strcmp(below, MOVED) == 0);

        if (!is_spared && sweep->copied && !sweep->to && !was_copied(sweep, keys->at[i].key)) {
            sweep->left++;
            is_spared = true;
        }
        if (is_spared)
            free(keys->at[i].key);
        else
            keys->at[kept++] = keys->at[i];
    }
    keys->count = kept;
}

static void
prepare(struct sweep *sweep)
{
    struct sweep_page *page = sweep->page;

    page->at = memory_new((page->keys.count + 1) * sizeof *page->at);
    forget_spared(sweep, &page->keys);
    if (sweep->to && sweep->copied)
        note_copied(sweep, &page->keys);
    for (size_t i = 0; i < page->keys.count && sweep->to; i++)
        copy_one(sweep, &page->keys.at[i]);
    if (!sweep->to)
        delete_all(sweep);
}

static void
work(struct sweep *sweep)
{
    struct sweep_page *page = sweep->page;
    const size_t count = page->count;

    for (size_t i = 0; i < count; i++)
        if (sweep->to)
            copy_begin(sweep->place, &page->at[i].copy);
        else
            ask_begin(sweep->place, &page->at[i].ask);
}

/* Record where the next page begins. False if the listing seems endless. */
static bool
note_place(struct sweep *sweep, const struct listed_page *keys)
{
    const char *last = keys->count > 0 ? keys->at[keys->count - 1].key : NULL;

    sweep->has_more = keys->has_more;
    free(sweep->token);
    sweep->token = last ? NULL : memory_copy(keys->token, strlen(keys->token));
    if (last) {
        free(sweep->after);
        sweep->after = memory_copy(last, strlen(last));
    }
    sweep->empty_pages = last ? 0 : sweep->empty_pages + 1;
    return !sweep->has_more || sweep->empty_pages < EMPTY_PAGES_MAX;
}

static void
on_listed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct sweep *sweep = (struct sweep *) ask;
    const struct report none = { CAUSE_NONE, "" };
    struct listed_page keys = { 0 };
    struct report told = *report;

    if (outcome == DONE)
        outcome = listed_read(ask, sweep->prefix, &keys, &told);
    if (outcome == DONE &&
        ((sweep->after && keys.count > 0 && strcmp(keys.at[0].key, sweep->after) <= 0) ||
            !note_place(sweep, &keys))) {
        listed_free(&keys);
        outcome = report_set(&told, RETRY, CAUSE_UNSUPPORTED,
            "%s: the service lists the same keys again", sweep->place->name);
    }
    if (outcome != DONE) {
        tell(sweep, outcome, &told);
        return;
    }
    recents_listed(sweep->place, &keys);
    if (!sweep->has_more)
        recents_add(sweep->place, sweep->prefix, &keys);
    sweep->page = memory_new(sizeof *sweep->page);
    sweep->page->keys = keys;
    prepare(sweep);
    if (sweep->page->count > 0)
        work(sweep);
    else if (sweep->has_more)
        list_more(sweep);
    else
        tell(sweep, DONE, &none);
}

static void
list_more(struct sweep *sweep)
{
    page_free(sweep);
    ask_end(&sweep->list);
    sweep->list.method = HTTP_GET;
    sweep->list.query = query_of("continuation-token", sweep->token, "encoding-type", "url",
        "list-type", "2", "prefix", sweep->prefix, "start-after",
        sweep->token ? NULL : sweep->after, (char *) NULL);
    sweep->list.heard = on_listed;
    ask_begin(sweep->place, &sweep->list);
}

void
sweep_begin(struct backend *self, struct sweep *sweep)
{
    sweep->place = self;
    sweep->left = sweep->empty_pages = 0;
    recents_begin(self, sweep->prefix);
    if (sweep->copied && !sweep->to && sweep->copied->length > 0)
        qsort(sweep->copied->at, sweep->copied->length / sizeof(uint64_t), sizeof(uint64_t),
            by_number);
    list_more(sweep);
}
