#ifndef ACTORS_CLUSTER_ETCD_H
#define ACTORS_CLUSTER_ETCD_H
/*
 * etcd - blocking calls of etcd's JSON interface, version 3.4 and later, for the election of a
 * cluster's leader (cluster.h) and the commands of `knarr cluster`.
 *
 * In that interface, keys and values are base64, and numbers are decimal texts. Fields with zeros
 * are left out. Source: etcd's documentation of its gRPC gateway.
 */
#include "base/outcome.h"
#include "conf/cluster.h"

#include <jansson.h>

struct etcd *etcd_new(const struct conf_cluster *); /* the configuration must stay valid */
void etcd_free(struct etcd **);

/*
 * POST the request to /v3/METHOD of one member, and take the request. The caller releases the
 * answer. NULL after a failure; the next call then asks the next member.
 */
json_t *etcd_call(struct etcd *, const char *method, json_t *take_request, struct report *);

/*
 * Watch a range of keys, at the member that gets the calls. The watch begins again after its end,
 * and after a failed call. The watch never blocks.
 */
void etcd_watch(struct etcd *, json_t *take_range);
/*
 * True if the watch runs, and has reported nothing since the last call of this function. That is
 * only a hint: a member that hangs or is cut off reports nothing, too.
 */
bool etcd_is_quiet(struct etcd *);

/* True if the member with this index answers a read. A read needs a majority of the members. */
bool etcd_member_answers(struct etcd *, size_t member, struct report *);

json_t *etcd_pack_text(const char *);
json_t *etcd_pack_number(uint64_t);
char *etcd_text(const json_t *object, const char *field); /* the caller frees the text */
uint64_t etcd_number(const json_t *object, const char *field);
uint64_t etcd_revision(const json_t *answer); /* grows with each change of any key */

#endif
