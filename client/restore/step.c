/*
 * step - finds the version that one path had, gathers the facts for the plan, and carries it out.
 *
 * The version is the primary's if nothing has changed the path there since the time, or if no time
 * was given. Otherwise it is that of the backups.
 */
#include "client/restore/step.h"

#include "base/names/path.h"

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

/* ---- the version ----------------------------------------------------------------------------- */

/* URIs mean the account of the writer, where there is one. The reader goes by paths. */
static struct knarr *
connection_for_uris(const struct step *self)
{
    return self->rollback.writer ? self->rollback.writer : self->rollback.reader;
}

static void
want(struct step *self, const struct knarr_entry *entry, const struct earlier_entry *earlier)
{
    self->restore->target->release(self);
    self->wanted = entry;
    self->earlier = earlier;
    self->facts.then = !entry ? PLAN_ABSENT : entry->is_directory ? PLAN_DIRECTORY : PLAN_FILE;
    knarr_result_clear(&self->result);
    result_init(&self->result);
    self->is_unreadable = false;
    self->error = 0;
}

void
step_want_listed(struct step *self)
{
    const bool exists = self->listed && self->listed->exists;

    want(self, exists ? &self->listed->entry : nullptr, exists ? self->listed : nullptr);
}

void
step_want(struct step *self, struct earlier_entry *take, struct earlier_time time)
{
    free(self->listed);
    self->listed = take;
    self->rollback.time = time;
    step_want_listed(self);
}

/* Outside a folder, the primary's file is the very one in question, so its row alone proves nothing. */
static bool
is_primary_right(struct step *self)
{
    const struct restore_options *options = self->restore->options;

    if (!self->present.entry.uri)
        return false;
    if (!options->has_time)
        return !options->time.backup;
    if (!rollback_is_answer(&self->rollback, &self->present.entry, self->listed))
        return false;
    return options->folder ||
        ((!self->listed || self->listed->is_unsure) && rollback_is_intact(&self->stored));
}

static bool
has_cause(const struct knarr_result *result, enum cause cause)
{
    return strcmp(result->cause, cause_name(cause)) == 0;
}

/* Only the watcher could have added a path to a directory that the primary lacked, and only from the folder. */
static bool
is_known_absent(const struct step *self)
{
    struct restore *restore = self->restore;
    AUTO_FREE char *parent = view_dup(path_parent(view_of(self->path)));

    return text_set_has(restore->folder.unstored, parent) &&
        !restore->target->has(restore, self->path);
}

static void
describe_present(struct step *self, struct knarr_result *result)
{
    struct restore *restore = self->restore;
    const bool is_absent = is_known_absent(self);

    result_init(result);
    if (!is_absent &&
        knarr_describe(connection_for_uris(self), self->uri, described_take, &self->present,
            result) == KNARR_DONE)
        self->present.entry.uri = self->uri;
    if (restore->options->folder && self->listed && self->listed->entry.is_directory &&
        (is_absent || has_cause(result, CAUSE_NOT_FOUND)))
        text_set_add(&restore->folder.unstored, self->path);
}

struct step *
step_new(struct restore *restore, const struct rollback *model, const char *path,
    struct earlier_entry *take_listed)
{
    const struct restore_options *options = restore->options;
    struct step *self = memory_new(sizeof *self);
    struct knarr_result result;

    self->restore = restore;
    self->rollback = (struct rollback){ model->reader, model->writer, restore->rollback.time,
        restore->rollback.began_ns, options->overwrites, .sets_aside = true,
        .is_dry = options->is_dry, .on_bytes = step_count_bytes, .context = self };
    self->path = view_dup(view_of(path));
    self->listed = take_listed;
    self->facts =
        (struct plan_facts){ options->has_time, options->overwrites, .deletes = options->deletes };
    path_to_uri(view_of(path), self->uri);
    describe_present(self, &result);
    self->stored = (struct rollback_path){ &self->rollback, self->path, self->uri,
        .present = self->present.entry };
    if (is_primary_right(self))
        want(self, &self->present.entry, nullptr);
    else
        step_want_listed(self);
    if (result.outcome == KNARR_RETRY) /* a refusal only says that the primary lacks the path */
        self->result = result;
    else
        knarr_result_clear(&result);
    return self;
}

