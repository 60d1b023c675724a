#ifndef TESTS_SIM_OPERATOR_H
#define TESTS_SIM_OPERATOR_H

/*
 * operator - manages the server after the last action, until the final stop.
 *
 *     faults end ──▶ check the backups ──backups are complete──▶ readback ──▶ stop
 *                          ▲   │ but policies or backups have changed
 *                          └── config apply
 */

struct envelope;

void operator_begin(void);
void operator_poll(void); /* call repeatedly after operator_begin */
void operator_receive(struct envelope *);

#endif
