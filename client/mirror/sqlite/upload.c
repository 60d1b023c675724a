#include "client/mirror/sqlite/upload.h"

#include "base/cleanup.h"
#include "base/clock.h"
#include "client/change.h"
#include "client/mirror/copy_metadata.h"
#include "client/mirror/sqlite/decide.h"
#include "client/mirror/sqlite/snapshot.h"
#include "client/mirror/sqlite/stored.h"
#include "client/pages.h"

#include <poll.h>

/* We read until a reading counts, but give up once both limits are reached. */
enum { READINGS_MIN = 3, READING_MS = 3000 };
enum { PAUSE_MS = 1 }; /* so that the write which has spoiled a reading can end */

struct transfer {
    struct sqlite_upload *upload;
    struct copy_plan *plan;
    struct snapshot snapshot;
    struct copy_item stored[DATABASE_PARTS];
    struct knarr_write_options options[DATABASE_PARTS];
    struct part_facts facts[DATABASE_PARTS];
    bool is_completed; /* NAME has other bytes than the folder's file */
    struct sqlite_steps steps;
};

static bool
goes_on(const struct transfer *self)
{
    return !self->plan->has_failed && !(self->plan->is_cancelled && *self->plan->is_cancelled);
}

/* ---- the comparison -------------------------------------------------------------------------- */

static bool
is_known(const struct transfer *self, enum database_part part)
{
    const struct stat *found = &self->snapshot.parts[part].live.found;

    return part == PART_MAIN && !self->is_completed &&
        self->plan->known_stamp == local_stamp(found) &&
        self->stored[part].mtime_ns == local_mtime_ns(found);
}

static bool
is_equal(const struct transfer *self, enum database_part part)
{
    const struct copy_item *stored = &self->stored[part];
    struct local_source source;
    bool has_hash;

    if (!self->facts[part].is_local || !self->facts[part].is_stored || stored->is_link ||
        stored->size != self->snapshot.parts[part].size)
        return false;
    if (is_known(self, part))
        return true;
    if (!sqlite_snapshot_open(&self->snapshot, &self->snapshot.parts[part], &source))
        return false;
    has_hash = source_starts_with(&source, stored->size, stored->hash);
    source_close(&source);
    return has_hash;
}

/*
 * Return true if no checkpoint has written NAME since the server's set, and the WAL has only gone on. The
 * server's NAME then fits, even if we had completed it and would now get other bytes.
 */
static bool
continues_stored_log(const struct transfer *self)
{
    const struct copy_item *main = &self->stored[PART_MAIN], *wal = &self->stored[PART_WAL];
    const struct snapshot_part *parts = self->snapshot.parts;

    return self->facts[PART_WAL].is_local && !main->is_placeholder && !self->plan->resends &&
        main->mtime_ns == local_mtime_ns(&parts[PART_MAIN].live.found) &&
        sqlite_stored_wal_goes_on(&self->snapshot, wal);
}

/* A NAME that the server has is self-contained, so we need not look into its logs. */
static enum snapshot_outcome
read_and_compare(struct transfer *self, bool copies_main)
{
    enum snapshot_outcome outcome = sqlite_snapshot_take(&self->snapshot, copies_main);

    self->is_completed = false;
    for (enum database_part part = 0; part < DATABASE_PARTS && outcome == SNAPSHOT_TAKEN; part++) {
        struct part_facts *facts = &self->facts[part];

        facts->is_local = self->snapshot.parts[part].exists && !facts->is_excluded;
        facts->is_equal = is_equal(self, part);
    }
    if (outcome == SNAPSHOT_TAKEN && !self->facts[PART_MAIN].is_equal)
        outcome = sqlite_snapshot_complete(&self->snapshot, &self->is_completed);
    if (outcome != SNAPSHOT_TAKEN)
        return outcome;
    if (self->is_completed)
        self->facts[PART_MAIN].is_equal = continues_stored_log(self) || is_equal(self, PART_MAIN);
    return sqlite_snapshot_is_intact(&self->snapshot) ? SNAPSHOT_TAKEN : SNAPSHOT_SPOILED;
}

/*
 * A backup reads a placeholder's bytes from the folder, later. So a database in use gets a real copy if
 * that fits, and always if the folder does not have our bytes.
 */
static bool
is_served(const struct transfer *self, enum database_part part, const struct copy_item *item)
{
    return copy_is_served(self->plan, item) && !(part == PART_MAIN && self->is_completed);
}

