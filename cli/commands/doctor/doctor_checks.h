#ifndef CLI_COMMANDS_DOCTOR_DOCTOR_CHECKS_H
#define CLI_COMMANDS_DOCTOR_DOCTOR_CHECKS_H

/*
 * doctor_checks - the single checks of `knarr doctor` (doctor.h), and how they report. Only the
 * files of this directory use it.
 *
 * Every check ends with checks_pass, checks_warn or checks_fail.  The `label` names what was
 * checked, such as "Backup usb". Warnings and failures include a remedy, which tells the operator
 * what to do next.
 */

#include "actors/catalog/catalog.h"
#include "actors/server/places/identity.h"
#include "base/outcome.h"
#include "conf/conf.h"

#include <jansson.h>

enum { CHECK_LABEL_BYTES = 160 };

enum check_status { CHECK_PASS, CHECK_WARN, CHECK_FAIL };

struct checks {
    json_t *list;  /* for JSON; NULL: print every result at once */
    bool is_child; /* send the results to the parent */
    size_t failed, warnings;
};

void checks_begin(struct checks *, bool wants_json);
bool checks_end(struct checks *);                    /* true if no check failed */
void checks_on_line(void *checks, const char *line); /* a result from a child */

void checks_pass(struct checks *, const char *label, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void checks_warn(struct checks *, const char *label, const char *remedy, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
void checks_fail(struct checks *, const char *label, const char *remedy, const char *format, ...)
    __attribute__((format(printf, 4, 5)));

/* Return the remedy for a failure at a place, as far as the cause is known. */
const char *remedy_of(enum cause);

/* The installation under test, as far as known. */
struct doctor {
    const struct conf *conf;
    struct checks *checks;
    char *directory; /* {workspace}/.knarr */
    int lock;        /* held while doctor reads the server's files; or -1 */
    bool is_running; /* a server runs: do not touch its files */
    bool has_catalog;
    struct catalog_backup *known; /* the backups in the catalog */
    size_t known_count;
    struct place_result *results; /* the primary's, then the backups' */
};

/*
 * scaffold - missing directories, created for a check.  All are removed at the end, because several
 * places may be below them.  `missing` is the first created directory, or "".
 */
struct scaffold {
    char missing[PATH_BYTES_MAX];
};

enum outcome scaffold_build(struct scaffold *, const char *place, struct report *);
void scaffold_remove(const struct scaffold *, const char *place);

/* Results about one place, for the comparison of places.  Children write them to shared memory. */
struct place_result {
    bool is_checked; /* the other members are set */
    struct scaffold scaffold;
    struct place place;
    struct space space;
    uint64_t own_bytes;                 /* size of the files; UINT64_MAX: incomplete count */
    uint64_t wanted_bytes[BACKUPS_MAX]; /* only for the primary: the least that each backup needs */
};

/* doctor_workspace.c: doctor_check_workspace() takes the lock until release_workspace(). */
void doctor_check_system(struct doctor *);
void doctor_check_workspace(struct doctor *);
void doctor_check_journal(struct doctor *);
void doctor_check_catalog(struct doctor *);
void doctor_check_disk(struct doctor *);
void release_workspace(struct doctor *);

/* doctor_backend.c: checks one place. `number` is 0 for the primary, and 1 for the first backup. */
void doctor_check_backend(struct doctor *, size_t number);

/* doctor_places.c: checks all places in parallel, then compares the places. */
void doctor_check_places(struct doctor *);
void label_place(const struct conf *, size_t number, char label[CHECK_LABEL_BYTES]);

/* doctor_health.c */
void doctor_check_health(const struct conf *, struct checks *); /* of a running server */
/* Run the checks that the server would make at its start, in a child process. */
void doctor_check_start(struct doctor *);

/* doctor_endpoint.c */
void doctor_check_endpoints(struct doctor *);

/* doctor_mount.c: warns if a disk is not mounted. */
void doctor_check_mount(struct doctor *, const struct resolved_path *, const char *label);
/* Return the mount point without a disk, on the heap; or NULL.  `is_listed`: in /etc/fstab. */
char *find_unmounted(const struct resolved_path *, bool *is_listed);

/* doctor_store.c: only for object stores. */
const char *remedy_at_store(enum cause);
void doctor_check_service(struct doctor *, const struct backend_args *, const char *label);
const char *remedy_for_round_trip(enum cause); /* after ROUND_TRIP_FAILED */
void doctor_check_round_trip(struct doctor *, const struct backend_args *, bool is_encrypted,
    const char *label);
void doctor_check_lifecycle(struct doctor *, const struct backend_args *, const char *label);

/* Check that the bucket keeps versions as the backup's settings ask, and say how far they reach. */
void doctor_check_versions(struct doctor *, const struct backend_args *,
    const struct conf_backend *, const char *label);
void doctor_check_speed(struct doctor *, const struct backend_kind *, struct backend *,
    const char *label);
void doctor_check_uploads(struct doctor *, const struct backend_args *, const char *label);
/* Return true if a file that is written through one address appears at the other address. */
bool are_one_store(const struct doctor *, const struct conf_backend *, const struct conf_backend *);

/*
 * doctor_probe.c: writes, reads, overwrites, renames, lists and deletes a file below
 * /.knarr-doctor, and flushes.  The report names the failed step.
 */
enum outcome probe_backend(const struct backend_kind *, struct backend *, bool needs_rename,
    struct report *);
/* Return true if a file with attributes cannot be written, or comes back without them. */
bool probe_loses_attributes(const struct backend_kind *, struct backend *);

#endif
