#include "client/folder.h"

#include "base/memory.h"
#include "base/names/path.h"
#include "client/pages.h"
#include "client/session.h"

#include <stdlib.h>
#include <string.h>

static void
free_list(char **list)
{
    for (char **text = list; *text; text++)
        free(*text);
    free(list);
}

void
folders_fini(struct folders *self)
{
    for (size_t i = 0; i < self->count; i++) {
        struct folder *folder = &self->at[i];

        free_list(folder->excludes);
        free_list(folder->includes);
        free(folder->uri);
        free(folder->directory);
        free(folder->trouble);
        free(folder->held_paths);
        free(folder->lost_in);
        free(folder->baseline);
        bytes_free(&folder->checkpoints);
        free(folder->left_out_paths);
        free_list(folder->missing);
        free_list(folder->released);
    }
    free(self->at);
    *self = (struct folders){ NULL, 0 };
}

static char **
split_list(struct view packed)
{
    char **list = memory_new((packed.length + 1) * sizeof *list);

    for (size_t count = 0; packed.length > 0; count++) {
        const size_t length = strnlen(packed.at, packed.length);

        list[count] = memory_copy(packed.at, length);
        packed = view_after(packed, length + (length < packed.length));
    }
    return list;
}

static enum page_step
take_folder(void *context, const struct message *message, struct texts *texts)
{
    const struct message_folder *m = &message->folder;
    struct folders *self = context;

    (void) texts;
    if (message->tag != FOLDER)
        return READ_MALFORMED;
    self->at = memory_resize(self->at, (self->count + 1) * sizeof *self->at);
    self->at[self->count++] = (struct folder){ *m, view_dup(m->uri), view_dup(m->directory),
        view_dup(m->trouble), view_dup(m->held_paths), view_dup(m->lost_in), view_dup(m->baseline),
        view_dup(m->left_out_paths), split_list(m->missing), split_list(m->released),
        split_list(m->excludes), split_list(m->includes), health_code_find(m->code), {} };
    bytes_add(&self->at[self->count - 1].checkpoints, m->checkpoints);
    return READ_ON;
}

static enum knarr_outcome
ask(struct knarr *knarr, struct message request, struct folders *folders,
    struct knarr_result *result)
{
    struct folders found = { NULL, 0 };
    struct pages pages = { .session = knarr,
        .request = request,
        .each = take_folder,
        .context = &found };

    pages_read(&pages, result);
    folders_fini(folders); /* only now: the request may use its texts */
    *folders = found;
    return result->outcome;
}

enum knarr_outcome
folders_ask(struct knarr *knarr, const char *uri, enum folder_order order, struct folders *folders,
    struct knarr_result *result)
{
    return ask(knarr,
        (struct message){ .tag = FOLDERS, .folders = { 0, view_of(uri ? uri : ""), order } },
        folders, result);
}

const char *
folder_state_name(const struct folder *folder)
{
    if (folder->state.is_away && folder->state.lost == 0)
        return "away";
    if (folder->state.watcher != WATCHER_ALIVE)
        return folder->state.watcher == WATCHER_STARTING ? "starting" : "stopped";
    if (folder->state.lost > 0 && folder->state.held == 0)
        return "alarm";
    if (!*folder->trouble || folder->code == HEALTH_FOLDER_POLLED)
        return "watching";
    if (folder->code == HEALTH_FOLDER_COMPARING)
        return "comparing";
    return folder->state.held > 0 ? "waiting" : "failing";
}

bool
folder_leaves_out(const struct folder *self, const char *below)
{
    for (const char *line = self->left_out_paths; *line; line += *line == '\n') {
        const size_t length = strcspn(line, "\n");

        if (strncmp(below, line, length) == 0 && (below[length] == '/' || !below[length]))
            return true;
        line += length;
    }
    return false;
}

void
folder_become_watcher(void)
{
    session_program.is_watcher = true;
    session_program.machine = folder_this_machine();
}

enum knarr_outcome
folder_send_report(struct knarr *knarr, struct message_folder_report report,
    struct folders *folders, struct knarr_result *result)
{
    return ask(knarr, (struct message){ .tag = FOLDER_REPORT, .folder_report = report }, folders,
        result);
}

char *
folder_local_path(const struct folder *self, const char *top, const char *path)
{
    const bool is_inside = path_is_under(view_of(path), view_of(top));

    return memory_print("%s%s", self->directory, is_inside ? path + strlen(top) : "");
}
