#ifndef CONF_SECTIONS_KINDS_H
#define CONF_SECTIONS_KINDS_H

/*
 * kinds - reads where a backup in ov.conf stores its files: the value of "backend", such as "local"
 * or "s3", and the parameters of that kind. Errors go to the reader (conf/text/problems.h).
 */

#include "conf/sections/stores.h"

struct parameters {
    char *local_dir, *workspace; /* local: two names for the same setting; NULL if not given */
    char *place;                 /* flaky, in test builds */
    uint64_t max_bytes;          /* memory */
    enum refill refill;
    struct store_parameters s3;
};

struct kind {
    const char *name;                /* the name in the configuration */
    const char *kind;                /* the name of the backend; NULL: not supported yet */
    const struct object *parameters; /* NULL: not supported yet */
};

extern const struct kind kinds[];
extern const size_t kind_count;

/* Find a kind by its name.  NULL after a complaint about an unknown or unsupported kind. */
const struct kind *kind_find(struct conf_reader *, const struct json_path *, const char *name);

/* Set the kind, the place and the parameters of a backup. `json` is the object of the backup. */
void parameters_resolve(struct conf_reader *, json_t *json, const struct json_path *,
    const struct kind *, struct conf_backend *);

#endif
