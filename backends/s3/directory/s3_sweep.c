/*
 * s3_sweep - a sweep deletes or copies the objects of a whole tree, page by page.
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/directory/s3_listed.h"
#include "base/bucket/xml.h"
#include "base/memory.h"

#include <stdio.h>
#include <xxhash.h>

/* Swift deletes the keys of a batch one by one, and sends nothing meanwhile. */
enum { DELETE_MS_PER_KEY = 100 };

/* A sweep in progress. */
struct sweeping {
    struct sweep *sweep;
    char *prefix;
    struct listed_page page;
};

/* ---- copying -------------------------------------------------------------------------------- */

static enum outcome
copy_one(struct job *job, size_t index, void *context)
{
    const struct sweeping *self = context;
    const struct listed *listed = &self->page.at[index];
    char *to = memory_print("%s/%s", self->sweep->to, listed->key + strlen(self->prefix));
    char *tag = *listed->tag ? tag_copy(listed->tag) : NULL;
    const enum outcome outcome = object_copy(job,
        &(struct copy){ .from = listed->key, .to = to, .tag = tag, .size = listed->size });

    free(tag);
    free(to);
    if (!listed->is_recent || !is_missing(job, outcome))
        return outcome == DONE ? DONE : RETRY;
    recent_forget(job->place, listed->key); /* deleted since the upload */
    return DONE;
}

static int
by_number(const void *a, const void *b)
{
    const uint64_t one = *(const uint64_t *) a, other = *(const uint64_t *) b;

    return one < other ? -1 : one > other;
}

static void
remember_copied(struct sweep *sweep, const struct listed_page *keys)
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

    return sweep->copied->length > 0 &&
        bsearch(&hash, sweep->copied->at, sweep->copied->length / sizeof hash, sizeof hash,
            by_number);
}

static enum outcome
copy_page(struct job *job, struct sweeping *self)
{
    const enum outcome outcome = job_for_each(job, self->page.count, copy_one, self);

    if (outcome == DONE && self->sweep->copied)
        remember_copied(self->sweep, &self->page);
    return outcome;
}

/* ---- deleting ------------------------------------------------------------------------------- */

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

void
batch_delete_add(struct bytes *body, const char *key, const char *tag)
{
    bytes_add(body, view_of(body->length > 0 ? "" : "<Delete><Quiet>true</Quiet>"));
    bytes_add(body, view_of("<Object><Key>"));
    add_escaped(body, key);
    bytes_add(body, view_of("</Key>"));
    if (tag) {
        bytes_add(body, view_of("<ETag>\""));
        add_escaped(body, tag);
        bytes_add(body, view_of("\"</ETag>"));
    }
    bytes_add(body, view_of("</Object>"));
}

enum outcome
batch_delete_send(struct job *job, const char *tree, struct bytes *body, size_t count)
{
    struct s3_request *request = s3_next_request(job);
    struct undeleted found = { "", "", "" };
    enum outcome outcome;

    bytes_add(body, view_of("</Delete>"));
    request->tree = tree;
    s3_allow_work_ms(request, count * DELETE_MS_PER_KEY);
    request->success_element = "DeleteResult";
    request->query = query_of("delete", "", (char *) NULL);
    request->body = (struct view){ body->at, body->length };
    outcome = s3_send(job, HTTP_POST, NULL);
    if (outcome != DONE)
        return outcome;
    xml_read(s3_response_body(request), on_undeleted, &found);
    if (!*found.first)
        return DONE;
    return report_set(&job->report, RETRY, CAUSE_IO, "%s: S3 did not delete %.300s",
        job->place->name, found.first);
}

/* Some services have no batch delete, or want another checksum for it. */
bool
batch_delete_is_refused(const struct s3_request *request)
{
    return request->http.status == 400 || request->http.status == 405 ||
        request->http.status == 501;
}

static enum outcome
delete_one(struct job *job, size_t index, void *keys)
{
    return s3_send_delete(job, ((char **) keys)[index]);
}

