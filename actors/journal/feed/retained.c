#include "actors/journal/feed/retained_internal.h"

#include "actors/journal/alarm/alarm.h"
#include "actors/journal/feed/feed.h"
#include "actors/journal/notes.h"
#include "actors/journal/rows/ages.h"
#include "actors/journal/rows/rows.h"
#include "actors/manifest/thinning.h"
#include "backends/encrypted/encrypted.h"
#include "backends/place/verification.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>
#include <sys/stat.h>

constexpr size_t BATCH = 256;        /* rows or names; other work may follow each batch */
constexpr uint64_t REVIEW_MS = 5000; /* other programs may fill the disk, too */
constexpr uint64_t FREEING_MS =
    40000; /* btrfs frees the blocks of a file only at its next commit */

static constexpr char HAD_TAKER[] = "retained/had_taker"; /* 1: a backup took all changes */
/* The wall clock minus the time of use, when the first of the retained versions was lost. */
static constexpr char OFFSET_NS[] = "retained/offset_ns";

void
retained_open(struct journal *self)
{
    self->retained = memory_new(sizeof *self->retained);
    self->retained->jobs = (struct fibers){ .owner = self, .limit = SIZE_MAX };
    self->retained->verified.is_near = true;
}

void
retained_cancel(struct journal *self)
{
    fibers_cancel(&self->retained->jobs);
}

void
retained_close(struct journal *self)
{
    verified_copies_fini(&self->retained->verified);
    free(self->retained);
}

bool
retained_is_empty(const struct journal *self)
{
    return self->retained->versions == 0;
}

uint64_t
retained_bytes(const struct journal *self)
{
    return self->retained->usage.bytes;
}

static bool
is_on_disk(const struct journal *self)
{
    return (self->primary_kind->traits & HAS_NO_NETWORK) &&
        (self->primary_kind->traits & IS_PERSISTENT);
}

static bool
may_retain(const struct journal *self)
{
    return is_on_disk(self) && !self->conf->cluster.name;
}

bool
retained_covers_path(const struct journal *self, const char *path)
{
    const struct conf_folder *folder = conf_folder_of(self->conf, path);

    return folder && folder->has_copy && may_retain(self);
}

/* ---- one version ----------------------------------------------------------------------------- */

struct retained_path
retained_path(const struct catalog_row *row)
{
    struct retained_path path;

    snprintf(path.text, sizeof path.text, RETAINED_DIRECTORY "/%s", retained_name(row).text);
    return path;
}

static bool
change_now(struct journal *self, struct change change)
{
    change.seq = primary_number(self);
    return blocking_change(primary_place(self, nullptr), &change, nullptr, &(struct report){}) ==
        DONE;
}

static struct retained_usage
usage_of(const struct catalog_row *row)
{
    return row_is_file(row) ? (struct retained_usage){ row->size, 1 } : (struct retained_usage){};
}

static void
usage_subtract(struct retained_usage *usage, struct retained_usage part)
{
    usage->bytes -= MIN(usage->bytes, part.bytes);
    usage->files -= MIN(usage->files, part.files);
}

static void
count(struct retained *self, const struct catalog_row *row)
{
    self->versions++;
    self->usage.bytes += usage_of(row).bytes;
    self->usage.files += usage_of(row).files;
}

static void
delete_row(struct journal *self, const struct catalog_row *row)
{
    if (!catalog_retained_delete(self->catalog, row))
        return;
    self->retained->versions -= self->retained->versions > 0;
    usage_subtract(&self->retained->usage, usage_of(row));
    journal_touch(self);
}

void
retained_drop(struct journal *self, const struct catalog_row *row)
{
    if (row_is_file(row))
        change_now(self, (struct change){ .kind = REMOVE, .path = retained_path(row).text });
    delete_row(self, row);
}

static void
put_row(struct journal *self, const struct op *op, const struct catalog_row *row)
{
    if (retained_is_empty(self))
        catalog_note_number(self->catalog, OFFSET_NS, op_changed_ns(op) - ages_use_ns(self));
    delete_row(self, row); /* left by a change that the primary has refused */
    catalog_retained_put(self->catalog,
        &(struct catalog_retained){ .row = *row,
            .lost_ns = op_changed_ns(op),
            .lost_seq = op->seq,
            .head = catalog_head(self->catalog) });
    count(self->retained, row);
    self->retained->review_ms = 0;
}

/*
 * Return true if the file has the row's content. A replay has to read it: a power cut may have torn a
 * recent file, and the row's own path may already have a later one with the same size and time.
 */
