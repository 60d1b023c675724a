#include "actors/server/places/identity.h"

#include "actors/journal/notes.h"
#include "actors/policy/rules.h"
#include "actors/server/places/primary.h"
#include "actors/server/places/private_past.h"
#include "actors/server/places/timed_place.h"
#include "actors/verifier/proxy.h"
#include "backends/encrypted/encrypted.h"
#include "backends/openviking/redirectmap.h"
#include "backends/request.h"
#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "conf/changes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

const struct backend_kind *
backend_kind_of(const struct conf *conf, const struct conf_backend *backend)
{
    const struct backend_kind *kind = place_kind(backend->kind);

    return conf->keys ? encrypted_kind(kind) : kind;
}

bool
place_is_persistent(const struct conf_backend *backend)
{
    return place_kind(backend->kind)->traits & IS_PERSISTENT;
}

const struct conf_backend *
place_at(const struct conf *conf, size_t number)
{
    return number == 0 ? &conf->primary : &conf->backups[number - 1];
}

enum outcome
place_open_reader(const struct conf *conf, const struct conf_backend *place,
    const struct backend_kind *kind, struct backend **backend, struct report *report)
{
    struct backend_args args;

    backend_args_of(conf, place, &args);
    args.is_reader = true;
    return kind->open(backend, &args, report);
}

enum outcome
place_inspect_timed(const struct conf *conf, const struct conf_backend *backend, int timeout_ms,
    struct place *place, struct report *report)
{
    struct backend_args args;

    backend_args_of(conf, backend, &args);
    return timed_place_call(place_kind(backend->kind), &args, NULL, timeout_ms, place, report);
}

enum outcome
place_mark_timed(const struct conf *conf, const struct conf_backend *backend,
    const struct marker *wanted, struct place *place, struct report *report)
{
    struct backend_args args;

    backend_args_of(conf, backend, &args);
    return timed_place_call(place_kind(backend->kind), &args, wanted, PLACE_SCAN_TIMEOUT_MS, place,
        report);
}

static struct encrypted_args
encrypted_args_of(const struct conf *conf, const struct conf_backend *backend)
{
    return (struct encrypted_args){
        .kind = place_kind(backend->kind),
        .keys = conf->keys,
        .is_plain = !backend->is_encrypted,
        .allows_other = conf->allows_plain,
        .segments_from = conf->encrypts_whole ? UINT64_MAX : conf->segments_from,
    };
}

void
backend_args_of(const struct conf *conf, const struct conf_backend *backend,
    struct backend_args *args)
{
    *args = (struct backend_args){
        .name = backend->name,
        .place = backend->place,
        .max_bytes = backend->max_bytes,
        .generation = conf_generation(backend),
        .bucket = backend->bucket,
        .is_primary = backend == &conf->primary,
        .never_tears = backend != &conf->primary, /* the journal has the primary's new data */
        .encrypted = encrypted_args_of(conf, backend),
    };
}

void
places_read(const struct conf *conf, struct catalog *catalog, struct known_places *places)
{
    places->has_left_cluster = !conf->cluster.name && journal_was_node(catalog);
    places->count = (unsigned) conf->backup_count;
    for (unsigned b = 0; b < places->count; b++) {
        struct known_place *place = &places->backups[b];
        struct catalog_backup row = { .place_id = "" };

        catalog_backup_find(catalog, conf->backups[b].name, &row);
        snprintf(place->name, sizeof place->name, "%s", conf->backups[b].name);
        memcpy(place->id, row.place_id, sizeof place->id);
        place->is_narrow = conf->backups[b].is_narrow;
        place->may_be_marked = primary_has_older_backup(catalog, place->name);
        place->may_have_missing = journal_may_have_missing(catalog, place->name);
    }
}

enum outcome
places_load(const struct conf *conf, const char *directory, struct known_places *places,
    struct report *report)
{
    struct catalog *catalog;
    const enum outcome outcome = catalog_open(&catalog, directory, report);

    if (outcome != DONE)
        return outcome;
    primary_drop_unused_run(catalog, &places->primary);
    places_read(conf, catalog, places);
    catalog_close(&catalog);
    return DONE;
}

