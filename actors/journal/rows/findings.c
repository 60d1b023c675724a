#include "actors/journal/rows/findings.h"

#include "actors/journal/core/numbers.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/uri.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <xxhash.h>

enum { PAGE_BYTES = 256 << 10, LOGGED_MAX = 100 /* findings of one kind in one place */ };

struct pruned_file {
    UT_hash_handle hh;
    uint64_t digest; /* of the path, and of the ticket of its place's newest scan */
};

struct findings {
    struct pruned_file *pruned;
    uint64_t tickets[1 + BACKUPS_MAX]; /* of the newest scan of each place */
    bool has_unsaved;                  /* changes since the last checkpoint */
    char *remedies[REMEDIES_MAX];      /* paths on the primary with a remedy in progress */
    size_t remedy_count;
};

static const struct {
    const char *word;
    enum health_code code;
} kinds[] = {
#define KIND(NAME, ...) { __VA_ARGS__ },
#include "actors/catalog/findings.def"
};

void
findings_open(struct journal *self)
{
    self->findings = memory_new(sizeof *self->findings);
}

void
findings_close(struct journal *self)
{
    for (size_t i = 0; i < self->findings->remedy_count; i++)
        free(self->findings->remedies[i]);
    findings_forget_pruned(self);
    free(self->findings);
}

static bool
is_fault(enum finding_kind kind)
{
    return health_kinds[kinds[kind].code].is_problem;
}

bool
finding_is_wrong_copy(enum finding_kind kind)
{
    return kind <= FINDING_NO_KEY;
}

/* ---- files that a prune has removed --------------------------------------------------------- */

static uint64_t
digest_in_scan(const struct journal *self, unsigned place, const char *path)
{
    return XXH3_64bits_withSeed(path, strlen(path), self->findings->tickets[place]);
}

bool
finding_was_pruned(struct journal *self, unsigned place, const char *path)
{
    const uint64_t digest = digest_in_scan(self, place, path);
    struct pruned_file *file;

    HASH_FIND(hh, self->findings->pruned, &digest, sizeof digest, file);
    return file;
}

void
finding_clear_pruned(struct journal *self, unsigned place, const char *path)
{
    struct pruned_file *file;

    finding_clear(self, place, path);
    if (finding_was_pruned(self, place, path))
        return;
    file = memory_new(sizeof *file);
    file->digest = digest_in_scan(self, place, path);
    HASH_ADD(hh, self->findings->pruned, digest, sizeof file->digest, file);
}

void
findings_forget_pruned(struct journal *self)
{
    struct pruned_file *file, *next;

    HASH_ITER(hh, self->findings->pruned, file, next)
    {
        HASH_DEL(self->findings->pruned, file);
        free(file);
    }
}

/* ---- a finding comes and goes -------------------------------------------------------------- */

void
findings_mark_unsaved(struct journal *self)
{
    self->findings->has_unsaved = true;
    journal_touch(self);
}

bool
findings_are_unsaved(const struct journal *self)
{
    return self->findings->has_unsaved;
}

void
findings_committed(struct journal *self)
{
    self->findings->has_unsaved = false;
}

void
findings_set_ticket(struct journal *self, unsigned place, uint64_t ticket)
{
    self->findings->tickets[place] = ticket;
}

/*
 * Record a finding. A scan that did not reach the content must not hide known damage. Whether a
 * file that is set aside is unreplicated shows in its name.
 */
void
finding_note(struct journal *self, unsigned place, const char *path, enum finding_kind kind,
    uint64_t size)
{
    const uint32_t id = place_id(self, place);
    struct catalog_finding finding = { .kind = FINDING_KINDS, .since_ns = clock_wall_ns() };

    strcpy(finding.path, path);
    catalog_finding_get(self->catalog, id, path, &finding);
    if (finding.kind == FINDING_DAMAGED &&
        (kind == FINDING_UNREAD || kind == FINDING_ARCHIVED || kind == FINDING_NO_KEY))
        kind = FINDING_DAMAGED;
    if (path_is_unreplicated(path))
        kind = FINDING_UNREPLICATED;
    if (finding.kind != kind && is_fault(kind) &&
        catalog_finding_count(self->catalog, id, kind) < LOGGED_MAX)
        LOG(WARN, "finding", "place=%s kind=%s path=%s", place_name(self, place), kinds[kind].word,
            log_quote(path));
    if (finding.kind != kind)
        findings_mark_unsaved(self);
    finding.kind = kind;
    finding.size = size;
    finding.scan = self->findings->tickets[place];
    catalog_finding_put(self->catalog, id, &finding);
}