static bool
has_content(struct journal *self, const char *path, const struct catalog_row *row)
{
    const struct blocking place = primary_place(self, nullptr);
    const struct fingerprint wanted = row_fingerprint(row);
    struct verification copy = { .path = path, .owner = row->path };
    struct lookup found = { .path = path };
    struct report ignored;

    if (blocking_lookup(place, &found, &ignored) != DONE || found.entry.is_placeholder ||
        !fingerprint_fits(&wanted, found.entry.size, found.entry.mtime_ns))
        return false;
    if (!self->replay || (row->seq <= self->checkpoint_seq && strcmp(path, row->path) != 0))
        return true;
    const bool is_right = verify_copy(place, &copy, &wanted, &ignored) == DONE;

    verification_fini(&copy);
    return is_right;
}

/* Give the file its second name. A failure costs the version, but never the change. */
static bool
link_file(struct journal *self, const struct catalog_row *row)
{
    const struct retained_path name = retained_path(row);

    if (!row_is_file(row) || (self->replay && has_content(self, name.text, row)))
        return true;
    if (!has_content(self, row->path, row))
        return false;
    if (!self->retained->has_directory)
        self->retained->has_directory = change_now(self,
            (struct change){ .kind = MKDIR, .path = RETAINED_DIRECTORY, .mode = S_IRWXU });
    return self->retained->has_directory &&
        change_now(self,
            (struct change){ .kind = LINK,
                .path = row->path,
                .to = name.text,
                .never_copies = true });
}

/* ---- the first and the last of a day --------------------------------------------------------- */

struct thinning {
    struct journal *journal;
    uint64_t until_seq; /* a replay has rows for later changes, but not yet their files */
    struct bytes versions;
    size_t index;
    struct catalog_retained kept; /* the last one so far; its texts are invalid */
    struct attributes kept_attributes;
};

static bool
describe_version(void *context, const struct catalog_retained *version)
{
    struct thinning *self = context;
    struct catalog_loss loss;
    struct tm parts = {};

    if (version->lost_seq > self->until_seq)
        return true;
    clock_local((time_t) (version->lost_ns / SECOND_NS), &parts);
    const struct retained_version described = {
        .day = ((uint64_t) parts.tm_year * 366) + (uint64_t) parts.tm_yday,
        .is_for_undo =
            catalog_loss_get(self->journal->catalog, version->row.path, version->row.seq, &loss) &&
            !loss.is_back,
    };

    bytes_add(&self->versions, (struct view){ (const char *) &described, sizeof described });
    return true;
}

/* A directory gets a new time with each of its files. That is no reason for a gap in its past. */
static bool
continues_directory(const struct thinning *self, const struct catalog_row *row)
{
    return row->kind == MKDIR && self->kept.row.kind == MKDIR && self->kept.row.mode == row->mode &&
        self->kept.lost_ns == row->changed_ns &&
        view_equal(attributes_view(&self->kept_attributes), row->attributes);
}

static bool
drop_if_between(void *context, const struct catalog_retained *version)
{
    struct thinning *self = context;

    if (version->lost_seq > self->until_seq)
        return true;
    if (retained_stays((const void *) self->versions.at,
            self->versions.length / sizeof(struct retained_version), self->index++)) {
        self->kept = *version;
        attributes_fill(&self->kept_attributes, version->row.attributes);
        return true;
    }
    if (continues_directory(self, &version->row)) {
        self->kept.lost_ns = version->lost_ns;
        catalog_retained_extend(self->journal->catalog, self->kept.id, version->lost_ns);
    }
    retained_drop(self->journal, &version->row);
    return true;
}

static void
thin(struct journal *self, const char *path, uint64_t until_seq)
{
    struct thinning thinning = { .journal = self,
        .until_seq = self->replay ? until_seq : UINT64_MAX };

    catalog_retained_at(self->catalog, path, describe_version, &thinning);
    catalog_retained_at(self->catalog, path, drop_if_between, &thinning);
    bytes_free(&thinning.versions);
}

/* ---- what a change takes away ---------------------------------------------------------------- */

static bool
is_connected(struct journal *self, unsigned b)
{
    return (conf_durable_receivers(self->conf) >> b & 1) && feed_of(self, b)->session.is_open &&
        !limits_is_paused(self, b) && !feed_down_reason(self, b) &&
        !self->conf->backups[b].is_narrow;
}

/* A full backup stays connected, and shows only in the files that it fails to store. */
static bool
has_backup(struct journal *self, const struct catalog_row *row)
{
    struct catalog_failed failed;

    for (unsigned b = 0; b < self->backup_count; b++)
        if (is_connected(self, b) &&
            !(catalog_failed_get(self->catalog, self->ids[b], row->path, &failed) &&
                failed.failures > 0))
            return true;
    return feed_holders(self, row) != 0;
}

