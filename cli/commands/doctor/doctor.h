#ifndef CLI_COMMANDS_DOCTOR_DOCTOR_H
#define CLI_COMMANDS_DOCTOR_DOCTOR_H

/*
 * doctor - `knarr doctor`, which checks the installation with real requests, in this order:
 *
 *     Config ──valid──▶ System ─▶ Workspace ─▶ Journal ─▶ Catalog ─▶ health ─▶ places ─▶ Disk
 *        └─ invalid: end
 *
 * The output looks like OpenViking's doctor: one line for each check, with PASS, WARN or FAIL, and
 * a remedy.  Doctor changes nothing: a probe file or a missing directory is removed after the
 * check.  While a server runs, doctor asks the server about the backups, and does not touch the
 * journal, the catalog and left-over files.
 *
 * Every result is printed at once. Every place is checked in a child process
 * (actors/server/places/child.h).
 */

#include <stdbool.h>

/* Run all checks.  `config`: the argument of --config, or NULL.  True if no check failed. */
bool doctor_run(const char *config, bool is_json);

#endif
