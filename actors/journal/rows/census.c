/*
 * A scan reads the folder's rows in path order, in slices, so that a large folder delays no write.
 * If a change meanwhile touches a path that the scan has passed, the scan gets a correction of +1 or
 * -1 files. Its sum is therefore exact at the moment when it ends.
 *
 * The saved form is a `struct head`, the tallies, and the names of the directories.
 */

#include "actors/journal/rows/census.h"

#include "actors/journal/rows/rows.h"
#include "base/clock.h"
#include "base/memory.h"
#include "base/names/patterns.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

/*
 * Each prefix is followed by the path of the copy. The nodes of a cluster share the two numbers, but
 * not the census. So a node that leads again sees that its own census is outdated.
 */
#define SAVED "census:"
#define TAKEN "folder:census:"
#define BEFORE_LOSS "folder:before-loss:" /* 0 while no file is lost */

enum { LARGE_FROM_PART = 4, LARGE_FROM_FILES = 20, ALL_FROM_FILES = 5 };
enum { SLICE_ROWS = 512 };
static const uint64_t longest_pause_ns = UINT64_C(60) * 1000000000; /* within a run of removals */
static const uint64_t day_ns = UINT64_C(86400) * 1000000000;

/* The files with one content. */
struct tally {
    uint64_t digest; /* the start of the hash */
    int32_t files;
    uint32_t directory; /* of one of these files: an offset in `directories` */
};

struct tallies {
    struct bytes all;         /* sorted by digest, except during a scan */
    struct bytes directories; /* at the top of the folder; each name ends with a NUL */
    uint32_t last_directory;
};

struct head {
    uint64_t taken_ns, is_provisional, count;
    uint64_t excludes; /* their digest */
};

struct census {
    struct census *next;
    const char *path;
    char *const *excludes;
    uint64_t excludes_digest;

    struct head head; /* taken_ns 0: there is no census */
    struct tallies taken;
    int32_t *present; /* for each tally; NULL before the first scan */
    uint64_t files, lost;
    uint64_t unhashed; /* rows of the last scan; each may be one of the lost files */
    /* The run of removals that no other change has followed yet. Both are 0 if there is none. */
    uint64_t first_removal_ns, last_removal_ns;

    struct census_scan {
        bool runs, renews, is_provisional;
        char after[PATH_BYTES_MAX + 1];
        struct tallies found;
        uint64_t unhashed;
    } scan;
};

/* ---- tallies --------------------------------------------------------------------------------- */

static struct tally *
tallies_at(const struct tallies *self)
{
    return (void *) self->all.at;
}

static size_t
tallies_count(const struct tallies *self)
{
    return self->all.length / sizeof(struct tally);
}

static void
tallies_fini(struct tallies *self)
{
    bytes_free(&self->all);
    bytes_free(&self->directories);
}

static int
by_digest(const void *a, const void *b)
{
    const struct tally *one = a, *other = b;

    return (one->digest > other->digest) - (one->digest < other->digest);
}

static const struct tally *
tallies_find(const struct tallies *self, uint64_t digest)
{
    return self->all.length > 0 ? bsearch(&(struct tally){ .digest = digest }, self->all.at,
                                      tallies_count(self), sizeof(struct tally), by_digest)
                                : NULL;
}

/* Add a file. Those directly in the folder share the first name, ".". */
static void
tallies_add(struct tallies *self, struct tally tally, const char *below)
{
    const struct view name = { below, strcspn(below, "/") };
    const bool is_in_directory = below[name.length] == '/';

    if (self->directories.length == 0) {
        bytes_add(&self->directories, (struct view){ ".", sizeof "." });
        self->last_directory = 0;
    }
    if (is_in_directory && !view_is(name, self->directories.at + self->last_directory)) {
        self->last_directory = (uint32_t) self->directories.length;
        bytes_add(&self->directories, name);
        bytes_add(&self->directories, (struct view){ "", 1 });
    }
    tally.directory = is_in_directory ? self->last_directory : 0;
    bytes_add(&self->all, (struct view){ (const char *) &tally, sizeof tally });
}

/* Sort, add up the tallies of each content, and drop those without a file. */
static void
tallies_merge(struct tallies *self)
{
    struct tally *at = tallies_at(self);
    const size_t count = tallies_count(self);
    size_t kept = 0;

    if (count > 0)
        qsort(at, count, sizeof *at, by_digest);
    for (size_t i = 0; i < count;) {
        struct tally sum = at[i++];

        while (i < count && at[i].digest == sum.digest)
            sum.files += at[i++].files;
        if (sum.files > 0)
            at[kept++] = sum;
    }
    self->all.length = kept * sizeof *at;
}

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

