#ifndef ACTORS_JOURNAL_CHANGES_ASSEMBLIES_H
#define ACTORS_JOURNAL_CHANGES_ASSEMBLIES_H

/*
 * assemblies - makes a file of other files on the primary: the parts of an upload, or a copy.
 *
 *     row of part 1 ──▶ read part 1 ──▶ row of part 2 ──▶ ...           ahead, in the background
 *     ASSEMBLE ──▶ read the remaining parts ──▶ a stage                 assembly_finish()
 *
 * An assembly is a PUT that gets the checked bytes of each part, and hashes the whole. On a plain
 * disk, that PUT writes nothing, because each part was already written to its *slot*, its final
 * offset in the whole file (struct part_slot). With encryption, or with unequal parts, the PUT
 * writes the bytes again.
 *
 * On a disk, an assembly runs ahead of the client's request, up to the first missing part. So the
 * request has little left to do. The answers to parts wait only while the assembly is far behind.
 * Running ahead is only a cache: after a restart, or if the client lists other parts, the assembly
 * begins at the first part.
 *
 * A standby has the parts as ordinary files, and assembles by itself.
 */

#include "actors/journal/core/context.h"

/* Return the slot for the part at the path; or zeros. The slot points into the path. */
struct part_slot slot_of_part(struct journal *, const char *path, uint64_t size);

struct assembly_request {
    const char *from;     /* as in ASSEMBLE */
    struct view parts;    /* packed PARTs */
    struct change change; /* a durable PUT of the result */
    void *context;
    /* Wait until the bytes fit on the disk. Only called if the bytes must be written. */
    enum outcome (*await_space)(void *context, uint64_t bytes, struct report *);
    bool (*goes_on)(void *context); /* called for each piece */

    /* Results. */
    uint64_t size;
    struct content_hash *hash; /* the caller's */
};

/* Write the file, in a job. INVALID_OPERATION: a part is missing, changed or damaged. */
enum outcome assembly_finish(struct journal *, struct fiber *, struct assembly_request *,
    struct report *);

/*
 * Follow a change that has got its row. Return the time up to which its client waits for
 * waits_release(), so that the assembly keeps up; or 0.
 */
uint64_t assemblies_note(struct journal *, const struct op *);
void assemblies_drop(struct journal *); /* all that run ahead; their space is needed */

#endif
