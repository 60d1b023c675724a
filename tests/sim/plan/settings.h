#ifndef TESTS_SIM_SETTINGS_H
#define TESTS_SIM_SETTINGS_H

/*
 * settings - the configuration and the environment of a world's server.
 */

#include "base/view.h"
#include "tests/sim/runtime/random.h"

#include <stdio.h>

enum { SCRIPT_BACKUPS_FIRST = 3, SCRIPT_BACKUPS_MAX = 4, SCRIPT_CLIENTS_MAX = 8 };
enum { SCRIPT_MONTHS_MAX = 3 };

#define SCRIPT_EXCLUDED ".x" /* the extension that policies match */
/* Or policies match these directories. The third has other targets, and no excludes. */
#define RULED_FIRST "resources/w/t0/s0"
#define RULED_SECOND "resources/w/t1"
#define RULED_THIRD "resources/w/t0/s1"
#define SETTINGS_KEY_FILE "/d0/keys/master.key"

/* The faults of a request to an object store. */
enum request_fault {
    REQUEST_BUSY,        /* the service answers "busy", and does not execute the request */
    REQUEST_UNCERTAIN,   /* the service answers "busy", but may execute the request */
    REQUEST_UNREACHABLE, /* the service is unreachable */
    REQUEST_ANSWER_LOST, /* executed, but the answer is lost */
    REQUEST_LATE,        /* no answer; executed later, after newer requests */
    REQUEST_TWICE,       /* sent twice; one copy is executed late */
    REQUEST_FAULTS
};

/* How a service treats conditional requests. */
enum conditions { CONDITIONS_SUPPORTED, CONDITIONS_REFUSED, CONDITIONS_IGNORED };

/* Each seed has different settings. */
struct settings {
    unsigned backups, clients;
    unsigned known_backups; /* backups that are not configured now return with their old content */
    unsigned left_out;      /* a bit for each permanently removed backup */
    bool is_sync, serves_reads, has_ordered_disks;
    unsigned acks;
    unsigned excludes;   /* a bit for each backup that gets no files ending in SCRIPT_EXCLUDED */
    unsigned redirects;  /* likewise: keeps these files instead of the primary; 0: no backup */
    bool has_redirected; /* at any time: removing a backup would then lose its files */
    bool rules_paths;    /* policies match directories instead of the extension */
    bool has_third_rule; /* RULED_THIRD is redirected, too */
    bool encrypts;       /* encrypt stored files, except on backups with a bit in `plain` */
    unsigned plain;
    unsigned in_memory;   /* a bit for each backup in memory: empty after a start, then refilled */
    unsigned remote;      /* likewise: on a worker */
    uint64_t remote_ns;   /* the approximate delay to workers */
    uint64_t remote_rate; /* bytes per second to workers; 0: unlimited */
    unsigned shared;      /* like `remote`: a second worker waits to take over the directory */
    unsigned in_buckets;  /* likewise: in an object store */
    uint64_t answer_ns;   /* the approximate response time of the object store */
    unsigned request_faults; /* a bit for each enabled kind of fault */
    uint64_t request_faults_per_mille, page_keys, stall_ms, connections;
    uint64_t part_bytes; /* larger files are uploaded in parts of this size */
    enum conditions conditions;
    bool deletes_singly, fills_markers, has_versioning;
    bool fills_lazily;        /* backups in memory get only new writes */
    uint64_t cache_bytes;     /* their capacity; the least used files are evicted; 0: unlimited */
    unsigned large_per_mille; /* writes of about 1 MiB and more */
    uint64_t segments_from;   /* from this size on, a file is encrypted in segments */
    uint64_t body_bytes, checkpoint_ms, window_bytes, in_flight, flush_delay_ms, flush_items,
        breaker_ms, quarantine_ms, quarantine_after, concurrency;
    uint64_t late_per_mille, late_ms, batch_max;
    unsigned keep_days, keep_months; /* of each durable backup without a bit in `forgetful` */
    unsigned forgetful;
    int64_t drift_ppm;   /* of the wall clock */
    bool has_attributes; /* see checks/attributes.h */
    bool has_metadata;   /* the clients are watchers, and add metadata lines */
    bool has_openviking; /* between two runs OpenViking may run */
    uint64_t fault_ns;   /* the extra time of each call at a disk with any fault */
    bool has_promotions, promotes_at_rest;
    unsigned devices[1 + SCRIPT_BACKUPS_MAX]; /* the disk or bucket of each place */
    unsigned renamed; /* a bit for each backup that is called c2 instead of b2 */
    unsigned vacant;  /* likewise: promoted after a loss, and not replaced yet */
};

