#ifndef BASE_BUCKET_CONTAINER_ROLE_H
#define BASE_BUCKET_CONTAINER_ROLE_H

/*
 * container_role - where a container gets the keys of its role, as on ECS, Fargate and EKS.
 *
 * The environment names the endpoint, and perhaps a token for it. Of each pair, the first wins:
 *
 *     AWS_CONTAINER_CREDENTIALS_RELATIVE_URI    a path at the address of the ECS agent
 *     AWS_CONTAINER_CREDENTIALS_FULL_URI        a URL
 *
 *     AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE    a file with the token, which its writer renews
 *     AWS_CONTAINER_AUTHORIZATION_TOKEN         the token itself
 *
 * The token and the keys must not cross a network in the clear. So plain HTTP may lead only to
 * loopback, or to the fixed addresses of the agents of ECS and EKS.
 *
 * Source: "Container credential provider", AWS SDKs and Tools Reference Guide.
 */

#include "base/outcome.h"

#include <stdbool.h>

/* A GET of the URL gives the keys, in the same JSON as for the role of a machine. */
struct container_role {
    char *url;
    char *header; /* "Authorization: TOKEN"; or NULL */
};

bool container_role_is_configured(void);

/* Prepare one request, with the token as it is now. Call container_role_fini() in any case. */
enum outcome container_role_init(struct container_role *, struct report *);
void container_role_fini(struct container_role *);

#endif
