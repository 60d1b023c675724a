#ifndef TESTS_SIM_SETTINGS_H
#define TESTS_SIM_SETTINGS_H

/*
 * settings - the configuration of a world's server, and how its surroundings are.
 */

#include "tests/sim/random.h"

#include <stdio.h>

enum { SCRIPT_BACKUPS_FIRST = 3, SCRIPT_BACKUPS_MAX = 4, SCRIPT_CLIENTS_MAX = 8 };

#define SCRIPT_EXCLUDED ".x" /* the files that policies know */
#define SETTINGS_KEY_FILE "/d0/keys/master.key"

/* What may go wrong with a request to an object store. */
enum slip {
    SLIP_BUSY,      /* it says so, and does nothing */
    SLIP_CONFUSED,  /* it says so, and it may be done */
    SLIP_UNREACHED, /* nobody is there */
    SLIP_UNHEARD,   /* it is done, and the answer is lost */
    SLIP_LATE,      /* likewise, and it is done after that, behind newer ones */
    SLIP_TWICE,     /* it was sent twice, and one of them is */
    SLIPS
};

/* "Only if that is there": a service may do as if nobody had said it. */
enum conditions { CONDITIONS_HEEDED, CONDITIONS_REFUSED, CONDITIONS_IGNORED };

/* Each seed tries other settings. */
struct settings {
    unsigned backups, clients;
    unsigned known_backups; /* those that are not configured now come back with what they had */
    unsigned left_out;      /* a bit for each backup that was taken out for good */
    bool is_sync, serves_reads, has_ordered_disks;
    unsigned acks;
    unsigned excludes;   /* a bit for each backup: it gets no files that end in SCRIPT_EXCLUDED */
    unsigned redirects;  /* likewise: it keeps them instead of the primary; 0: nobody does */
    bool has_redirected; /* at some time: who is taken out then takes along what it keeps */
    bool seals;          /* what is stored, but for backups with a bit in `plain` */
    unsigned plain;
    unsigned in_memory;  /* a bit for each backup that is: empty after a start, and filled again */
    unsigned far;        /* likewise: a worker has it */
    bool packs;          /* what is said to workers */
    uint64_t far_ns;     /* how long that takes, about */
    uint64_t far_rate;   /* bytes a second that it may take; 0: any */
    unsigned shared;     /* likewise: a second worker waits to take over its directory */
    unsigned in_buckets; /* likewise: an object store has it */
    uint64_t answer_ns;  /* of that, about */
    unsigned slips;      /* a bit for each kind that happens there */
    uint64_t slips_per_mille, page_keys, stall_ms, connections;
    uint64_t part_bytes; /* larger files go there in parts of this size */
    enum conditions conditions;
    bool deletes_singly, fills_markers;
    bool fills_lazily;        /* such a one, with what is written from then on */
    uint64_t cache_bytes;     /* more do not fit there, and what was used least leaves; 0: all do */
    unsigned large_per_mille; /* of what is written has about 1 MiB and more */
    uint64_t segments_from;   /* such a file is sealed in parts */
    uint64_t resumed_from;    /* and goes on where it was when a worker had been lost */
    uint64_t body_bytes, checkpoint_ms, window_items, in_flight, flush_delay_ms, flush_items,
        breaker_ms, quarantine_ms, quarantine_after, concurrency;
    uint64_t late_per_mille, late_ms, batch_max;
    int64_t drift_ppm; /* of the wall clock */
    bool has_guests;   /* between two lives OpenViking may run */
    uint64_t fault_ns; /* each call at a disk that has any fault takes so much longer */
};

void settings_choose(struct settings *, struct random *);
/* Of the machine and its disks; with random numbers of their own, so that all else is as it is without. */
void settings_choose_machine(struct settings *, uint64_t seed, uint64_t workers_per_mille);
/* Likewise: in so many worlds an object store has the primary. */
void settings_choose_primary(struct settings *, uint64_t seed, uint64_t per_mille,
    unsigned slips_most);

/* Likewise: in so many there are files above 1 MiB, or workers take for large what is not. */
void settings_choose_sizes(struct settings *, uint64_t seed, uint64_t per_mille);

/* Likewise: in so many OpenViking runs at times. */
void settings_choose_guests(struct settings *, uint64_t seed, uint64_t per_mille);

/* What operators change while the server runs, by chance. */
void settings_change(struct settings *, uint64_t seed);
void settings_change_policies(struct settings *, uint64_t seed);
/* A new backup, and perhaps another one goes for good. */
void settings_change_backups(struct settings *, uint64_t seed);

bool settings_has(const struct settings *, unsigned backup);
/* As the policies say; place 0 is the primary. */
bool settings_want(const struct settings *, unsigned place, const char *path);
/* All that is stored there is to be encrypted. */
bool settings_seals(const struct settings *, unsigned place);
/* It is in the server's memory; and it may lack anything. */
bool settings_forget(const struct settings *, unsigned place);
bool settings_is_far(const struct settings *, unsigned place);    /* a worker has it */
bool settings_is_shared(const struct settings *, unsigned place); /* a directory, by two workers */
bool settings_is_in_bucket(const struct settings *, unsigned place);
/* Who asks a place may have to wait, and others go on meanwhile. */
bool settings_waits(const struct settings *);
bool settings_may_lack(const struct settings *, unsigned place);

/* settings_conf.c: the server's configuration, as text; free() it. */
char *settings_conf(const struct settings *);
/* And where a bucket is. */
char *settings_bucket_conf(const struct settings *, unsigned backup);
void settings_print(const struct settings *, FILE *);

#endif
