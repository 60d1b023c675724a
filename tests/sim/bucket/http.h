#ifndef TESTS_SIM_BUCKET_HTTP_H
#define TESTS_SIM_BUCKET_HTTP_H

/*
 * http - control of requests in transit to object stores, beyond the interface of
 * backends/s3/request/http.h.
 */

#include <stdbool.h>

/* Execute the requests that are due. */
void requests_pass(void);
/* The server has ended. Execute or drop its pending requests now. `surely`: drop none. */
void requests_end(bool surely);

#endif
