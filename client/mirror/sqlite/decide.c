#include "client/mirror/sqlite/decide.h"

enum { BUSY_MS_MAX = 3600000 };

/*
 * A WAL may grow meanwhile, because its checksums end it before a torn frame. A journal's checksums
 * cover only every 200th byte, so a hot one must rest. One that was not hot shows that NAME had no
 * unfinished transaction at that moment, whatever came next.
 */
bool
sqlite_reading_counts(struct reading_facts facts)
{
    return !facts.main_has_changed && !facts.wal_has_new_header &&
        !(facts.journal_was_hot && facts.journal_has_changed);
}

static void
add(struct sqlite_steps *steps, enum sqlite_action action, enum database_part part)
{
    steps->at[steps->count++] = (struct sqlite_step){ action, part };
}

static bool
loses_bytes(const struct part_facts *part)
{
    return part->is_stored && !part->is_equal && !part->is_excluded;
}

/*
 * A new NAME must never meet an old log, whose pages SQLite would write over newer ones. But a WAL has
 * commits that the old NAME lacks, so a bridge takes its place (upload.h). A journal has none. We empty it
 * instead of removing it, because a recovery brings back what was removed after its recovery point.
 * Test: every_step_leaves_a_set_that_fits, in sqlite_decide_test.c.
 */
struct sqlite_steps
sqlite_decide_steps(const struct part_facts parts[static DATABASE_PARTS])
{
    struct sqlite_steps steps = {};
    bool is_displaced[DATABASE_PARTS] = {};

    for (enum database_part part = 0; part < DATABASE_PARTS; part++) {
        const struct part_facts *facts = &parts[part];

        is_displaced[part] = (part == PART_WAL || part == PART_JOURNAL) &&
            !parts[PART_MAIN].is_equal && facts->is_stored && !facts->is_stored_empty;
        if (facts->is_protected && (loses_bytes(facts) || (is_displaced[part] && !facts->is_equal)))
            return (struct sqlite_steps){ .is_held = true };
        if (is_displaced[part])
            add(&steps, part == PART_WAL ? SQLITE_BRIDGE : SQLITE_EMPTY, part);
    }
    if (!parts[PART_MAIN].is_equal || parts[PART_MAIN].needs_upload)
        add(&steps, SQLITE_SEND, PART_MAIN);
    for (enum database_part part = 0; part < PART_MAIN; part++) {
        const struct part_facts *facts = &parts[part];

        if (facts->is_local && (!facts->is_equal || facts->needs_upload || is_displaced[part]))
            add(&steps, SQLITE_SEND, part);
        else if (!facts->is_local && loses_bytes(facts))
            add(&steps, SQLITE_REMOVE, part);
        else if (part == PART_WAL && is_displaced[part]) /* it is excluded */
            add(&steps, SQLITE_EMPTY, part);
    }
    return steps;
}

bool
sqlite_names_busy(struct busy_facts facts)
{
    return facts.is_awaited || facts.is_named || facts.busy_ms >= BUSY_MS_MAX;
}
