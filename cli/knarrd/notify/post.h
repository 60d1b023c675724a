#ifndef CLI_KNARRD_NOTIFY_POST_H
#define CLI_KNARRD_NOTIFY_POST_H
/*
 * post - sends one of the notifier's messages to `notify_url`, as a POST of plain text. It knows
 * the conventions of two services, Healthchecks and ntfy.
 *
 * Healthchecks takes any request to the URL itself for a success, so other news get a suffix. ntfy
 * has one URL, and the header Priority decides whether a phone rings. The URL is a secret, and
 * appears in no report.
 */

#include "base/outcome.h"
#include "conf/conf.h"

enum notification {
    NOTIFICATION_PING,
    NOTIFICATION_FAULT,
    NOTIFICATION_ALL_CLEAR,
    NOTIFICATION_TEST
};

bool post_is_for_healthchecks(const struct conf *);
/* Send the message.  Takes at most 10 s. */
enum outcome post_notification(const struct conf *, enum notification, const char *text,
    struct report *);

#endif
