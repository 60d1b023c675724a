#ifndef CLI_COMMANDS_OPENVIKING_EXPORT_H
#define CLI_COMMANDS_OPENVIKING_EXPORT_H

/*
 * export - `knarr openviking export`: prepares the workspace so that any version of OpenViking can
 * use it without knarr. It works only while no server runs.
 *
 * OpenViking knows nothing of knarr's pending changes, and its later versions have no redirects. So
 * the export refuses, with the necessary commands, unless
 *
 *     the last stop was clean, and every backup was idle
 *     no file is redirected, and none is known to be missing or damaged
 *     OpenViking can read every file (export_files.c)
 *
 * The server moves and converts files (`knarr config apply`).  The export never opens a backup.
 * After an export, the next start imports the files again (actors/journal/replay/import.c).
 */

#include "backends/openviking/metafile.h"
#include "conf/conf.h"

enum outcome export_workspace(const struct conf *, struct report *);

enum { EXPORT_NAMES_MAX = 20 }; /* of the files that a refusal names */

/* export_files.c: refuse, and print the files of the primary that OpenViking cannot read. */
enum outcome export_check_files(const struct conf *, const struct metafile_home *primary,
    struct report *);
void export_print_file(const char *path, const char *flaw);

#endif
