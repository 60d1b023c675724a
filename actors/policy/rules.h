#ifndef ACTORS_POLICY_RULES_H
#define ACTORS_POLICY_RULES_H

/*
 * rules - applies the rules of ov.conf, which select files by extension, size or path, to exclude
 * or redirect them. ov.conf calls them *policies*. A set of backups has one bit for each backup.
 *
 * Policies apply to files, by the path and the size after the change. A backup that excludes a file
 * still gets its row. So the backup removes a file that has grown over a limit.
 *
 * A narrow backup (conf/served.h) excludes all files outside its buckets, and gets no row for them.
 * Nor is it a target for such a directory.
 *
 * All backups except the targets exclude a redirected file. All backups exclude the files of
 * unfinished S3 uploads (base/names/object.h), and no redirect applies to these files.
 */

#include "backends/backend.h"
#include "base/health/assess.h"
#include "conf/conf.h"

struct subject {
    enum change_kind kind;
    const char *path, *to;
    uint64_t size; /* of the file, after the change */
    bool is_directory;
};

/* Return the backups among `receivers` that get the change. */
uint64_t rules_targets(const struct conf *, uint64_t receivers, const struct subject *);

/* Return the acknowledgements that the configuration requires for a change with these targets. */
uint64_t rules_quorum(const struct conf *, uint64_t targets);

/*
 * Visit sample files that stand for all files below the directory `top`; "" is the root. Rules tell
 * files apart only by their path, extension and size, and name a finite number of each. So one
 * sample for each combination is enough.
 */
typedef void sample_visitor(void *context, const char *path, uint64_t size);
void rules_each_sample(const struct conf *, const char *top, sample_visitor *, void *context);

/*
 * Return those of these backups that may take part in the acknowledgement of a change without any
 * other backup. If they are out of reach, nothing else shows that change.
 */
uint64_t rules_sole_acknowledgers(const struct conf *, uint64_t backups);

/* Return the durable backups that get a file. 0: the file has no backup. */
uint64_t rules_backups(const struct conf *, const char *path, uint64_t size);

/* Return true if a folder without a second copy needs only a placeholder of a file on the primary. */
bool rules_allow_placeholder(const struct conf *, const char *path, uint64_t size);

/* Return the facts that follow from the configuration alone. The result points to `backups`. */
struct health_facts rules_health_facts(const struct conf *,
    struct backup_facts backups[BACKUPS_MAX]);

/* Return the rule that excludes a file from a backup. NULL: the backup gets the file. */
const char *rules_exclusion(const struct conf *, unsigned backup, const char *path, uint64_t size);
/* Like rules_exclusion(), but ignore redirects: a cache also keeps blocks of redirected files. */
const char *rules_cache_exclusion(const struct conf *, unsigned backup, const char *path,
    uint64_t size);
bool rules_has_excludes(const struct conf *, unsigned backup); /* for some file */
/* Return a number that changes with the backup's own excludes, or 0. The catalog stores this number. */
uint64_t rules_excludes_digest(const struct conf *, const struct conf_backend *);

enum { NOTHING_WITHHELD = 1 };
/*
 * Return a number that changes with the set of files that the redirects send only to other backups,
 * or NOTHING_WITHHELD. The catalog stores this number.
 */
uint64_t rules_withheld_digest(const struct conf *, unsigned backup);

bool rules_may_exclude_everywhere(const struct conf *); /* there are backups, all with excludes */

/* Return the rule that redirects a file, and the targets. NULL: the file stays on the primary. */
const struct policy *rules_redirect(const struct conf *, const char *path, uint64_t size,
    const struct conf_targets **);

/* Return the backups that must hold a file's content. 0: the content belongs on the primary. */
uint64_t rules_redirect_targets(const struct conf *, const char *path, uint64_t size);

/* Return true if the rename of a directory may bring a file under another rule. */
bool rules_differ_after_rename(const struct conf *, const char *directory, const char *to);

/*
 * Return the attributes for a row that no watcher has described. In a watched folder, an entry without
 * metadata lines has the usual owner, so there they say that the owner is unknown.
 */
struct view rules_unknown_metadata(const struct conf *, const char *path);

struct renamed_file {
    const char *path, *to;
    uint64_t size;
    bool is_released;   /* only backups have the content */
    bool is_unverified; /* a large file on the primary that was not compared with its hash */
};

/*
 * Return true if the primary must have verified content before the rename. A new name may take a
 * copy from a backup, and that copy may be the only right copy.
 */
bool rules_rename_needs_recall(const struct conf *, const struct renamed_file *);

#endif
