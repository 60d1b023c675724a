#ifndef GATEWAY_OVPACK_OVPACK_H
#define GATEWAY_OVPACK_OVPACK_H

/*
 * ovpack - the handlers that export and import OpenViking's packages.  A package is a zip file with
 * a manifest (manifest.h).
 */

#include "gateway/request/request.h"

/* export.c */
void ovpack_export(struct request *);
void ovpack_backup(struct request *);

/* import.c */
void ovpack_upload(struct request *);
void ovpack_import(struct request *);
void ovpack_restore(struct request *);

#endif