static enum outcome
delete_page(struct job *job, const char *prefix, const struct listed_page *page)
{
    const bool deletes_singly = job->place->bucket->deletes_singly || job->place->refuses_batches;
    char **singles = memory_new((page->count + 1) * sizeof *singles);
    struct bytes batch = { NULL, 0, 0 };
    enum outcome outcome;
    size_t count = 0;

    for (size_t i = 0; i < page->count; i++)
        if (!deletes_singly && i < LIST_MAX && escaping_fits_xml(page->at[i].key))
            batch_delete_add(&batch, page->at[i].key, nullptr);
        else
            singles[count++] = page->at[i].key;
    outcome = batch.length > 0 ? batch_delete_send(job, prefix, &batch, page->count - count) : DONE;
    if (is_missing(job, outcome))
        outcome = DONE;
    if (outcome != DONE && batch_delete_is_refused(&job->request)) {
        job->place->refuses_batches = true;
        outcome = delete_page(job, prefix, page);
    } else if (outcome == DONE) {
        outcome = job_for_each(job, count, delete_one, singles);
    }
    for (size_t i = 0; i < page->count && outcome == DONE; i++)
        recent_forget(job->place, page->at[i].key);
    bytes_free(&batch);
    free(singles);
    return outcome;
}

/* ---- page by page --------------------------------------------------------------------------- */

enum sweep_choice
sweep_choose(const struct sweep *sweep, const char *key, const char *below)
{
    const bool is_spared_marker = sweep->spares_marker && !*below;
    const bool is_spared_moved = sweep->spares_moved && strcmp(below, MOVED) == 0;
    const bool deletes_only_copied = !sweep->to && sweep->copied;

    if (is_spared_marker || is_spared_moved)
        return SWEEP_SPARE;
    return deletes_only_copied && !was_copied(sweep, key) ? SWEEP_UNCOPIED : SWEEP_INCLUDE;
}

/* Remove the spared keys from the page. */
static void
forget_spared(struct sweeping *self)
{
    struct sweep *sweep = self->sweep;
    struct listed_page *page = &self->page;
    size_t remaining = 0;

    for (size_t i = 0; i < page->count; i++) {
        const char *key = page->at[i].key;
        const enum sweep_choice choice = sweep_choose(sweep, key, key + strlen(self->prefix));

        sweep->left += choice == SWEEP_UNCOPIED;
        if (choice != SWEEP_INCLUDE)
            free(page->at[i].key);
        else
            page->at[remaining++] = page->at[i];
    }
    page->count = remaining;
}

/* List the page after the key `after`, and move `after` to the end of that page. */
static enum outcome
list_page(struct job *job, struct sweeping *self, char **after)
{
    struct listed_page *page = &self->page;
    enum outcome outcome;

    listed_free(page);
    outcome =
        listed_next(job, &(struct list_query){ .prefix = self->prefix, .after = *after }, page);
    if (outcome != DONE)
        return outcome;
    if (page->count > 0 && *after && strcmp(page->at[0].key, *after) <= 0)
        return report_set(&job->report, RETRY, CAUSE_UNSUPPORTED,
            "%s: the service lists the same keys again", job->place->name);
    free(*after);
    *after = page->count > 0 ? view_dup(view_of(page->at[page->count - 1].key)) : NULL;
    recents_listed(job->place, page);
    if (!page->has_more)
        recents_add(job->place, self->prefix, page);
    forget_spared(self);
    return DONE;
}

enum outcome
sweep_run(struct job *job, struct sweep *sweep)
{
    struct sweeping self = { .sweep = sweep, .prefix = key_below(sweep->from) };
    char *after = NULL;
    enum outcome outcome;

    recents_begin(job->place, self.prefix);
    if (sweep->copied && !sweep->to && sweep->copied->length > 0)
        qsort(sweep->copied->at, sweep->copied->length / sizeof(uint64_t), sizeof(uint64_t),
            by_number);
    do {
        outcome = list_page(job, &self, &after);
        if (outcome == DONE)
            outcome = sweep->to ? copy_page(job, &self) : delete_page(job, self.prefix, &self.page);
    } while (outcome == DONE && self.page.has_more);
    listed_free(&self.page);
    free(self.prefix);
    free(after);
    return outcome;
}

enum outcome
sweep_clear(struct job *job, const char *key)
{
    return sweep_run(job, &(struct sweep){ .from = key });
}
