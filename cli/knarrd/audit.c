/*
 * key audit - which root keys are still needed: every file of every place is looked at,
 * whether a server runs or not, and nothing is changed.
 *
 * What a backup keeps of redirected files does not say whose it is: the accounts are tried.
 */

#include "actors/server/keyring.h"

#include "actors/reader/prover/proxy.h"
#include "actors/server/places/child.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/workers.h"
#include "backends/place/aside.h"
#include "backends/place/walk.h"
#include "backends/shorthand.h"
#include "base/crypto/cipher.h"
#include "base/memory.h"
#include "cli/knarrd/ask.h"
#include "cli/knarrd/audit.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

/* What the files of one place need: a root key, by its number; none; or one that we lack. */
enum { NOTHING = ROOTS_MAX, UNKNOWN, NEEDS };

/* Files of all places so far: whoever throws a key away must know of them. */
struct unread {
    uint64_t files;
    struct report first;
};

struct audit {
    const struct conf *conf;
    const struct conf_backend *backend;
    uint64_t files[NEEDS];
    const struct backend_kind *kind;
    struct backend *handle;
    struct bytes *accounts; /* of all places so far: "/default/", each with its NUL */
    struct unread *unread;
};

/* `owners` as in struct audit: whose it may be. */
static unsigned
need_of(const struct audit *self, struct view owners, const char header[CIPHER_HEADER])
{
    unsigned need = UNKNOWN;
    struct report untold;
    struct file_key key;

    if (!cipher_is_encrypted((struct view){ header, CIPHER_HEADER }))
        return NOTHING;
    for (size_t at = 0; at < owners.length && need == UNKNOWN; at += strlen(owners.at + at) + 1) {
        if (file_key_unwrap(self->conf->keys, owners.at + at, header, &key, &untold) == DONE)
            need = key.root;
        file_key_erase(&key);
    }
    return need;
}

/* It needs some key. */
static void
count_unread(struct audit *self, const struct report *report)
{
    self->files[UNKNOWN]++;
    if (self->unread->files++ == 0)
        self->unread->first = *report;
}

static void
count(struct audit *self, const char *path, struct view owners)
{
    char header[CIPHER_HEADER];
    struct reading beginning = { .path = path,
        .into = header,
        .length = sizeof header,
        .shows_damage = true };
    struct report report;

    if (backend_read(self->kind, self->handle, &beginning, &report) == DONE)
        self->files[beginning.got < sizeof header ? NOTHING : need_of(self, owners, header)]++;
    else if (!cause_is_absent(report.cause))
        count_unread(self, &report); /* else it went meanwhile */
}

static bool
note_kept(void *context, const char *name, const struct entry *entry)
{
    const uint64_t content_id = strtoull(name, NULL, 16);

    (void) entry;
    bytes_add(context, (struct view){ (const char *) &content_id, sizeof content_id });
    return true;
}

static enum outcome
count_all_kept(struct audit *self, struct report *report)
{
    const struct view owners = { self->accounts->at, self->accounts->length };
    char path[KEPT_PATH_BYTES];
    struct bytes found = { 0 };
    enum outcome outcome;
    char *directory;

    kept_path(path, 0);
    directory = view_dup(path_parent(view_of(path)));
    outcome = backend_each(self->kind, self->handle, directory, note_kept, &found, report);
    for (size_t at = 0; at < found.length; at += sizeof(uint64_t)) {
        uint64_t content_id;

        memcpy(&content_id, found.at + at, sizeof content_id);
        kept_path(path, content_id);
        count(self, path, owners);
    }
    bytes_free(&found);
    free(directory);
    return outcome != DONE && report->cause == CAUSE_NOT_FOUND ? DONE : outcome;
}

static void
count_found(struct audit *self, const struct walk *walk)
{
    if (!walk->entry.is_directory) {
        count(self, walk->path, (struct view){ walk->path, strlen(walk->path) + 1 });
    } else if (!strchr(walk->path + 1, '/')) {
        bytes_add(self->accounts, view_of(walk->path));
        bytes_add(self->accounts, (struct view){ "/", 2 });
    }
}

static enum outcome
count_all(struct audit *self, struct report *report)
{
    struct walk *walk = memory_new(sizeof *walk);
    enum outcome outcome;

    self->kind = place_kind(self->backend->kind);
    outcome = place_open_reader(self->conf, self->backend, self->kind, &self->handle, report);
    if (outcome == DONE) {
        walk_init(walk, self->kind, self->handle, "/", view_of(""));
        while (walk_next(walk) == WALK_ENTRY) {
            child_beat();
            count_found(self, walk);
        }
        outcome = walk->outcome;
        *report = walk->report;
        walk_fini(walk);
        if (outcome == DONE)
            outcome = count_all_kept(self, report);
        self->kind->close(&self->handle);
    }
    free(walk);
    return outcome;
}

