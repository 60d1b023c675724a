/*
 * A scan reads the folder's rows in path order, in slices, so that a large folder delays no write.
 * If a change meanwhile touches a path that the scan has passed, the scan gets a correction of +1 or
 * -1 files. Its sum is therefore exact at the moment when it ends.
 *
 * The saved form is a `struct head`, the tallies, and the names of the directories.
 */

#include "actors/journal/alarm/census.h"

#include "actors/journal/alarm/overwritten.h"
#include "actors/journal/alarm/tallies.h"
#include "actors/journal/core/numbers.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

/*
 * Each prefix is followed by the path of the copy. The nodes of a cluster share the numbers, but not
 * the census. So a node that leads again sees that its own census is outdated.
 */
#define SAVED "census:"
#define OVERWRITTEN "census-overwritten:"
#define TAKEN "folder:census:"

static const struct {
    const char *prefix;
    size_t offset; /* in struct bursts */
} saved_numbers[] = {
    { "folder:before-loss:", offsetof(struct bursts, before_loss_ns) },
    { "folder:day-lost:", offsetof(struct bursts, lost) },
    { "folder:day-removed:", offsetof(struct bursts, removed) },
    { "folder:dated:", offsetof(struct bursts, is_dated) },
    { "folder:latest-has-grown:", offsetof(struct bursts, has_grown) },
    { "folder:latest-start:", offsetof(struct bursts, latest.start_ns) },
    { "folder:latest-end:", offsetof(struct bursts, latest.end_ns) },
    { "folder:latest-lost:", offsetof(struct bursts, latest.lost) },
    { "folder:latest-removed:", offsetof(struct bursts, latest.removed) },
    { "folder:latest-overwritten:", offsetof(struct bursts, latest.overwritten) },
    { "folder:latest-young:", offsetof(struct bursts, latest.young) },
    { "folder:latest-young-at:", offsetof(struct bursts, latest.young_ns) },
    { "folder:worst-start:", offsetof(struct bursts, worst.start_ns) },
    { "folder:worst-end:", offsetof(struct bursts, worst.end_ns) },
    { "folder:worst-lost:", offsetof(struct bursts, worst.lost) },
    { "folder:worst-overwritten:", offsetof(struct bursts, worst.overwritten) },
    { "folder:worst-young:", offsetof(struct bursts, worst.young) },
    { "folder:worst-young-at:", offsetof(struct bursts, worst.young_ns) },
};

enum { LARGE_FROM_PART = 4, ALL_FROM_FILES = 5 };
enum { UNSAVED_PART = 100 }; /* of the files may have grown before we write the census again */
enum { OVERWRITTEN_PER_FILE = 4 };
enum { SLICE_ROWS = 512 };
static const uint64_t day_ns = UINT64_C(86400) * 1000000000;

struct head {
    uint64_t taken_ns, is_provisional, count;
    uint64_t excludes; /* their digest */
};

struct census {
    struct census *next;
    const char *path;
    char *const *excludes;
    uint64_t excludes_digest;
    bool is_loaded;

    struct head head; /* taken_ns 0: there is no census */
    struct tallies taken;
    int32_t *present; /* for each tally; NULL before the first scan */
    uint64_t files, lost;
    uint64_t present_files; /* young ones, too */
    uint64_t unhashed;      /* rows of the last scan; each may be one of the lost files */
    uint64_t unsaved_growths;
    bool may_miss_copies; /* a file has grown since the last scan; see follow() */
    struct bursts bursts, saved_bursts;
    struct overwritten overwritten;

    struct census_scan {
        bool runs, renews, is_provisional;
        char after[PATH_BYTES_MAX + 1];
        struct tallies found;
        uint64_t unhashed;
    } scan;
};

/* ---- the saved form -------------------------------------------------------------------------- */

static uint64_t
number_of(struct journal *journal, const struct census *self, const char *prefix)
{
    char *name = memory_print("%s%s", prefix, self->path);
    const uint64_t number = catalog_number(journal->catalog, name);

    free(name);
    return number;
}

static void
note_number(struct journal *journal, const struct census *self, const char *prefix, uint64_t number)
{
    char *name = memory_print("%s%s", prefix, self->path);

    catalog_note_number(journal->catalog, name, number);
    free(name);
}

