#include "tests/backends/support/scene.h"

#include "base/memory.h"

void
scene_begin(struct scene *scene, const struct subject *subject)
{
    *scene = (struct scene){ .subject = subject, .seq = 1 };
    scene->kind = subject->wrapper ? subject->wrapper : backend_kind_find(subject->kind);
    check(scene->kind);
    scene->place = subject->place_new();
    scene->backend = scene_open(scene, false);
    if (subject->begun)
        subject->begun(scene);
}

void
scene_end(struct scene *scene)
{
    scene->kind->close(&scene->backend);
    check(!scene->backend);
    scene->subject->place_remove(scene->place);
    free(scene->place);
}

struct backend *
scene_open(struct scene *scene, bool is_reader)
{
    struct backend_args args = { .name = "subject", .place = scene->place, .is_reader = is_reader };
    struct backend *backend = NULL;
    struct report report;

    if (scene->subject && scene->subject->encrypted)
        args.encrypted = *scene->subject->encrypted;
    if (scene->subject && scene->subject->complete)
        scene->subject->complete(&args);
    check(scene->kind->open(&backend, &args, &report) == DONE);
    return backend;
}

static enum outcome
explained(const struct scene *scene, enum outcome outcome)
{
    check(outcome == DONE || (scene->report.cause != CAUSE_NONE && scene->report.text[0]));
    return outcome;
}

static struct report *
fresh_report(struct scene *scene)
{
    scene->report = (struct report){ CAUSE_NONE, "" };
    return &scene->report;
}

void
act_begin(struct act *act, struct scene *scene, struct change change)
{
    change.seq = change.seq ? change.seq : scene->seq++;
    *act = (struct act){ .upload.change = change, .scene = scene };
    if (change.kind != PUT) {
        act->outcome = blocking_change(scene_place(scene), &change, NULL, &act->report);
        act->endings++;
        return;
    }
    upload_start(&act->upload, scene_place(scene));
    act_write(act, "", 0);
}

void
act_write(struct act *act, const void *bytes, size_t length)
{
    if (!upload_write(&act->upload, (struct view){ bytes, length }))
        act_finish(act);
}

void
act_finish(struct act *act)
{
    act->outcome = upload_end(&act->upload, DONE, &act->report);
    act->endings++;
}

void
act_cancel(struct act *act)
{
    check(upload_end(&act->upload, RETRY, &act->report) == RETRY);
}

enum outcome
act_wait(struct act *act)
{
    check(act->endings == 1);
    act->scene->report = act->report;
    return explained(act->scene, act->outcome);
}

enum outcome
change(struct scene *scene, struct change change)
{
    struct act act;

    act_begin(&act, scene, change);
    return act_wait(&act);
}

enum outcome
put_bytes(struct scene *scene, const char *path, const void *bytes, size_t size, uint32_t mode)
{
    struct act act;

    act_begin(&act, scene,
        (struct change){ .kind = PUT, .path = path, .size = size, .mode = mode });
    if (act.endings == 0 && size > 0)
        act_write(&act, bytes, size);
    return act_wait(&act);
}

enum outcome
put(struct scene *scene, const char *path, const char *text)
{
    return put_bytes(scene, path, text, strlen(text), 0644);
}

enum outcome
make(struct scene *scene, const char *path)
{
    return change(scene, (struct change){ .kind = MKDIR, .path = path, .mode = 0755 });
}

enum outcome
drop(struct scene *scene, const char *path)
{
    return change(scene, (struct change){ .kind = REMOVE, .path = path });
}

enum outcome
drop_tree(struct scene *scene, const char *path)
{
    return change(scene, (struct change){ .kind = REMOVE_TREE, .path = path });
}

enum outcome
move(struct scene *scene, const char *path, const char *to)
{
    return change(scene, (struct change){ .kind = RENAME, .path = path, .to = to });
}

enum outcome
link_file(struct scene *scene, const char *path, const char *to)
{
    return change(scene, (struct change){ .kind = LINK, .path = path, .to = to });
}

