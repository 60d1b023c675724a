#include "client/folder.h"

#include "client/pages.h"

static enum reading
take_known(void *known, const struct message *message, struct texts *texts)
{
    (void) texts;
    if (message->tag != KNOWN_FOLDER)
        return READ_GARBLED;
    *(struct message_known_folder *) known = message->known_folder;
    return READ_ON;
}

enum knarr_outcome
folder_tell(struct knarr *knarr, const char *uri, enum folder_action action, const char *trouble,
    struct message_known_folder *known, struct knarr_result *result)
{
    struct pages pages = { .session = knarr,
        .request = { .tag = FOLDER, .folder = { 0, view_of(uri), action, view_of(trouble) } },
        .each = take_known,
        .context = known };

    *known = (struct message_known_folder){ .is_alive = false };
    return pages_read(&pages, result);
}