const struct conf_backend *
place_find_backup(const struct conf *conf, const char *name, struct report *report)
{
    for (size_t i = 0; i < conf->backup_count; i++)
        if (strcmp(conf->backups[i].name, name) == 0 && !conf->backups[i].is_standby)
            return &conf->backups[i];
    report_set(report, REFUSED, CAUSE_NOT_FOUND, "the configuration has no backup '%s'", name);
    return NULL;
}

enum outcome
identity_rename(const struct conf *conf, const char *directory, const char *from, const char *to,
    struct report *report)
{
    struct catalog *catalog;
    struct catalog_backup row, other;
    enum outcome outcome = REFUSED;

    if (place_find_backup(conf, to, report))
        outcome = catalog_open(&catalog, directory, report);
    if (outcome != DONE)
        return outcome;
    if (!catalog_backup_find(catalog, from, &row))
        outcome = report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "no backup was ever called '%s' here", from);
    else if (catalog_backup_find(catalog, to, &other))
        outcome =
            report_set(report, REFUSED, CAUSE_ALREADY_EXISTS, "there is a backup '%s' already", to);
    if (outcome == DONE) {
        snprintf(row.name, sizeof row.name, "%s", to);
        journal_outdate_maps(catalog);
        outcome = catalog_backup_update(catalog, &row, report);
    }
    catalog_close(&catalog);
    return outcome;
}

/* The files that only one backup has: redirected ones, and those with a placeholder on the primary. */
struct sole_copies {
    struct catalog *catalog;
    const struct conf *conf;
    const char *name; /* of that backup */
    uint64_t staying; /* the other backups of `conf` that count */
    const struct conf *next;
    uint64_t intact_folders; /* of `next` */
    struct backup_progress progress[BACKUPS_MAX];
    uint32_t id, *others;
    size_t other_count;
    uint64_t count, placeholders, last;
    uint64_t listed;
    char list[sizeof(struct excerpt)]; /* the first files, as many as fit into a report */
};

static bool
stays(const struct sole_copies *sole, const char *name)
{
    const struct conf_backend *backup = conf_find_backup(sole->conf, name);

    return backup && (sole->staying >> (backup - sole->conf->backups) & 1);
}

static void
add_other_holder(void *context, const struct catalog_backup *row)
{
    struct sole_copies *sole = context;

    if (row->retired || row->id == sole->id || !stays(sole, row->name))
        return;
    sole->others = memory_resize(sole->others, (sole->other_count + 1) * sizeof *sole->others);
    sole->others[sole->other_count++] = row->id;
}

static void
list_sole(struct sole_copies *sole, const char *path)
{
    const size_t used = strlen(sole->list);
    const char *comma = used > 0 ? ", " : "";
    char uri[URI_BYTES_MAX + 1];
    struct excerpt name;

    path_to_uri_or_path(path, uri);
    name = path_excerpt(uri);
    if (used + strlen(comma) + strlen(name.text) >= sizeof sole->list)
        return;
    stpcpy(stpcpy(sole->list + used, comma), name.text);
    sole->listed++;
}

/* Return a text such as "9 redirected files: A, B and 7 more". The caller frees it. */
static char *
describe_sole(const struct sole_copies *sole)
{
    char more[sizeof " and 18446744073709551615 more"] = "";

    if (sole->count > sole->listed)
        snprintf(more, sizeof more, " and %" PRIu64 " more", sole->count - sole->listed);
    return memory_print("%" PRIu64 " %sfile%s%s: %s%s", sole->count,
        sole->placeholders > 0 ? "" : "redirected ", sole->count == 1 ? "" : "s",
        sole->placeholders > 0 ? " that the primary does not store" : "", sole->list, more);
}

static void
count_sole(void *context, const struct catalog_redirected *redirected)
{
    struct sole_copies *sole = context;
    bool has_other_holder = false;

    sole->last = redirected->content_id;
    for (size_t i = 0; i < sole->other_count; i++)
        has_other_holder |= catalog_is_holder(redirected->holders, sole->others[i]);
    if (!redirected->is_released || has_other_holder ||
        !catalog_is_holder(redirected->holders, sole->id))
        return;
    if (sole->count++ == sole->listed)
        list_sole(sole, redirected->path);
}