static bool
take_listed(void *listed, const struct earlier_entry *found)
{
    *(struct earlier_entry **) listed = earlier_copy(found);
    return false;
}

struct step *
step_find(struct restore *restore, const struct rollback *model, const char *path)
{
    struct earlier_entry *listed = nullptr;
    struct earlier_listing listing = { restore->rollback.time, path, SCOPE_PATH, take_listed,
        .context = &listed };
    struct knarr_result result = { .outcome = KNARR_DONE };
    struct step *self;

    if (restore->asks_backups)
        earlier_list(model->reader, &listing, &result);
    self = step_new(restore, model, path, listed);
    if (result.outcome != KNARR_DONE && !self->wanted && self->result.outcome == KNARR_DONE)
        self->result = result;
    else
        knarr_result_clear(&result);
    return self;
}

void
step_free(struct step **step)
{
    struct step *self = *step;

    if (!self)
        return;
    self->restore->target->release(self);
    rollback_take_modes(&self->restore->rollback, &self->rollback);
    knarr_result_clear(&self->result);
    free((char *) self->local.path);
    free(self->listed);
    free(self->path);
    free(self);
    *step = nullptr;
}

/* ---- its content ----------------------------------------------------------------------------- */

void
step_count_bytes(void *step, uint64_t count)
{
    struct step *self = step;
    const struct restore_options *options = self->restore->options;

    count = MIN(count, self->uncounted_bytes); /* we may read a file twice */
    self->uncounted_bytes -= count;
    options->on_bytes(options->context, count);
}

/* The watcher may send an attacker's bytes meanwhile, with the old size and time. So we look again. */
static void
check_primary_again(struct step *self)
{
    struct described after = { .entry.since_ns = 0 };
    struct report changed;

    knarr_result_clear(&self->result);
    if (knarr_describe(connection_for_uris(self), self->uri, described_take, &after,
            &self->result) != KNARR_DONE ||
        after.entry.since_ns == self->wanted->since_ns)
        return;
    report_set(&changed, RETRY, CAUSE_CONFLICT, "%s has changed during the read", self->uri);
    result_report(&self->result, RETRY, &changed);
}

bool
step_read(struct step *self, uint64_t offset, uint64_t length,
    bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context)
{
    const struct knarr_read_options fresh = { KNARR_FRESH, .verifies = length == UINT64_MAX };

    knarr_result_clear(&self->result);
    if (self->earlier)
        earlier_get(self->rollback.reader, self->earlier, self->rollback.time.backup, EARLIER_DRAFT,
            offset, length, take, context, &self->result);
    else if (earlier_get_present(connection_for_uris(self), self->uri, EARLIER_DRAFT, offset,
                 length, take, context, &fresh, &self->result) == KNARR_DONE)
        check_primary_again(self);
    self->is_unreadable = self->result.outcome != KNARR_DONE;
    return !self->is_unreadable;
}

static bool
drop_bytes(void *, const void *, size_t, uint64_t)
{
    return true;
}

/* The server verifies a copy on its own disk first. A copy elsewhere only has to begin. */
static bool
is_available(struct step *self)
{
    return self->facts.then != PLAN_FILE || step_read(self, 0, 1, drop_bytes, nullptr);
}

/* ---- events ---------------------------------------------------------------------------------- */

void
step_emit(const struct step *self, enum restore_event_kind kind)
{
    restore_emit(self->restore, (struct restore_event){ kind, .path = self->path });
}