enum outcome
set_mode(struct scene *scene, const char *path, uint32_t mode)
{
    return change(scene, (struct change){ .kind = CHMOD, .path = path, .mode = mode });
}

enum outcome
flush(struct scene *scene)
{
    return explained(scene, blocking_flush(scene_place(scene), fresh_report(scene)));
}

enum outcome
lookup(struct scene *scene, const char *path)
{
    struct lookup found = { .path = path, .attributes = scene->attributes };
    const enum outcome outcome = blocking_lookup(scene_place(scene), &found, fresh_report(scene));

    scene->entry = found.entry;
    return explained(scene, outcome);
}

enum outcome
read_at(struct scene *scene, const char *path, uint64_t offset, void *into, size_t length,
    uint64_t if_version)
{
    struct reading reading = { .path = path,
        .offset = offset,
        .into = into,
        .length = length,
        .if_version = if_version,
        .attributes = scene->attributes };
    const enum outcome outcome = blocking_read(scene_place(scene), &reading, fresh_report(scene));

    scene->entry = reading.entry;
    scene->got = reading.got;
    return explained(scene, outcome);
}

bool
is_nothing(struct scene *scene, const char *path)
{
    return lookup(scene, path) == REFUSED && scene->report.cause == CAUSE_NOT_FOUND;
}

bool
is_directory(struct scene *scene, const char *path)
{
    return lookup(scene, path) == DONE && scene->entry.is_directory;
}

bool
is_file(struct scene *scene, const char *path, const char *text)
{
    const size_t length = strlen(text);
    char *bytes = memory_new(length + 1);
    const bool is_so = lookup(scene, path) == DONE && !scene->entry.is_directory &&
        scene->entry.size == length && read_at(scene, path, 0, bytes, length + 1, 0) == DONE &&
        scene->got == length && memcmp(bytes, text, length) == 0;

    free(bytes);
    return is_so;
}

static enum outcome
page(struct scene *scene, const struct listing *listing, struct names *names, char *last)
{
    const enum outcome outcome =
        blocking_list(scene_place(scene), listing, names, fresh_report(scene));

    check(names->count <= listing->limit);
    for (size_t i = 0; i < names->count; i++) {
        check(names->at[i].entry.version != 0 && strcmp(names->at[i].name, last) > 0);
        strcpy(last, names->at[i].name);
    }
    return explained(scene, outcome);
}

enum outcome
list_page(struct scene *scene, const char *path, const char *after, size_t limit, size_t *count,
    bool *has_more, char last[NAME_BYTES_MAX + 1])
{
    struct names names = { 0 };
    enum outcome outcome;

    memmove(last, after, strlen(after) + 1);
    outcome = page(scene, &(struct listing){ .path = path, .after = after, .limit = limit }, &names,
        last);
    *count = names.count;
    *has_more = names.has_more;
    names_free(&names);
    return outcome;
}

char *
names_after(struct scene *scene, const char *path, const char *after, size_t limit)
{
    struct listing listing = { .path = path, .after = after, .limit = limit };
    struct names names = { .has_more = true };
    struct bytes text = { NULL, 0, 0 };
    char last[NAME_BYTES_MAX + 1];

    for (strcpy(last, after); names.has_more; listing.after = NULL) {
        check(page(scene, &listing, &names, last) == DONE);
        for (size_t i = 0; i < names.count; i++) {
            bytes_add_text(&text, names.at[i].name);
            bytes_add_text(&text, "|");
        }
    }
    names_free(&names);
    return bytes_text(&text);
}

bool
names_are(struct scene *scene, const char *path, const char *expected)
{
    bool is_so = true;

    for (size_t limit = 1; limit <= 4; limit++) {
        char *names = names_after(scene, path, "", limit == 4 ? 1000 : limit);

        is_so = is_so && strcmp(names, expected) == 0;
        free(names);
    }
    return is_so;
}