static bool
has_other_source(const struct sole_copies *sole, const struct catalog_row *row, uint64_t backups)
{
    const struct conf_folder *folder = conf_folder_of(sole->next, row->path);

    for (size_t b = 0; b < sole->conf->backup_count; b++)
        if ((backups >> b & 1) && journal_has_applied(sole->catalog, &sole->progress[b], row))
            return true;
    return folder && (sole->intact_folders >> (folder - sole->next->folders) & 1);
}

/*
 * The backup may have a file even if it lacks the row, for example under a former name. It also keeps
 * the copy of a file that it has begun to exclude, until one of the file's own backups has it.
 */
static bool
count_sole_placeholder(void *context, const struct catalog_row *row)
{
    struct sole_copies *sole = context;
    const ptrdiff_t own = conf_find_backup(sole->conf, sole->name) - sole->conf->backups;
    uint64_t backups;

    if (!row->is_placeholder || sole->progress[own].is_unused)
        return true;
    backups = rules_backups(sole->conf, row->path, row->size);
    if (backups >> own & 1)
        backups &= sole->staying & ~(UINT64_C(1) << own);
    if (has_other_source(sole, row, backups))
        return true;
    sole->placeholders++;
    if (sole->count++ == sole->listed)
        list_sole(sole, row->path);
    return true;
}

/* Complete the search, of which the caller has set the fields up to `id`. */
static struct sole_copies
find_sole_copies(struct sole_copies sole)
{
    struct catalog *catalog = sole.catalog;

    for (size_t b = 0; b < sole.conf->backup_count; b++)
        sole.progress[b] = journal_progress(catalog, sole.conf->backups[b].name);
    catalog_brief_rows_after(catalog, journal_hidden_position(catalog), count_sole_placeholder,
        &sole);
    catalog_backups(catalog, add_other_holder, &sole);
    while (catalog_redirected_files(catalog, ALL_REDIRECTED, sole.last, 1024, count_sole, &sole) ==
        1024)
        ;
    free(sole.others);
    sole.others = NULL;
    return sole;
}

/* Return true if `next` has the backup. Under a new name, the marker identifies the backup. */
static bool
continues(const struct conf_backend *backup, const struct conf *next)
{
    for (size_t b = 0; b < next->backup_count; b++)
        if (place_is_persistent(&next->backups[b]) &&
            (strcmp(next->backups[b].name, backup->name) == 0 ||
                strcmp(next->backups[b].place, backup->place) == 0))
            return true;
    return false;
}

uint64_t
folders_that_stay(const struct conf *conf, const struct conf *next, uint64_t folders)
{
    uint64_t staying = 0;

    for (size_t i = 0; i < conf->folder_count; i++) {
        const struct conf_folder *same = conf_folder_of(next, conf->folders[i].target);

        if ((folders >> i & 1) && same && strcmp(same->path, conf->folders[i].path) == 0)
            staying |= UINT64_C(1) << (same - next->folders);
    }
    return staying;
}

enum outcome
places_check_removed(const struct conf *conf, const struct conf *next, const char *lost,
    struct journal_sources sources, struct catalog *catalog, struct report *report)
{
    const uint64_t absent = sources.absent;
    uint64_t continuing = 0;

    for (size_t b = 0; b < conf->backup_count; b++)
        continuing |= (uint64_t) continues(&conf->backups[b], next) << b;
    for (size_t b = 0; b < conf->backup_count; b++) {
        const char *name = conf->backups[b].name;
        struct catalog_backup row;
        struct sole_copies sole;
        char *files;

        if ((continuing >> b & 1) || !place_is_persistent(&conf->backups[b]) ||
            strcmp(name, lost) == 0 || !catalog_backup_find(catalog, name, &row))
            continue;
        sole = find_sole_copies((struct sole_copies){ catalog, conf, name, continuing & ~absent,
            next, folders_that_stay(conf, next, sources.intact_folders), .id = row.id });
        if (sole.count == 0)
            continue;
        files = describe_sole(&sole);
        report_set(report, REFUSED, CAUSE_CONFLICT,
            "removing '%s' loses %s%s. " ADVICE "To keep them, %s. If it is lost for good: " CMD
            "knarr backup remove %s --lost --yes" CMD_END,
            name, files,
            continuing & absent ? " (backups that are down or paused do not count)" : "",
            sole.placeholders > 0 ? "let another backup get them, or bring their folder back, and "
                                    "add it again if you have removed it"
                                  : "take it only out of the rules, and run: " CMD
                                    "knarr config apply --wait" CMD_END,
            name);
        free(files);
        return REFUSED;
    }
    return DONE;
}

