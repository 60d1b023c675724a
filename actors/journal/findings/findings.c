/* findings - the life of a finding. */
#include "actors/journal/journal_internal.h"
#include "backends/place/place.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/uri.h"

#include <inttypes.h>
#include <stdio.h>

enum { PAGE_BYTES = 256 << 10, LOGGED_MAX = 100 /* findings of one kind in one place */ };

static const struct {
    const char *word;
    enum health_code code;
} kinds[] = {
#define KIND(NAME, ...) { __VA_ARGS__ },
#include "actors/catalog/findings.def"
};

static bool
is_fault(enum finding_kind kind)
{
    return health_kinds[kinds[kind].code].is_problem;
}

uint32_t
place_id(const struct journal *self, unsigned place)
{
    return place > 0 ? self->ids[place - 1] : 0;
}

const char *
place_name(const struct journal *self, unsigned place)
{
    return place > 0 ? self->backups[place - 1].name : "primary";
}

bool
place_find(const struct journal *self, struct view name, unsigned *place)
{
    for (*place = 0; *place <= self->backup_count; ++*place)
        if (view_is(name, place_name(self, *place)))
            return true;
    return false;
}

bool
finding_is_wrong_copy(enum finding_kind kind)
{
    return kind <= FINDING_NO_KEY;
}

/* ---- a finding comes and goes -------------------------------------------------------------- */

static void
note_news(struct journal *self)
{
    self->has_new_findings = true;
    journal_touch(self);
}

/* A look that did not reach the content must not hide known damage. */
void
finding_note(struct journal *self, unsigned place, const char *path, enum finding_kind kind,
    uint64_t size)
{
    const uint32_t id = place_id(self, place);
    struct catalog_finding finding = { .kind = FINDING_KINDS, .since_ns = clock_wall_ns() };

    strcpy(finding.path, path);
    catalog_finding_get(self->catalog, id, path, &finding);
    if (finding.kind == FINDING_DAMAGED && (kind == FINDING_UNREAD || kind == FINDING_NO_KEY))
        kind = FINDING_DAMAGED;
    if (finding.kind != kind && is_fault(kind) &&
        catalog_finding_count(self->catalog, id, kind) < LOGGED_MAX)
        LOG(WARN, "finding", "place=%s kind=%s path=%s", place_name(self, place), kinds[kind].word,
            log_quote(path));
    if (finding.kind != kind)
        note_news(self);
    finding.kind = kind;
    finding.size = size;
    finding.scan = scanning_of(self, place)->order.ticket;
    catalog_finding_put(self->catalog, id, &finding);
}

/* With the primary's file, no backup has a lost file any more. */
void
finding_clear(struct journal *self, unsigned place, const char *path)
{
    if (catalog_finding_at(self->catalog, place_id(self, place), path) == FINDING_KINDS)
        return;
    catalog_finding_delete(self->catalog, place_id(self, place), path);
    for (unsigned b = 0; place == 0 && b < self->backup_count; b++)
        if (catalog_finding_at(self->catalog, self->ids[b], path) == FINDING_LOST)
            catalog_finding_delete(self->catalog, self->ids[b], path);
    note_news(self);
}

struct owner {
    uint64_t content_id;
    uint32_t keeper;
    char *path;
};

static void
note_owner(void *context, const struct catalog_redirected *file)
{
    const struct owner *owner = context;

    if (file->content_id == owner->content_id && catalog_is_holder(file->holders, owner->keeper))
        strcpy(owner->path, file->path);
}

bool
finding_owner(struct journal *self, unsigned place, const char *path,
    char found[PATH_BYTES_MAX + 1])
{
    struct owner owner = { .keeper = place_id(self, place), .path = strcpy(found, path) };

    if (!path_is_under(view_of(path), view_of(REDIRECTED_DIRECTORY)))
        return true;
    owner.content_id = strtoull(path + sizeof REDIRECTED_DIRECTORY, NULL, 16);
    catalog_redirected_files(self->catalog, false, owner.content_id - 1, 1, note_owner, &owner);
    return strcmp(found, path) != 0;
}

void
finding_note_copy(struct journal *self, unsigned b, const char *path, enum finding_kind kind)
{
    char owner[PATH_BYTES_MAX + 1];
    struct catalog_row row;

    if (!scan_skipped_by(self, 1 + b) && finding_owner(self, 1 + b, path, owner) &&
        catalog_row_get(self->catalog, owner, &row) && !journal_is_changing(self, path) &&
        !feed_is_pending(self, b, path))
        finding_note(self, 1 + b, path, kind, row.size);
}

static void
move_finding(struct journal *self, const struct op *op, const struct catalog_finding *finding)
{
    struct catalog_finding moved = *finding;

    finding_clear(self, 0, finding->path);
    moved.scan = self->scanning.order.ticket;
    if (op->to &&
        snprintf(moved.path, sizeof moved.path, "%s%s", op->to, finding->path + strlen(op->path)) <=
            PATH_BYTES_MAX)
        catalog_finding_put(self->catalog, 0, &moved);
}

/* A new mode or an append leaves the old bytes as they are, and a rename takes the fault along. */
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

/* ---- for clients --------------------------------------------------------------------------- */

bool
findings_spoil_copy(struct journal *self, unsigned backup)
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
findings_facts(struct journal *self, unsigned place)
{
    struct place_facts facts = { place_name(self, place),
        .is_scan_overdue = scan_is_overdue(self, place) };

    for (enum finding_kind kind = 0; kind < FINDING_KINDS; kind++)
        facts.findings[kinds[kind].code] =
            catalog_finding_count(self->catalog, place_id(self, place), kind);
    return facts;
}

static void
pack_finding(struct journal *self, unsigned place, const struct catalog_finding *finding,
    struct bytes *packed)
{
    char owner[PATH_BYTES_MAX + 1], uri[URI_BYTES_MAX + 1];
    const bool has_uri = finding_owner(self, place, finding->path, owner) &&
        !path_is_internal(view_of(owner)) && path_to_uri(view_of(owner), uri);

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
