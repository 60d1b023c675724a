/*
 * Compares each backup and the primary, side by side.
 */

#include "cli/knarrd/verify.h"

#include "actors/policy/plan.h"
#include "actors/reader/prover/proxy.h"
#include "actors/server/places/child.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/workers.h"
#include "backends/backend.h"
#include "backends/place/walk.h"
#include "backends/s3/s3.h"
#include "backends/shorthand.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/text.h"
#include "cli/knarrd/ask.h"
#include "cli/knarrd/restore/foreign.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <jansson.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

enum { DOUBTS_MAX = 64 /* that are asked of at once */, PIECE_BYTES = 1 << 20 };

/* What is at a path, by now. */
struct look {
    struct lookup lookup;
    enum outcome outcome;
    struct report report;
    struct attributes attributes; /* with `reads_content` */
    bool is_there;
};

/* One of the two trees. */
struct place_side {
    const struct backend_kind *kind;
    struct backend *backend;
    struct walk walk;
    bool has_next;
};

struct doubt {
    char *path;
    struct look here, there;
};

struct comparison {
    const struct conf *conf;
    const struct verify_options *options;
    unsigned backup;
    struct pool *pool;
    struct place_side primary, copy;
    struct doubt doubts[DOUBTS_MAX];
    size_t doubt_count;
    uint64_t files, missing, extra, different;
    uint64_t only_there; /* extra files that the primary lacks */
    json_t *paths;       /* or NULL */
    char *pieces[2];
    enum outcome outcome;
    struct report *report;
};

static const struct conf_backend *
backup_of(const struct comparison *self)
{
    return &self->conf->backups[self->backup];
}

/* ---- progress -------------------------------------------------------------------------------- */

/*
 * The progress line of `verify`, for one backup at a time.
 *
 * A child compares, and has no terminal (places/child.h).  So the child counts in shared memory,
 * and the parent draws the line at each beat.  Without a terminal, these functions do nothing.
 */

struct counts {
    _Atomic uint64_t files, bytes, total_files, total_bytes;
};

static struct counts *shared; /* NULL: no terminal */
static struct progress progress;