/* The files that would lose their last backup. */
struct uncovered {
    const struct conf *conf, *next;
    uint64_t removed;              /* a set of backups */
    uint64_t cursors[BACKUPS_MAX]; /* a backup of `next` protects the rows up to here */
    uint64_t count;
    const char *backup; /* of the first file */
    char uri[URI_BYTES_MAX + 1];
};

static bool
stays_covered(const struct uncovered *self, const struct catalog_row *row)
{
    const uint64_t targets = rules_backups(self->next, row->path, row->size);

    for (size_t b = 0; b < self->next->backup_count; b++)
        if ((targets >> b & 1) && row->position <= self->cursors[b])
            return true;
    return false;
}

static bool
count_uncovered(void *context, const struct catalog_row *row)
{
    struct uncovered *self = context;
    uint64_t lost;

    if (row->kind == MKDIR || row->kind == REMOVE || stays_covered(self, row))
        return true;
    lost = rules_backups(self->conf, row->path, row->size) & self->removed;
    if (lost && self->count++ == 0) {
        self->backup = self->conf->backups[__builtin_ctzll(lost)].name;
        path_to_uri_or_path(row->path, self->uri);
    }
    return true;
}

/* The durable backups that `next` lacks, or gives no more writes. */
static uint64_t
removed_backups(const struct conf *conf, const struct conf *next)
{
    uint64_t removed = 0;

    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *same = conf_find_backup(next, conf->backups[b].name);

        if (!continues(&conf->backups[b], next) || (same && !same->receives))
            removed |= UINT64_C(1) << b;
    }
    return removed & conf_durable_receivers(conf);
}

static enum outcome
refuse_while_unverified(const struct conf *conf, const char *backup, struct report *report)
{
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "the primary has not been verified and repaired since its promotion, so '%s' may have the "
        "only good copy of a file. " ADVICE "First run: " CMD
        "knarr verify --repair --on primary" CMD_END "%s. To remove the backup anyway: " CMD
        "knarr backup remove %s --force" CMD_END,
        backup, conf->primary.bucket ? DOWNLOADS_BUCKET : "", backup);
}

/* Without the backup, the status would no longer report its unreplicated files. */
static enum outcome
check_rescued(const struct conf *conf, uint64_t removed, struct catalog *catalog,
    struct report *report)
{
    struct catalog_backup row;

    for (size_t b = 0; b < conf->backup_count; b++) {
        const char *name = conf->backups[b].name;

        if ((removed >> b & 1) && catalog_backup_find(catalog, name, &row) &&
            catalog_finding_count(catalog, row.id, FINDING_UNREPLICATED) > 0)
            return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
                "'%s' has files from before a loss that may exist nowhere else. " ADVICE
                "First copy them: " CMD "knarr backup rescue %s" CMD_END ". To give them up: " CMD
                "knarr backup remove %s --force" CMD_END,
                name, name, name);
    }
    return DONE;
}

/*
 * Count the files that lose their last backup. A disk that travels may lag for days without a
 * problem, so only its present files count.
 */
enum outcome
places_check_coverage(const struct conf *conf, const struct conf *next, struct catalog *catalog,
    struct report *report)
{
    struct uncovered files = { conf, next, .removed = removed_backups(conf, next) };
    uint64_t covered = 0; /* a backup without rules has all rows up to here */

