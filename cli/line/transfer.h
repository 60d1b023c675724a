#ifndef CLI_LINE_TRANSFER_H
#define CLI_LINE_TRANSFER_H

/*
 * transfer - uploads and downloads files and trees for put, get, write and read, and shows the
 * progress. The mirror library (client/mirror/frontend.h) does the work.
 *
 * The copy of a tree ends with a line of counts: "50,000 files: 12 sent, 49,988 were there".
 */

#include "cli/line/call.h"
#include "client/mirror/local_source.h"

/* Upload an open file. */
void transfer_put_file(struct knarr *, struct local_source *, const char *uri,
    const struct knarr_write_options *, struct knarr_result *);
/*
 * Print the bytes [offset, offset + length) on standard output. Returns the last one, or a newline.
 */
char transfer_print(struct knarr *, const char *uri, uint64_t offset, uint64_t length,
    const struct knarr_read_options *, struct knarr_result *);

/* --exclude, --ignore-existing and --dry-run, for inclusion in a command's table. */
extern const struct poptOption transfer_tree_options[];
bool transfer_has_tree_options(void); /* the user gave one of them */

enum exit_code transfer_put_tree(struct knarr *, const char *directory, const char *uri,
    const struct knarr_write_options *);
enum exit_code transfer_get_tree(struct knarr *, const char *uri, const char *directory,
    const struct knarr_read_options *);

#endif