static uint64_t *
number_in(struct bursts *bursts, size_t index)
{
    return (void *) ((char *) bursts + saved_numbers[index].offset);
}

static void
save_overwritten(struct journal *journal, struct census *self)
{
    char *name = memory_print(OVERWRITTEN "%s", self->path);
    struct bytes saved = overwritten_save(&self->overwritten, &self->bursts);

    catalog_note_secret(journal->catalog, name, bytes_view(&saved));
    bytes_free(&saved);
    free(name);
}

static void
load_overwritten(struct journal *journal, struct census *self)
{
    char *name = memory_print(OVERWRITTEN "%s", self->path);
    struct bytes saved = catalog_secret(journal->catalog, name);

    overwritten_load(&self->overwritten, bytes_view(&saved));
    bytes_free(&saved);
    free(name);
}

static void
save_bursts(struct journal *journal, struct census *self)
{
    for (size_t i = 0; i < sizeof saved_numbers / sizeof *saved_numbers; i++)
        if (*number_in(&self->bursts, i) != *number_in(&self->saved_bursts, i))
            note_number(journal, self, saved_numbers[i].prefix, *number_in(&self->bursts, i));
    self->saved_bursts = self->bursts;
    if (self->overwritten.is_unsaved)
        save_overwritten(journal, self);
}

static void
load_bursts(struct journal *journal, struct census *self)
{
    struct bursts *bursts = &self->bursts;

    for (size_t i = 0; i < sizeof saved_numbers / sizeof *saved_numbers; i++)
        *number_in(bursts, i) = number_of(journal, self, saved_numbers[i].prefix);
    self->saved_bursts = *bursts;
    /* Version 1.0 kept no count. With one that is too high, no burst gets the blame for its loss. */
    if (bursts->lost == 0 && bursts->worst.start_ns == 0 &&
        (bursts->before_loss_ns > 0 || number_of(journal, self, FOLDER_LOSSES) > 0))
        bursts->lost = UINT32_MAX;
}

static void
save(struct journal *journal, struct census *self)
{
    char *name = memory_print(SAVED "%s", self->path);
    struct bytes saved = { NULL, 0, 0 };

    self->unsaved_growths = 0;
    self->head.count = tallies_count(&self->taken);
    if (self->head.taken_ns > 0)
        bytes_add(&saved, (struct view){ (const char *) &self->head, sizeof self->head });
    bytes_add(&saved, bytes_view(&self->taken.all));
    bytes_add(&saved, bytes_view(&self->taken.directories));
    catalog_note_secret(journal->catalog, name, bytes_view(&saved));
    note_number(journal, self, TAKEN, self->head.taken_ns);
    save_overwritten(journal, self);
    save_bursts(journal, self);
    bytes_free(&saved);
    free(name);
}

/* After a crash, the few files whose growth was not saved count as lost. That is far from an alarm. */
void
censuses_save(struct journal *journal, bool is_last)
{
    for (struct census *self = journal->censuses; self; self = self->next)
        if (self->unsaved_growths > (is_last ? 0 : tallies_count(&self->taken) / UNSAVED_PART))
            save(journal, self);
        else
            save_bursts(journal, self);
}

static void
parse(struct census *self, struct view saved, uint64_t taken_ns)
{
    struct head head;

    if (saved.length < sizeof head)
        return;
    memcpy(&head, saved.at, sizeof head);
    saved = view_after(saved, sizeof head);
    if (head.taken_ns != taken_ns || head.count > saved.length / sizeof(struct tally))
        return;
    self->head = head;
    bytes_add(&self->taken.all, (struct view){ saved.at, head.count * sizeof(struct tally) });
    bytes_add(&self->taken.directories, view_after(saved, self->taken.all.length));
}

/* With other excludes, the files that are now left out would count as lost. */
static bool
is_usable(const struct census *self)
{
    return self->head.taken_ns > 0 && self->head.excludes == self->excludes_digest;
}

