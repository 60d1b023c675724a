#ifndef GATEWAY_API_API_H
#define GATEWAY_API_API_H

/*
 * api - the handlers of OpenViking's API below /api/v1: files, searches, versions and waits.
 * gateway/routes/routes.def says which request goes to which handler, gateway/request/request.h
 * what a handler may do, and docs/reference/http.md describes the behaviour.
 */

#include "gateway/request/request.h"

/* batch.c */
void content_batch_write(struct request *);

/* changes.c */
void fs_changes(struct request *);

/* content.c */
void content_read(struct request *);
void content_download(struct request *);
void content_abstract(struct request *);
void content_overview(struct request *);
void content_write(struct request *);

/* find.c */
void fs_find(struct request *);

/* fs.c */
void fs_ls(struct request *);
void fs_tree(struct request *);
void fs_stat(struct request *);
void fs_attrs(struct request *);
void fs_mkdir(struct request *);
void fs_mv(struct request *);
void fs_cp(struct request *);
void fs_rm(struct request *);

/* search.c */
void search_glob(struct request *);
void search_grep(struct request *);

/* sync.c */
void sync_status(struct request *);
void sync_retry(struct request *);
void sync_pause_resume(struct request *);
bool sync_may_pause(const struct request *); /* for an administrator; not a handler */
void sync_scan(struct request *);
void sync_status_of_path(struct request *);
void sync_retry_of_path(struct request *);

/* system.c */
void health(struct request *);
void system_status(struct request *);
void system_wait(struct request *);
void debug_health(struct request *);
void constant_result(struct request *);
void tasks_list(struct request *);
void tasks_one(struct request *);
void unsupported(struct request *);

/* timeline.c */
void fs_timeline(struct request *);

/* undo.c */
void fs_undo(struct request *);
void fs_protection(struct request *);

/* versions.c */
void fs_versions(struct request *);
void fs_version(struct request *);
void fs_deleted(struct request *);
void fs_deletion(struct request *);
void fs_watched(struct request *);
void fs_restore(struct request *);

#endif