static bool
lacks_file(struct journal *self, const struct catalog_row *row)
{
    const struct retained_path name = retained_path(row);
    struct report report;

    return is_absent(blocking_lookup(encrypted_unwrap(primary_place(self, nullptr)),
                         &(struct lookup){ .path = name.text }, &report),
        &report);
}

/* A replay knows the backups only as of the last checkpoint. A link shows that they have left since. */
static bool
had_backup(struct journal *self, const struct catalog_row *row)
{
    if (catalog_number(self->catalog, HAD_TAKER) > 0)
        return lacks_file(self, row);
    for (unsigned b = 0; b < self->backup_count; b++) {
        const struct backup_progress progress =
            journal_progress(self->catalog, self->backups[b].name);

        if ((conf_durable_receivers(self->conf) >> b & 1) && !feed_hides(self, b, row->path) &&
            journal_has_applied(self->catalog, &progress, row))
            return true;
    }
    return false;
}

struct taking {
    struct journal *journal;
    const struct op *op;
    uint8_t new_hash[CONTENT_HASH_BYTES]; /* that the path gets; or zeros */
    char after[PATH_BYTES_MAX + 1];
    bool has_retained;
};

/* Whoever has given each backup a keep_days of 0 wants nothing to stay. */
static bool
wants_versions(const struct journal *self)
{
    const uint64_t receivers = conf_durable_receivers(self->conf);

    return receivers == 0 || (receivers & feeds_with_versions(self)) != 0;
}

static bool
is_worth_retaining(const struct taking *taking, const struct catalog_row *row)
{
    struct journal *self = taking->journal;
    const bool is_lost_content = !row->is_placeholder && content_hash_view(row->hash).length > 0 &&
        memcmp(row->hash, taking->new_hash, sizeof row->hash) != 0;

    return !row->is_uncertain && (row->kind == MKDIR || is_lost_content) &&
        retained_covers_path(self, row->path) &&
        !(self->replay ? had_backup(self, row) : has_backup(self, row));
}

static void
take_row(void *context, const struct catalog_row *found)
{
    struct taking *taking = context;
    struct journal *self = taking->journal;
    struct catalog_row row = *found;
    struct attributes attributes; /* the next read replaces the catalog's copy */

    snprintf(taking->after, sizeof taking->after, "%s", row.path);
    attributes_fill(&attributes, row.attributes);
    row.attributes = attributes_view(&attributes);
    if (!is_worth_retaining(taking, &row) || !(self->replay || link_file(self, &row)))
        return;
    put_row(self, taking->op, &row);
    taking->has_retained = true;
    if (!self->replay)
        thin(self, row.path, taking->op->seq);
}

static bool
touches_folder(const struct journal *self, const char *path)
{
    for (size_t i = 0; i < self->conf->folder_count; i++)
        if (self->conf->folders[i].has_copy &&
            path_overlaps(view_of(path), view_of(self->conf->folders[i].target)))
            return true;
    return false;
}

/* Retain what the change removes or replaces. Returns true if there is any such version. */
static bool
take_rows(struct journal *self, const struct op *op, struct fiber *fiber)
{
    const char *path = op->to ? op->to : op->path;
    const bool is_tree = op->kind == REMOVE_TREE && !op->only_if_empty;
    const bool changes_only_file = op->is_tail || op->has_grown || op->kind == RELEASE ||
        (op->kind == CHMOD && !op->is_directory);
    struct catalog_row row;

    if (changes_only_file || !may_retain(self) || !wants_versions(self) ||
        !touches_folder(self, path))
        return false;
    struct taking taking = { .journal = self, .op = op };

    if (op->kind == PUT)
        memcpy(taking.new_hash, op->hash, sizeof op->hash);
    else if (op->kind == RENAME && catalog_row_get(self->catalog, op->path, &row))
        memcpy(taking.new_hash, row.hash, sizeof row.hash);
    if (catalog_row_get(self->catalog, path, &row))
        take_row(&taking, &row);
    while (is_tree && !fiber_is_cancelled(fiber)) {
        AUTO_FREE char *after = view_dup(view_of(taking.after));

        if (catalog_rows(self->catalog, path, after, BATCH, take_row, &taking) < BATCH)
            break;
        fiber_pause(fiber);
    }
    return taking.has_retained;
}

static bool
link_again(void *journal, const struct catalog_retained *version)
{
    if (link_file(journal, &version->row))
        thin(journal, version->row.path, version->lost_seq);
    else
        retained_drop(journal, &version->row);
    return true;
}

