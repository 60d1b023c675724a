#ifndef CLI_KNARR_WORKER_STATUS_H
#define CLI_KNARR_WORKER_STATUS_H

/*
 * status - shows how far this worker's backup has got. After the loss of the server, that helps an
 * operator to choose the backup that takes over. It reads only the directory, and needs neither the
 * server nor a running worker.
 */

#include "conf/conf.h"

enum outcome worker_print_status(const struct conf *, bool is_json, struct report *);

#endif
