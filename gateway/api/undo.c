/*
 * undo - what a step would do to a tree, before the user takes it: /api/v1/fs/undo for a restore, and
 * fs/protection for a deletion. Both count only files.
 */

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "client/backups/pairs.h"
#include "gateway/api/api.h"
#include "gateway/api/inquiry.h"
#include "gateway/api/shortlist.h"
#include "gateway/request/answer.h"
#include "gateway/users/access.h"
#include "gateway/wire/text.h"

#include <string.h>

static bool
was_file(const struct pair *pair)
{
    return pair->then && !pair->then->entry.is_directory;
}

static bool
is_file(const struct pair *pair)
{
    return pair->now && !pair->now->is_directory;
}

/* ---- a restore ------------------------------------------------------------------------------- */

constexpr size_t ENTRIES_MAX = 200; /* of each action */

enum action {
    ACTION_REPLACE,
    ACTION_CREATE,
    ACTION_LATER,
    ACTION_BLOCKED,
    ACTION_EXCLUDED,
    ACTIONS
};

static const char *const action_names[ACTIONS] = { "replace", "create", "later", "blocked",
    "excluded" };

struct undo {
    struct inquiry inquiry;
    struct pairs pairs;
    struct shortlist entries[ACTIONS];
    json_int_t counts[ACTIONS];
    bool has_found; /* the path, at either time */
};

static bool
copy_since(void *since_ns, const struct knarr_entry *entry)
{
    *(uint64_t *) since_ns = entry->since_ns;
    return true;
}

/* Return when the primary got its version, or 0. The file's own time may be ransomware's choice. */
static uint64_t
present_since_ns(const struct undo *self, const struct pair *pair)
{
    struct knarr_result result;
    uint64_t since_ns = 0;

    knarr_describe(self->pairs.knarr, pair->uri, copy_since, &since_ns, &result);
    knarr_result_clear(&result);
    return since_ns;
}

static void
add_action(struct undo *self, enum action action, const struct pair *pair, uint64_t changed_ns)
{
    self->counts[action]++;
    shortlist_add(&self->entries[action], action == ACTION_REPLACE ? changed_ns : 0,
        json_pack("{s:o, s:s, s:o}", "uri", text_json(pair->uri), "action", action_names[action],
            "changed_ns", inquiry_time(changed_ns)));
}

/* The decisions are those of client/restore/restore.h, with `overwrites`. */
static bool
note_difference(void *context, const struct pair *pair)
{
    struct undo *self = context;
    uint64_t since_ns;

    if (!access_shows(self->inquiry.request, pair->uri))
        return false;
    self->has_found = true;
    const bool is_excluded = was_file(pair) && pair->then->is_excluded;

    if (was_file(pair) && !is_file(pair))
        add_action(self,
            is_excluded     ? ACTION_EXCLUDED
                : pair->now ? ACTION_BLOCKED
                            : ACTION_CREATE,
            pair, pair->then->since_ns);
    if (!is_file(pair) || (was_file(pair) && earlier_is_same(pair->then, pair->now)))
        return true;
    since_ns = present_since_ns(self, pair);
    if (since_ns > 0 && since_ns <= self->pairs.time.at_ns &&
        !(pair->then && pair->then->since_ns > since_ns))
        return true; /* see rollback_is_answer() */
    if (!was_file(pair) || !pair_has_same_content(&self->pairs, pair))
        add_action(self,
            is_excluded      ? ACTION_EXCLUDED
                : pair->then ? ACTION_REPLACE
                             : ACTION_LATER,
            pair, since_ns > 0 ? since_ns : pair->now->mtime_ns);
    return true;
}

/* Return the entries of all actions. NULL: the error is answered. */
static json_t *
finish_entries(struct undo *self, bool *has_more)
{
    json_t *all = json_array();
    bool has_failed = false;

    for (enum action action = 0; action < ACTIONS; action++) {
        json_t *list = shortlist_finish(&self->entries[action], self->inquiry.request);

        has_failed |= json_array_extend(all, list) != 0;
        *has_more |= self->entries[action].has_more;
        json_decref(list);
    }
    if (!has_failed)
        return all;
    json_decref(all);
    return nullptr;
}

static void
refuse_uncertain(const struct undo *self)
{
    const struct inquiry *inquiry = &self->inquiry;
    const char *name = json_object_iter_key(json_object_iter(inquiry->unseen));

    if (name)
        answer_error_code(inquiry->request, 503, "UNAVAILABLE",
            json_pack("{s:O}", "unseen", inquiry->unseen), "Backup '%s' was not seen: %s", name,
            text_in(json_object_get(inquiry->unseen, name)));
    else if (inquiry->first_ns == 0 || self->pairs.time.at_ns < inquiry->first_ns ||
        (inquiry->now_ns - self->pairs.time.at_ns) / 86'400'000'000'000 >= inquiry->keep_days)
        answer_error(inquiry->request, CAUSE_NOT_FOUND, nullptr,
            "No backup keeps the files of that time");
    else
        answer_error_code(inquiry->request, 503, "UNAVAILABLE", nullptr,
            "No backup has all changes up to that time yet");
}

static json_t *
undo_command(const struct undo *self)
{
    char time[MOMENT_BYTES];
    AUTO_FREE char *options =
        memory_print(" --at %s%s", shell_word(moment_print(self->pairs.time.at_ns, time)).text,
            self->counts[ACTION_REPLACE] > 0 ? " --overwrite" : "");

    return inquiry_command(&self->inquiry, options);
}

