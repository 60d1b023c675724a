#ifndef CLIENT_MIRROR_FRONTEND_H
#define CLIENT_MIRROR_FRONTEND_H

/*
 * frontend - what the mirror library needs from the program that uses it.
 *
 * The library copies files between a local disk and the server: one file (local_source.h,
 * local_target.h), a tree (copy_plan.h, tree_copy.h), or every change in a folder
 * (watch/watcher.h). It knows no options and has no output of its own, so whatever a user should
 * see goes through these callbacks. A watcher calls them from several threads.
 */

#include "base/names/uri.h"
#include "client/backups/earlier.h"
#include "client/knarr.h"
#include "client/tree/local.h"

/* Reads the files of an earlier time. The functions work like their namesakes in knarr.h. */
struct past_reader {
    enum knarr_outcome (*stat)(struct knarr *, const char *uri, knarr_found *, void *context,
        struct knarr_result *);
    /* Lists one level, with the hidden entries. */
    enum knarr_outcome (*list)(struct knarr *, const char *uri, knarr_found *, void *context,
        struct knarr_result *);
    enum knarr_outcome (*get)(struct knarr *, const char *uri, enum earlier_use, uint64_t offset,
        uint64_t length,
        bool (*take)(void *context, const void *bytes, size_t length, uint64_t size), void *context,
        const struct knarr_read_options *, struct knarr_result *);
    /* Is asked before a download replaces a local entry. If it refuses, it fills in the result. */
    bool (*may_replace)(struct knarr *, const char *uri, const char *local_path,
        struct knarr_result *);
};

struct frontend {
    const char *conf_file;          /* NULL: look for ov.conf in the usual places */
    const struct past_reader *past; /* NULL: read the present files */
    /* Turns a URI into a path, for the account and the user of the connection. */
    enum outcome (*find_path)(const char *uri, char path[PATH_BYTES_MAX + 1], struct report *);

    void *context; /* for the callbacks below */
    void (*on_progress)(void *context, uint64_t more_files, uint64_t more_bytes);
    void (*on_notice)(void *context, const char *sentence);
    /* One entry of a tree has failed, here or in a request. The copy usually goes on. */
    void (*on_error)(void *context, const char *sentence);
    void (*on_refusal)(void *context, const struct knarr_result *);
    /* The upload of one file of a tree has ended, whether it succeeded or not. */
    void (*on_receipt)(void *context, const char *uri, const struct knarr_result *);
};

enum { FRONTEND_SENTENCE_BYTES = 4096 };

/* Return true if a download may write to the target. Otherwise the result says why not. */
bool frontend_allows(const struct frontend *, struct knarr *, const char *uri, struct tree_file,
    struct knarr_result *);
/* These two call on_progress() and on_notice(). */
void frontend_count(const struct frontend *, uint64_t more_files, uint64_t more_bytes);
void frontend_notice(const struct frontend *, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
