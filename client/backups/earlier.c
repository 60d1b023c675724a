#include "client/backups/earlier.h"

#include "base/cleanup.h"
#include "base/content_hash.h"
#include "base/hex.h"
#include "base/memory.h"
#include "base/names/database.h"
#include "base/names/uri.h"
#include "client/pages.h"

enum { KIND_FILE, KIND_DIRECTORY, KIND_ABSENT }; /* as in PAST_ENTRY */

struct progress {
    struct earlier_listing *listing;
    const struct pages *pages;
    uint64_t page; /* the id of its request */
    bool is_covered;
};

/* Copy the bytes and a NUL to `*space`, and advance that. */
static const char *
place_text(char **space, struct view text)
{
    char *copy = *space;

    if (text.length > 0)
        memcpy(copy, text.at, text.length);
    *space += text.length + 1;
    return copy;
}

struct earlier_entry *
earlier_copy(const struct earlier_entry *found)
{
    const struct view uri = view_of(found->entry.uri), path = view_of(found->path),
                      attributes = view_of(found->entry.attributes),
                      backups = view_of(found->backups);
    struct earlier_entry *copy = memory_new(sizeof *copy + uri.length + path.length +
        attributes.length + backups.length + found->row.length + 5);
    char *space = (char *) (copy + 1);

    *copy = *found;
    copy->entry.uri = place_text(&space, uri);
    copy->entry.attributes = place_text(&space, attributes);
    copy->path = place_text(&space, path);
    copy->backups = place_text(&space, backups);
    copy->row.at = place_text(&space, found->row);
    return copy;
}

/* We take the hash from the row, because a hostile backup could answer a second question otherwise. */
static bool
has_content(const struct earlier_entry *self, const struct knarr_entry *present)
{
    struct view row = self->row;
    struct message message;
    char hash[sizeof present->hash];

    if (!message_next(&row, &message) || message.tag != ITEM ||
        message.item.hash.length != CONTENT_HASH_BYTES)
        return false;
    hex_write(hash, (const uint8_t *) message.item.hash.at, CONTENT_HASH_BYTES);
    return self->entry.size == present->size && strcmp(hash, present->hash) == 0;
}

bool
earlier_is_same(const struct earlier_entry *self, const struct knarr_entry *present)
{
    return self->entry.is_directory == present->is_directory && self->entry.mode == present->mode &&
        strcmp(self->entry.attributes, present->attributes) == 0 &&
        (present->is_directory || has_content(self, present));
}

bool
earlier_is_frozen(const struct earlier_backup *backup)
{
    return strcmp(backup->name, "primary") == 0;
}

bool
earlier_lacks_mode(const struct earlier_entry *self)
{
    return self->has_gap && self->entry.is_directory;
}

static enum page_step
on_entry(struct progress *self, const struct message_past_entry *m, struct texts *texts)
{
    char uri[URI_BYTES_MAX + 1];
    const struct earlier_entry found = { .entry = { .uri = uri,
                                             .is_directory = m->kind == KIND_DIRECTORY,
                                             .mode = (uint32_t) m->mode & 07777,
                                             .size = m->kind == KIND_FILE ? m->size : 0,
                                             .mtime_ns = m->mtime_ns,
                                             .name = "",
                                             .attributes = texts_add(texts, m->attributes) },
        .path = texts_add(texts, m->path),
        .backups = texts_add(texts, m->backups),
        .row = m->row,
        .since_ns = m->since_ns,
        .exists = m->kind < KIND_ABSENT,
        .has_gap = m->has_gap,
        .has_hash = m->has_hash,
        .is_excluded = m->is_excluded,
        .is_unvouched = m->is_unvouched,
        .is_awaited = m->is_awaited,
        .is_unsure = m->has_gap || !(m->is_certain || self->is_covered) };

    if (path_flaw(m->path) || !path_overlaps(m->path, view_of(self->listing->path)))
        return READ_MALFORMED;
    if (!path_to_uri(m->path, uri))
        uri[0] = '\0';
    self->is_covered |= m->is_certain && self->listing->scope == SCOPE_PATH;
    return read_on_if(self->listing->on_entry(self->listing->context, &found));
}

