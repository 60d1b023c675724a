#ifndef ACTORS_MANIFEST_PRUNE_SCOPE_H
#define ACTORS_MANIFEST_PRUNE_SCOPE_H
/*
 * prune_scope - finds the versions in a manifest that a prune would free.
 *
 * A prune removes versions before the end of their retention period. Its scope is a path and a
 * time, and covers the old rows that have ended by then. Content goes if the scope covers every old
 * row that needs it. These functions only read, so a preview needs no running backup.
 */
#include "actors/manifest/history.h"
#include "conf/retention.h"

struct prune_scope {
    const char *path; /* with all paths below; "": all paths */
    uint64_t before_ns;
    /*
     * For a month that a full place gives up. The rows must instead have ended by this arrival and
     * this time of use, which no wrong clock can stretch over the year. 0: `before_ns` counts.
     */
    uint64_t last_arrival, last_use_ns;
    /* From prune_add_expiry(): rows that have ended by this time of use count, too. 0: none. */
    uint64_t expired_use_ns;
    struct bytes spared; /* except for the rows of the points with these arrivals */
};

/*
 * For the preview of a prune that puts the settings in force: if they are lower than the manifest's,
 * widen the scope by the versions that would then expire. Free `spared` afterwards.
 */
void prune_add_expiry(struct manifest *, struct prune_scope *, struct keep_settings);

/* True if the scope has this path and this time. Pure. */
bool prune_reaches(const struct prune_scope *, struct view path, uint64_t time_ns);
/* True if the old row or the content has ended in the scope. Pure. */
bool prune_covers(const struct prune_scope *, const struct message_item *);
/* True if the scope covers all old rows of the content, or, without any, its own end. */
bool prune_covers_content(struct manifest *, const struct prune_scope *, const struct item *prior);

/*
 * Thousands of files may have the same content, as empty files do, and a versioned bucket has a prior
 * for each of them. A cache remembers the answers that took many rows. It forgets them as soon as
 * another row ends, because that row may need the content. Start with the first two fields, and zeros.
 *
 * Test: a_prune_sees_a_row_that_ends_meanwhile, in query_test.c.
 */
struct prune_cache {
    struct manifest *manifest;
    const struct prune_scope *scope;
    struct known_content *known;
    uint64_t old_rows_put; /* of the manifest, when the answers were found */
};

bool prune_cache_covers(struct prune_cache *, const struct item *prior); /* as the function above */
void prune_cache_fini(struct prune_cache *);

/* Return the bytes of the scope's content, without the content that was kept after `last_arrival`. */
uint64_t prune_measure(struct manifest *, const struct prune_scope *, uint64_t last_arrival,
    struct fiber *);
/* Say how many deleted files would lose their last version, and how many months would go. */
void prune_describe_losses(struct manifest *, const struct prune_scope *, struct fiber *,
    char text[REPORT_TEXT_BYTES]);

#endif
