/*
 * heirs - hand over the clients that wait for backups when the journal is replaced.
 *
 *     old journal   WAITING, HELD... ──▶ the supervisor keeps them ──▶ new journal's arguments
 *
 * A wait is attached to marks, the pending paths of backups (wait.h). The marks are in the catalog
 * when the old journal ends. So the old journal reports the paths of each wait, and the new journal
 * attaches the wait to the marks of these paths. A path without a mark was applied, and needs no
 * waiting.
 *
 * A wait drops a backup that is no longer configured, or that the new policies exclude for the
 * file. If no remaining backup can acknowledge, the wait fails, as for a change that no backup
 * gets.
 */

#include "actors/journal/journal_internal.h"

#include "actors/policy/plan.h"
#include "base/clock.h"
#include "base/memory.h"

#include <utlist.h>

/* ---- the old journal ------------------------------------------------------------------ */

struct leaving {
    struct journal *journal;
    unsigned backup;
};

static void
tell_held(const struct leaving *leaving, const struct wait *wait, const char *path,
    bool is_excluded)
{
    struct journal *self = leaving->journal;

    host_post(self->host, "supervisor",
        &(struct message){
            .tag = HELD,
            .held = { .request = wait->request,
                .backup = self->ids[leaving->backup],
                .path = view_of(path),
                .excluded = is_excluded,
                .rule = view_of(is_excluded ? wait_reason(wait, leaving->backup) : "") },
        },
        NULL);
}

static void
on_hold(void *context, struct wait *wait, const char *path)
{
    tell_held(context, wait, path, false);
}

static void
tell_waiting(struct journal *self, const struct wait *wait)
{
    char ids[4 * BACKUPS_MAX];
    struct view targets = { ids, journal_ids(self, wait->targets, ids) };

    host_post(self->host, "supervisor",
        &(struct message){
            .tag = WAITING,
            .waiting = { .request = wait->request,
                .seq = wait->seq,
                .required = wait->required,
                .deadline_ms = wait->deadline_ms,
                .targets = targets,
                .path = view_of(wait->path ? wait->path : ""),
                .size = wait->size },
        },
        NULL);
    for (unsigned b = 0; b < self->backup_count; b++)
        if (wait->excluded & (UINT64_C(1) << b))
            tell_held(&(struct leaving){ self, b }, wait, "", true);
}

void
heirs_tell(struct journal *self)
{
    const struct wait *wait;

    DL_FOREACH(self->waits, wait)
    {
        tell_waiting(self, wait);
    }
    for (unsigned b = 0; b < self->backup_count && self->waits; b++)
        ledger_each_hold(self->ledger, b, on_hold, &(struct leaving){ self, b });
}

/* ---- the new journal ------------------------------------------------------------------ */

struct heir {
    UT_hash_handle hh; /* by request */
    uint64_t request;
    struct wait *wait;
};

/*
 * New policies may exclude the file from an awaited backup, even if the backup already has the
 * file. The file is then removed from the backup, and a removal is no acknowledgement. The paths of
 * the marks cannot show this case, because a mark may stand for a whole pending tree.
 */
static void
let_go(const struct journal *self, struct wait *wait)
{
    for (unsigned b = 0; b < self->backup_count; b++) {
        const uint64_t backup = UINT64_C(1) << b;
        const char *rule =
            wait->targets & backup ? plan_rule(self->conf, b, wait->path, wait->size) : NULL;

        if (!rule)
            continue;
        wait->targets &= ~backup;
        wait_exclude(wait, b, view_of(rule));
    }
}

static void
take_waiting(struct journal *self, struct heir **heirs, const struct message_waiting *m)
{
    struct heir *heir = memory_new(sizeof *heir);
    struct wait *wait =
        wait_new(self->backup_count, m->request, m->seq, journal_targets(self, m->targets));

    if (m->path.length > 0) {
        wait->path = view_dup(m->path);
        wait->size = m->size;
        let_go(self, wait);
    }
    wait->required = wait_required(m->required, wait->targets);
    wait->deadline_ms = wait->targets == 0 ? clock_ms() : m->deadline_ms;
    DL_APPEND(self->waits, wait);
    heir->request = m->request;
    heir->wait = wait;
    HASH_ADD(hh, *heirs, request, sizeof heir->request, heir);
}

static void
take_held(struct journal *self, struct heir *heirs, const struct message_held *m)
{
    struct heir *heir;
    char *path;

    HASH_FIND(hh, heirs, &m->request, sizeof m->request, heir);
    for (unsigned b = 0; b < self->backup_count; b++) {
        if (!heir || self->ids[b] != m->backup)
            continue;
        if (m->excluded) {
            wait_exclude(heir->wait, b, m->rule);
            continue;
        }
        if (!(heir->wait->targets >> b & 1))
            continue;
        path = view_dup(m->path);
        ledger_hold_again(self->ledger, b, heir->wait, path);
        free(path);
    }
}

void
heirs_take(struct journal *self, struct envelope *const *told, size_t count)
{
    struct heir *heirs = NULL, *heir, *next;

    for (size_t i = 0; i < count; i++) {
        const struct message *m = envelope_message(told[i]);

        if (m->tag == WAITING)
            take_waiting(self, &heirs, &m->waiting);
        else if (m->tag == HELD)
            take_held(self, heirs, &m->held);
    }
    HASH_ITER(hh, heirs, heir, next)
    {
        HASH_DEL(heirs, heir);
        free(heir);
    }
}