/* Name the path if the backups may have missed a version, or if we have used an unsure answer. */
static void
report_doubt(const struct step *self, bool is_used)
{
    const struct earlier_entry *listed = self->listed;

    if (listed && self->wanted != &self->present.entry &&
        (listed->has_gap || (listed->is_unsure && is_used)))
        step_emit(self, RESTORE_DOUBTED);
}

void
step_report_change(struct step *self, const char *aside)
{
    const bool is_new = self->facts.now == PLAN_ABSENT && !self->has_vacated;
    const enum restore_event_kind kind = !self->wanted ? RESTORE_DELETED
        : is_new                                       ? RESTORE_CREATED
                                                       : RESTORE_REPLACED;

    if (!self->is_silent && self->wanted)
        step_note_change(self);
    if (!self->is_silent) {
        restore_emit(self->restore, (struct restore_event){ kind, self->path, .detail = aside });
        report_doubt(self, true);
    }
    if (self->restore->options->folder && self->facts.now == PLAN_FILE)
        step_note_shared(self, self->wanted != nullptr);
}

void
step_fail(struct step *self, const char *act, int error)
{
    knarr_result_clear(&self->result);
    result_init(&self->result);
    local_refuse(&self->result, self->local.path, act, error);
    self->is_unreadable = false;
    self->error = error;
    self->act = act;
}

static bool
is_full(int error)
{
    return error == ENOSPC || error == EDQUOT;
}

/* A file that only an absent backup has fails just like a request to a dead server. */
static bool
is_server_gone(const struct step *self)
{
    struct knarr_result ping = { .outcome = KNARR_DONE };
    const bool is_unanswered =
        has_cause(&self->result, CAUSE_TIMEOUT) || has_cause(&self->result, CAUSE_NETWORK);
    const bool is_gone = is_unanswered &&
        (self->restore->result->is_aborted ||
            knarr_ping(self->rollback.reader, &ping) != KNARR_DONE);

    knarr_result_clear(&ping);
    return is_gone;
}

void
step_end(struct step *self)
{
    struct restore *restore = self->restore;
    const bool is_occupied = self->facts.now != PLAN_ABSENT;
    /* To replace a file, we need rights on its directory, so that is what the advice must name. */
    AUTO_FREE char *culprit = !self->error     ? nullptr
        : self->error == EACCES && is_occupied ? view_dup(path_parent(view_of(self->local.path)))
                                               : view_dup(view_of(self->local.path));

    if (!restore->only_checks)
        step_count_bytes(self, UINT64_MAX);
    if (self->result.outcome == KNARR_DONE)
        return;
    if (self->error == ETXTBSY) {
        step_emit(self, RESTORE_IN_USE);
        return;
    }
    restore->result->is_full |= is_full(self->error);
    restore->may_pass |= self->result.outcome == KNARR_RETRY;
    if (is_full(self->error) && self->facts.now == PLAN_FILE && !self->existing.is_safe)
        step_emit(self, RESTORE_ONLY_COPY);
    restore_emit(restore,
        (struct restore_event){ RESTORE_FAILED, self->path, culprit, .failure = &self->result,
            .error = self->error, .act = self->act, .ends_all = is_server_gone(self) });
}

/* ---- the plan -------------------------------------------------------------------------------- */

static enum plan_answer
answer(bool is_so)
{
    return is_so ? PLAN_YES : PLAN_NO;
}

/* Return true if the backups cannot tell that the path was absent. */
static bool
is_unknown(const struct step *self)
{
    return self->restore->result->is_uncertain || text_set_has(self->restore->gaps, self->path);
}

enum plan_action
step_decide(struct step *self)
{
    const struct target *target = self->restore->target;
    struct plan_facts *facts = &self->facts;

    facts->has_content = facts->has_writer = PLAN_UNASKED;
    target->look(self);
    facts->is_doubted = facts->now == PLAN_FILE &&
        ((!self->wanted && facts->deletes && is_unknown(self)) ||
            (!self->restore->options->ignores_doubts && target->seems_older(self)));
    if (plan_decide(*facts) == PLAN_COMPARE)
        facts->has_content = answer(target->has_content(self));
    if (plan_decide(*facts) == PLAN_FIND_WRITER)
        facts->has_writer = answer(target->has_writer(self));
    return plan_decide(*facts);
}

