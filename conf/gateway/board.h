#ifndef CONF_GATEWAY_BOARD_H
#define CONF_GATEWAY_BOARD_H

/*
 * board - the memory that a region's actor (actors/region/region.h) shares with its gateway, so
 * that an HTTP thread can answer a read without asking anybody.
 *
 * The actor posts how old its rows are, from which board_mode() follows. It also posts a *permit*
 * for each file that it knows to be the copy of its row, and takes the permit back before that
 * can change. Permits share slots, so any of them may be missing; the gateway then asks the actor.
 *
 * An attacker may control the gateway, so the actor believes nothing here but the counters.
 */

#include <stdatomic.h>
#include <stdint.h>

enum {
    FRESH_MS = 2000,          /* after a question, its answer counts for so long */
    SILENCE_MS = 10000,       /* without an answer, before an outage can begin */
    OUTAGE_MS = 24 * 3600000, /* after the last answer, a region stops serving */
    PERMIT_SLOTS = 1 << 21,   /* the memory is taken page by page */
};

struct board {
    /* From the actor. The times are those of the newest question that has an answer. */
    _Atomic int64_t asked_ms;       /* as clock_boot_ms(); negative: before the boot */
    _Atomic uint64_t asked_wall_ms; /* 0: the rows are not complete */
    atomic_bool is_current;         /* that was in this run, and no rows are half-way */
    atomic_bool holds_tree;         /* no permit counts */
    _Atomic uint64_t seq;           /* the rows show every change up to this number */
    _Atomic uint64_t position;      /* and the server's catalog up to here; or 0 */
    _Atomic uint64_t keys;          /* changes with the keys, and with a bucket's settings */
    _Atomic uint64_t domains;       /* board_digest() of the server's s3_api.domains */

    /* From the gateway. An answer resets `cut_ms`. */
    _Atomic uint64_t cut_ms; /* when a request last failed to reach the server; or 0 */
    _Atomic uint64_t local_reads, passed_reads;

    _Atomic uint64_t permits[PERMIT_SLOTS];
};

/* Create the memory, and return its descriptor; -1 with errno. Nobody can cut it short. */
int board_create(void);
struct board *board_map(int fd); /* NULL with errno */
void board_unmap(struct board **);

uint64_t board_digest(char *const *domains); /* ends with NULL; or NULL */

enum board_mode {
    PASSES_ON, /* every request */
    IS_FRESH,  /* the rows may answer */
    IN_OUTAGE, /* they may, too, but must tell their age */
};

struct board_time {
    int64_t boot_ms;
    uint64_t wall_ms;
};

struct board_time board_now(void);
enum board_mode board_mode(const struct board *, struct board_time now);
/* Return the age of the rows by the clock that shows more. UINT64_MAX: no clock can tell. */
uint64_t board_age_ms(const struct board *, struct board_time now);

/* Return what the slot of the path has; 0 if no permit counts. Call before you open the file. */
uint64_t board_read_permit(const struct board *, const char *path);
uint64_t board_permit_for(const char *path, uint64_t size, uint64_t mtime_ns); /* never 0 */
void board_set_permit(struct board *, const char *path, uint64_t permit);      /* 0: revoke */
void board_clear_permits(struct board *);

#endif
