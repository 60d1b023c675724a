/* mv - renames or moves a file or a directory. */

#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/pending.h"
#include "cli/line/several.h"
#include "client/change.h"

#include <stdlib.h>
#include <string.h>

/*
 * Return the new URI, on the heap. "mv a dir/" moves into the directory. Only a directory takes the
 * name "dir" if that name is free.
 */
static char *
target_of_move(struct call *call)
{
    const char *to = call->arguments[1];

    return *to && to[strlen(to) - 1] == '/' &&
            (several_is_directory(call, to) || !several_is_directory(call, call->arguments[0]))
        ? several_join(to, call->arguments[0])
        : memory_print("%s", to);
}

enum exit_code
run_mv(struct call *call)
{
    struct knarr_write_options write_options;
    enum exit_code code = EXIT_DONE;
    char *to;

    if (!options_for_write(call, &write_options))
        return EXIT_USAGE;
    if (!call_connect(call))
        return call->status;
    to = target_of_move(call);
    /* Without a slash, the bucket is the new name of a directory. */
    if (several_lacks_bucket(call, to) && strchr(to + strlen(URI_S3), '/')) {
        pending_run(call);
        code = several_refuse_bucket(to);
    } else {
        const struct message request = move_message(call->arguments[0], to, &write_options);

        pending_add(call, &request, nullptr, pending_print, nullptr);
    }
    free(to);
    return code;
}