/* Describe a local part, and note whether it must go although the server has its bytes. */
static void
describe(struct transfer *self, enum database_part part)
{
    const struct snapshot_part *read = &self->snapshot.parts[part];
    const struct copy_item *stored = &self->stored[part];
    struct copy_item *item = &self->upload->parts[part].item;
    struct part_facts *facts = &self->facts[part];
    bool changes_form;

    self->options[part] = *self->upload->options;
    copy_prepare_file(self->plan, item, &read->live, &self->options[part]);
    item->size = read->size;
    item->stamp = part == PART_MAIN && self->is_completed ? 0 : read->live.stamp;
    item->is_new = !facts->is_stored;
    item->has_grown = facts->is_stored && stored->size < item->size && !stored->is_link;
    item->terms.is_served = is_served(self, part, item);
    item->has_grown &= !self->plan->resends && !item->terms.is_served && !stored->is_placeholder;
    item->has_other_mode = item->mode != stored->mode ||
        (item->attributes && !metadata_lines_match(item->attributes, stored->attributes));
    changes_form = stored->is_placeholder
        ? !item->terms.is_served
        : item->terms.is_served && part == PART_MAIN && self->upload->gives_up_copy;
    facts->needs_upload = self->plan->resends || changes_form ||
        !copy_is_same_time(self->options[part].mtime_ns, stored->mtime_ns);
}

static void
decide(struct transfer *self)
{
    struct sqlite_upload *upload = self->upload;

    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        upload->is_in_use |= self->snapshot.parts[part].is_copied;
    self->plan->is_busy |= upload->is_in_use;
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        const struct part_facts *facts = &self->facts[part];

        upload->parts[part].is_local = facts->is_local;
        upload->parts[part].is_stored = facts->is_stored && !facts->is_excluded;
        upload->parts[part].item.destroys = facts->is_stored && !facts->is_equal;
        if (facts->is_local)
            describe(self, part);
    }
    self->steps = sqlite_decide_steps(self->facts);
}

static bool
prepare_bridge(struct transfer *self)
{
    return self->steps.count == 0 || self->steps.at[0].action != SQLITE_BRIDGE ||
        sqlite_stored_bridge(&self->snapshot, &self->stored[PART_MAIN]) == SNAPSHOT_TAKEN;
}

/* A set that fits only in part does not begin. */
static bool
fits(struct transfer *self)
{
    const uint64_t free_bytes = self->plan->free_bytes;
    bool has_room = true;

    for (size_t i = 0; i < self->steps.count && has_room; i++) {
        struct copy_item item = self->upload->parts[self->steps.at[i].part].item;

        item.needs_copy = self->steps.at[i].action == SQLITE_SEND;
        if (self->steps.at[i].action == SQLITE_BRIDGE)
            item = (struct copy_item){ .path = item.path,
                .size = self->snapshot.bridge.size,
                .needs_copy = true };
        has_room = copy_reserve_space(self->plan, &item);
    }
    self->plan->free_bytes = free_bytes;
    return has_room;
}

/* ---- the steps ------------------------------------------------------------------------------- */

/* Our own logs get the owner and the mode of the database, like those of SQLite. */
static void
empty_log(struct transfer *self, enum database_part part)
{
    AUTO_FREE char *uri = copy_uri(self->plan, &self->stored[part]);
    struct knarr_result result;

    knarr_write(self->plan->knarr, uri, "", 0, &self->options[PART_MAIN], &result);
    copy_check_result(self->plan, &result);
}

static void
send_bridge(struct transfer *self)
{
    AUTO_FREE char *uri = copy_uri(self->plan, &self->stored[PART_WAL]);
    struct local_source source;
    struct knarr_result result;

    if (!sqlite_snapshot_open(&self->snapshot, &self->snapshot.bridge, &source)) {
        copy_report_errno(self->plan, self->snapshot.bridge.whole_path, "read");
        return;
    }
    source_put(&source, self->plan->knarr, uri, &self->options[PART_MAIN], &result);
    source_close(&source);
    copy_check_result(self->plan, &result);
}

/* Is asked before the last bytes of NAME leave. */
static bool
confirm_main(void *context)
{
    const struct transfer *self = context;

    return sqlite_snapshot_is_intact(&self->snapshot);
}

/* False: NAME has changed during its upload, which has had no effect. */
static bool
send_part(struct transfer *self, enum database_part part)
{
    struct copy_item *item = &self->upload->parts[part].item;
    AUTO_FREE char *uri = copy_uri(self->plan, item);
    struct local_source source;
    struct knarr_result result;

    if (!sqlite_snapshot_open(&self->snapshot, &self->snapshot.parts[part], &source)) {
        copy_report_errno(self->plan, self->snapshot.parts[part].whole_path, "read");
        return true;
    }
    source.terms = item->terms;
    source.terms.repeats = is_known(self, part) && self->facts[part].is_equal;
    source.confirm = part == PART_MAIN ? confirm_main : nullptr;
    source.context = self;
    (item->has_grown ? source_put_grown : source_put)(&source, self->plan->knarr, uri,
        &self->options[part], &result);
    source_close(&source);
    item->needs_copy = result.outcome == KNARR_DONE;
    if (item->needs_copy)
        hash_cache_add(&self->plan->hashes, item->stamp, result.hash);
    if (source.terms.repeats && !source.is_torn && strcmp(result.cause, "conflict") == 0)
        copy_fail_as_altered(self->plan, item);
    else if (!source.is_torn)
        copy_check_result(self->plan, &result);
    knarr_result_clear(&result);
    return !source.is_torn;
}

