#ifndef TESTS_SIM_BUCKET_HTTP_H
#define TESTS_SIM_BUCKET_HTTP_H

/*
 * http - control of requests in transit to object stores, beyond the interface of
 * backends/s3/request/http.h.
 */

#include <stdbool.h>

/* Execute the requests that are due. */
void requests_execute_due(void);
/* Execute or drop the pending requests of a server that has ended.  `executes_all`: drop none. */
void requests_end(bool executes_all);

#endif
