#ifndef ACTORS_BACKUP_WAIT_H
#define ACTORS_BACKUP_WAIT_H

/*
 * wait - a client's wait until backups have a change.
 *
 * An item is an entry in a backup's queue. Every item that must be applied first holds the wait
 * through a link. When a newer item replaces the item, the link moves to the newer item. The wait
 * counts its links for each backup; at zero, that backup has acknowledged. A finished wait removes
 * its links, so abandoned waits cost nothing.
 */

#include "base/outcome.h"
#include "base/view.h"

#include <stdbool.h>
#include <stdint.h>

enum { WAIT_BACKUPS_MAX = 64 };

struct wait_link {                   /* one item's hold on a wait */
    struct wait_link *next, **place; /* in the item's list: next link; pointer to this link */
    struct wait_link *wait_prev, *wait_next;
    struct wait *wait;
    bool is_refused; /* permanently: the cause cannot be repaired */
};

struct wait_backup {
    uint32_t links;   /* items still to be applied */
    uint32_t refused; /* number of these items that are refused permanently */
    enum cause cause; /* of the last failure */
    char *reason;
    const char *rule; /* the rule that excludes the backup, or NULL; not owned */
};

struct wait {
    uint64_t request; /* the router's number */
    uint64_t seq;
    uint64_t targets;         /* set of backups that get the change */
    uint64_t excluded;        /* set of backups that policies exclude */
    uint64_t pending;         /* targets that have not acknowledged */
    uint64_t hopeless;        /* targets that never will: all their links are refused */
    uint64_t required;        /* acknowledgements wanted */
    uint64_t deadline_ms;     /* UINT64_MAX: none */
    char *path;               /* of the file after the change, or NULL */
    uint64_t size;            /* of that file */
    struct wait *prev, *next; /* in the journal's list */
    struct wait_link *links;
    struct wait_backup backup[];
};

struct wait *wait_new(unsigned backups, uint64_t request, uint64_t seq, uint64_t targets);
void wait_free(struct wait *);

/*
 * Limit `acks` to the number of targets. Without any target, `acks` stays as it is, so a required
 * copy counts as missing.
 */
uint64_t wait_required(uint64_t acks, uint64_t targets);

/*
 * After a reload, backup b is the former backup was[b], or new if was[b] is WAIT_BACKUPS_MAX. The
 * other backups leave the set, or the wait; their items must be gone. The result replaces the wait.
 */
uint64_t set_renumber(uint64_t set, const unsigned was[], unsigned backups);
struct wait *wait_renumber(struct wait *, const unsigned was[], unsigned backups);

/* The reason of the backup's last failure, or the excluding rule, or "". */
const char *wait_reason(const struct wait *, unsigned backup);

uint64_t wait_acked(const struct wait *); /* number of backups that have the change */
bool wait_is_met(const struct wait *);
/* Enough backups have the change, or may still get the change. */
bool wait_can_end(const struct wait *);

/* Add a link at the front of an item's list. */
void wait_hold(struct wait *, unsigned backup, struct wait_link **links);
/* The item was applied: release its links. */
void wait_release(struct wait_link **, unsigned backup);
/* The item has failed for now: keep the reason for the answer. */
void wait_blame(struct wait_link *, unsigned backup, enum cause, struct view reason);
/* Move the links of `from` to the front of `to`. Never move a list in any other way. */
void wait_pass_on(struct wait_link **from, struct wait_link **to);

#endif
