/*
 * Executes the server's queries: lookup, read, list and free space.
 */
#include "actors/worker/worker_internal.h"

#include "base/memory.h"

enum {
    PIECE_BYTES = 1 << 20,
    NAMES_MAX = 2048, /* in one answer */
};

static void
send_found(struct job *job, const struct entry *entry, enum outcome outcome,
    const struct report *report, bool has_more, struct body *take_body)
{
    worker_send(job->mount->worker, job->mount->channel,
        &(struct message){
            .tag = FAR_FOUND,
            .far_found = { .ticket = job->ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .is_directory = entry->is_directory,
                .mode = entry->mode,
                .size = entry->size,
                .mtime_ns = entry->mtime_ns,
                .version = entry->version,
                .more = has_more,
                .has_attributes = job->attributes && !job->attributes->are_unsupported,
                .attributes = job->attributes ? attributes_view(job->attributes) : view_of("") },
        },
        take_body);
}

static void
on_looked(struct lookup *lookup, enum outcome outcome, const struct report *report)
{
    struct job *job = (struct job *) lookup;

    send_found(job, &lookup->entry, outcome, report, false, NULL);
    job_free(job);
}

static void
on_read(struct reading *reading, enum outcome outcome, const struct report *report)
{
    struct job *job = (struct job *) reading;
    struct view left = { job->into, outcome == DONE ? reading->got : 0 };
    struct body body;

    for (; left.length > PARCEL_BYTES; left.at += PARCEL_BYTES, left.length -= PARCEL_BYTES) {
        body_copy(&body, (struct view){ left.at, PARCEL_BYTES });
        send_found(job, &reading->entry, outcome, report, true, &body);
    }
    body_copy(&body, left);
    send_found(job, &reading->entry, outcome, report, false, &body);
    job_free(job);
}

static void
on_named(struct listing *listing, const char *name, const struct entry *entry)
{
    struct job *job = (struct job *) listing;
    const struct message message = {
        .tag = FAR_NAME,
        .far_name = { .name = view_of(name),
            .is_directory = entry->is_directory,
            .mode = entry->mode,
            .size = entry->size,
            .mtime_ns = entry->mtime_ns,
            .version = entry->version },
    };
    char packed[NAME_BYTES_MAX + 128];

    bytes_add(&job->names, (struct view){ packed, message_pack(&message, packed, sizeof packed) });
}

static void
on_listed(struct listing *listing, enum outcome outcome, const struct report *report)
{
    struct job *job = (struct job *) listing;
    struct body body;

    body_copy(&body, (struct view){ job->names.at, job->names.length });
    worker_send(job->mount->worker, job->mount->channel,
        &(struct message){
            .tag = FAR_NAMES,
            .far_names = { .ticket = job->ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report->cause,
                .reason = view_of(outcome == DONE ? "" : report->text),
                .more = listing->has_more },
        },
        &body);
    job_free(job);
}

static void
send_space(struct mount *mount, uint64_t ticket)
{
    struct report report = mount->down;
    struct space space = { 0, 0, 0 };
    const enum outcome outcome =
        mount->is_up ? kind_of(mount)->space(mount->backend, &space, &report) : RETRY;

    worker_send(mount->worker, mount->channel,
        &(struct message){
            .tag = FAR_ROOM,
            .far_room = { .ticket = ticket,
                .outcome = outcome,
                .cause = outcome == DONE ? CAUSE_NONE : report.cause,
                .reason = view_of(outcome == DONE ? "" : report.text),
                .free_bytes = space.free_bytes,
                .total_bytes = space.total_bytes,
                .free_files = space.free_files },
        },
        NULL);
}

static void
on_lookup(struct mount *mount, const struct message_far_lookup *m)
{
    struct job *job = job_new(mount, FAR_LOOKUP, m->ticket, m->path, view_of(""));

    job->attributes = m->attributes ? memory_new(sizeof *job->attributes) : NULL;
    job->lookup =
        (struct lookup){ .path = job->path, .attributes = job->attributes, .ended = on_looked };
    if (mount->is_up)
        kind_of(mount)->lookup(mount->backend, &job->lookup);
    else
        on_looked(&job->lookup, RETRY, &mount->down);
}

static void
on_reading(struct mount *mount, const struct message_far_read *m)
{
    const size_t length = m->length < PIECE_BYTES ? (size_t) m->length : PIECE_BYTES;
    struct job *job = job_new(mount, FAR_READ, m->ticket, m->path, view_of(""));

    job->into = memory_resize(NULL, length + 1);
    job->attributes = m->attributes ? memory_new(sizeof *job->attributes) : NULL;
    job->reading = (struct reading){ .path = job->path,
        .attributes = job->attributes,
        .offset = m->offset,
        .length = length,
        .into = job->into,
        .if_version = m->if_version,
        .shows_damage = m->shows_damage,
        .ended = on_read };
    if (mount->is_up)
        kind_of(mount)->read(mount->backend, &job->reading);
    else
        on_read(&job->reading, RETRY, &mount->down);
}

static void
on_list(struct mount *mount, const struct message_far_list *m)
{
    struct job *job = job_new(mount, FAR_LIST, m->ticket, m->path, m->after);

    job->listing = (struct listing){ .path = job->path,
        .after = job->to,
        .limit = m->limit < NAMES_MAX ? (size_t) m->limit : NAMES_MAX,
        .found = on_named,
        .ended = on_listed };
    if (mount->is_up)
        kind_of(mount)->list(mount->backend, &job->listing);
    else
        on_listed(&job->listing, RETRY, &mount->down);
}

void
ask_receive(struct mount *mount, const struct message *message)
{
    if (message->tag == FAR_LOOKUP)
        on_lookup(mount, &message->far_lookup);
    else if (message->tag == FAR_READ)
        on_reading(mount, &message->far_read);
    else if (message->tag == FAR_LIST)
        on_list(mount, &message->far_list);
    else
        send_space(mount, message->far_space.ticket);
}
