#include "actors/reader/entry.h"

struct message
entry_message(const char *uri, const struct entry *entry)
{
    return (struct message){ .tag = ENTRY,
        .entry = { .uri = view_of(uri),
            .is_directory = entry->is_directory,
            .mode = entry->mode,
            .size = entry->is_directory ? 0 : entry->size,
            .mtime_ns = entry->mtime_ns,
            .is_placeholder = entry->is_placeholder } };
}

void
entry_add_details(struct message *message, const char *path, const struct entry *entry,
    const struct attributes *attributes)
{
    message->entry.name = path_name(view_of(path));
    message->entry.version = read_version(entry->size, entry->mtime_ns);
    message->entry.stored_position = entry->stored_position;
    if (attributes)
        message->entry.attributes = attributes_if_valid(attributes);
}
