#ifndef GATEWAY_REGION_REGION_H
#define GATEWAY_REGION_REGION_H

/*
 * region - the S3 API beside a worker. It is the ordinary one (gateway/s3/s3.h), whose "server" is
 * the region's actor (actors/region/region.h), with one more ability: to pass a request on.
 *
 *     request ──▶ a read, with a known key, while the board allows it? ──yes──▶ the S3 operation
 *                                    │ no                                         │ any refusal
 *                                    ▼                                            │
 *                          passed on to the server ◀──────────────────────────────┘
 *                                    │ not reached
 *                                    ▼
 *              a read waits until the board allows it; anything else gets 503
 *
 * So the region never says no by itself. Somebody whose key we cannot verify is a *stranger*. Such
 * requests have a budget of their own (gateway/core/budget.h), and the server judges them.
 *
 *     region.c     the steps of an exchange
 *     passage.c    a request and its answer, on their way through
 *     upstream.c   the connections to the server
 */

#include "gateway/request/protocol.h"

extern const struct protocol region_protocol;

#endif