/* Remove a finding. With the primary's file, no backup has a lost file any more. */
void
finding_clear(struct journal *self, unsigned place, const char *path)
{
    const enum finding_kind kind = catalog_finding_at(self->catalog, place_id(self, place), path);

    if (kind == FINDING_KINDS)
        return;
    catalog_finding_delete(self->catalog, place_id(self, place), path);
    /*
     * A crash should neither undo a rescue, nor bring back a problem that the status has dropped.
     * Tests: those that begin with a_crash_does_not, in unreplicated_story.py and findings_story.py.
     */
    if (kind == FINDING_UNREPLICATED ||
        (is_fault(kind) && catalog_finding_count(self->catalog, place_id(self, place), kind) == 0))
        journal_commit_soon(self);
    for (unsigned b = 0; place == 0 && b < self->backup_count; b++)
        if (catalog_finding_at(self->catalog, self->ids[b], path) == FINDING_LOST)
            catalog_finding_delete(self->catalog, self->ids[b], path);
    findings_mark_unsaved(self);
}

struct owner {
    uint64_t content_id;
    uint32_t holder;
    char *path;
};

static void
note_owner(void *context, const struct catalog_redirected *file)
{
    const struct owner *owner = context;

    if (file->content_id == owner->content_id && catalog_is_holder(file->holders, owner->holder))
        strcpy(owner->path, file->path);
}

bool
finding_owner(struct journal *self, unsigned place, const char *path,
    char found[PATH_BYTES_MAX + 1])
{
    struct owner owner = { .holder = place_id(self, place),
        .path = strcpy(found, path_origin(path)) };

    owner.content_id = redirected_id(view_of(path));
    if (owner.content_id == 0)
        return true;
    catalog_redirected_files(self->catalog, ALL_REDIRECTED, owner.content_id - 1, 1, note_owner,
        &owner);
    return strcmp(found, path) != 0;
}

static void
move_finding(struct journal *self, const struct op *op, const struct catalog_finding *finding)
{
    struct catalog_finding moved = *finding;

    finding_clear(self, 0, finding->path);
    moved.scan = self->findings->tickets[0];
    if (op->to &&
        snprintf(moved.path, sizeof moved.path, "%s%s", op->to, finding->path + strlen(op->path)) <=
            PATH_BYTES_MAX)
        catalog_finding_put(self->catalog, 0, &moved);
}

/*
 * End or move the primary's findings at the paths of a change. A new mode or an append leaves the
 * old bytes as they are, and a rename takes the fault along.
 */
void
findings_follow(struct journal *self, const struct op *op)
{
    struct catalog_finding finding;

    if (catalog_finding_count(self->catalog, 0, FINDING_KINDS) == 0 || op->kind == CHMOD ||
        op->is_tail)
        return;
    if (op->to)
        finding_clear(self, 0, op->to);
    if (catalog_finding_get(self->catalog, 0, op->path, &finding))
        move_finding(self, op, &finding);
    snprintf(finding.path, sizeof finding.path, "%s/", op->path);
    while (op->kind != MKDIR && catalog_finding_next(self->catalog, 0, &finding) &&
        path_is_under(view_of(finding.path), view_of(op->path)))
        move_finding(self, op, &finding);
}

/* ---- remedies in progress -------------------------------------------------------------------- */

