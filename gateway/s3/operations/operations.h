#ifndef GATEWAY_S3_OPERATIONS_OPERATIONS_H
#define GATEWAY_S3_OPERATIONS_OPERATIONS_H

/*
 * operations - declares a function for each S3 operation in operations.def. It gets a checked
 * request (gateway/s3/call/call.h), and either fills in the reply or returns false with an S3
 * error.
 */

#include "gateway/s3/call/call.h"

#define OPERATION(names, method, level, resource, function, flags) bool function(struct call *);
#include "gateway/s3/operations/operations.def"

#endif
