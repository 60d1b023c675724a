/*
 * explain - how the policies would treat a write of a given size to a path now.
 */

#include "actors/router/router_internal.h"

#include "actors/policy/plan.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "conf/policy.h"

enum { READERS_BYTES = (1 + BACKUPS_MAX) * 132 }; /* a name has at most 128 bytes */

struct answer {
    char *at;
    size_t used, room;
    uint64_t count;
};

static void
add(struct answer *answer, const struct message *message)
{
    answer->used += message_pack(message, answer->at + answer->used, answer->room - answer->used);
    answer->count++;
}

/* As in actors/router/commits.c: limited to the backups that get the file. */
static uint64_t
required_of(const struct router *self, uint64_t targets)
{
    const struct conf *conf = self->conf;
    uint64_t eligible = (uint64_t) __builtin_popcountll(targets);

    if (conf->sync_type != SYNC_SYNC)
        return 0;
    return conf->write_ack_count < eligible ? conf->write_ack_count : eligible;
}

static void
add_fates(struct answer *answer, const struct router *self, const struct subject *subject,
    uint64_t targets)
{
    for (unsigned b = 0; b < self->conf->backup_count; b++) {
        bool receives = self->targets & (UINT64_C(1) << b);
        bool gets = targets & (UINT64_C(1) << b);
        const char *rule =
            receives && !gets ? plan_rule(self->conf, b, subject->path, subject->size) : "";

        add(answer,
            &(struct message){
                .tag = FATE,
                .fate = { .backup = view_of(self->conf->backups[b].name),
                    .gets = gets,
                    .rule = view_of(rule) },
            });
    }
}

/*
 * Name the places that a read would ask now, in order: "cache, far, primary". For a redirected
 * file, the keepers replace the primary.
 */
static void
name_readers(const struct router *self, uint64_t copies, bool is_stub,
    const struct conf_targets *keepers, char names[READERS_BYTES])
{
    size_t used = 0;

    for (size_t i = 0; i < self->copy_count; i++)
        if (copies >> self->copies[i].backup & 1)
            used +=
                (size_t) snprintf(names + used, READERS_BYTES - used, "%s, ", self->copies[i].name);
    keepers = is_stub ? keepers : NULL;
    for (size_t i = 0; keepers && i < keepers->count; i++)
        used += (size_t) snprintf(names + used, READERS_BYTES - used, "%s%s", i ? ", " : "",
            self->conf->backups[keepers->at[i]].name);
    if (!keepers)
        snprintf(names + used, READERS_BYTES - used, "%s",
            is_stub ? "those that keep it" : self->conf->primary.name);
}

static void
answer_explained(struct request *r, const struct subject *subject, const struct entry *entry,
    uint64_t copies)
{
    const struct router *self = r->router;
    struct answer answer = { .room = (1 + self->conf->backup_count) * HEADER_BYTES_MAX };
    uint64_t targets = plan_targets(self->conf, self->targets, subject);
    char uri[URI_BYTES_MAX + 1] = "", readers[READERS_BYTES];
    const struct conf_targets *keepers = NULL;
    const struct policy *redirect = NULL;
    struct body body;

    if (!subject->is_directory)
        redirect = plan_redirect(self->conf, r->path, subject->size, &keepers);
    name_readers(self, copies, entry->content_id != 0, keepers, readers);
    answer.at = memory_resize(NULL, answer.room);
    path_to_uri(view_of(r->path), uri);
    add(&answer,
        &(struct message){
            .tag = EXPLAINED,
            .explained = { .uri = view_of(uri),
                .path = view_of(r->path),
                .exists = entry->version != 0,
                .is_directory = subject->is_directory,
                .size = subject->size,
                .read = view_of(readers),
                .redirect = view_of(redirect ? redirect->text : ""),
                .required = required_of(self, targets),
                .timeout_ms = self->conf->write_ack_timeout_ms },
        });
    add_fates(&answer, self, subject, targets);
    body_copy(&body, (struct view){ answer.at, answer.used });
    free(answer.at);
    request_end(r, &(struct message){ .tag = PAGE, .page = { .id = r->id, .count = answer.count } },
        &body);
}

static void
explain(struct request *r)
{
    struct subject subject = { .kind = PUT, .path = r->path };
    struct report report;
    struct entry entry;
    enum outcome outcome = look(r, r->path, &entry, &report);

    if (outcome != DONE && report.cause != CAUSE_NOT_FOUND) {
        request_failed(r, outcome, &report);
        return;
    }
    subject.is_directory = outcome == DONE && entry.is_directory;
    if (r->size != SIZE_UNKNOWN)
        subject.size = r->size;
    else if (outcome == DONE && !entry.is_directory)
        subject.size = entry.size;
    if (outcome != DONE)
        entry = (struct entry){ 0 };
    answer_explained(r, &subject, &entry, r->readers);
}

void
explain_routed(struct request *r, uint64_t copies)
{
    r->readers = copies;
    request_run(r, explain);
}

void
on_explain(void *arg, struct envelope *envelope)
{
    const struct message_explain *m = &envelope_message(envelope)->explain;
    struct request *r = request_new(arg, envelope, m->id);

    if (!r || !request_paths(r, m->uri, view_of("")))
        return;
    r->size = m->size;
    r->stale_ms = r->router->conf->read_stale_ms;
    if (r->router->copy_count > 0)
        copies_ask(r);
    else
        explain_routed(r, 0);
}
