/*
 * aside - keeps the files that a recovery takes out of the primary's tree, or does not put there
 * (backends/place/aside.h).
 */
#include "actors/recovery/recovery_internal.h"

#include "backends/place/aside.h"
#include "base/fault/fault.h"

/* Return a free name. A promotion prefers the one under which it can find the content again. */
static char *
choose_name(struct recovery_run *self, struct fiber *fiber, const char *path,
    const struct entry *entry)
{
    char *name = run_is_in_place(self) ? in_place_aside_name(self, path) : NULL;

    if (name && !destination_has(self, fiber, &(struct lookup){ .path = name }))
        return name;
    free(name);
    if (history_has_former_primary(self) && !superseded_has_file(self, fiber, path, entry))
        return aside_name_of_unreplicated(path, entry->version);
    return aside_name(path, ++self->number);
}

void
aside_record(struct recovery_run *self, const char *name, uint64_t size)
{
    struct catalog_finding finding = { .kind = path_is_unreplicated(name) ? FINDING_UNREPLICATED
                                                                          : FINDING_ASIDE,
        .size = size,
        .since_ns = clock_wall_ns() };

    strcpy(finding.path, name);
    catalog_finding_put(self->destination->catalog, 0, &finding);
}

static enum outcome
set_aside(struct recovery_run *self, struct fiber *fiber, const char *path,
    const struct entry *entry, struct report *report)
{
    char *name = choose_name(self, fiber, path, entry);
    const enum outcome outcome = aside_link(run_primary(self, fiber), "primary", ++self->number,
        &(struct verification){ .path = path, .entry = *entry }, name, report);

    if (outcome == DONE && !path_is_unreplicated(name)) { /* see unreplicated_conclude() */
        aside_record(self, name, entry->size);
        summary_note(self, NOTE_SET_ASIDE, path, NULL);
    }
    free(name);
    return outcome;
}

static enum outcome
set_file_aside(struct recovery_run *self, struct walk *walk, struct report *report)
{
    return walk->entry.is_directory || walk->entry.is_placeholder
        ? DONE
        : set_aside(self, walk->fiber, walk->path, &walk->entry, report);
}

/*
 * The flush makes the second name durable before the caller replaces the first. Without it:
 *
 *     1. We link the old file to its name aside, and replace it.
 *     2. The power fails. The replacement has reached the disk, but the link has not.
 *     3. The old bytes are gone.
 *
 * Test: a_power_cut_does_not_take_both_names_of_a_file_that_makes_way, in recover_rules_story.py.
 */
enum outcome
aside_make_way(struct recovery_run *self, struct fiber *fiber, const char *path,
    struct report *report)
{
    struct lookup here = { .path = path };
    enum outcome outcome;

    /* A name aside follows from the version, so it can only hold an earlier attempt's copy. */
    if (self->destination->extraction || path_is_internal(view_of(path)) ||
        !destination_has(self, fiber, &here) || here.entry.is_placeholder) {
        *report = self->report;
        return self->outcome;
    }
    outcome = here.entry.is_directory
        ? destination_walk(self, run_primary(self, fiber), path, set_file_aside, report)
        : set_aside(self, fiber, path, &here.entry, report);
    fault_point("linked_aside");
    return outcome == DONE ? blocking_flush(run_primary(self, fiber), report) : outcome;
}

bool
aside_fetch(struct attempt *attempt, const char *name)
{
    struct recovery_run *run = attempt->run;
    const struct change directory = { .kind = MKDIR,
        .path = ASIDE_DIRECTORY,
        .seq = ++run->number,
        .mode = ASIDE_MODE };
    struct report report;
    const enum outcome outcome =
        blocking_change(run_primary(run, attempt->fiber), &directory, NULL, &report);

    attempt->writes = true;
    attempt->substitute = name;
    return run_check(run, outcome, &report) && fetch_anywhere(attempt);
}
