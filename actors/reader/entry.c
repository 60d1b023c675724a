#include "actors/reader/entry.h"

#include "base/mtime.h"

struct message
entry_message(const char *uri, const struct entry *entry)
{
    return (struct message){ .tag = ENTRY,
        .entry = { .uri = view_of(uri),
            .is_directory = entry->is_directory,
            .mode = entry->mode,
            .size = entry->is_directory ? 0 : entry->size,
            .mtime_ns = entry->mtime_ns } };
}

/* With coarse times, only the place's own version can tell two writes apart. */
void
entry_add_details(struct message *message, const char *path, const struct entry *entry,
    const struct attributes *attributes)
{
    const bool is_coarse = entry->most_ns != 0 && mtime_is_before(entry->mtime_ns, entry->most_ns);

    message->entry.name = path_name(view_of(path));
    message->entry.version =
        is_coarse ? entry->version : read_version(entry->size, entry->mtime_ns);
    if (attributes && !entry->is_directory)
        message->entry.attributes = attributes_if_valid(attributes);
}
