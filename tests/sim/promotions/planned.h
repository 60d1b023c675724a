#ifndef TESTS_SIM_PROMOTIONS_PLANNED_H
#define TESTS_SIM_PROMOTIONS_PLANNED_H

/*
 * planned - the operator runs `knarr promote` beside a running server.
 *
 *     check ─▶ verify ─▶ repair ─▶ PROMOTE ─▶ await the record ─▶ save ov.conf ─▶ conclude
 *
 * The server's part is the real code. This file stands in for the command, which may be late with
 * ov.conf, or never get to it. After a crash, the operator repeats the command.
 */

#include <stdbool.h>
#include <stdint.h>

struct envelope;

void planned_new(void);

void planned_begin(uint64_t chance); /* an action */
/* Begin a world's last promotion, which has to succeed. False: the world has none. */
bool planned_begin_at_rest(void);

bool planned_is_under_way(void);
bool planned_is_preparing(void); /* the command has not asked the server to stop yet */
bool planned_is_switching(void); /* it has; ov.conf is locked, and the roles are undecided */
bool planned_may_fail(void);     /* a fault may have struck the swap, and so ended the server */

void planned_poll(void); /* call repeatedly while it is under way */
void planned_receive(struct envelope *);
/* Repeat or conclude the command. This may take the whole run. */
void planned_before_start(void);

/* Check a change of a disk or a bucket: a promotion at rest must not move any content. */
void planned_check_change(const char *call, const char *path);

#endif
