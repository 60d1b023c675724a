#ifndef CLI_COMMANDS_OPENVIKING_MOVE_H
#define CLI_COMMANDS_OPENVIKING_MOVE_H

/*
 * move - `knarr openviking attach` moves the files of an OpenViking installation into knarr, and
 * points OpenViking at knarr's S3 API. `detach` moves them back.
 *
 *     start knarr ─▶ stop OpenViking ─▶ copy, verify ─▶ replace ov.conf ─▶ start OpenViking
 *
 * The move only reads the old files and the old backups. The rename of ov.conf is the commit, so
 * after any interruption the same command may run again. After the commit, the command only starts
 * knarr, and restores OpenViking's search index if its workspace was lost (state.h).
 *
 * A function that returns false has written the report.
 */

#include "base/bytes.h"
#include "client/knarr.h"
#include "conf/conf.h"

#include <jansson.h>
#include <sys/types.h>

#define MOVE_BUCKET "openviking"
#define BELOW_OLD_BACKUP "_knarr" /* no account has such a name */

/* How to start OpenViking again after we have stopped it. */
struct launch {
    bool is_stopped;
    const char *unit, *scope; /* of systemd, and "--user" or "--system"; or NULL */
    const char *program, *directory, *log;
    struct bytes arguments, environment; /* each text ends with a NUL */
};

/* The unit of systemd that runs knarr for an OpenViking that is a service. */
struct service {
    const char *unit, *scope, *file; /* as in a launch; NULL: knarr has no unit */
};

struct move_options {
    const char *file;      /* OpenViking's configuration */
    const char *directory; /* knarr's workspace, or NULL */
    bool goes_back;        /* detach */
    bool allows_new_index; /* go on even if no complete snapshot (state.h) has come back */
};

struct move {
    const char *file, *old_file, *knarr_file; /* the configurations */
    json_t *json;                             /* of `file`, with variables unexpanded */
    struct conf *openviking, *own;
    struct knarr *knarr;
    struct launch launch;
    struct service service;
    int lock;      /* of OpenViking's workspace, or -1 */
    json_t *texts; /* owns the results of move_text() */
    struct report report;
};

#define MOVE_FAIL(move, ...) \
    (report_set(&(move)->report, REFUSED, CAUSE_CONFIG, __VA_ARGS__), false)

/* Move the installation, and print the steps and any error. */
bool move_openviking(const struct move_options *);

/* Format a text that lives as long as the move. */
const char *move_text(struct move *, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Report "cannot VERB PATH" with the text of errno. Always returns false. */
bool move_errno(struct move *, const char *verb, const char *path);
bool move_read(const char *file, struct bytes *); /* sets errno, not the report */

/* move_settings.c */
bool settings_write_file(struct move *, const char *file, const char *text, mode_t);
bool settings_read(struct move *);
/* Return true if OpenViking's settings point at knarr already. */
bool settings_are_moved(const struct move *);
/* Load knarr's own configuration, after creating it if necessary. */
bool settings_for_knarr(struct move *, const char *directory);
/* Save OpenViking's configuration as `old_file`, and point it at knarr. */
bool settings_switch(struct move *);
bool settings_switch_back(struct move *);

/* move_files.c */
bool files_to_knarr(struct move *);
bool files_from_knarr(struct move *, const char *directory);

/* move_servers.c */
void servers_find_units(struct move *); /* of a running OpenViking, and of knarr */
bool servers_start_knarr(struct move *);
bool servers_stop_openviking(struct move *); /* and take its lock */
bool servers_resume_openviking(struct move *);

/* move_service.c */
bool service_become_user(struct move *);
bool service_systemctl(struct move *, const char *scope, const char *verb, const char *unit);
void service_find(struct move *);
bool service_has_free_port(struct move *);
/* Install the unit for `launch.unit`.  *is_new: a running knarr does not follow that unit yet. */
bool service_install(struct move *, bool *is_new);
bool service_remove(struct move *);

#endif