    if (check_rescued(conf, files.removed, catalog, report) != DONE)
        return REFUSED;
    if (files.removed != 0 && journal_is_unverified(catalog))
        return refuse_while_unverified(conf, conf->backups[__builtin_ctzll(files.removed)].name,
            report);
    if (files.removed == 0 || conf_durable_receivers(next) == 0)
        return DONE;
    for (unsigned b = 0; b < next->backup_count; b++) {
        files.cursors[b] = next->backups[b].away_days > 0
            ? journal_cursor(catalog, next->backups[b].name)
            : catalog_head(catalog);
        if ((conf_durable_receivers(next) >> b & 1) && !rules_has_excludes(next, b))
            covered = MAX(covered, files.cursors[b]);
    }
    catalog_brief_rows_after(catalog, covered, count_uncovered, &files);
    if (files.count == 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "removing the backup '%s' would leave %" PRIu64
        " file%s with no backup, such as %s: the other backups exclude such files, or are "
        "away. " ADVICE "Let another backup get the files first, or run: " CMD
        "knarr backup remove %s --force" CMD_END,
        files.backup, files.count, files.count == 1 ? "" : "s", path_excerpt(files.uri).text,
        files.backup);
}

static enum outcome
check_sole_copies(const struct acceptance *self, const struct conf *conf, struct catalog *catalog,
    const struct catalog_backup *row, const char *also, struct report *report)
{
    const struct sole_copies sole = find_sole_copies((struct sole_copies){ catalog, conf,
        self->name, UINT64_MAX, conf, self->intact_folders, .id = row->id });
    char *files;

    if (sole.count == 0)
        return DONE;
    files = describe_sole(&sole);
    report_set(report, REFUSED, CAUSE_CONFLICT,
        "the previous disk or bucket of '%s' has the only copy of %s%s. " ADVICE
        "Bring it back, or give them up: " CMD "knarr backup accept %s --yes" CMD_END,
        row->name, files, also, row->name);
    free(files);
    return REFUSED;
}

/*
 * Refuse the place of another backup, and of the primary. A primary's marker is no backup's, even if it
 * has a backup's id:
 *
 *     1. The primary's disk drops out, and a recovery hands its id on to a new disk.
 *     2. After a promotion, the new disk is a backup, and still has that id.
 *     3. The old disk returns with the last writes. We would refuse it for ever.
 */
static enum outcome
check_free(const struct known_places *places, const struct conf_backend *backend,
    const struct marker *found, struct report *report)
{
    const bool is_ours =
        found->workspace[0] && strcmp(found->workspace, places->primary.workspace) == 0;
    const char *owner = NULL;

    if (is_ours && !found->name[0] && found->promoted_s > places->primary.promoted_s)
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "%.200s is now the primary of another server. To return to this machine, add a backup "
            "here to that server, and promote it",
            backend->place);
    if (ownership_is_primary(&places->primary, found))
        owner = "primary";
    for (unsigned b = 0; b < places->count && found->name[0]; b++)
        if (strcmp(places->backups[b].name, backend->name) != 0 &&
            (strcmp(places->backups[b].id, found->id) == 0 ||
                (is_ours && strcmp(places->backups[b].name, found->name) == 0)))
            owner = places->backups[b].name;
    if (!owner)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG, "%.200s belongs to backup '%s'",
        backend->place, owner);
}

/* A backup may have got its first id after `places` was read. The marker then shows its owner. */
static bool
has_place(const struct known_places *places, const char *name, const struct marker *found)
{
    const bool is_ours =
        strcmp(found->workspace, places->primary.workspace) == 0 && strcmp(found->name, name) == 0;

    for (unsigned b = 0; b < places->count && found->id[0]; b++)
        if (strcmp(places->backups[b].name, name) == 0)
            return places->backups[b].id[0] ? strcmp(places->backups[b].id, found->id) == 0
                                            : is_ours;
    return false;
}

/* True if this run of the server has marked the place for the backup. */
static bool
is_in_use(const struct acceptance *self, const struct marker *primary, const struct marker *found)
{
    const struct server_run *ours = marker_last_run(primary), *last = marker_last_run(found);
    const bool is_of_this_run = ours && last && ours->id == last->id;
    const bool is_promoted = found->promoted_s > primary->promoted_s;

    return self->is_served && is_of_this_run && !is_promoted &&
        strcmp(found->name, self->name) == 0;
}

/*
 * True if the backup needs no acceptance to lock this directory. It then has the lock, although the
 * marker may still be from an earlier run: just after a start, and for as long as the disk is full.
 */
static bool
locks_by_itself(const struct known_places *places, const struct conf_backend *backend,
    const struct place *place)
{
    enum ownership verdict = PLACE_UNUSABLE;
    struct report ignored;

    for (unsigned b = 0; b < places->count && place_kind(backend->kind)->directory; b++)
        if (strcmp(places->backups[b].name, backend->name) == 0)
            verdict = ownership_of_backup(places, b, backend->place, place, true, &ignored);
    return verdict == PLACE_OURS || verdict == PLACE_NEW;
}