static void
save(struct journal *journal, const struct census *self)
{
    char *name = memory_print(SAVED "%s", self->path);
    struct bytes saved = { NULL, 0, 0 };

    if (self->head.taken_ns > 0)
        bytes_add(&saved, (struct view){ (const char *) &self->head, sizeof self->head });
    bytes_add(&saved, bytes_view(&self->taken.all));
    bytes_add(&saved, bytes_view(&self->taken.directories));
    catalog_note_secret(journal->catalog, name, bytes_view(&saved));
    note_number(journal, self, TAKEN, self->head.taken_ns);
    note_number(journal, self, BEFORE_LOSS, 0);
    journal_commit_soon(journal);
    bytes_free(&saved);
    free(name);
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

bool
census_load(struct journal *journal, struct census *self)
{
    char *name;
    struct bytes saved;

    if (self->head.taken_ns > 0)
        return is_usable(self);
    name = memory_print(SAVED "%s", self->path);
    saved = catalog_secret(journal->catalog, name);
    parse(self, bytes_view(&saved), number_of(journal, self, TAKEN));
    self->scan.runs |= self->head.taken_ns > 0;
    bytes_free(&saved);
    free(name);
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
    free(self->present);
    *self = (struct census){ self->next, self->path, .excludes = self->excludes,
        .excludes_digest = self->excludes_digest };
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
    clear(self);
    save(journal, self);
}

struct census_count
census_count(const struct census *self)
{
    const uint64_t lost = self->lost - MIN(self->lost, self->unhashed);

    return (struct census_count){ self->present != NULL, self->files, lost,
        .is_large = (lost >= LARGE_FROM_FILES && lost * LARGE_FROM_PART >= self->files) ||
            (lost >= ALL_FROM_FILES && lost == self->files) };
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

uint64_t
census_time_before_loss(struct journal *journal, const struct census *self)
{
    const uint64_t before_ns = number_of(journal, self, BEFORE_LOSS);

    return before_ns > 0 ? before_ns : number_of(journal, self, TAKEN);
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
    self->files = self->lost = 0;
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
    if (scan->renews && !census_count(self).is_large) {
        tallies_fini(&self->taken);
        self->taken = scan->found;
        self->head = (struct head){ clock_wall_ns(), scan->is_provisional,
            tallies_count(&self->taken), self->excludes_digest };
        self->unhashed = 0;
        recount(self, &self->taken);
        save(journal, self);
    } else {
        tallies_fini(&scan->found);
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

/* Count a file that comes (+1) or goes (-1). */
static void
note_file(struct census *self, const char *path, const uint8_t *hash, int32_t change)
{
    const struct tally *taken = self->present ? tallies_find(&self->taken, digest_of(hash)) : NULL;
    const bool is_scanned = digest_of(hash) != 0 && strcmp(path, self->scan.after) <= 0;
    const char *below = taken || is_scanned ? counted_part(self, path) : NULL;
    int32_t *present;

    if (below && is_scanned)
        tallies_add(&self->scan.found, (struct tally){ digest_of(hash), .files = change }, below);
    if (!below || !taken)
        return;
    present = &self->present[taken - tallies_at(&self->taken)];
    self->lost -= *present <= 0 ? (uint64_t) taken->files : 0;
    *present = MAX(*present + change, 0);
    self->lost += *present <= 0 ? (uint64_t) taken->files : 0;
}

struct departure {
    struct census *census;
    const char *from, *to; /* `to` is NULL unless the files move */
};

static void
note_departure(void *context, const struct catalog_row *row)
{
    const struct departure *departure = context;
    char *moved;

    if (!row_is_file(row))
        return;
    note_file(departure->census, row->path, row->hash, -1);
    if (!departure->to)
        return;
    moved = memory_print("%s%s", departure->to, row->path + strlen(departure->from));
    note_file(departure->census, moved, row->hash, +1);
    free(moved);
}

/* Note that the files at and below `from` go. */
static void
note_tree(struct journal *journal, struct census *self, const char *from, const char *to)
{
    catalog_rows(journal->catalog, from, "", SIZE_MAX, note_departure,
        &(struct departure){ self, from, to });
}

/*
 * Return the time from which a loss by this change counts. For a removal, that is the start of its
 * run, because `rm -r` may take files that are younger than the census first, and the command that
 * undoes the loss must bring them back too. Any other change ends the run, so it is never undone.
 */
static uint64_t
date_change(struct census *self, const struct op *op)
{
    const uint64_t changed_ns = op_changed_ns(op);

    if (op->kind == PUT || op->kind == RENAME) {
        self->first_removal_ns = self->last_removal_ns = 0;
        return changed_ns;
    }
    if (changed_ns > self->last_removal_ns + longest_pause_ns ||
        changed_ns < self->first_removal_ns)
        self->first_removal_ns = changed_ns;
    self->last_removal_ns = changed_ns;
    return self->first_removal_ns;
}

static void
follow(struct journal *journal, struct census *self, const struct op *op)
{
    const bool had_loss = self->lost > 0;
    const uint64_t began_ns = date_change(self, op);

    if (op->to)
        note_tree(journal, self, op->to, NULL);
    note_tree(journal, self, op->path, op->to);
    if (op->kind == PUT)
        note_file(self, op->path, op->hash, +1);
    if (had_loss != (self->lost > 0))
        note_number(journal, self, BEFORE_LOSS, had_loss ? 0 : began_ns - 1);
}

void
censuses_follow(struct journal *journal, const struct op *op)
{
    const bool changes_files = op->kind == PUT || op->kind == RENAME || op->kind == REMOVE ||
        (op->kind == REMOVE_TREE && !op->only_if_empty);

    for (struct census *self = journal->censuses; self && changes_files; self = self->next)
        if ((self->present || self->scan.runs) &&
            path_overlaps(view_of(op->path), view_of(self->path)))
            follow(journal, self, op);
}
