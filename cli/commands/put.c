/* put - uploads a file, or with -r the new and changed files of a directory. */

#include "base/memory.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/line/pending.h"
#include "cli/line/several.h"
#include "cli/line/transfer.h"
#include "cli/output/receipt.h"
#include "cli/output/terminal.h"
#include "client/change.h"
#include "client/mirror/copy_metadata.h"
#include "client/tree/local.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

/* Add the file's name to a URI that ends with a slash: "viking://dir/file". */
static char *
uri_for(const char *uri, const char *file)
{
    const bool is_open = *uri && uri[strlen(uri) - 1] == '/' && strcmp(file, "-") != 0;
    size_t length = strlen(file);
    char *trimmed, *name, *made;

    while (length > 1 && file[length - 1] == '/')
        length--;
    trimmed = memory_print("%.*s", (int) length, file);
    name = uri_escape(view_of(local_name(trimmed)), ESCAPE_TO_WRITE);
    made = memory_print("%s%s", uri, is_open && strcmp(name, ".") != 0 ? name : "");
    free(name);
    free(trimmed);
    return made;
}

/*
 * Upload a single file.  The file gets the present time.  With its own time, new content of the old
 * size could look unchanged when a backup is compared with the primary.
 */
static enum exit_code
put_one(struct call *call, const char *file, const char *uri,
    struct knarr_write_options *write_options)
{
    struct knarr_result result;
    struct local_source source;

    if (!source_open(&source, file))
        return errno == EISDIR ? call_failed("%s is a directory; put it with -r", file)
                               : call_failed("%s cannot be read: %s", file, strerror(errno));
    if (transfer_has_tree_options())
        call->status =
            call_usage(call, "--ignore-existing, --exclude and --dry-run need a directory");
    if (transfer_has_tree_options() || !call_connect(call)) {
        source_close(&source);
        return call->status;
    }
    several_announce_bucket(call, uri);
    write_options->mode = copy_narrow_mode(&source);
    transfer_put_file(call->knarr, &source, uri, write_options, &result);
    source_close(&source);
    return receipt_end(uri, &result);
}

/* An upload in the batch. */
struct upload {
    const char *file; /* an argument of the command */
    struct knarr_write_options write_options;
};

/* After a failure that may pass, such as the loss of a cluster's leader, send the file alone. */
static enum exit_code
on_written(struct call *call, const void *context, struct batch_answer *answer)
{
    struct upload upload = *(const struct upload *) context;

    if (answer->result.outcome != KNARR_RETRY || answer->result.seq > 0)
        return receipt_end(answer->uri, &answer->result);
    knarr_result_clear(&answer->result);
    return put_one(call, upload.file, answer->uri, &upload.write_options);
}

/* Add a small regular file to the batch. False: it must go alone, which also explains any error. */
static bool
put_later(struct call *call, const char *uri, struct upload upload)
{
    const struct frontend frontend = terminal_frontend(nullptr);
    struct local_source source;
    struct stat found;
    struct body body;
    size_t length = 0;

    if (stat(upload.file, &found) != 0 || !S_ISREG(found.st_mode) ||
        several_lacks_bucket(call, uri) || !source_open(&source, upload.file))
        return false;
    source.frontend = &frontend;
    upload.write_options.mode = copy_narrow_mode(&source);
    void *bytes = source.sum ? source_read_small(&source, &length) : nullptr;
    const struct put_hints hints = put_offer_file(call->knarr, source.fd, bytes ? length : 0);
    struct message request = write_message(0, uri, length, &upload.write_options);

    source_close(&source);
    if (!bytes)
        return false;
    request.write.handover = hints.handover;
    request.write.holes = hints.holes;
    body_wrap(&body, bytes, length);
    pending_add(call, &request, &body, on_written, memory_copy(&upload, sizeof upload));
    return true;
}

enum exit_code
run_put(struct call *call)
{
    const char *file = call->arguments[0];
    struct knarr_write_options write_options;
    enum exit_code code;
    char *uri;

    if (!options_for_write(call, &write_options))
        return EXIT_USAGE;
    uri = uri_for(call->arguments[1], file);
    if (options.has_several && !transfer_has_tree_options() &&
        put_later(call, uri, (struct upload){ file, write_options })) {
        free(uri);
        return EXIT_DONE;
    }
    if (!pending_run(call)) {
        code = EXIT_FAILED;
    } else if (!options.recursive || !local_is_directory(file)) {
        code = put_one(call, file, uri, &write_options);
    } else if (call_connect(call)) {
        several_announce_bucket(call, uri);
        code = transfer_put_tree(call->knarr, file, uri, &write_options);
    } else {
        code = call->status;
    }
    free(uri);
    return code;
}

const struct poptOption put_options[] = {
    { "recursive", 'r', POPT_ARG_NONE, &options.recursive, 0,
        "upload a directory with everything in it", NULL },
    INCLUDE_OPTIONS(transfer_tree_options),
    INCLUDE_OPTIONS(change_options),
    POPT_TABLEEND,
};