static void
verify_progress_begin(void)
{
    if (!text_is_terminal(stderr))
        return;
    shared = child_share(sizeof *shared); /* new, because an earlier child may still be alive */
    shared->total_files = shared->total_bytes = PROGRESS_UNKNOWN;
    progress_begin_files(&progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
}

static void
verify_progress_draw(void)
{
    if (!shared)
        return;
    progress.total_files = shared->total_files;
    progress.total = shared->total_bytes;
    progress_set(&progress, shared->files, shared->bytes);
}

/* Call before other output. */
static void
verify_progress_clear(void)
{
    progress_end(&progress);
}

static void
verify_progress_add(const struct entry *entry)
{
    if (!shared || entry->is_directory)
        return;
    shared->files++;
    shared->bytes += entry->size;
}

/* In the child: walks the primary for the totals. */
static void
verify_progress_measure(const struct backend_kind *kind, struct backend *backend)
{
    struct walk walk;

    if (!shared)
        return;
    walk_init(&walk, kind, backend, "/", view_of(""));
    while (walk_next(&walk) == WALK_ENTRY) {
        verify_progress_add(&walk.entry);
        child_beat();
    }
    walk_fini(&walk);
    shared->total_bytes = atomic_exchange(&shared->bytes, 0);
    shared->total_files = atomic_exchange(&shared->files, 0);
}

/* ---- what is told ------------------------------------------------------------------------ */

/* A name may be no text. */
static json_t *
path_json(const char *path)
{
    json_t *text = json_string(path);

    return text ? text : json_string(log_quote(path));
}

static void
print_finding(struct comparison *self, uint64_t *count, const char *what, const char *path,
    const char *how)
{
    ++*count;
    if (self->paths)
        json_array_append_new(self->paths,
            json_pack("{s:s, s:o, s:s}", "problem", what, "path", path_json(path), "how", how));
    else
        printf("%-9s  %s  %s%s%s\n", what, backup_of(self)->name, log_quote(path), *how ? "  " : "",
            how);
}

static json_t *
summary(const struct comparison *self, const char *failure)
{
    return json_pack("{s:s, s:I, s:I, s:I, s:I, s:s?, s:O}", "name", backup_of(self)->name, "files",
        (json_int_t) self->files, "missing", (json_int_t) self->missing, "extra",
        (json_int_t) self->extra, "different", (json_int_t) self->different, "not_compared",
        failure, "paths", self->paths);
}

static void
print_summary(const struct comparison *self, const char *failure)
{
    if (failure)
        printf("%s: not compared: %s\n", backup_of(self)->name, failure);
    else
        printf("%s: %" PRIu64 " files, %" PRIu64 " missing, %" PRIu64 " extra, %" PRIu64
               " different\n",
            backup_of(self)->name, self->files, self->missing, self->extra, self->different);
    if (self->only_there > 0)
        printf("%s: if the primary lost the extra files: knarr restore %s --missing\n",
            backup_of(self)->name, backup_of(self)->name);
}

/* ---- one path -------------------------------------------------------------------------------- */

/* NULL, if a list or a lookup says that they are the same. */
static const char *
difference(const struct entry *here, const struct entry *there)
{
    if (here->is_directory != there->is_directory)
        return there->is_directory ? "a directory, not a file" : "a file, not a directory";
    return entry_difference(here, there);
}

/* Policies keep it from this backup. */
static bool
is_excluded(const struct comparison *self, const char *path, const struct entry *entry)
{
    return !entry->is_directory && plan_rule(self->conf, self->backup, path, entry->size);
}

/* It is here instead of on the primary. */
static bool
is_redirected(const struct comparison *self, const char *path, const struct entry *entry)
{
    const struct conf_targets *targets;

    return !entry->is_directory && plan_redirect(self->conf, path, entry->size, &targets) &&
        (targets->set >> self->backup & 1);
}

static bool
read_piece(const struct place_side *side, const char *path, uint64_t offset, char *into,
    size_t *got, struct report *report)
{
    struct reading reading = { .path = path,
        .offset = offset,
        .into = into,
        .length = PIECE_BYTES,
        .shows_damage = true };
    const enum outcome outcome = backend_read(side->kind, side->backend, &reading, report);

    child_beat();
    *got = reading.got;
    return outcome == DONE;
}

/*
 * By its hash, an object of a store need not be read: what is encrypted has the same bytes there as
 * on the primary.  False: nobody knows.
 */
static bool
has_same_hash(struct comparison *self, const char *path, uint64_t version)
{
    const struct conf_backend *backup = backup_of(self);
    struct s3_etag *etag = NULL;
    struct report untold;
    uint64_t size = 1;
    bool is_read = backup->bucket != NULL;

    for (uint64_t at = 0; is_read && at < size;) {
        struct reading reading = { .path = path,
            .offset = at,
            .into = self->pieces[0],
            .length = PIECE_BYTES,
            .shows_damage = true,
            .wants_stored = backup->is_encrypted };

        is_read =
            backend_read(self->primary.kind, self->primary.backend, &reading, &untold) == DONE &&
            reading.got > 0;
        size = reading.stored_size ? reading.stored_size : reading.entry.size;
        etag = etag ? etag : s3_etag_new(backup->bucket, size);
        s3_etag_add(etag, self->pieces[0], reading.got);
        at += reading.got;
    }
    return etag && s3_etag_end(&etag) == version && is_read; /* it is freed in any case */
}

static const char *
difference_in_content(struct comparison *self, const char *path, const struct entry *entry,
    struct report *report)
{
    const uint64_t size = entry->size;
    uint64_t at = 0;
    size_t here, there;

    if (has_same_hash(self, path, entry->version))
        return NULL;
    do { /* an empty file, too: it may be encrypted, and damaged */
        if (!read_piece(&self->primary, path, at, self->pieces[0], &here, report) ||
            !read_piece(&self->copy, path, at, self->pieces[1], &there, report))
            return report->text;
        if (here != there || memcmp(self->pieces[0], self->pieces[1], here) != 0)
            return "content";
        at += here;
    } while (here > 0 && at < size);
    return at < size ? "content" : NULL;
}

static bool
have_other_attributes(const struct attributes *here, const struct attributes *there)
{
    return !here->are_unsupported && !there->are_unsupported &&
        !view_equal(attributes_if_valid(here), attributes_if_valid(there));
}

static void
judge(struct comparison *self, struct doubt *doubt)
{
    const struct entry *here = &doubt->here.lookup.entry, *there = &doubt->there.lookup.entry;
    const bool is_wanted = doubt->here.is_there && !is_excluded(self, doubt->path, here);
    const char *how = NULL;
    struct report report;

    if (is_wanted && !doubt->there.is_there) {
        print_finding(self, &self->missing, "missing", doubt->path, "");
    } else if (is_wanted) {
        how = difference(here, there);
        if (!how && self->options->reads_content && !here->is_directory)
            how = difference_in_content(self, doubt->path, there, &report);
        if (!how && !here->is_directory &&
            have_other_attributes(&doubt->here.attributes, &doubt->there.attributes))
            how = "attributes";
        if (how)
            print_finding(self, &self->different, "different", doubt->path, how);
    } else if (doubt->there.is_there && !is_redirected(self, doubt->path, there)) {
        self->only_there += !doubt->here.is_there && !there->is_directory;
        print_finding(self, &self->extra, "extra", doubt->path,
            doubt->here.is_there ? "excluded" : "");
    }
}

/* ---- those that lists leave in doubt ------------------------------------------------------------ */

/* Each doubt has two lookups. */
static void
ask(struct fiber *fiber, size_t index, void *arg)
{
    struct comparison *self = arg;
    struct doubt *doubt = &self->doubts[index / 2];
    const struct place_side *side = index % 2 ? &self->primary : &self->copy;
    struct look *look = index % 2 ? &doubt->here : &doubt->there;

    *look = (struct look){ .lookup.path = doubt->path };
    if (self->options->reads_content)
        look->lookup.attributes = &look->attributes;
    look->outcome = blocking_lookup((struct blocking){ side->kind, side->backend, fiber },
        &look->lookup, &look->report);
    look->is_there = look->outcome == DONE;
    if (cause_is_absent(look->report.cause) || look->report.cause == CAUSE_INVALID_PATH)
        look->outcome = DONE;
}

static void
note_failure(struct comparison *self, const struct look *look)
{
    if (self->outcome != DONE || look->outcome == DONE)
        return;
    self->outcome = look->outcome;
    *self->report = look->report;
}

static void
settle(struct comparison *self)
{
    pool_for_each(self->pool, NULL, 2 * self->doubt_count, 2 * DOUBTS_MAX, ask, self);
    for (size_t i = 0; i < self->doubt_count; i++) {
        note_failure(self, &self->doubts[i].here);
        note_failure(self, &self->doubts[i].there);
        if (self->outcome == DONE)
            judge(self, &self->doubts[i]);
        free(self->doubts[i].path);
    }
    self->doubt_count = 0;
}

static void
doubt(struct comparison *self, const char *path)
{
    self->doubts[self->doubt_count++].path = memory_copy(path, strlen(path));
    if (self->doubt_count == DOUBTS_MAX)
        settle(self);
}

/* ---- both trees, side by side -------------------------------------------------------------------- */

static void
step(struct comparison *self, struct place_side *side)
{
    child_beat();
    side->has_next = walk_next(&side->walk) == WALK_ENTRY;
    if (side->walk.outcome == DONE || self->outcome != DONE)
        return;
    self->outcome = side->walk.outcome;
    *self->report = side->walk.report;
}

/* In the order of a walk: what is in a directory comes before names that begin like it. */
static int
order(const struct comparison *self)
{
    const char *a = self->primary.walk.path, *b = self->copy.walk.path;

    if (!self->primary.has_next || !self->copy.has_next)
        return self->primary.has_next ? -1 : 1;
    for (; *a && *a == *b; a++, b++)
        ;
    if (*a == *b || !*a || !*b)
        return *a == *b ? 0 : *a ? 1 : -1;
    if (*a == '/' || *b == '/')
        return *a == '/' ? -1 : 1;
    return (unsigned char) *a < (unsigned char) *b ? -1 : 1;
}

/* Where no object stands for a directory, nobody can miss one. */
static bool
counts(const struct comparison *self, const struct entry *entry)
{
    const struct bucket *bucket = backup_of(self)->bucket;

    return !entry->is_directory || !bucket || bucket->marker != MARKER_NONE;
}

static bool
is_clear(const struct comparison *self)
{
    const struct entry *here = &self->primary.walk.entry, *there = &self->copy.walk.entry;

    if (here->is_directory && there->is_directory)
        return true;
    return !here->is_dated_late && !there->is_dated_late && !difference(here, there) &&
        !is_excluded(self, self->primary.walk.path, here) && !self->options->reads_content;
}

/*
 * An entry in the root that is no account may be somebody's photos.  The entry is named, and is no
 * difference.
 */
static bool
pass_over_unknown(struct comparison *self)
{
    struct walk *walk = &self->copy.walk;
    uint64_t uncounted = 0;

    if (!foreign_is(self->copy.kind, self->copy.backend, walk))
        return false;
    print_finding(self, &uncounted, "unknown", walk->path, "not on the primary, and not compared");
    walk_prune(walk);
    step(self, &self->copy);
    return true;
}

static void
compare(struct comparison *self)
{
    verify_progress_measure(self->primary.kind, self->primary.backend);
    step(self, &self->primary);
    step(self, &self->copy);
    while (self->outcome == DONE && (self->primary.has_next || self->copy.has_next)) {
        const int which = order(self);
        const struct walk *walk = which > 0 ? &self->copy.walk : &self->primary.walk;

        if (which > 0 && pass_over_unknown(self))
            continue;
        self->files += which <= 0 && !walk->entry.is_directory;
        if (which <= 0)
            verify_progress_add(&walk->entry);
        if (which != 0 ? counts(self, &walk->entry) : !is_clear(self))
            doubt(self, walk->path);
        if (which <= 0)
            step(self, &self->primary);
        if (which >= 0)
            step(self, &self->copy);
    }
    if (self->outcome == DONE)
        settle(self);
}

/* ---- beginning and end ------------------------------------------------------------------------------ */

static enum outcome
open_side(const struct conf *conf, struct pool *pool, const struct conf_backend *backend,
    struct place_side *side, struct report *report)
{
    struct backend_args args;
    struct stat found;
    enum outcome outcome;

    if (strcmp(backend->kind, "local") == 0 && disk->statat(AT_FDCWD, backend->place, &found) != 0)
        return report_errno_at(report, errno, backend->place, "cannot open %.200s",
            backend->place); /* a look makes none */
    side->kind = backend_kind_of(conf, backend);
    backend_args_of(conf, backend, &args);
    args.is_reader = true;
    args.pool = pool;
    outcome = side->kind->open(&side->backend, &args, report);
    if (outcome == DONE)
        walk_init(&side->walk, side->kind, side->backend, "/", view_of(""));
    return outcome;
}

static void
close_side(struct place_side *side)
{
    if (!side->kind)
        return;
    if (side->walk.kind)
        walk_fini(&side->walk);
    side->kind->close(&side->backend);
}

static enum outcome
compare_one(struct comparison *self)
{
    const struct conf_backend *backup = backup_of(self);

    if (!backup->receives)
        return report_set(self->report, DONE, CAUSE_NONE, "it receives nothing");
    if (!place_is_kept(backup))
        return report_set(self->report, DONE, CAUSE_NONE, "only its server knows what it has");
    self->pool = pool_new();
    self->outcome =
        open_side(self->conf, self->pool, &self->conf->primary, &self->primary, self->report);
    if (self->outcome == DONE)
        self->outcome = open_side(self->conf, self->pool, backup, &self->copy, self->report);
    if (self->outcome == DONE)
        compare(self);
    while (self->doubt_count > 0)
        free(self->doubts[--self->doubt_count].path);
    close_side(&self->primary);
    close_side(&self->copy);
    pool_free(&self->pool);
    return self->outcome;
}

static void
print_result(const struct comparison *self)
{
    const char *failure = *self->report->text ? self->report->text : NULL;
    json_t *line;

    if (!self->paths) {
        print_summary(self, failure);
        return;
    }
    line = summary(self, failure);
    json_dumpf(line, stdout, JSON_COMPACT);
    putchar('\n');
    json_decref(line);
}

/* `trouble`: the reason if the backup cannot be compared; or NULL. True: no difference. */
static bool
verify_one(const struct conf *conf, const struct verify_options *options, unsigned backup,
    const char *trouble)
{
    struct comparison *self = memory_new(sizeof *self);
    struct report report = { CAUSE_NONE, "" };
    bool is_same;

    self->conf = conf;
    self->options = options;
    self->backup = backup;
    self->paths = options->wants_json ? json_array() : NULL;
    self->report = &report;
    for (size_t i = 0; i < 2 && options->reads_content; i++)
        self->pieces[i] = memory_new(PIECE_BYTES);
    if (trouble)
        report_set(&report, RETRY, CAUSE_NONE, "%s", trouble);
    is_same =
        !trouble && compare_one(self) == DONE && self->missing + self->extra + self->different == 0;
    print_result(self);
    json_decref(self->paths);
    free(self->pieces[0]);
    free(self->pieces[1]);
    free(self);
    return is_same;
}

/* ---- all backups ----------------------------------------------------------------------------- */

/* Compares one backup after the other, each in a child process. */

/* Longer than the retries of any store. */
enum { SILENCE_MS = 30000 };

struct all {
    const struct conf *conf;
    const struct verify_options *options;
    json_t *told; /* or NULL */
    unsigned backup;
    const char *trouble; /* why the backup is not compared; or NULL */
};

static bool
visit_one(void *context)
{
    const struct all *all = context;
    const bool is_remote = place_kind(all->conf->backups[all->backup].kind) == &proxy_kind;
    struct report report;
    struct visit visit;
    bool is_same;

    if (!is_remote || all->trouble)
        return verify_one(all->conf, all->options, all->backup, all->trouble);
    is_same = verify_one(all->conf, all->options, all->backup,
        visit_open(&visit, all->conf, &report) == DONE ? NULL : report.text);
    visit_close(&visit);
    return is_same;
}

static void
on_line(void *context, const char *line)
{
    struct all *all = context;

    verify_progress_clear();
    if (all->told)
        json_array_append_new(all->told, json_loads(line, 0, NULL));
    else
        puts(line);
}

/* True: there is no difference. */
static bool
on_child_ended(struct all *all, const char *trouble)
{
    struct child child = { .patience_ms = SILENCE_MS, .is_long = true };

    all->trouble = trouble;
    child.on_beat = verify_progress_draw;
    verify_progress_begin();
    child_start(&child, visit_one, all);
    children_receive(&child, 1, on_line, all);
    verify_progress_clear();
    if (child.end == CHILD_LEFT)
        return on_child_ended(all, "it does not answer");
    if (child.end == CHILD_CRASHED)
        return on_child_ended(all, "the comparison crashed; please report this");
    return child.end == CHILD_SAID_YES;
}

/* Backups that are down for the server are not opened. */
static bool
verify_all(struct all *all)
{
    const struct conf *conf = all->conf;
    json_t *status = ask_is_used(conf) ? ask_status(conf) : NULL;
    bool is_same = true;

    for (all->backup = 0; all->backup < conf->backup_count; all->backup++)
        is_same =
            on_child_ended(all, ask_trouble(ask_backup(status, conf->backups[all->backup].name))) &&
            is_same;
    json_decref(status);
    return is_same;
}

enum outcome
verify(const struct conf *conf, const struct verify_options *options, struct report *report)
{
    struct all all = { .conf = conf, .options = options };
    bool is_same;

    if (!place_is_kept(&conf->primary))
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "only its server knows what a primary in memory has");
    all.told = options->wants_json ? json_array() : NULL;
    is_same = verify_all(&all);
    if (all.told) {
        json_dumpf(all.told, stdout, JSON_COMPACT);
        putchar('\n');
    }
    json_decref(all.told);
    return is_same ? DONE : report_set(report, REFUSED, CAUSE_NONE, "%s", "");
}