void
retained_keep(struct journal *self, struct step *step)
{
    if (self->replay) {
        catalog_retained_by(self->catalog, step->op->seq, link_again, self);
        return;
    }
    retained_make_room(self, body_view(&step->op->body).length);
    step->op->has_retained = take_rows(self, step->op, step->place.fiber);
}

void
retained_note_again(struct journal *self, const struct op *op)
{
    take_rows(self, op, nullptr);
}

/* A version must last exactly until the next row begins; see rows_note(). */
void
retained_date(struct journal *self, const struct op *op)
{
    struct catalog_row row;

    if (!op->has_retained)
        return;
    catalog_row_get(self->catalog, op->path, &row);
    catalog_retained_date(self->catalog, op->seq, row.changed_ns);
}

/* The removal of a tree may have stopped halfway. */
static bool
drop_if_present(void *journal, const struct catalog_retained *version)
{
    if (!row_is_file(&version->row) || has_content(journal, version->row.path, &version->row))
        retained_drop(journal, &version->row);
    return true;
}

void
retained_note_refused(struct journal *self, const struct op *op)
{
    if (op->has_retained)
        catalog_retained_by(self->catalog, op->seq, drop_if_present, self);
}

/* ---- a start --------------------------------------------------------------------------------- */

static bool
count_or_drop(void *journal, const struct catalog_retained *version)
{
    struct journal *self = journal;

    count(self->retained, &version->row);
    if (!may_retain(self) || (row_is_file(&version->row) && lacks_file(self, &version->row)))
        retained_drop(self, &version->row);
    return true;
}

static void
remove_unknown_files(struct journal *self)
{
    const struct blocking place = encrypted_unwrap(primary_place(self, nullptr));
    const struct listing listing = { .path = RETAINED_DIRECTORY, .limit = BATCH, .sweeps = true };
    struct names names = { .has_more = true };

    while (names.has_more && blocking_list(place, &listing, &names, &(struct report){}) == DONE)
        for (size_t i = 0; i < names.count; i++) {
            AUTO_FREE char *path = memory_print(RETAINED_DIRECTORY "/%s", names.at[i].name);

            if (!catalog_retained_has(self->catalog, names.at[i].name))
                change_now(self, (struct change){ .kind = REMOVE_TREE, .path = path });
        }
    names_free(&names);
}

void
retained_reconcile(struct journal *self)
{
    self->retained->versions = 0;
    self->retained->usage = (struct retained_usage){};
    catalog_retained_after(self->catalog, 0, count_or_drop, self);
    if (is_on_disk(self))
        remove_unknown_files(self);
    if (catalog_forgotten_ns(self->catalog) == 0) /* this catalog knows nothing of earlier times */
        catalog_note_forgotten_ns(self->catalog, clock_wall_ns());
}

/* ---- giving way ------------------------------------------------------------------------------ */

struct review {
    struct journal *journal;
    struct bytes alarms;
    struct retained_usage excess;
    uint64_t dropped_bytes, now_ns;
};

static bool
give_way(void *context, const struct catalog_retained *version)
{
    struct review *self = context;
    const struct retained_path name = retained_path(&version->row);
    struct lookup file = { .path = name.text };

    blocking_lookup(encrypted_unwrap(primary_place(self->journal, nullptr)), &file,
        &(struct report){});
    const uint64_t bytes = file.entry.size - MIN(file.entry.size, file.entry.holes);

    retained_drop(self->journal, &version->row);
    usage_subtract(&self->excess, (struct retained_usage){ bytes, 1 });
    self->dropped_bytes += bytes;
    self->journal->retained->given_up++;
    return self->excess.bytes > 0 || self->excess.files > 0;
}

/*
 * A removed file may keep its blocks for a while, because of its stage or of the file system, and a file
 * that gets a new key exists twice. We count those as free meanwhile, up to half of the reserve.
 * Otherwise each change would cost further versions.
 */
static struct retained_usage
excess_of(const struct retained *self, struct space space, uint64_t wanted_bytes)
{
    space.free_bytes += MIN(self->is_renewing ? UINT64_MAX : self->unfreed_bytes,
        space.total_bytes / RETAINED_FREE_PARTS / 2);
    return retained_excess(space, self->usage, wanted_bytes);
}

bool
retained_has_room(struct journal *self, uint64_t bytes)
{
    return excess_of(self->retained, primary_space(self), bytes).bytes == 0;
}

