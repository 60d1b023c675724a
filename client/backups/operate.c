#include "client/backups/operate.h"

#include "client/pages.h"
#include "transport/limit.h"
#include "transport/verify.h"

#include <unistd.h>

enum knarr_outcome
operate_pause(struct knarr *knarr, const char *backup, bool pauses, struct knarr_result *result)
{
    const struct message_limit limit = { .backup = view_of(backup),
        .action = pauses ? LIMIT_PAUSE : LIMIT_RESUME };

    return pages_ask(knarr, &(struct message){ .tag = LIMIT, .limit = limit }, result);
}

static enum page_step
deliver(void *context, const struct message *message, struct texts *texts)
{
    const struct message_verified *m = &message->verified;
    const struct scan_observer *observer = context;

    if (message->tag == VERIFIED)
        observer->each(observer->context, texts_add(texts, m->place), m->is_busy, m->files,
            texts_add(texts, m->unseen));
    return READ_ON;
}

enum knarr_outcome
operate_scan(struct knarr *knarr, enum scan_step step, struct scan_observer observer,
    struct knarr_result *result)
{
    static const enum verify_work works[] = { VERIFY_REPORT, VERIFY_ENTRIES, VERIFY_CONTENT };
    const struct message verify = { .tag = VERIFY,
        .verify = { .run = (uint64_t) getpid(), .work = works[step] } };

    return pages_read(&(struct pages){ knarr, verify, .each = deliver, .context = &observer },
        result);
}

static enum page_step
on_catalog_entry(void *context, const struct message *m, struct texts *texts)
{
    const struct file_observer *observer = context;

    if (m->tag != ENTRY)
        return READ_MALFORMED;
    if (!m->entry.is_directory)
        observer->each(observer->context, texts_add(texts, m->entry.name), m->entry.size);
    return READ_ON;
}

enum knarr_outcome
operate_list_catalog(struct knarr *session, struct file_observer observer,
    struct knarr_result *result)
{
    struct pages pages = { .session = session,
        .request = { .tag = LIST_CATALOG },
        .after = &pages.request.list_catalog.after,
        .each = on_catalog_entry,
        .context = &observer };

    return pages_read(&pages, result);
}
