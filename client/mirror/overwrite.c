#include "client/mirror/overwrite.h"

enum copy_action
overwrite_for_copy(struct copy_facts facts)
{
    const bool has_one_directory =
        (facts.source == TYPE_DIRECTORY) != (facts.target == TYPE_DIRECTORY);
    const bool has_one_link = (facts.source == TYPE_LINK) != (facts.target == TYPE_LINK);
    const bool has_other_type = has_one_link || facts.target == TYPE_SPECIAL;
    const bool seems_unchanged = facts.has_same_size && facts.has_same_time;

    if (facts.target == TYPE_NONE)
        return COPY_CREATE;
    if (has_one_directory)
        return COPY_BLOCKED;
    if (facts.source == TYPE_DIRECTORY)
        return COPY_KEEP;
    return seems_unchanged && !has_other_type ? COPY_REPLACE_IF_DIFFERENT : COPY_REPLACE;
}

enum rename_action
overwrite_for_rename(struct rename_facts facts)
{
    /* An editor renames a file and writes the old name again.  That name must stay. */
    if (!facts.has_moved_locally || !facts.is_stored)
        return RENAME_SKIP;
    /* An unfinished copy of a temporary file must not replace the last good version. */
    return facts.is_stored_complete ? RENAME_AND_REPLACE : RENAME_IF_TARGET_IS_FREE;
}
