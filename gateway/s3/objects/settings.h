#ifndef GATEWAY_S3_OBJECTS_SETTINGS_H
#define GATEWAY_S3_OBJECTS_SETTINGS_H

/*
 * settings - loads and stores the ACL, the policy, the CORS and lifecycle rules of an S3 bucket.
 *
 * They are the file s3://settings/BUCKET in the gateways' own account, which they do not serve:
 *
 *     { "owner": "default", "uri": "s3://photos", "acl": "public-read",
 *       "policy": TEXT, "cors": XML, "lifecycle": XML, "bucket_id": TEXT, "transition": TEXT }
 *
 * So backups, a recovery and a cluster have the settings, and no gateway keeps an old copy.  A
 * request without a key names no account.  So the first account with a setting owns the name of the
 * bucket.
 *
 * We ignore and keep unknown fields, and a policy that we cannot enforce grants nothing.  But any
 * "acl" makes the bucket public, so another kind of ACL needs a field of its own.
 *
 * A function that returns false has put an S3 error into the call, unless it says otherwise.
 */

#include "gateway/s3/call/call.h"

enum { SETTING_BYTES_MAX = 20 << 10 };

/* Set call->settings, whichever account owns them.  Never blocks.  False: use settings_load(). */
bool settings_load_quickly(struct call *, struct view bucket);
bool settings_load(struct call *, struct view bucket);
const char *settings_get(const struct call *, const char *name); /* "" without the setting */
/* Load the settings for the bucket of the call.  The settings of another account count as empty. */
bool settings_load_own(struct call *);
/* Change a setting.  Without a value, remove the setting.  Without a name, remove all settings. */
bool settings_change(struct call *, const char *name, const char *value);
/* The same, and set the members of `more` in the same step. */
bool settings_change_with(struct call *, const char *name, const char *value, json_t *more);

/*
 * Record the account as the owner of the bucket's name.  Only then can a client without a key find
 * a public object.
 */
bool settings_claim_name(struct call *);

#endif