/* Let the new marker warn that no manifest describes the files of a former primary. */
static void
note_former_role(struct marker *wanted, const struct marker *found)
{
    const bool is_primary = found->id[0] && !found->name[0];

    if (is_primary || found->demoted_seq > 0)
        wanted->demoted_seq = DEMOTED_UNKNOWN;
    wanted->lost_seq = is_primary ? marker_first_seq_after(wanted, found) : found->lost_seq;
}

/*
 * Write the backup's marker. A known place keeps its id, so the catalog's data about the place stay
 * valid.
 */
enum outcome
acceptance_mark(struct acceptance *self, const struct conf *conf, const struct known_places *places,
    struct report *report)
{
    const struct conf_backend *backend = place_find_backup(conf, self->name, report);
    struct marker wanted = places->primary;
    struct place place, marked;
    enum outcome outcome =
        backend ? place_inspect_timed(conf, backend, PLACE_TIMEOUT_MS, &place, report) : REFUSED;

    if (outcome == DONE)
        outcome = check_free(places, backend, &place.marker, report);
    if (outcome != DONE)
        return outcome;
    if (!place.marker.id[0] && !self->is_forced && !self->awaits_mark &&
        strcmp(backend->kind, "local") == 0) {
        self->awaits_mark = true;
        return DONE;
    }
    self->is_own_place = has_place(places, self->name, &place.marker);
    if (is_in_use(self, &places->primary, &place.marker)) { /* the backup has the lock there */
        memcpy(self->place_id, place.marker.id, sizeof self->place_id);
        return DONE;
    }
    if (self->is_own_place && places->has_left_cluster && !self->is_forced)
        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "this server has left a cluster, and the other nodes may need '%s'. " ADVICE
            "If no other node will serve again: " CMD "knarr backup accept %s --yes" CMD_END,
            self->name, self->name);
    if (conf->folder_count > 0 && !self->is_forced && place.marker.id[0] &&
        strcmp(place.marker.workspace, wanted.workspace) != 0 &&
        (outcome = private_past_check(conf, backend, report)) != DONE)
        return outcome;
    memcpy(wanted.name, self->name, sizeof wanted.name);
    wanted.has_escaped = false; /* a promoted primary has a spelling of its own */
    wanted.is_narrow = place.marker.id[0] ? place.marker.is_narrow : backend->is_narrow;
    note_former_role(&wanted, &place.marker);
    if (self->is_own_place)
        memcpy(wanted.id, place.marker.id, sizeof wanted.id);
    else
        outcome = marker_make_id(wanted.id, report);
    if (outcome == DONE)
        outcome = place_mark_timed(conf, backend, &wanted, &marked, report);
    if (outcome != DONE && report->cause == CAUSE_BUSY && self->is_served &&
        locks_by_itself(places, backend, &place)) {
        memcpy(self->place_id, place.marker.id, sizeof self->place_id);
        return DONE;
    }
    memcpy(self->place_id, wanted.id, sizeof self->place_id);
    return outcome;
}

/*
 * Refuse to move a backup to the primary's disk, unless it is new, or is known to have been there.
 * The same --yes gives up redirected files, so the refusal must name those, too.
 */
static enum outcome
check_move_to_primary_disk(const struct acceptance *self, const struct conf *conf,
    struct catalog *catalog, struct report *report)
{
    const struct conf_backend *backup = conf_find_backup(conf, self->name);
    struct catalog_backup row = { .place_id = "" };
    const bool is_known = catalog_backup_find(catalog, backup->name, &row);

    if (row.place_id[0] ? journal_has_shared_disk(catalog, row.place_id)
                        : !primary_has_older_backup(catalog, backup->name))
        return DONE;
    if (is_known &&
        check_sole_copies(self, conf, catalog, &row, ", and the new place is on the primary's disk",
            report) != DONE)
        return REFUSED;
    return report_set(report, REFUSED, CAUSE_CONFLICT,
        "%.150s is on the primary's disk, so one disk failure would destroy both. " ADVICE
        "If '%s' has a disk of its own, mount it. To give up that protection: " CMD
        "knarr backup accept %s --yes" CMD_END,
        backup->place, backup->name, backup->name);
}

