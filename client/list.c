/*
 * list - stat, list, glob, grep and the change feed.
 */

#include "client/list.h"

#include "base/content_hash.h"
#include "base/hex.h"
#include "client/confine.h"
#include "client/pages.h"
#include "transport/cursor.h"

struct finder {
    knarr_found *found;
    void *context;
    uint64_t limit, count; /* limit 0: all entries */
};

void
session_confine(struct knarr *session, bool is_confined)
{
    session->is_confined = is_confined;
}

/*
 * Copy an optional text. An absent text stays valid after the callback, so a caller may keep a copy
 * of a plain entry.
 */
static const char *
add_detail(struct texts *texts, struct view text)
{
    return text.length > 0 ? texts_add(texts, text) : "";
}

static void
take_hash(char text[2 * CONTENT_HASH_BYTES + 1], struct view hash)
{
    if (hash.length == CONTENT_HASH_BYTES)
        hex_write(text, (const uint8_t *) hash.at, hash.length);
}

static enum page_step
on_entry(void *context, const struct message *message, struct texts *texts)
{
    struct finder *finder = context;
    struct knarr_entry entry;
    bool is_wanted;

    if (message->tag != ENTRY)
        return READ_MALFORMED;
    entry = (struct knarr_entry){
        .uri = texts_add(texts, message->entry.uri),
        .is_directory = message->entry.is_directory,
        .mode = (uint32_t) message->entry.mode & 07777,
        .size = message->entry.size,
        .mtime_ns = message->entry.mtime_ns,
        .name = add_detail(texts, message->entry.name),
        .version = message->entry.version,
        .attributes = add_detail(texts, message->entry.attributes),
        .since_ns = message->entry.since_ns,
        .is_placeholder = message->entry.is_placeholder,
        .stored_position = message->entry.stored_position,
    };
    take_hash(entry.hash, message->entry.hash);
    is_wanted = finder->found(finder->context, &entry);
    return is_wanted && ++finder->count != finder->limit ? READ_ON : READ_NO_MORE;
}

/* Pass the entries of all pages to the callback. `after`: as in struct pages. */
static enum knarr_outcome
find(struct pages *pages, struct view *after, struct finder finder, struct knarr_result *result)
{
    pages->after = after;
    pages->each = on_entry;
    pages->context = &finder;
    return pages_read(pages, result);
}

enum knarr_outcome
knarr_stat(struct knarr *session, const char *uri, knarr_found *found, void *context,
    struct knarr_result *result)
{
    struct pages pages = { session, .request = { .tag = STAT, .stat = { .uri = view_of(uri) } } };

    return find(&pages, NULL, (struct finder){ found, context, .limit = 0 }, result);
}

enum knarr_outcome
knarr_describe(struct knarr *session, const char *uri, knarr_found *found, void *context,
    struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = STAT, .stat = { .uri = view_of(uri), .detailed = true } } };

    return find(&pages, NULL, (struct finder){ found, context, .limit = 0 }, result);
}

enum knarr_outcome
knarr_list_names(struct knarr *session, const char *uri, const char *after_name, uint64_t limit,
    knarr_found *found, void *context, struct knarr_result *result)
{
    return session_list_tree(session, uri, after_name, 1, limit, found, context, result);
}

enum knarr_outcome
session_list_tree(struct knarr *session, const char *uri, const char *after_name, uint64_t depth,
    uint64_t limit, knarr_found *found, void *context, struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = LIST,
            .list = { .uri = view_of(uri),
                .after = view_of(after_name),
                .limit = limit,
                .depth = depth,
                .detailed = true } } };

    return find(&pages, &pages.request.list.after,
        (struct finder){ found, context, .limit = limit }, result);
}

enum knarr_outcome
knarr_describe_copy(struct knarr *session, const char *backup, const char *path, knarr_found *found,
    void *context, struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = LIST_COPY,
            .list_copy = { .path = view_of(path), .backup = view_of(backup), .detailed = true } } };

    return find(&pages, NULL, (struct finder){ found, context, .limit = 0 }, result);
}

enum knarr_outcome
knarr_list(struct knarr *session, const char *uri, uint64_t depth, bool hidden, knarr_found *found,
    void *context, struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = LIST,
            .list = { .uri = view_of(uri),
                .limit = PAGE_ENTRIES,
                .depth = depth,
                .hidden = hidden,
                .confined = session->is_confined } } };

    return find(&pages, &pages.request.list.after, (struct finder){ found, context, .limit = 0 },
        result);
}