static void
answer_undo(struct undo *self)
{
    struct request *request = self->inquiry.request;
    struct knarr_result result;
    bool has_more = false;
    json_t *entries;

    pairs_walk(&self->pairs, self->inquiry.path, &result);
    entries = finish_entries(self, &has_more);
    if (result.outcome != KNARR_DONE)
        answer_failure(request, &result, self->inquiry.uri);
    else if (self->pairs.is_uncertain)
        refuse_uncertain(self);
    else if (!self->has_found)
        answer_error(request, CAUSE_NOT_FOUND, nullptr,
            "%.400s exists neither now nor at that time", self->inquiry.uri);
    else if (entries)
        answer_result(request,
            json_pack("{s:I, s:I, s:I, s:I, s:I, s:O, s:b, s:o, s:O}", "created",
                self->counts[ACTION_CREATE], "replaced", self->counts[ACTION_REPLACE], "later",
                self->counts[ACTION_LATER], "blocked", self->counts[ACTION_BLOCKED], "excluded",
                self->counts[ACTION_EXCLUDED], "entries", entries, "has_more", has_more, "command",
                undo_command(self), "unseen", self->inquiry.unseen));
    json_decref(entries);
}

void
fs_undo(struct request *request)
{
    struct undo self = { .pairs = { request->knarr, .on_pair = note_difference,
                             .on_backup = inquiry_note_backup, .context = &self } };
    const char *at;

    for (enum action action = 0; action < ACTIONS; action++)
        self.entries[action].limit = ENTRIES_MAX;
    if (inquiry_init(&self.inquiry, request) && request_text(request, "at", &at)) {
        const char *flaw = moment_flaw(at, self.inquiry.now_ns);

        if (moment_parse_at(at, self.inquiry.now_ns, &self.pairs.time.at_ns))
            answer_undo(&self);
        else
            answer_error(request, CAUSE_INVALID_ARGUMENT, nullptr, "at: '%.100s' %s", at,
                flaw ? flaw : "is in the future");
    }
    inquiry_fini(&self.inquiry);
}

/* ---- a deletion ------------------------------------------------------------------------------ */

struct protection {
    struct inquiry inquiry;
    struct pairs pairs;
    json_t *keepers; /* the names of the backups that keep versions; the walk reads the first */
    json_int_t files, unprotected;
};

static void
note_keeper(void *context, const struct earlier_backup *backup)
{
    struct protection *self = context;

    inquiry_note_backup(&self->inquiry, backup);
    if (backup->keep_days > 0 && !*backup->failure && !earlier_is_frozen(backup))
        json_array_append_new(self->keepers, json_string(backup->name));
}

/* A backup that has every change needs no comparison, which would cost a request if it is encrypted. */
static bool
is_kept(const struct pairs *pairs, const struct pair *pair)
{
    return was_file(pair) && !pair->then->is_excluded &&
        ((!pair->then->is_unsure && pair->then->entry.size == pair->now->size &&
             pair->then->entry.mtime_ns == pair->now->mtime_ns) ||
            pair_has_same_content(pairs, pair));
}

struct second_look {
    struct pairs pairs;
    struct pair pair;
    bool is_kept;
};

static bool
note_copy(void *context, const struct earlier_entry *found)
{
    struct second_look *self = context;

    self->pair.then = found->exists ? found : nullptr;
    self->is_kept = is_kept(&self->pairs, &self->pair);
    return true;
}

static bool
is_kept_elsewhere(const struct protection *self, const struct pair *pair)
{
    struct second_look look = { self->pairs, *pair, false };

    for (size_t i = 1; i < json_array_size(self->keepers) && !look.is_kept; i++) {
        struct knarr_result result;

        look.pairs.time.backup = text_in(json_array_get(self->keepers, i));
        earlier_list(look.pairs.knarr,
            &(struct earlier_listing){ look.pairs.time, pair->path, SCOPE_PATH, note_copy,
                .context = &look },
            &result);
        knarr_result_clear(&result);
    }
    return look.is_kept;
}

static bool
count_file(void *context, const struct pair *pair)
{
    struct protection *self = context;

    if (!access_shows(self->inquiry.request, pair->uri))
        return false;
    if (is_file(pair)) {
        self->files++;
        self->unprotected += !is_kept(&self->pairs, pair) && !is_kept_elsewhere(self, pair);
    }
    return true;
}

static bool
stop_listing(void *, const struct earlier_entry *)
{
    return false;
}

/* We ask the backups by name, because their merged answer also has the rows of those without versions. */
static void
answer_protection(struct protection *self)
{
    struct inquiry *inquiry = &self->inquiry;
    struct earlier_listing probe = { { .at_ns = inquiry->now_ns }, inquiry->path, SCOPE_PATH,
        stop_listing, note_keeper, .context = self };
    struct knarr_result result;

    if (earlier_list(inquiry->request->knarr, &probe, &result) == KNARR_DONE) {
        const char *first = json_string_value(json_array_get(self->keepers, 0));

        knarr_result_clear(&result);
        self->pairs = (struct pairs){ inquiry->request->knarr, { inquiry->now_ns, .backup = first },
            .skips_past = !first, .skips_gone = true, count_file, inquiry_note_backup, self };
        pairs_walk(&self->pairs, inquiry->path, &result);
    }
    answer_outcome(inquiry->request, &result, inquiry->uri,
        json_pack("{s:I, s:I, s:O}", "files", self->files, "unprotected", self->unprotected,
            "unseen", inquiry->unseen));
}

void
fs_protection(struct request *request)
{
    struct protection self = { .keepers = json_array() };

    if (inquiry_init(&self.inquiry, request))
        answer_protection(&self);
    inquiry_fini(&self.inquiry);
    json_decref(self.keepers);
}
