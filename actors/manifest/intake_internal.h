#ifndef ACTORS_MANIFEST_INTAKE_INTERNAL_H
#define ACTORS_MANIFEST_INTAKE_INTERNAL_H

/*
 * intake_internal - the record types and the directory of a backup's intake log (intake.h).
 * intake.c writes that log, and intake_redo.c reads it after a crash.
 */

#include "actors/manifest/intake.h"

enum intake_record { INTAKE_CHANGE = 1, INTAKE_FLUSHED = 2, INTAKE_POINT = 3 };

/* Open the directory of the log. On failure, returns -1 and sets errno. */
int intake_directory(int root);

/*
 * Remove the log atomically, by first renaming its directory to a temporary name. If we crash after
 * that, the remains are removed like any other temporary file.
 */
enum outcome intake_remove(int root, int directory, const char *name, struct report *);

#endif
