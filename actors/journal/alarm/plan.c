/*
 * plan - finds the commands that bring the awaited contents back.
 *
 * A restore to some time *covers* a loss if its path had the lost content then. We sort the awaited
 * losses into a few *groups*, each with one such time: first that of their undo, the latest undo first,
 * and then the times that the others need.
 *
 * An undo that has not started is one command, for the deepest directory with nine tenths of its group.
 * Its other losses have to wait, because they may be the user's own edits. Any other group names its
 * files, or a directory in the place of many. A directory with a *conflict* is never overwritten: a path
 * whose content is back, and that this time would change.
 */

#include "actors/journal/alarm/alarm_internal.h"

#include "base/cleanup.h"
#include "base/memory.h"

#include <sys/param.h>

constexpr size_t GROUPS_MAX = 4;
constexpr uint64_t NAMED_MAX = 10; /* more steps in a directory become one */

struct group {
    uint64_t undo_ns, at_ns;
    uint64_t covered; /* losses, if `at_ns` is `undo_ns` */
    bool is_whole_undo;
};

/* What a walk has counted. The difference from a directory's start is the directory's share. */
struct tally {
    uint64_t wanted, replaced; /* losses of the group; those whose path has a file now */
    uint64_t conflicts, edits; /* paths that are back, and others that were overwritten later */
    size_t steps;
};

struct planner {
    struct catalog *catalog;
    struct alarm *alarm;
    struct group groups[GROUPS_MAX], *group; /* the one that is being planned */
    bool has_started;
    struct tally sum;
    char *undo_directory; /* the first with nine tenths; or NULL */
    struct tally undo_share;

    char path[PATH_BYTES_MAX + 1]; /* of the last loss */
    struct tally before_path;
    size_t depth;
    struct directory {
        size_t length; /* of its name in `path` */
        struct tally before;
    } open[(PATH_BYTES_MAX / 2) + 1];
};

static bool
covers(uint64_t at_ns, const struct catalog_loss *loss)
{
    return at_ns < loss->lost_ns && MIN(loss->row.changed_ns, loss->lost_ns - 1) <= at_ns;
}

static bool
is_planned(const struct planner *self, const struct catalog_loss *loss)
{
    for (const struct group *group = self->groups; group < self->group; group++)
        if (group->undo_ns == loss->undo_ns && (group->is_whole_undo || covers(group->at_ns, loss)))
            return true;
    return false;
}

/* Find the latest undo with losses that have no group, and a time for some of them. */
static bool
find_group(void *context, const struct catalog_loss *loss)
{
    const struct planner *self = context;
    struct group *group = self->group;

    if (!loss_is_awaited(loss) || loss->undo_ns < group->undo_ns || is_planned(self, loss))
        return true;
    if (loss->undo_ns > group->undo_ns)
        *group = (struct group){ .undo_ns = loss->undo_ns, .at_ns = UINT64_MAX };
    group->covered += covers(loss->undo_ns, loss);
    group->at_ns = group->covered > 0 ? group->undo_ns : MIN(group->at_ns, loss->lost_ns - 1);
    return true;
}

/* ---- the steps of a group -------------------------------------------------------------------- */

static struct tally
share_since(const struct planner *self, const struct tally *before)
{
    return (struct tally){ .wanted = self->sum.wanted - before->wanted,
        .replaced = self->sum.replaced - before->replaced,
        .conflicts = self->sum.conflicts - before->conflicts,
        .edits = self->sum.edits - before->edits,
        .steps = self->sum.steps - before->steps };
}

/* Let one step for this path take the place of those from `first` on. */
static void
put_step(struct planner *self, size_t first, const char *path, bool overwrites)
{
    loss_plan_put(&self->alarm->plan, first,
        (struct loss_step){ .path = memory_print("%s", path + strlen(self->alarm->path)),
            .at_ns = self->group->at_ns,
            .overwrites = overwrites,
            .is_undo = self->group->is_whole_undo });
    self->sum.steps = first + 1;
}

static void
leave_directory(struct planner *self)
{
    const struct directory *directory = &self->open[--self->depth];
    const struct tally share = share_since(self, &directory->before);

    self->path[directory->length] = '\0';
    if (!self->undo_directory && share.wanted > 0 &&
        10 * share.wanted >= 9 * self->group->covered) {
        self->undo_directory = memory_print("%s", self->path);
        self->undo_share = share;
    }
    if (share.steps > NAMED_MAX && (share.replaced == 0 || share.conflicts + share.edits == 0))
        put_step(self, directory->before.steps, self->path, share.replaced > 0);
}