static void
remove_part(struct transfer *self, enum database_part part)
{
    AUTO_FREE char *uri = copy_uri(self->plan, &self->stored[part]);
    struct knarr_result result;

    knarr_remove(self->plan->knarr, uri, false, self->upload->options, &result);
    if (strcmp(result.cause, "not_found") == 0)
        result.outcome = KNARR_DONE;
    self->upload->parts[part].is_stored = !copy_check_result(self->plan, &result);
}

/* A part that was not sent may still have a new mode or owner. */
static void
keep_part(struct transfer *self, enum database_part part)
{
    const struct copy_item *item = &self->upload->parts[part].item;
    AUTO_FREE char *uri = copy_uri(self->plan, item);
    struct knarr_write_options options = self->options[part];
    struct knarr_result result;
    struct message request;

    hash_cache_add(&self->plan->hashes, item->stamp, self->stored[part].hash);
    if (!item->has_other_mode)
        return;
    options.mtime_ns = 0;
    request = chmod_message(uri, item->mode, &options);
    pages_change(self->plan->knarr, &request, options.wait, &result);
    copy_check_result(self->plan, &result);
}

/* False: as in send_part(). */
static bool
take_steps(struct transfer *self)
{
    for (size_t i = 0; i < self->steps.count && goes_on(self); i++) {
        const struct sqlite_step step = self->steps.at[i];

        if (step.action == SQLITE_BRIDGE)
            send_bridge(self);
        if (step.action == SQLITE_EMPTY)
            empty_log(self, step.part);
        if (step.action == SQLITE_SEND && !send_part(self, step.part))
            return false;
        if (step.action == SQLITE_REMOVE)
            remove_part(self, step.part);
    }
    for (enum database_part part = 0; part < DATABASE_PARTS && goes_on(self); part++)
        if (self->facts[part].is_local && !self->upload->parts[part].item.needs_copy)
            keep_part(self, part);
    return true;
}

/* ---- attempts -------------------------------------------------------------------------------- */

static void
ask_server(struct transfer *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS && goes_on(self); part++) {
        struct copy_item *stored = &self->stored[part];
        struct part_facts *facts = &self->facts[part];

        copy_item_fini(stored);
        *stored = (struct copy_item){ .path = self->snapshot.parts[part].path };
        facts->is_stored = copy_stat_row(self->plan, stored) && !stored->is_directory;
        facts->is_stored_empty = stored->size == 0;
        facts->is_excluded = self->upload->is_excluded[part];
        facts->is_protected = self->upload->is_protected[part];
    }
}

static enum sqlite_outcome
attempt(struct transfer *self, bool copies_main)
{
    const enum snapshot_outcome outcome = read_and_compare(self, copies_main);

    if (outcome != SNAPSHOT_TAKEN)
        return outcome == SNAPSHOT_GONE ? SQLITE_UPLOAD_GONE : SQLITE_UPLOAD_BUSY;
    decide(self);
    if (self->steps.is_held)
        return SQLITE_UPLOAD_HELD;
    if (prepare_bridge(self) && fits(self) && take_steps(self))
        return SQLITE_UPLOAD_DONE;
    ask_server(self);
    return SQLITE_UPLOAD_BUSY;
}

enum sqlite_outcome
sqlite_upload(struct sqlite_upload *upload)
{
    struct transfer self = { .upload = upload, .plan = upload->plan };
    enum sqlite_outcome outcome = SQLITE_UPLOAD_BUSY;
    const uint64_t until_ms = clock_ms() + READING_MS;

    sqlite_snapshot_init(&self.snapshot, self.plan, upload->name);
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        upload->parts[part].item.path = database_path(upload->name, part);
    ask_server(&self);
    for (unsigned count = 0; outcome == SQLITE_UPLOAD_BUSY && goes_on(&self) &&
         (count < READINGS_MIN || clock_ms() < until_ms);
         count++) {
        poll(nullptr, 0, count > 0 ? PAUSE_MS : 0);
        outcome = attempt(&self, count > 0);
    }
    if (!goes_on(&self))
        outcome = SQLITE_UPLOAD_FAILED;
    if (outcome == SQLITE_UPLOAD_BUSY)
        copy_fail(self.plan,
            "the database %s changed whenever it was read, so its last good copy stays, if it has "
            "one; let its program pause, or write a dump",
            self.snapshot.parts[PART_MAIN].whole_path);
    for (enum database_part part = 0; part < DATABASE_PARTS; part++)
        copy_item_fini(&self.stored[part]);
    sqlite_snapshot_fini(&self.snapshot);
    return outcome;
}

void
sqlite_upload_fini(struct sqlite_upload *self)
{
    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        free(self->parts[part].item.path);
        copy_item_fini(&self->parts[part].item);
    }
}