static void
load(struct journal *journal, struct census *self)
{
    char *name = memory_print(SAVED "%s", self->path);
    struct bytes saved = catalog_secret(journal->catalog, name);

    parse(self, bytes_view(&saved), number_of(journal, self, TAKEN));
    load_bursts(journal, self);
    load_overwritten(journal, self);
    self->is_loaded = true;
    bytes_free(&saved);
    free(name);
}

void
censuses_load(struct journal *journal)
{
    for (struct census *self = journal->censuses; self; self = self->next)
        if (!self->is_loaded && journal->conf->cluster.role != AS_STANDBY)
            load(journal, self);
}

bool
census_begin(struct census *self)
{
    self->scan.runs |= self->head.taken_ns > 0 && !self->present;
    return is_usable(self);
}

/* ---- a census -------------------------------------------------------------------------------- */

struct census *
census_new(struct journal *journal, const char *path)
{
    struct census *self = memory_new(sizeof *self);

    self->path = path;
    LL_PREPEND(journal->censuses, self);
    return self;
}

static void
clear(struct census *self)
{
    tallies_fini(&self->taken);
    tallies_fini(&self->scan.found);
    overwritten_fini(&self->overwritten);
    free(self->present);
    *self = (struct census){ self->next, self->path, .excludes = self->excludes,
        .excludes_digest = self->excludes_digest, .is_loaded = self->is_loaded,
        .saved_bursts = self->saved_bursts };
}

void
census_free(struct journal *journal, struct census **self)
{
    LL_DELETE(journal->censuses, *self);
    clear(*self);
    free(*self);
    *self = NULL;
}

void
census_set_excludes(struct census *self, char *const *excludes)
{
    self->excludes = excludes;
    self->excludes_digest = patterns_digest(excludes);
}

void
census_forget(struct journal *journal, struct census *self)
{
    if (!self->is_loaded)
        load_bursts(journal, self); /* only the numbers that differ are written */
    clear(self);
    save(journal, self);
    journal_commit_soon(journal);
}

static uint64_t
count_lost(const struct census *self)
{
    return self->lost - MIN(self->lost, self->unhashed);
}

static bool
is_large_part(uint64_t lost, uint64_t files)
{
    return lost >= BURST_LARGE_FILES && lost * LARGE_FROM_PART >= files;
}

struct census_count
census_count(const struct census *self)
{
    const uint64_t lost = count_lost(self), young = self->present ? self->bursts.worst.young : 0;

    return (struct census_count){ self->present || self->head.taken_ns == 0, lost + young, young,
        .is_large = is_large_part(lost, self->files) ||
            is_large_part(lost + young, MAX(self->files, self->present_files)) ||
            (lost >= ALL_FROM_FILES && lost == self->files) };
}

struct bursts *
census_bursts(struct census *self)
{
    return &self->bursts;
}

void
census_renew(struct census *self, bool is_provisional)
{
    const bool is_fresh = is_usable(self) && !self->head.is_provisional &&
        clock_wall_ns() - self->head.taken_ns < day_ns;

    if (self->head.taken_ns > 0 && !is_usable(self))
        clear(self);
    if (is_fresh || census_count(self).is_large)
        return;
    self->scan.runs = self->scan.renews = true;
    self->scan.is_provisional = is_provisional;
}

struct undo
census_undo(struct journal *journal, const struct census *self, uint64_t alarm)
{
    struct undo undo = bursts_undo(&self->bursts, alarm);

    if (undo.at_ns == 0)
        undo.at_ns = number_of(journal, self, TAKEN);
    return undo;
}

struct bytes
censuses_pack_alarms(struct journal *journal)
{
    struct bytes alarms = { NULL, 0, 0 };

    for (const struct census *self = journal->censuses; self; self = self->next) {
        const uint64_t lost = number_of(journal, self, FOLDER_LOSSES);
        const uint64_t undo_ns = census_undo(journal, self, lost).at_ns;
        const struct message_alarm alarm = { view_of(self->path),
            bursts_earliest_undo_ns(&self->bursts, undo_ns), undo_ns };

        if (lost > 0 || census_count(self).is_large)
            message_append(&(struct message){ .tag = FOLDER_ALARM, .alarm = alarm }, &alarms);
    }
    return alarms;
}