static enum page_step
on_message(void *context, const struct message *message, struct texts *texts)
{
    struct progress *self = context;
    const struct message_past_backup *m = &message->past_backup;
    const struct earlier_time *time = &self->listing->time;

    if (self->page != self->pages->request.list_past.id) { /* a backup may fail between two pages */
        self->listing->is_uncertain |= self->page > 0 && !self->is_covered;
        self->page = self->pages->request.list_past.id;
        self->is_covered = false;
    }
    if (message->tag == PAST_ENTRY)
        return on_entry(self, &message->past_entry, texts);
    if (message->tag != PAST_BACKUP)
        return READ_MALFORMED;
    self->is_covered |= m->covers && (!time->is_consistent || m->point_ns == time->at_ns);
    if (self->listing->on_backup)
        self->listing->on_backup(self->listing->context,
            &(struct earlier_backup){ texts_add(texts, m->name), texts_add(texts, m->failure),
                m->keep_days, m->point_ns, m->next_ns, m->covers, m->month_ns, m->first_ns });
    return READ_ON;
}

enum knarr_outcome
earlier_list(struct knarr *session, struct earlier_listing *listing, struct knarr_result *result)
{
    const struct earlier_time *time = &listing->time;
    struct pages pages = { session,
        .request = { .tag = LIST_PAST,
            .list_past = { .path = view_of(listing->path),
                .backup = view_of(time->backup ? time->backup : ""),
                .after = view_of(listing->after ? listing->after : ""),
                .scope = listing->scope,
                .rows = listing->rows,
                .at_ns = time->at_ns,
                .is_consistent = time->is_consistent,
                .hash = listing->hash } },
        .after = &pages.request.list_past.after, .each = on_message };
    struct progress progress = { listing, &pages, .page = 0 };

    pages.context = &progress;
    pages_read(&pages, result);
    listing->is_uncertain |= !progress.is_covered;
    return result->outcome;
}

struct month_search {
    struct earlier_months months;
    bool is_file, is_unsure;
};

static void
note_months(void *context, const struct earlier_backup *backup)
{
    struct earlier_months *self = &((struct month_search *) context)->months;

    if (backup->month_ns > 0)
        self->before_ns = backup->month_ns;
    if (backup->next_ns > 0 && (self->after_ns == 0 || backup->next_ns < self->after_ns))
        self->after_ns = backup->next_ns;
}

static bool
note_certainty(void *context, const struct earlier_entry *found)
{
    struct month_search *self = context;

    self->is_file |= found->exists && !found->entry.is_directory;
    self->is_unsure |= found->is_unsure;
    return true;
}

/* A database counts as one file with its logs, so a doubt about one part is a doubt about all. */
static bool
has_unsure_part(struct knarr *session, struct earlier_time time, const char *file,
    struct knarr_result *result)
{
    AUTO_FREE char *name = database_of_log(file);
    struct month_search found = {};

    for (enum database_part part = 0;
         part < DATABASE_PARTS && !found.is_unsure && result->outcome == KNARR_DONE; part++) {
        AUTO_FREE char *path = database_path(name ? name : file, part);

        if (path_flaw(view_of(path)))
            continue;
        knarr_result_clear(result);
        earlier_list(session,
            &(struct earlier_listing){ time, path, SCOPE_PATH, note_certainty, .context = &found },
            result);
    }
    return found.is_unsure;
}

struct earlier_months
earlier_find_months(struct knarr *session, struct earlier_time time, const char *file,
    struct knarr_result *result)
{
    struct month_search found = {};
    struct earlier_listing listing = { { time.at_ns, .backup = time.backup }, file ? file : "/",
        SCOPE_PATH, note_certainty, note_months, .context = &found };

    if (earlier_list(session, &listing, result) != KNARR_DONE || found.months.before_ns == 0 ||
        (file && found.is_file && !has_unsure_part(session, listing.time, file, result)))
        return (struct earlier_months){};
    return found.months;
}
