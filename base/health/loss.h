#ifndef BASE_HEALTH_LOSS_H
#define BASE_HEALTH_LOSS_H

/* loss - writes the remedy for a folder's alarm: how to undo the loss, or to accept it. */

#include "base/health/assess.h"

char *loss_remedy(const struct folder_facts *); /* the caller frees it */

#endif