void
census_list_losses(const struct census *self, char *list, size_t capacity)
{
    const struct bytes *names = &self->taken.directories;
    const struct tally *at = tallies_at(&self->taken);
    int32_t *lost = memory_new((names->length + 1) * sizeof *lost); /* by the name's offset */

    for (size_t i = 0; self->present && i < tallies_count(&self->taken); i++)
        if (self->present[i] <= 0 && at[i].directory < names->length)
            lost[at[i].directory] += at[i].files;
    list[0] = '\0';
    for (size_t used = 0, worst = 0;; lost[worst] = 0) {
        for (size_t i = 0; i < names->length; i += strlen(names->at + i) + 1)
            worst = lost[i] > lost[worst] ? i : worst;
        if (lost[worst] == 0 || used + strlen(names->at + worst) + 1 >= capacity)
            break;
        used += (size_t) sprintf(list + used, "%s\n", names->at + worst);
    }
    free(lost);
}

/* ---- scans ----------------------------------------------------------------------------------- */

/* Return the part of a file's path below the folder. NULL: the file is outside, or excluded. */
static const char *
counted_part(const struct census *self, const char *path)
{
    const char *below =
        path_is_under(view_of(path), view_of(self->path)) ? path + strlen(self->path) + 1 : NULL;

    return below && !patterns_exclude(self->excludes, below, false) ? below : NULL;
}

static uint64_t
digest_of(const uint8_t hash[CONTENT_HASH_BYTES])
{
    uint64_t digest;

    memcpy(&digest, hash, sizeof digest);
    return digest;
}

static void
scan_row(void *context, const struct catalog_row *row)
{
    struct census *self = context;
    const char *below = row_is_file(row) ? counted_part(self, row->path) : NULL;

    strcpy(self->scan.after, row->path);
    if (below && digest_of(row->hash) == 0)
        self->scan.unhashed++;
    else if (below)
        tallies_add(&self->scan.found, (struct tally){ digest_of(row->hash), .files = 1 }, below);
}

static void
recount(struct census *self, const struct tallies *found)
{
    const size_t count = tallies_count(&self->taken);

    self->present = memory_resize(self->present, (count + 1) * sizeof *self->present);
    self->files = self->lost = self->present_files = 0;
    for (size_t i = 0; i < tallies_count(found); i++)
        self->present_files += (uint64_t) tallies_at(found)[i].files;
    for (size_t i = 0; i < count; i++) {
        const struct tally *taken = &tallies_at(&self->taken)[i];
        const struct tally *present = tallies_find(found, taken->digest);

        self->present[i] = present ? present->files : 0;
        self->files += (uint64_t) taken->files;
        self->lost += present ? 0 : (uint64_t) taken->files;
    }
}

static void
end_scan(struct journal *journal, struct census *self)
{
    struct census_scan *scan = &self->scan;

    tallies_merge(&scan->found);
    recount(self, &scan->found);
    self->unhashed = scan->unhashed;
    self->may_miss_copies = false;
    if (scan->renews && !census_count(self).is_large) {
        tallies_fini(&self->taken);
        self->taken = scan->found;
        self->head = (struct head){ clock_wall_ns(), scan->is_provisional,
            tallies_count(&self->taken), self->excludes_digest };
        self->unhashed = 0;
        recount(self, &self->taken);
        if (overwritten_count(&self->overwritten) == 0) /* an earlier leader has counted them */
            self->bursts.latest.young = 0;
        bursts_begin_day(&self->bursts, self->head.taken_ns);
        save(journal, self);
        journal_commit_soon(journal);
    } else {
        tallies_fini(&scan->found);
        bursts_count(&self->bursts, count_lost(self), false);
    }
    *scan = (struct census_scan){ .runs = false };
}

uint64_t
censuses_work(struct journal *journal)
{
    uint64_t due_ms = UINT64_MAX;

    for (struct census *self = journal->censuses; self; self = self->next) {
        char after[PATH_BYTES_MAX + 1];

        if (!self->scan.runs)
            continue;
        strcpy(after, self->scan.after);
        if (catalog_rows(journal->catalog, self->path, after, SLICE_ROWS, scan_row, self) <
            SLICE_ROWS)
            end_scan(journal, self);
        else
            due_ms = 0;
    }
    return due_ms;
}