/* Write the marker of an unmarked directory, unless the catalog speaks against it. */
static enum outcome
mark_if_safe(struct acceptance *self, const struct conf *conf, const struct known_places *places,
    struct catalog *catalog, struct report *report)
{
    const struct conf_backend *backup = conf_find_backup(conf, self->name);
    const bool shares_disk = resolved_path_shares_disk(&conf->primary.resolved, &backup->resolved);
    struct catalog_backup row;

    if (shares_disk && check_move_to_primary_disk(self, conf, catalog, report) != DONE)
        return REFUSED;
    if (catalog_backup_find(catalog, self->name, &row) &&
        check_sole_copies(self, conf, catalog, &row, "", report) != DONE)
        return REFUSED;
    if (acceptance_mark(self, conf, places, report) != DONE)
        return REFUSED;
    if (shares_disk)
        journal_note_shared_disk(catalog, self->place_id, true);
    return DONE;
}

/*
 * Record the place, and mark the backup as retired. A start or a reload then finds the backup in
 * the configuration, uses the backup again, and compares all files.
 */
enum outcome
acceptance_commit(struct acceptance *self, const struct conf *conf,
    const struct known_places *places, struct catalog *catalog, struct report *report)
{
    struct catalog_backup row = { 0 }, accepted = { .retired = true };
    const bool is_known = catalog_backup_find(catalog, self->name, &row);
    enum outcome outcome;

    if (self->awaits_mark && mark_if_safe(self, conf, places, catalog, report) != DONE)
        return REFUSED;
    journal_note_may_have_missing(catalog, self->name, false);
    outcome = journal_note_accepted(catalog, self->place_id, report);
    if (outcome != DONE)
        return outcome;
    if (self->is_own_place && !row.place_id[0]) /* a former leader has given the id */
        memcpy(row.place_id, self->place_id, sizeof row.place_id);
    if (is_known && strcmp(row.place_id, self->place_id) == 0)
        return journal_accept_disk(catalog, &row, report);
    if (is_known && !self->is_forced)
        outcome = check_sole_copies(self, conf, catalog, &row, "", report);
    if (outcome == DONE && is_known)
        outcome = journal_retire_disk(catalog, &row, report);
    memcpy(accepted.name, self->name, sizeof accepted.name);
    memcpy(accepted.place_id, self->place_id, sizeof accepted.place_id);
    if (outcome == DONE)
        outcome = catalog_backup_add(catalog, &accepted, report);
    if (outcome != DONE || !is_known)
        return outcome;
    journal_copy_rates(catalog, row.id, accepted.id);
    return catalog_backup_update(catalog, &accepted, report); /* commits the rates */
}

enum outcome
identity_accept(const struct conf *conf, const char *directory, const char *name, bool is_forced,
    struct report *report)
{
    struct known_places *places = memory_new(sizeof *places);
    struct acceptance acceptance = { .is_forced = is_forced };
    struct catalog *catalog = NULL;
    struct place primary;
    enum outcome outcome =
        place_inspect_timed(conf, &conf->primary, PLACE_TIMEOUT_MS, &primary, report);

    snprintf(acceptance.name, sizeof acceptance.name, "%s", name);
    places->primary = primary.marker;
    if (outcome == DONE)
        outcome = places_load(conf, directory, places, report);
    if (outcome == DONE)
        outcome = acceptance_mark(&acceptance, conf, places, report);
    if (outcome == DONE)
        outcome = catalog_open(&catalog, directory, report);
    if (outcome == DONE)
        outcome = acceptance_commit(&acceptance, conf, places, catalog, report);
    catalog_close(&catalog);
    free(places);
    return outcome;
}

enum outcome
place_read_encryption(const struct backend_kind *kind, const struct backend_args *args,
    struct place *place, struct report *report)
{
    struct backend *backend;
    enum outcome outcome = kind->open(&backend, args, report);

    if (outcome != DONE)
        return outcome;
    outcome = place_find_encryption(kind, backend, NULL, args, place, report);
    kind->close(&backend);
    return outcome;
}
