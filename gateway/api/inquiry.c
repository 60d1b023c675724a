#include "gateway/api/inquiry.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "client/folder.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <inttypes.h>
#include <sys/param.h>

static enum outcome
find_path(const struct request *request, const char *uri, char path[PATH_BYTES_MAX + 1],
    struct report *report)
{
    const struct identity *who = &request->identity;

    return uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, report);
}

bool
inquiry_init(struct inquiry *self, struct request *request)
{
    struct report report;

    *self =
        (struct inquiry){ .request = request, .now_ns = clock_wall_ns(), .unseen = json_object() };
    if (!request_text(request, "uri", &self->uri))
        return false;
    if (find_path(request, self->uri, self->path, &report) == DONE)
        return true;
    answer_error(request, report.cause, nullptr, "%s", report.text);
    return false;
}

void
inquiry_fini(struct inquiry *self)
{
    json_decref(self->unseen);
}

json_t *
inquiry_reason(const struct request *request, const char *reason)
{
    AUTO_FREE char *plain = remedy_plain(view_dup(view_of(reason)));

    return text_json(request->identity.role >= ROLE_ADMIN || !strchr(plain, '/')
            ? plain
            : "ask the server's administrator for the cause");
}

void
inquiry_note_backup(void *inquiry, const struct earlier_backup *backup)
{
    struct inquiry *self = inquiry;

    self->keep_days = MAX(self->keep_days, backup->keep_days);
    if (backup->keep_days > 0 && backup->first_ns > 0 &&
        (self->first_ns == 0 || backup->first_ns < self->first_ns))
        self->first_ns = backup->first_ns;
    if (*backup->failure)
        json_object_set_new(self->unseen, backup->name,
            inquiry_reason(self->request, backup->failure));
}

bool
inquiry_shows(const struct inquiry *self, const char *uri)
{
    char top[URI_BYTES_MAX + 1];

    return path_to_uri(view_of(self->path), top) && view_begins(view_of(uri), top) &&
        access_shows(self->request, uri);
}

static json_t *
command_json(const char *local, const char *options)
{
    AUTO_FREE char *plain =
        memory_print(CMD "knarr restore %s%s" CMD_END, shell_word(local).text, options);
    AUTO_FREE char *command = remedy_adapt(plain, REMEDY_ONE_LINE);

    return text_json(command);
}

json_t *
inquiry_command(const struct inquiry *self, const char *options)
{
    [[gnu::cleanup(folders_fini)]] struct folders folders = {};
    char top[PATH_BYTES_MAX + 1];
    struct knarr_result result;
    struct report report;

    if (self->request->identity.role < ROLE_ADMIN)
        return json_null();
    folders_ask(self->request->knarr, self->uri, FOLDER_LIST, &folders, &result);
    knarr_result_clear(&result);
    if (folders.count != 1 || find_path(self->request, folders.at->uri, top, &report) != DONE ||
        path_is_under(view_of(top), view_of(self->path)))
        return json_null();
    AUTO_FREE char *local = folder_local_path(folders.at, top, self->path);

    return command_json(local, options);
}

json_t *
inquiry_time(uint64_t at_ns)
{
    return json_sprintf("%" PRIu64, at_ns);
}
