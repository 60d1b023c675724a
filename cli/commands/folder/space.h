#ifndef CLI_COMMANDS_FOLDER_SPACE_H
#define CLI_COMMANDS_FOLDER_SPACE_H

/*
 * space - how much of the primary's disk a watched folder needs, with and without a second copy.
 *
 * Without a copy, the primary still holds the small files, and the large ones that get no placeholder
 * (base/placeholder.h), for example because no backup receives them.
 */

#include "cli/line/call.h"
#include "conf/conf.h"

struct space_need {
    uint64_t with_copy, without_copy; /* bytes */
    uint64_t without_backup;          /* the number of large files that no backup gets */
};

/* Add a file with this path on the server. Its copy would take `bytes`, which holes make smaller. */
void space_add_file(struct space_need *, const struct conf *, const char *path, uint64_t size,
    uint64_t bytes);

/* Subtract what the primary has already, as after an import. The server may be NULL. */
struct space_need space_still_needed(struct space_need, struct knarr *server, const char *uri);

/* Return true if a new folder should do without a copy, which would take over half of the free space. */
bool space_is_scarce(const struct conf *, uint64_t copy_bytes);

/* Refuse a folder without a copy on a server that always keeps one. */
enum exit_code space_check_no_copy(const struct conf *);

/*
 * Refuse files that would take the last part of the primary's disk. `bytes` is what they need as
 * configured, and `least_bytes` what they would need if no folder had a copy. `how` tells the user how
 * to choose that, as the end of a sentence.
 */
enum exit_code space_check_need(const struct conf *, uint64_t bytes, uint64_t least_bytes,
    const char *how);

#endif
