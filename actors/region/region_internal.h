#ifndef ACTORS_REGION_REGION_INTERNAL_H
#define ACTORS_REGION_REGION_INTERNAL_H

/*
 * region_internal - the state of a region, and the functions that its files share.
 */

#include "actors/catalog/catalog.h"
#include "actors/catalog/files.h"
#include "actors/gateways/gateways.h"
#include "actors/region/holds.h"
#include "actors/region/region.h"
#include "actors/runtime/mailbox.h"
#include "conf/gateway/board.h"
#include "conf/served.h"
#include "transport/cursor.h"

/* What the catalog has beside the rows, and the handles. */
struct store {
    struct catalog *catalog; /* NULL: closed, and all else is empty */
    struct backend *copies;
    struct grant grant;
    char cursor[CURSOR_BYTES];
    uint64_t seq;           /* of the last complete rows */
    uint64_t asked_wall_ms; /* as on the board */
    bool is_lossy;          /* see store.c */
    uint64_t lossy_until_ms;
};

struct region {
    struct host *host;
    struct conf *conf;
    char backup[MAILBOX_NAME_BYTES], relay[MAILBOX_NAME_BYTES];
    struct board *board;
    struct gateway_process gateways[GATEWAYS];
    uint64_t stop_ms; /* then the gateway is killed; 0: we are not stopping */

    struct store store;
    struct holds holds;
    struct holds confirmed; /* see hold_path() */
    uint64_t open_ms;       /* the next attempt to open the store */
    uint64_t failed_ms;     /* its last failure; or 0 */
    struct report failure;  /* why it is closed; or an empty text */
    bool is_dirty;          /* rows or holds await a commit */
    uint64_t saved_ms;

    /* The subscription; see QUESTION. */
    uint64_t session, ticket, received_bytes, reported_bytes;
    uint64_t question;    /* the number of the last one: its clock_boot_ms() */
    uint64_t question_ms; /* the next one is due, by clock_ms() */
    struct marks rows;    /* that this subscription has reached */
    uint64_t lineage, answered_seq;
    char *suspect; /* for the next question; or NULL */

    struct gateway_session *sessions;
    uint64_t keys_version; /* of the grant's list */
    struct arrival *arrivals;
    struct fibers reads, hashes;
    bool is_hashing; /* a large copy, in the background */
};

/* ---- store.c ---- */

/* Open the store if it is closed, and its time has come. Returns true if it has just opened. */
bool store_try_open(struct region *);
void store_close(struct region *);
/* Delete the store, and begin an empty one that keeps the grant. */
void store_clear(struct region *);
void store_put_rows(struct region *, struct view items);
void store_set_grant(struct region *, struct view text);
/* Commit. After a failure, the store is deleted and stays closed for a while. */
void store_save(struct region *);
/* The filter narrows a tree to the keys that may have changed; or it is NULL. */
void store_hold(struct region *, const char *path, bool is_tree, const struct key_filter *,
    struct marks until);
void store_release_holds(struct region *);
/* Return ELSEWHERE unless the rows may answer for the path, or for a listing of it. */
[[nodiscard]] enum outcome store_admit(struct region *, const char *path, bool is_listing,
    struct report *);
enum outcome report_elsewhere(struct report *, const char *reason);

/* ---- arrivals.c ---- */

void arrivals_add(struct region *, struct envelope *offer);
void arrivals_end(struct region *, struct view path, uint64_t position); /* up to this position */
void arrivals_clear(struct region *);
/* Read the content of this row from memory. False: it is not there. */
bool arrivals_read(const struct region *, const struct file *, struct reading *);

/* ---- copies.c ---- */

/* Take note of the rows that the backup has applied. */
void copies_take_results(struct region *, struct view results);
/* Read from the copy of the path's row, and describe that row. The job may pause. */
[[nodiscard]] enum outcome copies_read(struct region *, struct fiber *, struct reading *,
    struct file *, struct report *);

/* ---- requests.c ---- */

void on_gateway_greet(void *, struct envelope *);
void on_gateway_ping(void *, struct envelope *);
void on_gateway_stat(void *, struct envelope *);
void on_gateway_list(void *, struct envelope *);
void on_gateway_read(void *, struct envelope *);
void on_gateway_hold(void *, struct envelope *);
void gateway_sessions_free(struct region *);

#endif
