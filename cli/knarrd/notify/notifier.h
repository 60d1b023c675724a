#ifndef CLI_KNARRD_NOTIFY_NOTIFIER_H
#define CLI_KNARRD_NOTIFY_NOTIFIER_H
/*
 * notifier - tells the operator about the server's health. It sends the verdict, which is the list
 * of problems from `knarr status --check`, to `notify_url`: for each new problem, after the last
 * one has ended, and at intervals.
 *
 *     the server ──starts──▶ notifier ──runs──▶ knarr status --check
 *                                └──POST──▶ notify_url
 *
 * The notifier is a process of its own. So a URL that hangs costs the server nothing, and a server
 * that hangs is reported. There is no queue: a retry sends the verdict of that moment.
 */

#include "base/outcome.h"
#include "conf/conf.h"

#include <sys/types.h>

/* Check and notify until the server ends.  The server must be the parent. */
enum outcome notifier_run(const struct conf *, pid_t server, bool is_standby, struct report *);
/* Send a test message, and print the result. */
enum outcome notifier_test(const struct conf *, struct report *);

#endif
