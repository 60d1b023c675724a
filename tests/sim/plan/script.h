#ifndef TESTS_SIM_SCRIPT_H
#define TESTS_SIM_SCRIPT_H

/*
 * script - the events of a world, generated from the seed before the world starts.
 *
 * An idle client takes the next action. So the script stays valid when actions are left out. The
 * simulator shrinks a failure in this way.
 */

#include "tests/programs/workload/plan.h"
#include "tests/sim/plan/settings.h"

#include <stdio.h>

enum { ACTIONS_MAX = 1024 };

enum action_kind {
    ACTION_CHANGE,       /* a change */
    ACTION_READ,         /* read the path of `step` */
    ACTION_CUT,          /* cut the power after `amount` more changes of disks */
    ACTION_KILL,         /* likewise, kill the server */
    ACTION_STOP,         /* a normal stop by operators */
    ACTION_CLOCK,        /* turn the wall clock by `amount` ms; back if odd */
    ACTION_CONF,         /* reload a new configuration, generated from `amount` */
    ACTION_SLOW,         /* for `lasts_ms`, each call at the device takes `amount` ns longer */
    ACTION_HANG,         /* calls at the device block for `lasts_ms` */
    ACTION_FAIL,         /* `amount` of a thousand calls fail */
    ACTION_DENY,         /* likewise, with access denied */
    ACTION_FAIL_SYNC,    /* `amount` of a thousand syncs fail and drop their data */
    ACTION_SHORT,        /* `amount` of a thousand writes are partial */
    ACTION_FILL,         /* the device is full */
    ACTION_RULES,        /* new policies, generated from `amount` */
    ACTION_PLACES,       /* likewise, add a backup and remove a backup */
    ACTION_CONFIG_APPLY, /* move existing files to where the rules put them */
    ACTION_ROT,          /* rot on a backup's disk, chosen by `amount` */
    ACTION_NETWORK,      /* a worker's network breaks or splits, by `amount`, for `lasts_ms` */
    ACTION_WORKER,       /* likewise, a worker freezes, loses power, or is killed */
    ACTION_KEY,          /* a new root key encrypts stored files from the next start on */
    /* Only some scenarios have the following kinds. */
    ACTION_BLOCK,   /* for `lasts_ms`, the device fails for files with the name in `step` */
    ACTION_LOSS,    /* the primary or its catalog is lost when this run ends, by `amount` */
    ACTION_UNPLUG,  /* likewise, a backup's disk leaves until some time after the recovery */
    ACTION_PROMOTE, /* a planned promotion of a backup, chosen by `amount` */
    ACTION_PRUNE,   /* free the versions of a backup that ended `amount` days ago or earlier */
    ACTION_SCENE,   /* a step of tests/sim/scene.h */
    ACTION_KINDS
};

struct action {
    enum action_kind kind;
    bool is_left_out;
    struct step step;
    unsigned device; /* 0: the primary's files, but not the journal on the same disk */
    uint64_t amount, lasts_ms;
    uint64_t again;     /* CUT, KILL: repeat after this many changes of the next start; or 0 */
    uint64_t leaves_ms; /* the client disconnects after this time, and returns; or 0 */
    uint64_t pause_ms;  /* before the client's next action */
};

struct script {
    struct settings settings;
    struct action actions[ACTIONS_MAX];
    size_t count;
};

/* The allowed faults. */
struct scenario {
    const char *name;
    unsigned faults;            /* a bit for each action_kind */
    bool has_stores;            /* object stores, in some worlds */
    uint64_t buckets_per_mille; /* worlds with the primary in a bucket */
    unsigned
        request_faults_per_mille; /* the maximum for the primary's requests, which block every client */
    uint64_t workers_per_mille;    /* worlds with workers */
    uint64_t large_per_mille;      /* worlds with files above 1 MiB */
    uint64_t openviking_per_mille; /* worlds where OpenViking sometimes runs */
    bool replaces_keys;            /* every world is encrypted, and gets a new root key */
    bool has_logs;                 /* most writes are appends, and can be made in place */
    bool keeps_versions;           /* backups have keep_days, and hours and days pass */
    bool keeps_months;             /* and keep_months, too; weeks pass, and disks fill up */
    bool has_groups;     /* many clients wait for small writes, and single files fail on backups */
    bool has_returns;    /* backups often leave the configuration, and return */
    bool has_losses;     /* of the primary or its catalog, each with a recovery */
    bool has_promotions; /* planned ones, and after most losses */
    bool rules_paths;    /* policies match directories, and clients rename many directories */
};

/* Find a scenario by its name, or return NULL. */
const struct scenario *scenario_find(const char *name);

/* Return the scenarios in turn. */
const struct scenario *scenario_at(uint64_t number);

bool action_strikes_device(const struct action *);
void script_write(struct script *, uint64_t seed, const struct scenario *);
void script_print_action(const struct action *, FILE *);

#endif
