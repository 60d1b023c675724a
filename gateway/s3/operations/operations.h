#ifndef GATEWAY_S3_OPERATIONS_OPERATIONS_H
#define GATEWAY_S3_OPERATIONS_OPERATIONS_H

/*
 * operations - one function for each row of operations.def.
 */

#include "gateway/s3/call/call.h"

#define OPERATION(names, method, level, resource, function, flags) bool function(struct call *);
#include "gateway/s3/operations/operations.def"

#endif