static const char *
name_of(const struct conf *conf, unsigned need, char name[32])
{
    if (need == NOTHING)
        return "none";
    if (need == UNKNOWN)
        return "unknown";
    snprintf(name, 32, "%016" PRIx64, keys_id(conf->keys, need));
    return name;
}

static void
print(const struct audit *self, json_t *list)
{
    char name[32];

    for (unsigned need = 0; need < NEEDS; need++) {
        const char *key = name_of(self->conf,
            need < keys_count(self->conf->keys) || need >= NOTHING ? need : 0, name);

        if (self->files[need] == 0)
            continue;
        if (list)
            json_array_append_new(list,
                json_pack("{s:s, s:s, s:b, s:I}", "backend", self->backend->name, "key", key,
                    "current", need == 0, "files", (json_int_t) self->files[need]));
        else
            printf("%-20s %10" PRIu64 " files  key %s%s\n", self->backend->name, self->files[need],
                key,
                need == 0            ? " (current)"
                    : need < NOTHING ? " (retired)"
                                     : "");
    }
}

/* ---- all places, in a child -------------------------------------------------------------- */

/* Longer than the retries of any store. */
enum { SILENCE_MS = 30000 };

struct all {
    const struct conf *conf;
    bool wants_json;
    json_t *status; /* what the server says; NULL: none runs */
    /* In shared memory. */
    struct result {
        const struct conf_backend *at; /* the place that was looked at last */
        enum outcome outcome;
        struct report report;
    } * result;
};

static enum outcome
audit_one(const struct all *all, struct audit *audit, json_t *list, struct report *report)
{
    const char *trouble = ask_trouble(ask_backup(all->status, audit->backend->name));
    enum outcome outcome;

    if (trouble)
        return report_set(report, RETRY, CAUSE_TIMEOUT,
            "'%s' is not looked at, and its files may need any key: %s", audit->backend->name,
            trouble);
    outcome = count_all(audit, report);
    if (outcome == DONE)
        print(audit, list);
    return outcome;
}

/* Goes on after a failure, and reports the first one. */
static enum outcome
audit_each(const struct all *all, json_t *list, struct report *first)
{
    struct bytes accounts = { 0 };
    struct unread unread = { 0 };
    enum outcome outcome = DONE;
    struct report report;

    for (size_t i = 0; i <= all->conf->backup_count; i++) {
        struct audit audit = { .conf = all->conf,
            .backend = place_at(all->conf, i),
            .accounts = &accounts,
            .unread = &unread };

        all->result->at = audit.backend;
        if (!place_is_kept(audit.backend))
            continue; /* it is in the memory of the server */
        if (audit_one(all, &audit, list, &report) == DONE || outcome != DONE)
            continue;
        outcome = RETRY;
        *first = report;
    }
    bytes_free(&accounts);
    if (outcome == DONE && unread.files > 0)
        outcome = report_set(first, RETRY, unread.first.cause,
            "%" PRIu64 " files could not be read, and may need any key; the first: %s",
            unread.files, unread.first.text);
    return outcome;
}

static bool
audit_all(void *context)
{
    struct all *all = context;
    struct result *result = all->result;
    json_t *list = all->wants_json ? json_array() : NULL;
    struct visit visit;

    result->outcome = visit_open(&visit, all->conf, &result->report);
    if (result->outcome == DONE)
        result->outcome = audit_each(all, list, &result->report);
    visit_close(&visit);
    if (list) {
        json_dumpf(list, stdout, JSON_INDENT(1));
        putchar('\n');
    }
    json_decref(list);
    return true;
}

static void
on_line(void *context, const char *line)
{
    (void) context;
    puts(line);
}

enum outcome
keyring_audit(const struct conf *conf, bool wants_json, struct report *report)
{
    struct child child = { .patience_ms = SILENCE_MS, .is_long = true };
    struct all all = { .conf = conf, .wants_json = wants_json };
    enum outcome outcome;

    if (!conf->keys)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND, "there is no root key yet");
    all.status = ask_is_used(conf) ? ask_status(conf) : NULL;
    all.result = child_share(sizeof *all.result);
    child_start(&child, audit_all, &all);
    children_receive(&child, 1, on_line, NULL);
    outcome = all.result->outcome;
    *report = all.result->report;
    if (child.end != CHILD_SAID_YES)
        outcome = report_set(report, RETRY, CAUSE_TIMEOUT,
            "'%s' does not answer, and its files may need any key",
            all.result->at ? all.result->at->name : "");
    json_decref(all.status);
    return outcome;
}
