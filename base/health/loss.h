#ifndef BASE_HEALTH_LOSS_H
#define BASE_HEALTH_LOSS_H

/*
 * loss - what is left to do about a folder's alarm, and the remedy that says so. The alarm fills the plan
 * (actors/journal/alarm/plan.c).
 */

#include "base/health/assess.h"
#include "base/names/path.h"

constexpr size_t LOSS_STEPS_MAX = 100;
constexpr size_t LOSS_PLACES_MAX = 12;

/* One restore. */
struct loss_step {
    char *path; /* below the folder, with a slash at its start; "" for the folder itself */
    uint64_t at_ns;
    bool overwrites;
    bool is_undo; /* of a whole accident; else it brings back what an undo has left */
};

/* A zeroed struct is empty. */
struct loss_plan {
    struct loss_step steps[LOSS_STEPS_MAX]; /* the first ones; a later plan has the others */
    size_t count;
    uint64_t awaited;      /* contents; 0: they are not known */
    uint64_t lost_earlier; /* files that were lost before the undo's time, and are not awaited */
    struct loss_place {
        char name[NAME_BYTES_MAX + 1]; /* of a top directory, or "." for the top itself */
        uint64_t files;
    } places[LOSS_PLACES_MAX]; /* the worst first */
    struct loss_place counted; /* the directory of the last file */
};

void loss_plan_fini(struct loss_plan *);
/* Replace the steps from `index` on by this one, and take its path. */
void loss_plan_put(struct loss_plan *, size_t index, struct loss_step);
/* Count an awaited file, whose path in the folder is `below`. They must come in path order. */
void loss_plan_count(struct loss_plan *, const char *below);
/* Make the plan of an alarm that knows only its times. `earlier_ns` may be 0. */
void loss_plan_of_times(struct loss_plan *, uint64_t at_ns, bool overwrites, uint64_t earlier_ns);

/* The caller frees these texts. */
char *loss_list_places(const struct loss_plan *); /* a line each */
char *loss_describe_places(
    const struct loss_plan *); /* "'2023', 'Unsorted' and its top directory" */
char *loss_remedy(const struct folder_facts *);

#endif
