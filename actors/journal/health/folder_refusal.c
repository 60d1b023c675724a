/*
 * folder_refusal - remembers that the server has refused a folder's watcher for its version, so that
 * the status can say which side to upgrade.
 *
 * The router refuses a program at its GREET, which names no folder. So a refusal counts for each
 * folder that lacks a watcher, unless that watcher last ran on another machine. It lasts until the
 * folder reports, or a new watcher of that machine does. A program that does not call itself a watcher
 * may still have been about to become one, so it counts, too, but only for a minute.
 */

#include "actors/journal/health/health_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "transport/revision.h"

#include <string.h>

constexpr uint64_t DOUBTFUL_MS = 60000;

void
folder_refusal_note(struct folder_refusal *self, const struct conf_folder *folder, uint64_t machine,
    const struct message_program_refused *m)
{
    const uint64_t until_ms = m->is_watcher ? UINT64_MAX : clock_ms() + DOUBTFUL_MS;
    const char *program = m->is_watcher ? "the watcher" : "the client";
    const bool is_elsewhere = machine != 0 && m->machine != 0 && machine != m->machine;
    const char *known = folder_refusal_text(self);
    struct report refusal, reason;

    if (is_elsewhere || until_ms < self->until_ms ||
        revision_require(program, m->revision, REVISION, &refusal) == DONE)
        return;
    report_set(&reason, REFUSED, refusal.cause, "%s%s",
        m->is_watcher ? "" : "its missing watcher may be a client that was refused: ",
        refusal.text);
    if (!known || strcmp(known, reason.text) != 0)
        LOG(WARN, "watcher_refused", "folder=%s reason=%s", log_quote(folder->path),
            log_quote(reason.text));
    *self = (struct folder_refusal){ reason, m->machine, until_ms };
}

const char *
folder_refusal_text(const struct folder_refusal *self)
{
    return clock_ms() < self->until_ms ? self->reason.text : nullptr;
}
