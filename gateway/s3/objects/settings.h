#ifndef GATEWAY_S3_OBJECTS_SETTINGS_H
#define GATEWAY_S3_OBJECTS_SETTINGS_H

/*
 * web - the parts of S3 for web applications: readers without a key, CORS, forms and tags.
 *
 * The settings of a bucket are the file s3://settings/BUCKET of the gateways' account:
 *
 *     { "owner": "default", "uri": "s3://photos", "acl": "public-read", "policy": TEXT, "cors": XML }
 *
 * So backups, a recovery and a cluster have the settings, and no gateway keeps an old copy.  A request
 * without a key names no account.  So the first account with a setting owns the name of the bucket.
 *
 * The functions return false after a refusal.
 */

#include "gateway/s3/objects/objects.h"

/* ---- settings.c ---- */

/* Set call->settings, whichever account owns them.  Never blocks.  False: use settings_load(). */
bool settings_load_quickly(struct call *, struct view bucket);
bool settings_load(struct call *, struct view bucket);
const char *settings_get(const struct call *, const char *name); /* "" without the setting */
/* Load the settings for the bucket of the call.  The settings of another account count as empty. */
bool settings_load_own(struct call *);
/* Change a setting.  Without a value, remove the setting.  Without a name, remove all settings. */
bool settings_change(struct call *, const char *name, const char *value);

/* ---- public.c ---- */

/* Give a call without a signature a read-only key of the owner, if the settings allow the call. */
bool public_admit(struct call *, struct view bucket);
/*
 * Check that the call may read the object.  Call before an answer tells anything about the object.
 */
bool public_may_read(struct call *, const struct object *);
/* Return the error of the call.  Without a key, a missing object looks like a private object. */
enum s3_error public_hide(struct call *);

bool acl_is_public(const struct call *); /* by the header x-amz-acl */
bool acl_add(struct call *, char *attributes);
bool acl_of_created_bucket(struct call *, bool is_new);

/* ---- tags.c ---- */

bool tags_add(struct call *, char *attributes); /* from the header or from the form */
void tags_reply_count(struct call *, struct view tags);

#endif