/* ---- changes --------------------------------------------------------------------------------- */

/* Return the number of present files with a content of the census. Before the first scan, guess. */
static int32_t
present_of(const struct census *self, const struct tally *taken)
{
    return self->present ? self->present[taken - tallies_at(&self->taken)] : taken->files;
}

/* Before the first scan, any content of the census may be lost. A replayed undo is then no attack. */
static bool
is_lost(const struct census *self, uint64_t digest)
{
    const struct tally *taken = tallies_find(&self->taken, digest);

    return taken && (!self->present || present_of(self, taken) <= 0);
}

/* Change the numbers of a content's files: in the census, and at present. */
static void
adjust(struct census *self, struct tally *taken, int32_t files, int32_t present)
{
    self->lost -= present_of(self, taken) <= 0 ? (uint64_t) taken->files : 0;
    taken->files += files;
    if (self->present)
        self->present[taken - tallies_at(&self->taken)] = MAX(present_of(self, taken) + present, 0);
    self->lost += present_of(self, taken) <= 0 ? (uint64_t) taken->files : 0;
}

/* Count a file that comes (+1) or goes (-1). */
static void
note_file(struct census *self, const char *path, const uint8_t *hash, int32_t change)
{
    const char *below = digest_of(hash) != 0 ? counted_part(self, path) : NULL;
    struct tally *taken = below ? tallies_find(&self->taken, digest_of(hash)) : NULL;

    if (below && strcmp(path, self->scan.after) <= 0)
        tallies_add(&self->scan.found, (struct tally){ digest_of(hash), .files = change }, below);
    if (below && (change > 0 || self->present_files > 0))
        self->present_files += (uint64_t) change;
    if (taken)
        adjust(self, taken, 0, change);
}

/* Add a tally without files, in its place. */
static struct tally *
insert_tally(struct census *self, uint64_t digest, uint32_t directory)
{
    const struct tally tally = { digest, 0, directory };
    const size_t count = tallies_count(&self->taken), at = tallies_place_of(&self->taken, digest);
    struct tally *all;

    bytes_add(&self->taken.all, (struct view){ (const char *) &tally, sizeof tally });
    all = tallies_at(&self->taken);
    memmove(all + at + 1, all + at, (count - at) * sizeof *all);
    all[at] = tally;
    if (self->present) {
        self->present = memory_resize(self->present, (count + 1) * sizeof *self->present);
        memmove(self->present + at + 1, self->present + at, (count - at) * sizeof *self->present);
        self->present[at] = 0;
    }
    return &all[at];
}

static void
remove_tally(struct census *self, struct tally *tally)
{
    const size_t at = (size_t) (tally - tallies_at(&self->taken));
    const size_t later = tallies_count(&self->taken) - at - 1;

    memmove(tally, tally + 1, later * sizeof *tally);
    self->taken.all.length -= sizeof *tally;
    if (self->present)
        memmove(self->present + at, self->present + at + 1, later * sizeof *self->present);
}

/* Let a grown file of the census count with its new content. A young copy of such a file stays young. */
static void
note_growth(struct census *self, uint64_t old_digest, uint64_t new_digest)
{
    struct tally *old = tallies_find(&self->taken, old_digest), *grown;
    uint32_t directory;

    if (!old || present_of(self, old) > old->files)
        return;
    directory = old->directory;
    adjust(self, old, -1, 0);
    if (old->files == 0)
        remove_tally(self, old);
    grown = tallies_find(&self->taken, new_digest);
    adjust(self, grown ? grown : insert_tally(self, new_digest, directory), +1, 0);
    self->unsaved_growths++;
    self->may_miss_copies = true;
    self->bursts.has_grown = true;
}

/* A change of one folder, while we follow it. */
struct change_walk {
    struct journal *journal;
    struct census *census;
    const struct op *op;
    uint64_t at_ns;
};

static uint64_t
alarm_of(const struct change_walk *walk)
{
    return number_of(walk->journal, walk->census, FOLDER_LOSSES);
}

