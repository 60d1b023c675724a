#ifndef CLI_KNARR_WORKER_STATUS_H
#define CLI_KNARR_WORKER_STATUS_H

/*
 * status - shows how far this region's backup has got, so that an operator can choose the region
 * that takes over. It reads only the directory, and needs neither the server nor a running worker.
 */

#include "conf/conf.h"

enum outcome worker_print_status(const struct conf_backend *, bool is_json, struct report *);

#endif
