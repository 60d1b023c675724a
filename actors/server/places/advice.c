#include "actors/server/places/advice.h"

#include "actors/reader/prover/proxy.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/patience.h"
#include "backends/place/walk.h"
#include "base/clock.h"
#include "base/memory.h"

#include <string.h>

enum { ASK_MS = 2000 };

struct candidate {
    const struct conf_backend *backup;
    const struct marker *marker; /* NULL: not asked, no answer, or no files */
    uint64_t files;
};

static uint64_t
count_files(const struct conf *conf, const struct conf_backend *backup)
{
    const uint64_t until_ms = clock_ms() + ASK_MS;
    const struct backend_kind *kind = place_kind(backup->kind);
    struct walk *walk = memory_new(sizeof *walk);
    struct backend *backend;
    struct report untold;
    uint64_t count = 0;

    if (place_open_reader(conf, backup, kind, &backend, &untold) == DONE) {
        walk_init(walk, kind, backend, "/", view_of(""));
        while (clock_ms() < until_ms && walk_next(walk) == WALK_ENTRY)
            count += !walk->entry.is_directory;
        walk_fini(walk);
        kind->close(&backend);
    }
    free(walk);
    return count;
}

static bool
is_better(const struct candidate *one, const struct candidate *other)
{
    if (!other->backup)
        return true;
    if (backup_gets_all_files(one->backup) != backup_gets_all_files(other->backup))
        return backup_gets_all_files(one->backup);
    if (!one->marker || !other->marker)
        return one->marker != NULL;
    if (one->marker->complete != other->marker->complete)
        return one->marker->complete > other->marker->complete;
    if (one->marker->seq != other->marker->seq)
        return one->marker->seq > other->marker->seq;
    return one->files > other->files;
}

static bool
can_be_asked(const struct conf_backend *backup)
{
    return place_is_kept(backup) && strcmp(backup->kind, "remote") != 0;
}

/* The answers, in the order of the backups that can be asked.  The caller frees the array. */
static struct patient_question *
ask(const struct conf *conf)
{
    struct patient_question *questions = memory_new((conf->backup_count + 1) * sizeof *questions);
    size_t count = 0;

    for (size_t b = 0; b < conf->backup_count; b++) {
        if (!can_be_asked(&conf->backups[b]))
            continue;
        questions[count].kind = place_kind(conf->backups[b].kind);
        backend_args_of(conf, &conf->backups[b], &questions[count++].args);
    }
    patient_look_at_all(questions, count, ASK_MS);
    return questions;
}

void
advice_find(const struct conf *conf, struct advice *advice)
{
    struct patient_question *answers = ask(conf), *answer = answers;
    struct candidate best = { NULL }, witness = { NULL };

    for (size_t b = 0; b < conf->backup_count; b++) {
        struct candidate candidate = { .backup = &conf->backups[b] };
        const struct place *place = can_be_asked(candidate.backup) ? &answer++->place : NULL;

        if (place && place->marker.id[0] && !place->is_empty) {
            candidate.marker = &place->marker;
            candidate.files = count_files(conf, candidate.backup);
        }
        if (place_is_kept(candidate.backup) && is_better(&candidate, &best))
            best = candidate;
        if (candidate.marker && is_better(&candidate, &witness))
            witness = candidate;
    }
    *advice = (struct advice){ .best = best.backup ? best.backup->name : NULL };
    if (witness.backup) {
        advice->witness = witness.backup->name;
        advice->marker = *witness.marker;
        advice->files = witness.files;
    }
    free(answers);
}
