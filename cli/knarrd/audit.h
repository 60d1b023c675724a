#ifndef CLI_KNARRD_AUDIT_H
#define CLI_KNARRD_AUDIT_H

/*
 * audit - `knarrd key audit` counts the files of each place by root key.
 */

#include "conf/conf.h"

enum outcome keyring_audit(const struct conf *, bool wants_json, struct report *);

#endif
