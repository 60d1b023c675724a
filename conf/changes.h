#ifndef CONF_CHANGES_H
#define CONF_CHANGES_H

/*
 * changes - lists the differences between two configurations, setting by setting, as for a reload.
 *
 * The tables for reading a configuration (conf/text/schema.h) also control the comparison, so a new
 * row is compared automatically. Rows with .needs_restart are settings that a running server cannot
 * change.
 *
 * A backup is identified by its name, not by its position in the list.
 */

#include "conf/conf.h"

struct conf_change {
    char *path;      /* "storage.agfs.backups.items['far'].operations" */
    char *from, *to; /* as shown to users; "" if missing */
    bool needs_restart;
};

struct conf_changes {
    struct conf_change *at;
    size_t count;
    bool keeps_unchanged; /* also list equal settings; for conf_list_settings() */
};

void conf_compare(const struct conf *was, const struct conf *is, struct conf_changes *);
bool conf_changes_need_restart(const struct conf_changes *);
void conf_changes_free(struct conf_changes *);

/* List all settings. `to` is the value in force, which may be a default; "" if there is none. */
void conf_list_settings(const struct conf *, struct conf_changes *settings);

/*
 * Return true if an open handle of the one backup can serve for the other, because they agree in
 * their place and in how it stores files. Their excludes do not matter.
 */
bool conf_same_place(const struct conf_backend *, const struct conf_backend *);

const struct conf_backend *conf_find_backup(const struct conf *, const char *name); /* or NULL */

/* Return the texts with commas between them, on the heap. The list ends with NULL, or is NULL. */
char *list_text(char *const *list);

#endif
