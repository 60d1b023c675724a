/*
 * Reload of the configuration, with the results from the server.
 */

#include "client/pages.h"

struct asker {
    bool (*found)(void *context, const struct knarr_finding *);
    void *context;
};

static enum reading
on_finding(void *context, const struct message *message)
{
    const struct message_finding *m = &message->finding;
    const struct asker *asker = context;
    struct texts texts = { .count = 0 };
    struct knarr_finding finding;
    bool is_wanted;

    if (message->tag != FINDING)
        return READ_GARBLED;
    finding = (struct knarr_finding){
        .what = texts_add(&texts, m->what),
        .path = texts_add(&texts, m->path),
        .from = texts_add(&texts, m->from),
        .to = texts_add(&texts, m->to),
        .text = texts_add(&texts, m->text),
    };
    is_wanted = asker->found(asker->context, &finding);
    texts_free(&texts);
    return is_wanted ? READ_ON : READ_NO_MORE;
}

enum knarr_outcome
knarr_reload(struct knarr *session, bool (*found)(void *context, const struct knarr_finding *),
    void *context, struct knarr_result *result)
{
    struct asker asker = { found, context };
    struct pages pages = {
        .session = session,
        .request = { .tag = RELOAD },
        .id = &pages.request.reload.id,
        .each = on_finding,
        .context = &asker,
    };

    return pages_read(&pages, result);
}

static bool
pass_over(void *context, const struct knarr_finding *finding)
{
    (void) context;
    (void) finding;
    return true;
}

enum knarr_outcome
knarr_accept(struct knarr *session, const char *backup, bool forced, struct knarr_result *result)
{
    struct asker asker = { pass_over, NULL };
    struct pages pages = {
        .session = session,
        .request = { .tag = ACCEPT, .accept = { .backup = view_of(backup), .forced = forced } },
        .id = &pages.request.accept.id,
        .each = on_finding,
        .context = &asker,
    };

    return pages_read(&pages, result);
}
