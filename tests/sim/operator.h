#ifndef TESTS_SIM_OPERATOR_H
#define TESTS_SIM_OPERATOR_H

/*
 * operator - manages the server after the last deed, until the final stop.
 *
 *     faults end ──▶ check the backups ──backups are complete──▶ visit ──▶ stop
 *                          ▲   │ but policies or backups have changed
 *                          └── plan --apply
 */

struct envelope;

void operator_begin(void);
void operator_look(void); /* call repeatedly after operator_begin */
void operator_receive(struct envelope *);

#endif
