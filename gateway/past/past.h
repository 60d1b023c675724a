#ifndef GATEWAY_PAST_PAST_H
#define GATEWAY_PAST_PAST_H

/*
 * past - serves the files as they were at any time, read-only, and with the rights of the present.
 *
 *     /past/2027-01-08/resources/a%20b.jpg  ◀──▶  viking://resources/a b.jpg, at that day's end
 *
 *     webdav.c    /past/, for file managers and rclone
 *     api.c       fs/past and fs/ticket, for the page
 *     archive.c   the download of a file, or of a directory as a zip
 *     times.c     the time that a text stands for; the kept days and months
 *     tree.c      what a path or a directory had at one time
 */

#include "gateway/request/request.h"

void past_options(struct request *);
void past_propfind(struct request *);
void past_get(struct request *);

void fs_past(struct request *);
void fs_ticket(struct request *);
void fs_download(struct request *);

#endif
