#ifndef GATEWAY_PAGE_PAGE_H
#define GATEWAY_PAGE_PAGE_H

/*
 * page - the handler of the web page, whose files are part of the program.
 */

#include "gateway/request/request.h"

void page(struct request *);

#endif