/*
 * Return true if a write seems to be part of an undo, and so is no further damage: it puts a file with
 * an earlier modification time in the place of one that has changed since the loss. `row` is NULL if
 * the path has no file.
 *
 * Ransomware may keep a file's time, and so does its undo. Such a write undoes only a large burst.
 * Otherwise an attack on the files of the day's ordinary edits would count as no damage.
 *
 * A slow attack may have hit a file at any time of the day, whatever time the alarm names just now.
 * But a file that has not changed all day has nothing to undo. Otherwise we would add the further steps
 * of an attack that keeps the times to its last burst, and go back only to that burst.
 * Test: a_slow_attack_that_keeps_the_times_is_no_undo_once_the_alarm_rings, in alarm_story.py.
 */
static bool
seems_to_undo(const struct change_walk *walk, const struct catalog_row *row)
{
    const struct bursts *bursts = &walk->census->bursts;
    const uint64_t alarm = walk->op->kind == PUT ? alarm_of(walk) : 0;
    const uint64_t since_ns =
        alarm > 0 ? census_undo(walk->journal, walk->census, alarm).at_ns : bursts->worst.start_ns;
    const uint64_t first_hit_ns =
        bursts->is_dated ? since_ns : MIN(since_ns, walk->census->head.taken_ns);

    if (!row)
        return alarm > 0 && walk->op->mtime_ns < since_ns;
    if (alarm == 0 && walk->op->mtime_ns == row->mtime_ns && burst_is_ordinary(&bursts->worst))
        return false;
    return walk->op->kind == PUT && walk->op->mtime_ns < MAX(row->mtime_ns, since_ns) &&
        (alarm > 0 ? row->changed_ns >= first_hit_ns
                   : bursts_worst_covers(bursts, row->changed_ns));
}

/* Return true if we can remember another young file. A program may overwrite its files all day. */
static bool
has_room(const struct census *self)
{
    return !self->present ||
        overwritten_count(&self->overwritten) < OVERWRITTEN_PER_FILE * self->present_files;
}

/* Note that a change removes or overwrites a file. */
static void
note_damage(const struct change_walk *walk, const struct catalog_row *row, bool is_overwrite)
{
    struct census *self = walk->census;
    const struct tally *taken = tallies_find(&self->taken, digest_of(row->hash));
    const bool is_last_copy = taken && present_of(self, taken) <= 1;
    const struct damage damage = { walk->at_ns,
        is_last_copy || row->kind == CHMOD ? 0 : row->changed_ns,
        .renamed_ns = row->kind == RENAME && walk->op->kind == PUT ? row->changed_ns : 0,
        .is_overwrite = is_overwrite, .is_young = !taken && (!is_overwrite || has_room(self)) };

    if (self->head.taken_ns == 0 || !counted_part(self, row->path) ||
        (row->size == 0 && !is_last_copy))
        return;
    if (bursts_note_damage(&self->bursts, damage))
        overwritten_add(&self->overwritten, digest_of(row->hash), walk->at_ns);
}

/*
 * Return true if the change puts earlier content back. That of the census need not be lost. Otherwise:
 *
 *     1. Ransomware overwrites the photos, and the album that has copies of them.
 *     2. The undo brings the album back, so no content is lost any more.
 *     3. It goes on with the photos. That looks like an attack on the ransomware's young files.
 *
 * Test: a_late_undo_of_duplicate_files_is_no_second_attack, in alarm_story.py.
 */
static bool
puts_back(const struct change_walk *walk, const struct catalog_row *row, uint64_t new_digest)
{
    const struct census *self = walk->census;
    const struct tally *taken = tallies_find(&self->taken, new_digest);
    const bool replaces_young = !tallies_find(&self->taken, digest_of(row->hash));

    if (!taken)
        return seems_to_undo(walk, row);
    return is_lost(self, new_digest) ||
        (replaces_young && (present_of(self, taken) < taken->files || seems_to_undo(walk, row)));
}

