#ifndef CLIENT_BACKUPS_OPERATE_H
#define CLIENT_BACKUPS_OPERATE_H

/*
 * operate - the operator's requests that knarr.h does not offer, for the command line and the
 * gateway. Not part of the installed library.
 */

#include "client/knarr.h"

/* Pause a backup, or resume it if `pauses` is false. */
enum knarr_outcome operate_pause(struct knarr *, const char *backup, bool pauses,
    struct knarr_result *);

/*
 * A scan compares each place with the catalog. A quick one looks at names, sizes and times, and a
 * full one also reads the content.
 */
enum scan_step { SCAN_ONLY_REPORT, SCAN_BEGIN_QUICK, SCAN_BEGIN_FULL };
/*
 * Is called for each place, with the number of files compared so far. `unseen` says why the scan
 * has not seen all files, or is "".
 */
struct scan_observer {
    void (
        *each)(void *context, const char *place, bool is_busy, uint64_t files, const char *unseen);
    void *context;
};
/*
 * Begin a scan, or only report its progress, and return at once. Keep asking for reports while a
 * place is busy, or the server ends the scan. A new scan replaces an earlier one of this process.
 */
enum knarr_outcome operate_scan(struct knarr *, enum scan_step, struct scan_observer,
    struct knarr_result *);

/*
 * RELOAD_KEEPS_COVERAGE refuses to remove a backup with files that all other backups exclude.
 * RELOAD_RESTARTS lets the server restart itself for new settings of the encryption or a new
 * cluster.
 */
enum reload_mode { RELOAD_PLAIN, RELOAD_KEEPS_COVERAGE, RELOAD_RESTARTS };
/* Like knarr_reload(), in one of these modes. */
enum knarr_outcome operate_reload(struct knarr *, enum reload_mode,
    bool (*found)(void *context, const struct knarr_reload_item *), void *context,
    struct knarr_result *);

/* Visit the files of the server's catalog, in all accounts. */
struct file_observer {
    void (*each)(void *context, const char *path, uint64_t size);
    void *context;
};
enum knarr_outcome operate_list_catalog(struct knarr *, struct file_observer,
    struct knarr_result *);

#endif
