/*
 * pause - the router's part in replacing the journal. Clients do not notice the replacement.
 *
 *     PAUSE ──▶ send FINISH to the journal, after all earlier messages;
 *               keep later messages for the journal here
 *     RESUME ─▶ read the arguments again; send the kept messages to the new journal
 *
 * All other work continues: requests, reads and uploads. Kept changes hold their path locks. The
 * old journal answers all its messages before it sends FINISHED. The old journal hands the clients
 * that still wait for backups directly to the new journal.
 *
 * Messages name a backup by its index in the configuration, and the index may have changed. So kept
 * changes are planned again. Open requests to backups, and to the old journal about backups, are
 * repeated under a new number.
 */

#include "actors/router/router_internal.h"

#include "base/memory.h"

#include <string.h>
#include <utlist.h>

/* A message that waits for the new journal. */
struct kept {
    struct kept *prev, *next;
    struct body body;
    size_t length;
    char header[];
};

static void
keep(struct router *self, const struct message *message, struct body *take_body)
{
    char header[HEADER_BYTES_MAX];
    size_t length = message_pack(message, header, sizeof header);
    struct kept *kept = memory_new(sizeof *kept + length);

    memcpy(kept->header, header, length);
    kept->length = length;
    if (take_body)
        body_move(&kept->body, take_body);
    else
        body_init(&kept->body);
    DL_APPEND(self->kept, kept);
}

void
tell_journal(struct router *self, const struct message *message, struct body *take_body)
{
    if (self->is_paused)
        keep(self, message, take_body);
    else
        host_post(self->host, "journal", message, take_body);
}

static void
tell_kept(struct router *self)
{
    while (self->kept) {
        struct kept *kept = self->kept;
        struct view header = { kept->header, kept->length };
        struct message message;

        DL_DELETE(self->kept, kept);
        if (message_next(&header, &message)) {
            if (message.tag == COMMIT)
                change_plan(request_find(self, message.commit.request), &message.commit);
            host_post(self->host, "journal", &message, &kept->body);
        }
        body_clear(&kept->body);
        free(kept);
    }
}

void
pause_fini(struct router *self)
{
    struct kept *kept, *next;

    DL_FOREACH_SAFE(self->kept, kept, next)
    {
        body_clear(&kept->body);
        free(kept);
    }
}

void
on_pause(void *arg, struct envelope *envelope)
{
    struct router *self = arg;

    tell_journal(self,
        &(struct message){
            .tag = FINISH,
            .finish = { self->next_number, envelope_message(envelope)->pause.pause },
        },
        NULL);
    self->is_paused = true;
}

void
on_resume(void *arg, struct envelope *envelope)
{
    struct router *self = arg;

    self->is_paused = false;
    router_take_args(self);
    host_allow(self->host, self->args->connections_max);
    copies_renew(self);
    tell_kept(self);
    host_post(self->host, "supervisor",
        &(struct message){
            .tag = RESUMED,
            .resumed = { envelope_message(envelope)->resume.pause },
        },
        NULL);
}
