/*
 * reload - requests for the supervisor: read the configuration again, accept the files at a backup's
 * place, or run a drill. The router gets the next configuration from the journal.
 */

#include "actors/router/router_internal.h"

void
on_reload(void *arg, struct envelope *envelope)
{
    const struct message_reload *m = &envelope_message(envelope)->reload;
    struct router *self = arg;
    struct request *r = request_new(self, envelope, m->id);

    if (r)
        host_post(self->host, "supervisor",
            &(struct message){ .tag = RELOAD, .reload = { r->number, m->keeps_coverage } }, NULL);
}

void
on_accept(void *arg, struct envelope *envelope)
{
    const struct message_accept *m = &envelope_message(envelope)->accept;
    struct router *self = arg;
    struct request *r = request_new(self, envelope, m->id);

    if (r)
        host_post(self->host, "supervisor",
            &(struct message){ .tag = ACCEPT, .accept = { r->number, m->backup, m->forced } },
            NULL);
}

void
on_drill_request(void *arg, struct envelope *envelope)
{
    struct message message = *envelope_message(envelope);
    struct router *self = arg;
    struct request *r = request_new(self, envelope, message.drill.id);

    if (!r)
        return;
    message.drill.id = r->number;
    host_post(self->host, "supervisor", &message, NULL);
}

/* The journal has changed already.  Its messages from here on use the new indexes of backups. */
void
on_reconfigure_router(void *arg, struct envelope *envelope)
{
    struct router *self = arg;

    (void) envelope;
    self->conf = self->conf->next;
    host_allow(self->host, self->args->connections_max);
    backup_reads_reconfigure(self);
    send_in_order(self, &(struct message){ .tag = RECONFIGURED }, NULL);
}
