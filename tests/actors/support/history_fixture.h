#ifndef TESTS_ACTORS_SUPPORT_HISTORY_FIXTURE_H
#define TESTS_ACTORS_SUPPORT_HISTORY_FIXTURE_H
/* history_fixture - the backup of backup_fixture.h with a term, and with clocks that the test sets. */
#include "actors/manifest/thinning.h"
#include "tests/actors/support/backup_fixture.h"

#define NOON (20000 * DAY_NS + 12 * HOUR_NS)

extern _Atomic uint64_t now_ns;                /* the wall clock */
extern _Atomic uint64_t skipped_ns, frozen_ns; /* advance and stop the monotonic clock */
extern uint64_t position;                      /* of the last row */

uint64_t monotonic_ns(void);
/* /a has the content "old". */
void begin_with_keep_days(uint64_t days);
void begin(void);
void change(const char *path, const char *content);
void append(const char *path, const char *whole);
void rename_file(const char *from, const char *to, const char *content);
void tick(void);
/* From now on, no segment fits. */
void fill_place(void);
/* Give the reviews of a full place time to run. */
void pass_while_full(void);
/* Lose all that no segment has yet. The next session has space. */
void crash(void);
void pass(uint64_t ns);
void pass_days(unsigned days);
/* Do as `knarr-worker --versions-before` does, and wait for the prune. The place may be full. */
void prune_before(uint64_t before_ns);
void prune_path_before(const char *path, uint64_t before_ns);
/* Compare the contents of all priors, sorted and joined by spaces. */
bool keeps(const char *contents);
/* Read the first item of a search from the segments. The caller frees the item. */
struct item first_saved(struct item_search search);
struct item oldest_row(const char *path);
/* Return true if the oldest row of the path is a file with the size of this content. */
bool has_oldest_version(const char *path, const char *content);

#endif