bool
step_awaits_room(const struct step *self, int error)
{
    if (is_full(error))
        tasks_await_turn(self->restore->tasks);
    return is_full(error);
}

static bool
fetch_again(struct step *self)
{
    want(self, self->wanted, self->earlier);
    return self->restore->target->fetch(self);
}

bool
step_fetch(struct step *self)
{
    if (self->restore->target->fetch(self))
        return true;
    if (step_awaits_room(self, self->error) && fetch_again(self))
        return true;
    /* After damage, the server looks for another copy. */
    return self->result.outcome == KNARR_RETRY && has_cause(&self->result, CAUSE_DAMAGED) &&
        fetch_again(self);
}

bool
step_lacks_room(const struct step *self)
{
    return is_full(self->error) && self->restore->options->gives_up;
}

bool
step_can_read(struct step *self)
{
    want(self, self->wanted, self->earlier);
    return step_read(self, self->wanted->size, 0, drop_bytes, nullptr);
}

bool
step_vacate(struct step *self)
{
    const struct target *target = self->restore->target;

    target->look(self);
    self->is_silent = self->wanted;
    self->has_vacated = target->take_away(self);
    self->is_silent = false;
    target->look(self);
    return self->has_vacated;
}

static bool
make_room(struct step *self)
{
    return step_lacks_room(self) && self->facts.now == PLAN_FILE && step_can_read(self) &&
        step_vacate(self);
}

static void
write_file(struct step *self)
{
    const struct target *target = self->restore->target;

    if (self->rollback.is_dry)
        step_report_change(self, nullptr);
    else if (step_fetch(self) || (make_room(self) && step_fetch(self)))
        target->publish(self);
}

static void
take_away(struct step *self)
{
    const bool is_directory = self->facts.now == PLAN_DIRECTORY;
    const bool is_done = self->rollback.is_dry || self->restore->target->take_away(self);

    if (is_directory && is_done)
        step_emit(self, RESTORE_DIRECTORY_DELETED);
    else if (self->rollback.is_dry)
        step_report_change(self, nullptr);
}

static void
leave(const struct step *self, enum plan_action action)
{
    if (action == PLAN_DOUBTED)
        step_emit(self, !self->wanted && is_unknown(self) ? RESTORE_UNKNOWN : RESTORE_UNSEEN);
    else if (action == PLAN_CHANGED)
        step_emit(self, RESTORE_CHANGED);
    else if (action == PLAN_NEWER)
        step_emit(self, RESTORE_NEWER);
    else
        step_emit(self, action == PLAN_BLOCKED ? RESTORE_BLOCKED : RESTORE_IN_USE);
    if (action == PLAN_CHANGED && self->listed && self->listed->is_awaited)
        step_emit(self, RESTORE_AWAITED);
}

/* In a check, only the obstacles count. */
static void
check(struct step *self, enum plan_action action)
{
    if (action == PLAN_IN_USE)
        step_emit(self, RESTORE_IN_USE);
    else if (plan_changes(action) && self->restore->target->may_change(self))
        is_available(self);
}

static void
act_on_directory(struct step *self, enum plan_action action)
{
    if (restore_is_within(self->path, self->restore->options->path) &&
        !path_is_scope(view_of(self->path)))
        step_emit(self, RESTORE_DIRECTORY);
    if (action == PLAN_KEEP)
        self->restore->target->keep(self);
    else
        self->restore->target->make_directory(self);
}

