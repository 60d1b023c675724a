#ifndef TRANSPORT_VERIFY_H
#define TRANSPORT_VERIFY_H

/*
 * verify - the values of the field `work` in the message VERIFY.
 */

enum verify_work {
    VERIFY_REPORT,
    VERIFY_ENTRIES,
    VERIFY_KEYS,
    VERIFY_CONTENT,
    VERIFY_REPAIR,
    VERIFY_ADOPT,
    VERIFY_END
};

#endif
