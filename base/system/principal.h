#ifndef BASE_SYSTEM_PRINCIPAL_H
#define BASE_SYSTEM_PRINCIPAL_H

/*
 * principal - a user or a group, with its number and its name. In a row it is written as id(1)
 * prints it: "999(postgres)", or "999" if it has no name. The name is percent-encoded.
 *
 * A lookup may ask a directory server, so we remember the answers. Any thread may call.
 */

#include "base/bytes.h"

#include <stdint.h>

enum principal_kind { PRINCIPAL_USER, PRINCIPAL_GROUP, PRINCIPAL_KINDS };
enum { PRINCIPAL_NAME_BYTES = 128 }; /* a longer name counts as none */

struct principal {
    uint32_t id;
    char name[PRINCIPAL_NAME_BYTES];
};

/* Return the principal that has this number on this machine. */
struct principal principal_of(enum principal_kind, uint32_t id);
/* Find the number of a name on this machine. False: there is no such name, and `id` stays. */
bool principal_find(enum principal_kind, const char *name, uint32_t *id);
/* Drop the remembered names, so that new and renamed users are seen. */
void principal_forget_names(void);

void principal_print(const struct principal *, struct bytes *text);
bool principal_parse(struct principal *, struct view text); /* false: malformed */

#endif