struct backup_name {
    char text[4];
};

/* For a scene: one client, no backup yet, and no faults. */
void settings_make_plain(struct settings *);
void settings_choose(struct settings *, struct random *);
/* Choose the machine and its disks. A separate random stream leaves other settings unchanged. */
void settings_choose_machine(struct settings *, uint64_t seed, uint64_t workers_per_mille);
/* Likewise: `per_mille` of the worlds have the primary in an object store. */
void settings_choose_primary(struct settings *, uint64_t seed, uint64_t per_mille,
    unsigned request_faults_max);

/* Likewise: `per_mille` of the worlds have files above 1 MiB, or a lower limit for resuming. */
void settings_choose_sizes(struct settings *, uint64_t seed, uint64_t per_mille);

/* Likewise: OpenViking sometimes runs in `per_mille` of the worlds. */
void settings_choose_openviking(struct settings *, uint64_t seed, uint64_t per_mille);

/* Make sure that one backup can become the primary at first. */
void settings_allow_promotions(struct settings *, uint64_t seed, unsigned request_faults_max);

/* Make random changes by operators while the server runs. */
void settings_change(struct settings *, uint64_t seed);
void settings_change_policies(struct settings *, uint64_t seed);
/* Add a new backup, and perhaps remove a backup permanently. */
void settings_change_backups(struct settings *, uint64_t seed);

bool settings_has(const struct settings *, unsigned backup);
struct backup_name settings_name(const struct settings *, unsigned backup);
unsigned settings_backup_of(struct view name);
/* Return the directory of a place on a disk. */
const char *settings_root(const struct settings *, unsigned place);
/* Return the place on the device of this path; 0 also if the device has no place. */
unsigned settings_place_of(const struct settings *, const char *path);
/* Return true if a policy can match this file.  The path may have a prefix. */
bool settings_is_ruled(const struct settings *, const char *path);
unsigned settings_third_targets(const struct settings *); /* like `redirects`, for RULED_THIRD */
/* Return true if the policies want the path at this place.  Place 0 is the primary. */
bool settings_want(const struct settings *, unsigned place, const char *path);
/* Return true if the place must encrypt every stored file. */
bool settings_encrypts(const struct settings *, unsigned place);
/*
 * Return true if the place is in the server's memory.  With settings_may_lack, any file may be
 * missing.
 */
bool settings_is_in_memory(const struct settings *, unsigned place);
bool settings_is_remote(const struct settings *, unsigned place); /* on a worker */
bool settings_is_shared(const struct settings *, unsigned place); /* by two workers */
bool settings_is_in_bucket(const struct settings *, unsigned place);
/* Return true if a call to a place may have to wait while other actors continue. */
bool settings_waits(const struct settings *);
unsigned settings_keep_days(const struct settings *, unsigned backup);
unsigned settings_keep_months(const struct settings *, unsigned backup);
bool settings_may_lack(const struct settings *, unsigned place);

/* Return the server's configuration as text, on the heap (settings_conf.c). */
char *settings_conf(const struct settings *);
/* Return the configuration of a backup's bucket. */
char *settings_bucket_conf(const struct settings *, unsigned backup);
void settings_print(const struct settings *, FILE *);

#endif
