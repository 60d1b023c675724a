#include "gateway/monitor/verdict.h"

#include "gateway/core/context.h"
#include "gateway/server/private.h"
#include "gateway/users/access.h"

#include <string.h>

static bool
is_about_folder(const struct health_item *item)
{
    const enum health_code code = health_code_find(view_of(item->code));

    return code < HEALTH_CODES && health_kinds[code].scope == SCOPE_FOLDER;
}

bool
verdict_may_name_file(const struct health_item *item)
{
    static const char *const signs[] = { "viking://", URI_S3, "/resources/", "/user/", "/agent/",
        "/session/", "/buckets/" };

    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++)
        if (strstr(item->text, signs[i]) || strstr(item->remedy, signs[i]))
            return true;
    return *item->example != '\0';
}

/* Watchers write as the default account. */
bool
verdict_reaches_folder(const struct request *request, const char *uri)
{
    const struct conf *conf = request->gateway->conf;
    char path[PATH_BYTES_MAX + 1];
    struct report report;

    if (request->identity.role != ROLE_ROOT &&
        strcmp(request->identity.account, conf->default_account) != 0)
        return false;
    return uri_to_path(view_of(uri), view_of(conf->default_account), view_of(conf->default_user),
               path, &report) == DONE &&
        !private_is_closed(request, path) &&
        (request->identity.role >= ROLE_ADMIN || access_shows(request, uri));
}

static bool
shows(const struct request *request, const struct monitor_view *view,
    const struct health_item *item)
{
    const struct identity *who = &request->identity;

    if (who->role < ROLE_ADMIN)
        return false;
    if (is_about_folder(item))
        return verdict_reaches_folder(request, item->subject);
    return !verdict_may_name_file(item) ||
        ((who->role == ROLE_ROOT || strcmp(view->only_account, who->account) == 0) &&
            !private_is_closed(request, nullptr));
}

struct health
verdict_for(const struct request *request, const struct monitor_view *view)
{
    const struct health *all = &view->health;
    struct health shown = { .backups = all->backups, .pending = all->pending }, hidden = {},
                  redacted;

    for (size_t i = 0; i < all->count; i++)
        health_add(shows(request, view, &all->items[i]) ? &shown : &hidden, &all->items[i]);
    redacted = health_redact(&hidden);
    for (size_t i = 0; i < redacted.count; i++)
        health_add(&shown, &redacted.items[i]);
    health_fini(&hidden);
    health_fini(&redacted);
    return shown;
}
