#ifndef ACTORS_JOURNAL_ALARM_BURSTS_H
#define ACTORS_JOURNAL_ALARM_BURSTS_H

/*
 * bursts - guesses when an accident in a watched folder began. All functions are pure.
 *
 * Every edit loses a content, too. An accident is a *burst*: a run of losses without a pause of a
 * minute.
 *
 *     snapshot    edit               edit     renames  ransomware     edit
 *     ──┬──────────┬──────────────────┬────────┬┬┬┬┬┬───┬┬┬┬┬┬┬┬┬──────┬───▶
 *                                             ▲                 ▲
 *                                             the burst starts, and ends
 *
 * The guess only suggests a time, since the alarm checks the undo by content (alarm.h).
 * docs/reference/undo.md#the-time-of-an-alarm has these rules for users.
 */

#include <stdint.h>

constexpr uint64_t BURST_PAUSE_NS = UINT64_C(60'000'000'000);
constexpr uint64_t BURST_LARGE_FILES = 20; /* so many are no ordinary work */
constexpr uint64_t BURST_EDITS_MAX = 3;    /* a person may save so many around a removal */

struct burst {
    uint64_t start_ns, end_ns; /* 0: there is none */
    uint64_t lost;             /* files with a content of the snapshot that is not back yet */
    uint64_t young;            /* other files that it has overwritten, likewise */
    uint64_t has_removal;
    uint64_t undo_ns; /* not 0: the alarm waits for its losses already */
};

struct bursts {
    struct burst latest;
    struct burst worst;                        /* of the earlier ones that no alarm waits for */
    uint64_t renames_start_ns, renames_end_ns; /* the last run of renames */
};

/* What happens to one file. */
struct damage {
    uint64_t at_ns;
    uint64_t written_ns; /* since when its path has had the content */
    uint64_t renamed_ns; /* when it has left the name that we blame the loss on; or 0 */
    bool is_overwrite;
    bool is_young; /* the snapshot lacks its content */
};

/* Return true if a later loss of the renamed file may date from this rename. */
bool bursts_note_rename(struct bursts *, const struct damage *);
/* Let the latest burst be the one of this loss. Then count it, unless the burst has hit its path before. */
void bursts_place(struct bursts *, const struct damage *);
void bursts_count(struct bursts *, const struct damage *);
void bursts_note_back(struct bursts *, const struct damage *); /* the content of a counted loss */

/* Return the earliest start that the burst of a loss at this time can get. */
uint64_t bursts_reach_ns(const struct bursts *, uint64_t at_ns);
/* Return the largest burst that no alarm waits for. */
struct burst bursts_worst(const struct bursts *);

#endif