void
step_act(struct step *self, enum plan_action action)
{
    if (self->restore->only_checks)
        check(self, action);
    else if (self->facts.then == PLAN_DIRECTORY && (action == PLAN_KEEP || plan_changes(action)))
        act_on_directory(self, action);
    else if (action == PLAN_TAKE_AWAY)
        take_away(self);
    else if (plan_changes(action))
        write_file(self);
    else if (action == PLAN_KEEP)
        self->restore->target->keep(self);
    else if (action != PLAN_IGNORE)
        leave(self, action);
    if (!plan_changes(action) && self->facts.then != PLAN_DIRECTORY &&
        (action != PLAN_IGNORE || !self->wanted))
        report_doubt(self, false);
}

/* A directory that is in the way goes with all else that came later, and then its path comes again. */
void
step_attempt(struct step *self)
{
    enum plan_action action = step_decide(self);

    if (action == PLAN_REPLACE && self->facts.now == PLAN_DIRECTORY && !self->rollback.is_dry &&
        !self->restore->only_checks) {
        if (text_set_add(&self->restore->blocked, self->path))
            return;
        action = PLAN_BLOCKED;
    }
    step_act(self, action);
}

/* ---- work that only the primary has ---------------------------------------------------------- */

bool
step_needs_rescue(struct step *self)
{
    const struct restore *restore = self->restore;
    const struct knarr_entry *present = &self->present.entry;
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    if (!restore->options->folder || restore->options->gives_up || restore->only_checks ||
        !present->uri || present->is_directory || self->wanted == present ||
        restore->target->has(self->restore, self->path))
        return false;
    for (size_t i = 0; i < sizeof hash && present->hash[0]; i++)
        (void) sscanf(present->hash + 2 * i, "%2" SCNx8, &hash[i]);
    return !step_stays_as_version(self, hash) &&
        !(self->earlier &&
            rollback_has_hash(&self->rollback, self->earlier, content_hash_view(hash)));
}

/*
 * Put the primary's file into the folder, where it then counts as a changed file. Without this:
 *
 *     1. The backups are away, so only the primary gets today's work.
 *     2. The folder loses many files, and the watcher keeps their copies.
 *     3. We create yesterday's version, and the watcher copies it over today's.
 *
 * Test: work_that_only_the_primary_has_is_not_overwritten_through_the_watcher, in
 * restore_folder_story.py.
 */
bool
step_rescue(struct step *self)
{
    const struct knarr_entry *present = &self->present.entry;

    if (!present->uri || present->is_directory || self->rollback.is_dry)
        return true;
    want(self, present, nullptr);
    self->is_silent = self->facts.has_time;
    self->restore->target->look(self);
    write_file(self);
    self->is_silent = false;
    if (self->result.outcome != KNARR_DONE &&
        !(self->is_unreadable &&
            (present->is_placeholder || has_cause(&self->result, CAUSE_NOT_FOUND) ||
                has_cause(&self->result, CAUSE_DAMAGED))))
        return false;
    step_want_listed(self);
    return true;
}

/* ---- all of that ------------------------------------------------------------------------------- */

static void
reach_version(struct step *self)
{
    const bool needs_rescue = self->wanted && step_needs_rescue(self);

    if (needs_rescue && self->rollback.is_dry && self->facts.has_time) {
        self->restore->target->look(self);
        self->facts.now = PLAN_FILE; /* as it would be after the rescue */
        step_act(self, self->facts.overwrites ? PLAN_REPLACE : PLAN_CHANGED);
        return;
    }
    if (needs_rescue && !step_rescue(self))
        return;
    step_attempt(self);
    if (!self->is_unreadable || self->restore->only_checks || step_fall_back(self))
        return;
    if (self->earlier || !self->listed || !self->listed->exists)
        return;
    step_want_listed(self); /* the watcher may just have removed the primary's file */
    step_attempt(self);
    if (self->is_unreadable)
        step_fall_back(self);
}

void
step_run(struct step *self)
{
    if (self->result.outcome == KNARR_DONE)
        reach_version(self);
    step_end(self);
}