static void
enter_path(struct planner *self, const char *path)
{
    while (self->depth > 1 &&
        !path_is_under(view_of(path),
            (struct view){ self->path, self->open[self->depth - 1].length }))
        leave_directory(self);
    strcpy(self->path, path);
    for (const char *slash = strchr(path + self->open[self->depth - 1].length + 1, '/'); slash;
         slash = strchr(slash + 1, '/'))
        self->open[self->depth++] =
            (struct directory){ .length = (size_t) (slash - path), .before = self->sum };
    self->before_path = self->sum;
}

static bool
is_conflict(const struct planner *self, const struct catalog_loss *loss)
{
    const uint64_t at_ns = self->group->at_ns;
    struct catalog_row now;

    if (!loss->is_back)
        return is_planned(self, loss) && !covers(at_ns, loss);
    catalog_row_get(self->catalog, loss->row.path, &now);
    return now.changed_ns > at_ns &&
        !(covers(at_ns, loss) && digest_of(now.hash) == digest_of(loss->row.hash));
}

static bool
plan_loss(void *context, const struct catalog_loss *loss)
{
    struct planner *self = context;
    const struct group *group = self->group;
    struct catalog_row now;

    if (strcmp(self->path, loss->row.path) != 0)
        enter_path(self, loss->row.path);
    self->has_started |= loss->is_back && loss->undo_ns == group->undo_ns;
    if (self->sum.wanted > self->before_path.wanted)
        return true;
    if (loss_is_awaited(loss) && loss->undo_ns == group->undo_ns && covers(group->at_ns, loss) &&
        !is_planned(self, loss)) {
        const bool is_replaced = catalog_row_get(self->catalog, loss->row.path, &now);

        self->sum = self->before_path;
        self->sum.wanted++;
        self->sum.replaced += is_replaced;
        put_step(self, self->sum.steps, loss->row.path, is_replaced);
    } else if (loss->undo_ns > 0) {
        self->sum.conflicts += is_conflict(self, loss);
    } else {
        self->sum.edits += !loss->is_back && loss->lost_ns > group->at_ns;
    }
    return true;
}

static void
plan_group(struct planner *self)
{
    const size_t first = self->alarm->plan.count;
    const struct tally *share = &self->undo_share;

    self->has_started = self->alarm->tried_ns == self->group->undo_ns;
    self->sum = (struct tally){ .steps = first };
    self->open[0] = (struct directory){ .length = strlen(self->alarm->path), .before = self->sum };
    self->depth = 1;
    catalog_losses_below(self->catalog, self->alarm->path, "", plan_loss, self);
    while (self->depth > 0)
        leave_directory(self);
    self->group->is_whole_undo = self->group->covered > 0 && !self->has_started &&
        self->undo_directory && (share->replaced == 0 || share->conflicts == 0);
    if (self->group->is_whole_undo)
        put_step(self, first, self->undo_directory, share->replaced > 0);
    free(self->undo_directory);
    self->undo_directory = nullptr;
}

/* ---- the plan -------------------------------------------------------------------------------- */

static bool
count_loss(void *context, const struct catalog_loss *loss)
{
    struct planner *self = context;
    struct alarm *alarm = self->alarm;

    if (loss_is_awaited(loss)) {
        loss_plan_count(&alarm->plan, loss->row.path + strlen(alarm->path) + 1);
    } else if (!loss->is_back && loss->lost_ns <= alarm->state.since_ns &&
        (loss->is_young ? loss->kind == LOSS_OVERWRITTEN : loss->kind != LOSS_MOVED) &&
        strcmp(self->path, loss->row.path) != 0) {
        alarm->plan.lost_earlier++;
        strcpy(self->path, loss->row.path);
    }
    return true;
}

void
alarm_make_plan(struct journal *journal, struct alarm *alarm)
{
    AUTO_FREE struct planner *self = memory_new(sizeof *self);

    self->catalog = journal->catalog;
    self->alarm = alarm;
    loss_plan_fini(&alarm->plan);
    catalog_losses_below(self->catalog, alarm->path, "", count_loss, self);
    self->path[0] = '\0';
    for (self->group = self->groups; self->group < self->groups + GROUPS_MAX; self->group++) {
        catalog_losses_below(self->catalog, alarm->path, "", find_group, self);
        if (self->group->undo_ns == 0)
            break;
        plan_group(self);
    }
    alarm->awaited = alarm->plan.awaited;
    alarm->is_plan_current = true;
    if (alarm->awaited > 0) {
        alarm->state.undo_ns = self->groups[0].undo_ns;
        alarm->state.overwrites = alarm->plan.steps[0].overwrites;
    }
}