/* Note that the change puts other content in the place of a file. */
static void
note_replaced(const struct change_walk *walk, const struct catalog_row *row, uint64_t new_digest)
{
    struct census *self = walk->census;
    const bool has_new_content = new_digest != digest_of(row->hash);

    if (!row_is_file(row) || !counted_part(self, row->path))
        return;
    if (has_new_content && overwritten_take(&self->overwritten, new_digest, &self->bursts))
        bursts_note_young_back(&self->bursts);
    else if (walk->op->has_grown)
        note_growth(self, digest_of(row->hash), new_digest);
    else if (has_new_content && !puts_back(walk, row, new_digest))
        note_damage(walk, row, true);
    note_file(self, row->path, row->hash, -1);
}

/* Note that a file is removed or moved. */
static void
note_departure(void *context, const struct catalog_row *row)
{
    const struct change_walk *walk = context;
    struct census *self = walk->census;
    char *moved;

    if (!row_is_file(row))
        return;
    if (!walk->op->to)
        note_damage(walk, row, false);
    note_file(self, row->path, row->hash, -1);
    if (!walk->op->to)
        return;
    moved = memory_print("%s%s", walk->op->to, row->path + strlen(walk->op->path));
    note_file(self, moved, row->hash, +1);
    free(moved);
}

static void
note_new_file(const struct change_walk *walk, const struct catalog_row *tombstone)
{
    struct census *self = walk->census;

    if (overwritten_take(&self->overwritten, digest_of(walk->op->hash), &self->bursts))
        bursts_note_young_back(&self->bursts);
    else if (!seems_to_undo(walk, NULL))
        bursts_note_new_file(&self->bursts, walk->at_ns, tombstone->changed_ns);
}

/* Note the file that the change writes or renames, and the one that it replaces. */
static void
note_arrival(const struct change_walk *walk)
{
    const struct op *op = walk->op;
    const char *path = op->to ? op->to : op->path;
    struct catalog *catalog = walk->journal->catalog;
    struct census *self = walk->census;
    struct catalog_row row;
    const uint64_t digest =
        digest_of(op->to && catalog_row_get(catalog, op->path, &row) ? row.hash : op->hash);

    if (catalog_row_get(catalog, path, &row))
        note_replaced(walk, &row, digest);
    else if (op->kind == PUT && counted_part(self, path) && !is_lost(self, digest))
        note_new_file(walk, &row);
    if (op->kind == PUT)
        note_file(self, path, op->hash, +1);
}

/*
 * We do not know whether a grown file's new content had a young copy already. If that copy goes, the
 * content seems lost, so count again before a loss becomes an alarm.
 */
static void
follow(struct change_walk *walk)
{
    const struct op *op = walk->op;
    struct census *self = walk->census;
    const uint64_t lost = self->lost;

    if (op->kind == PUT || op->kind == RENAME)
        note_arrival(walk);
    if (op->kind != PUT)
        catalog_rows(walk->journal->catalog, op->path, "", SIZE_MAX, note_departure, walk);
    if (self->present)
        bursts_count(&self->bursts, count_lost(self), op->kind != PUT && op->kind != RENAME);
    self->scan.runs |= self->may_miss_copies && self->lost > lost && census_count(self).is_large;
}

/* After a failover, the new leader has the alarm, but not the census. */
static void
follow_without_census(const struct change_walk *walk)
{
    struct catalog_row row;
    const bool replaces = catalog_row_get(walk->journal->catalog, walk->op->path, &row);

    if (walk->op->kind == PUT && alarm_of(walk) > 0 && seems_to_undo(walk, replaces ? &row : NULL))
        bursts_note_any_back(&walk->census->bursts);
}

void
censuses_follow(struct journal *journal, const struct op *op)
{
    const bool changes_files = op->kind == PUT || op->kind == RENAME || op->kind == REMOVE ||
        (op->kind == REMOVE_TREE && !op->only_if_empty);

    for (struct census *self = journal->censuses; self && changes_files; self = self->next) {
        struct change_walk walk = { journal, self, op, .at_ns = op_changed_ns(op) };

        if (op->stamp.is_from_leader || !path_overlaps(view_of(op->path), view_of(self->path)))
            continue;
        if (self->head.taken_ns > 0 || self->scan.runs)
            follow(&walk);
        else
            follow_without_census(&walk);
    }
}