enum knarr_outcome
knarr_list_copy(struct knarr *session, const char *backup, const char *path, bool is_itself,
    knarr_found *found, void *context, struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = LIST_COPY,
            .list_copy = { .path = view_of(path),
                .backup = view_of(backup),
                .limit = is_itself ? 0 : PAGE_ENTRIES } } };

    return find(&pages, &pages.request.list_copy.after,
        (struct finder){ found, context, .limit = 0 }, result);
}

enum knarr_outcome
knarr_glob(struct knarr *session, const char *uri, const char *pattern, knarr_found *found,
    void *context, struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = GLOB,
            .glob = { .uri = view_of(uri),
                .pattern = view_of(pattern),
                .limit = PAGE_ENTRIES,
                .confined = session->is_confined } } };

    return find(&pages, &pages.request.glob.after, (struct finder){ found, context, .limit = 0 },
        result);
}

struct grepper {
    bool (*found)(void *context, const char *uri, uint64_t line, const char *text);
    void *context;
    uint64_t left; /* remaining matches */
};

static enum page_step
on_match(void *context, const struct message *message, struct texts *texts)
{
    struct grepper *grepper = context;
    const struct message_match *match = &message->match;
    bool is_wanted;

    if (message->tag != MATCH)
        return READ_MALFORMED;
    is_wanted = grepper->found(grepper->context, texts_add(texts, match->uri), match->line,
        texts_add(texts, match->text));
    grepper->left--;
    return is_wanted && grepper->left > 0 ? READ_ON : READ_NO_MORE;
}

enum knarr_outcome
knarr_grep(struct knarr *session, const char *uri, const char *pattern, bool ignore_case,
    uint64_t limit, uint64_t depth,
    bool (*found)(void *context, const char *uri, uint64_t line, const char *text), void *context,
    struct knarr_result *result)
{
    struct grepper grepper = { found, context, limit > 0 ? limit : UINT64_MAX };
    struct pages pages = {
        .session = session,
        .request = {
            .tag = GREP,
            .grep = {
                .uri = view_of(uri),
                .pattern = view_of(pattern),
                .ignore_case = ignore_case,
                .limit = grepper.left < PAGE_ENTRIES ? grepper.left : PAGE_ENTRIES,
                .depth = depth,
                .confined = session->is_confined,
            },
        },
        .after = &pages.request.grep.after,
        .each = on_match,
        .context = &grepper,
    };

    return pages_read(&pages, result);
}

struct follower {
    bool (*changed)(void *context, const struct knarr_change *);
    void *context;
};

static enum page_step
on_change(void *context, const struct message *message, struct texts *texts)
{
    const struct message_entry *m = &message->entry;
    const struct follower *follower = context;
    struct knarr_change change;

    if (message->tag != ENTRY)
        return READ_MALFORMED;
    change = (struct knarr_change){
        .kind = m->is_removed ? KNARR_REMOVED
            : m->is_directory ? KNARR_DIRECTORY
                              : KNARR_FILE,
        .name = texts_add(texts, m->name),
        .uri = texts_add(texts, m->uri),
        .size = m->size,
        .mtime_ns = m->mtime_ns,
    };
    take_hash(change.hash, m->hash);
    return read_on_if(follower->changed(follower->context, &change));
}

enum knarr_outcome
knarr_changes(struct knarr *session, const char *uri, struct knarr_cursor *cursor, uint64_t wait_ms,
    bool (*changed)(void *context, const struct knarr_change *), void *context,
    struct knarr_result *result)
{
    struct pages pages = { session,
        .request = { .tag = CHANGES,
            .changes = { .uri = view_of(uri),
                .cursor = view_of(cursor->text),
                .wait_ms = wait_ms,
                .only_user = view_of(session->is_confined ? session->user : "") } },
        .each = on_change, .context = &(struct follower){ changed, context }, .cursor = cursor };

    return pages_read(&pages, result);
}

bool
session_rewind_cursor(struct knarr_cursor *cursor, uint64_t position)
{
    struct cursor parsed;

    if (!cursor_parse(&parsed, view_of(cursor->text)) || position == 0 ||
        position >= parsed.position)
        return false;
    parsed.since = parsed.position = position;
    cursor_print(&parsed, cursor->text);
    return true;
}

const char *
change_kind_name(enum knarr_change_kind kind)
{
    static const char *const names[] = { "file", "directory", "removed" };

    return names[kind];
}
