#ifndef CONF_SECTIONS_SECTIONS_H
#define CONF_SECTIONS_SECTIONS_H

/*
 * sections - the functions that read each JSON object of ov.conf into struct conf, and that compare
 * it between two configurations. conf.c begins with read_top(). Each object has a table of its keys
 * (conf/text/schema.h), and errors go to the reader (conf/text/problems.h).
 *
 *     read_top ──▶ server
 *              ──▶ encryption
 *              ──▶ s3_api
 *              ──▶ storage ──▶ agfs ──▶ backups ──▶ items ──▶ excludes
 *                                ├────▶ redirects
 *                                └────▶ knarr
 *
 * The order follows the dependencies: first encryption and the workspace, then the primary, the
 * backups and the redirects. For a missing object, `json` is NULL and the defaults apply.
 */

#include "conf/changes.h"
#include "conf/text/schema.h"

extern const struct object top_object, server_object, encryption_object, backups_object,
    item_object, own_object, cluster_object;

void read_top(struct conf_reader *, json_t *);
void read_worker(struct conf_reader *, json_t *); /* for the configuration of a worker */
void read_encryption(struct conf_reader *, json_t *);
void resolve_key(struct conf_reader *, const json_t *encryption); /* after all other sections */
void read_backups(struct conf_reader *, json_t *, const struct json_path *);
void read_items(struct conf_reader *, json_t *, const struct json_path *);
void read_item(struct conf_reader *, json_t *, const struct json_path *, void *unused);
/* Read storage.agfs.knarr, the settings that OpenViking does not have. */
void read_own_settings(struct conf_reader *, json_t *, const struct json_path *);
void read_folders(struct conf_reader *, json_t *, const struct json_path *, void *conf);
void free_folders(struct conf *);
/* Complain of a directory that is given as an address for another tool, unless it exists. */
void refuse_address(struct conf_reader *, const struct json_path *, const char *given);

void read_cluster(struct conf_reader *, json_t *, const struct json_path *); /* after the places */

void read_server(struct conf_reader *, json_t *, const struct json_path *);
void read_s3_api(struct conf_reader *, json_t *, const struct json_path *);
void read_region_api(struct conf_reader *, json_t *, const struct json_path *); /* of a worker */
void check_bucket_name(struct conf_reader *, const char *name, const struct json_path *);
void read_listener(struct conf_reader *, struct conf_listener *, const struct json_path *section);

/* Add the differences between two configurations to conf_changes; see conf/changes.h. */
void compare_top(struct conf_changes *, const struct conf *was, const struct conf *is);
void compare_encryption(struct conf_changes *, const struct conf *was, const struct conf *is);
void compare_server(struct conf_changes *, const struct conf *was, const struct conf *is);
void compare_s3_api(struct conf_changes *, const struct conf *was, const struct conf *is);
void compare_backups(struct conf_changes *, const struct conf *was, const struct conf *is);
void compare_own_settings(struct conf_changes *, const struct conf *was, const struct conf *is);
/*
 * Compare an object by its table. `where` is the path of the object, "" for the file. `was` and
 * `is` are the filled structs.
 */
void compare_object(struct conf_changes *, const char *where, const struct object *,
    const void *was, const void *is);

#endif
