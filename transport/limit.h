#ifndef TRANSPORT_LIMIT_H
#define TRANSPORT_LIMIT_H

/*
 * limit - the values in the message LIMIT (transport/messages/client.def), by which a command
 * pauses or resumes a backup, or limits its rate of transfer.
 */

#include <stdint.h>

enum limit_action {
    LIMIT_DESCRIBE, /* change nothing, and only describe the limits */
    LIMIT_PAUSE,
    LIMIT_RESUME,
    LIMIT_RATE,
    LIMIT_TIMED_RATE, /* set the rate for a time of day */
    LIMIT_DESCRIBE_JSON,
    LIMIT_ACTIONS
};

enum { DAY_MINUTES = 24 * 60 };

#define LIMIT_RATE_MIN UINT64_C(1024) /* bytes a second */
#define LIMIT_RATE_MAX (UINT64_C(1) << 40)

#endif
