#ifndef TESTS_SIM_HTTP_H
#define TESTS_SIM_HTTP_H

/*
 * http - what is on its way to object stores, beyond what backends/s3/request/http.h tells those who ask.
 */

#include <stdbool.h>

/* What has been carried out by now, is. */
void requests_pass(void);
/* The server has ended: what it had asked for is carried out now or never; all of it `surely` is. */
void requests_end(bool surely);

#endif
