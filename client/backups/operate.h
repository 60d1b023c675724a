#ifndef CLIENT_BACKUPS_OPERATE_H
#define CLIENT_BACKUPS_OPERATE_H

/*
 * operate - pauses and scans, for the gateway.  Not part of the installed library.
 */

#include "client/knarr.h"

enum knarr_outcome operate_pause(struct knarr *, const char *backup, bool pauses,
    struct knarr_result *);

/*
 * VERIFY and VERIFIED of docs/reference/protocol.md.  A new scan replaces the scan of the same
 * process.
 */
enum scan_step { SCAN_ONLY_REPORT, SCAN_BEGIN_QUICK, SCAN_BEGIN_FULL };
struct scan_observer {
    void (
        *each)(void *context, const char *place, bool is_busy, uint64_t files, const char *unseen);
    void *context;
};
enum knarr_outcome operate_scan(struct knarr *, enum scan_step, struct scan_observer,
    struct knarr_result *);

/* Like knarr_reload(), with a flag of the message RELOAD. */
enum reload_mode { RELOAD_PLAIN, RELOAD_KEEPS_COVERAGE, RELOAD_RESTARTS };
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
