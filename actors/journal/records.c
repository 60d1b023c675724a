/*
 * records - the journal's part in a repair.
 *
 * A client compares the copies of a file with the file's record (cli/knarr/repair/). The journal
 * reports the records, and makes the path of a wrong copy pending. If attributes are lost, the
 * client writes the file again, and the journal accepts only the recorded content.
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/plan.h"
#include "base/bytes.h"
#include "base/log.h"

#include <inttypes.h>

enum {
    PAGE_RECORDS = 100, /* with the longest paths, less than 512 KiB */
    RECORD_BYTES_MAX = PATH_BYTES_MAX + 256,
};

struct page {
    struct journal *journal;
    struct bytes paths; /* each with a NUL */
    char next[PATH_BYTES_MAX + 1];
};

static void
add_backups(struct journal *self, const struct catalog_row *version, struct message_record *record)
{
    for (unsigned b = 0; b < self->backup_count; b++) {
        const uint64_t backup = UINT64_C(1) << b;

        if (!self->backups[b].receives)
            continue;
        if (feed_is_pending(self, b, version->path))
            record->pending |= backup;
        if (plan_rule(self->conf, b, version->path, version->size))
            record->excluded |= backup;
        else if (version->seq >= self->feeds[b].standing.older_seq)
            record->wanted |= backup;
    }
}

static struct message_record
record_of(struct journal *self, const char *path, uint64_t size, struct catalog_row *version)
{
    struct message_record record = { .path = view_of(path) };
    struct catalog_redirected redirected;

    record.recorded = catalog_row_get(self->catalog, path, version) && version->kind != MKDIR;
    if (!record.recorded)
        *version = (struct catalog_row){ .path = path, .size = size };
    if (catalog_redirected_get(self->catalog, path, &redirected) && redirected.is_released) {
        record.content_id = redirected.content_id;
        record.keepers = journal_targets(self, redirected.keepers);
        version->size = redirected.size;
    }
    record.seq = version->seq;
    record.size = version->size;
    record.mtime_ns = version->mtime_ns;
    record.hash = content_hash_view(version->hash);
    record.changing = version->is_doubted || journal_is_changing(self, path);
    add_backups(self, version, &record);
    return record;
}

static void
add_path(struct page *page, const char *path)
{
    bytes_add(&page->paths, (struct view){ path, strlen(path) + 1 });
}

static void
add_version(void *context, const struct catalog_row *version)
{
    struct page *page = context;

    snprintf(page->next, sizeof page->next, "%s", version->path);
    if (version->kind != MKDIR)
        add_path(page, version->path);
}

static void
add_redirected(void *context, const struct catalog_redirected *redirected)
{
    struct page *page = context;

    snprintf(page->next, sizeof page->next, "%" PRIu64, redirected->content_id);
    add_path(page, redirected->path);
}

/* True: more paths follow. */
static bool
find_paths(struct page *page, const struct message_list_records *m)
{
    struct catalog *catalog = page->journal->catalog;
    char *text = view_dup(m->path.length > 0 ? m->path : m->after);
    size_t count = 0;

    if (m->path.length > 0)
        add_path(page, text);
    else if (m->redirected)
        count = catalog_redirected_files(catalog, false, strtoull(text, NULL, 10), PAGE_RECORDS,
            add_redirected, page);
    else
        count = catalog_rows(catalog, "/", text, PAGE_RECORDS, add_version, page);
    free(text);
    return count == PAGE_RECORDS;
}

void
on_find_records(void *arg, struct envelope *envelope)
{
    const struct message_list_records *m = &envelope_message(envelope)->list_records;
    struct page page = { .journal = arg };
    struct message_surveyed surveyed = { .request = m->id, .more = find_paths(&page, m) };
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    for (size_t at = 0; at < page.paths.length; at += strlen(page.paths.at + at) + 1) {
        struct catalog_row version;
        const struct message message = { .tag = RECORD,
            .record = record_of(page.journal, page.paths.at + at, m->size, &version) };

        if (m->path.length == 0 && m->redirected != (message.record.content_id != 0))
            continue;
        packed.length +=
            message_pack(&message, bytes_more(&packed, RECORD_BYTES_MAX), RECORD_BYTES_MAX);
        surveyed.count++;
    }
    surveyed.next = view_of(page.next);
    body_init(&body);
    if (packed.length > 0)
        body_copy(&body, (struct view){ packed.at, packed.length });
    host_post(page.journal->host, "router",
        &(struct message){ .tag = SURVEYED, .surveyed = surveyed }, &body);
    bytes_free(&packed);
    bytes_free(&page.paths);
}

/*
 * The backup compares its copy with the row of that time, so a later write does no harm. A
 * pending change of the path stays as it is.
 */
void
on_enqueue(void *arg, struct envelope *envelope)
{
    const struct message_repair *m = &envelope_message(envelope)->repair;
    struct journal *self = arg;
    unsigned backup;
    char *path;

    if (!journal_find_receiver(self, m->id, m->backup, &backup))
        return;
    path = view_dup(m->path);
    LOG(INFO, "repairing", "backup=%s path=%s", self->backups[backup].name, log_quote(path));
    feed_suspect(self, backup, path);
    free(path);
    journal_answer(self, m->id, DONE, &(struct report){ CAUSE_NONE, "" });
}

/* The router has locked the path, so the record stays valid until the change is applied. */
enum outcome
records_check(struct journal *self, const struct op *op, bool is_lost, struct report *report)
{
    struct catalog_row version = { .seq = 0 };
    const bool is_recorded =
        catalog_row_get(self->catalog, op->path, &version) && version.kind != MKDIR;
    const struct view hash = content_hash_view(version.hash);
    const bool is_other = hash.length > 0 && memcmp(hash.at, op->hash, hash.length);

    if (is_recorded ? !is_other && version.size == op->size : !is_lost) {
        LOG(WARN, "repairing", "path=%s", log_quote(op->path));
        return DONE;
    }
    return report_set(report, REFUSED, CAUSE_CONFLICT,
        "The content differs from the record: %.400s", op->path);
}