bool
findings_begin_remedy(struct journal *journal, const char *path)
{
    struct findings *self = journal->findings;

    assert(self->remedy_count < REMEDIES_MAX);
    for (size_t i = 0; i < self->remedy_count; i++)
        if (strcmp(self->remedies[i], path) == 0)
            return false;
    self->remedies[self->remedy_count++] = view_dup(view_of(path));
    return true;
}

void
findings_end_remedy(struct journal *journal, const char *path)
{
    struct findings *self = journal->findings;

    for (size_t i = 0; i < self->remedy_count; i++)
        if (strcmp(self->remedies[i], path) == 0) {
            free(self->remedies[i]);
            self->remedies[i] = self->remedies[--self->remedy_count];
            return;
        }
}

size_t
findings_count_remedies(const struct journal *self)
{
    return self->findings->remedy_count;
}

/* ---- for clients --------------------------------------------------------------------------- */

bool
findings_have_wrong_copy(struct journal *self, unsigned backup)
{
    for (enum finding_kind kind = 0; finding_is_wrong_copy(kind); kind++)
        if (catalog_finding_count(self->catalog, self->ids[backup], kind) > 0)
            return true;
    return false;
}

uint64_t
findings_count_faults(struct journal *self, unsigned place)
{
    uint64_t faults = 0;

    for (enum finding_kind kind = 0; kind < FINDING_KINDS; kind++)
        if (is_fault(kind))
            faults += catalog_finding_count(self->catalog, place_id(self, place), kind);
    return faults;
}

struct place_facts
findings_facts(struct journal *self, unsigned place, enum scan_delay delay)
{
    struct place_facts facts = { place_name(self, place), .is_bucket = place_is_bucket(self, place),
        .scan = delay };

    for (enum finding_kind kind = 0; kind < FINDING_KINDS; kind++)
        facts.findings[kinds[kind].code] =
            catalog_finding_count(self->catalog, place_id(self, place), kind);
    facts.has_refused_files =
        facts.findings[HEALTH_FILES_LOST] > 0 && catalog_number(self->catalog, REFUSED_FILES) > 0;
    return facts;
}

/*
 * A link or a special file is shown by its path, because you can only reach it on the disk. In place
 * of an account, its URI would even be viking://, and a prune would seem to remove everything. The
 * same holds for an unreplicated file whose path is unknown.
 */
static void
pack_finding(struct journal *self, unsigned place, const struct catalog_finding *finding,
    struct bytes *packed)
{
    char owner[PATH_BYTES_MAX + 1], uri[URI_BYTES_MAX + 1];
    const bool has_uri = finding->kind != FINDING_SPECIAL &&
        finding_owner(self, place, finding->path, owner) && !path_is_internal(view_of(owner)) &&
        (finding->kind != FINDING_UNREPLICATED || strchr(owner + 1, '/')) &&
        path_to_uri(view_of(owner), uri);

    message_append(
        &(struct message){ .tag = FINDING,
            .finding = { view_of(kinds[finding->kind].word), is_fault(finding->kind),
                view_of(finding->path), view_of(has_uri ? uri : finding->path), finding->size,
                finding->since_ns, view_of(health_kinds[kinds[finding->kind].code].code) } },
        packed);
}

void
on_list_findings(void *arg, struct envelope *envelope)
{
    const struct message_findings *m = &envelope_message(envelope)->findings;
    struct journal *self = arg;
    struct message_page_response page = { .request = m->id };
    struct bytes packed = { NULL, 0, 0 };
    struct catalog_finding finding;
    struct body body;
    unsigned place;

    snprintf(finding.path, sizeof finding.path, "%.*s", VIEW(m->after));
    while (!page.more && place_find(self, m->place, &place) &&
        catalog_finding_next(self->catalog, place_id(self, place), &finding)) {
        pack_finding(self, place, &finding, &packed);
        page.count++;
        page.more = packed.length >= PAGE_BYTES;
    }
    page.next = view_of(finding.path);
    body_take(&body, &packed);
    host_post(self->host, "router",
        &(struct message){ .tag = PAGE_RESPONSE, .page_response = page }, &body);
}