void
retained_make_room(struct journal *self, uint64_t bytes)
{
    struct retained *retained = self->retained;

    if (retained->usage.files == 0 || self->replay)
        return;
    const struct space space = primary_space(self);

    if (clock_ms() >= retained->unfreed_until_ms)
        retained->unfreed_bytes = 0;
    struct review review = { .journal = self, .excess = excess_of(retained, space, bytes) };

    if (review.excess.bytes == 0 && review.excess.files == 0)
        return;
    review.alarms = folder_alarms_pack(self);
    catalog_retained_files(self->catalog, review.alarms.length > 0, give_way, &review);
    bytes_free(&review.alarms);
    const uint64_t expected = space.free_bytes + retained->unfreed_bytes + review.dropped_bytes;
    const uint64_t found = primary_space(self).free_bytes;

    retained->unfreed_bytes = expected - MIN(expected, found);
    if (clock_ms() >= retained->unfreed_until_ms)
        retained->unfreed_until_ms = clock_ms() + FREEING_MS;
}

static bool
has_alarm(struct view alarms, const char *path)
{
    struct message message;

    while (alarms.length > 0 && message_next(&alarms, &message))
        if (path_overlaps(view_of(path), message.alarm.path))
            return true;
    return false;
}

static bool
drop_if_expired(void *context, const struct catalog_retained *version)
{
    struct review *self = context;
    const uint64_t now_ns = self->now_ns;

    if (retained_has_expired(version->lost_ns, now_ns,
            has_alarm(bytes_view(&self->alarms), version->row.path)))
        retained_drop(self->journal, &version->row);
    /* The later ones are younger, unless the clock was wrong. */
    return version->lost_ns > clock_wall_ns() ||
        retained_has_expired(version->lost_ns, now_ns, false);
}

/*
 * Return the time by which versions expire: the time of use, set to the wall clock whenever nothing is
 * retained.
 *
 * Test: a_version_goes_after_30_days_and_not_when_the_clock_jumps, in retained_story.py.
 */
static uint64_t
expiry_clock_ns(struct journal *self)
{
    const uint64_t now_ns = clock_wall_ns();
    const uint64_t use_ns = ages_use_ns(self) + catalog_number(self->catalog, OFFSET_NS);

    return MIN(use_ns, now_ns);
}

static void
review_all(struct journal *self)
{
    struct retained *retained = self->retained;
    const uint64_t hour = clock_wall_ns() / HOUR_NS;

    if (hour != retained->expiry_hour && !retained_is_empty(self)) {
        struct review review = { .journal = self,
            .alarms = folder_alarms_pack(self),
            .now_ns = expiry_clock_ns(self) };

        catalog_retained_after(self->catalog, 0, drop_if_expired, &review);
        bytes_free(&review.alarms);
        retained->expiry_hour = hour;
    }
    retained_make_room(self, 0);
    retained->review_ms = clock_ms() + REVIEW_MS;
}

/* A full disk gives up a version with each change, so the log gets only a sum now and then. */
static void
log_given_up(struct retained *self)
{
    if (self->given_up == 0 || clock_ms() < self->quiet_until_ms)
        return;
    LOG(WARN, "retained_given_up", "versions=%" PRIu64 " left=%" PRIu64, self->given_up,
        self->usage.files);
    self->given_up = 0;
    self->quiet_until_ms = clock_ms() + (HOUR_NS / 1'000'000);
}

uint64_t
retained_work(struct journal *self)
{
    const bool has_more = fibers_resume(&self->retained->jobs);

    if (!journal_is_serving(self))
        return has_more ? 0 : UINT64_MAX;
    if (clock_ms() >= self->retained->review_ms)
        review_all(self);
    log_given_up(self->retained);
    if (has_more)
        return 0;
    return retained_is_empty(self) ? UINT64_MAX : self->retained->review_ms;
}

static bool
take_head(void *head, const struct catalog_retained *version)
{
    *(uint64_t *) head = version->head;
    return false;
}

uint64_t
retained_save(struct journal *self)
{
    uint64_t head = UINT64_MAX;
    bool has_taker = false;

    for (unsigned b = 0; b < self->backup_count; b++)
        has_taker |= is_connected(self, b) && feed_of(self, b)->failed == 0;
    if (has_taker != (catalog_number(self->catalog, HAD_TAKER) > 0) && self->conf->folder_count > 0)
        catalog_note_number(self->catalog, HAD_TAKER, has_taker);
    /* A backup holds the tombstones back until it has them, and can then answer by itself. */
    if (conf_durable_receivers(self->conf) == 0)
        catalog_retained_after(self->catalog, 0, take_head, &head);
    return head;
}
