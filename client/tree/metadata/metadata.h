#ifndef CLIENT_TREE_METADATA_METADATA_H
#define CLIENT_TREE_METADATA_METADATA_H

/*
 * metadata - the owner, the group, the true mode, the ACLs and the user.* attributes of an entry in a
 * watched folder. The watcher reads them, and stores them as lines in the attributes of the entry's
 * row. `restore` parses these lines, and sets them again (apply.h).
 *
 *     knarr.usual-owner: 1000(ann)   only on the top
 *     knarr.usual-group: 1000(ann)
 *     knarr.owner: 999(postgres)     unless it is the usual one. The server may write "unknown"
 *     knarr.group: 999               likewise
 *     knarr.mode: 1777               if it is set-group-id, sticky or closed to the owner
 *     knarr.acl: u::rw-,...          see acl.h
 *     knarr.default-acl: u::rwx,...
 *     knarr.xattr: user.tags=cmVk    the name percent-encoded, the value in base64
 *     knarr.omitted: acl,xattr       what did not fit, or could not be read
 *
 * Invariants:
 *
 *     M1  The row's own mode is *narrowed*: even without the ACL and the sticky bit, it gives nobody
 *         more than the entry did. So a program that knows nothing of these lines is safe.
 *         Only the owner always gets the right to read, which she could give herself at any time:
 *         a server without root needs it for its copy, and takes mode 0 for "default".
 *     M2  An entry with the folder's *usual* owner and group, and with nothing but a mode, has no
 *         lines. The usual ones are those that the top had when we first recorded them.
 *     M3  The top gets its lines last, after a complete comparison. Until then, the lack of lines
 *         says nothing about an entry, and its owner is *unknown*.
 *     M4  A row can be forged. So no lines parse to a file that is set-user-id or set-group-id, or to
 *         an attribute outside user.*.
 *
 * A restore ignores unknown lines. One that it must not ignore needs new formats of the catalog and
 * the manifest.
 */

#include "client/knarr.h"
#include "client/tree/metadata/acl.h"

#include <sys/stat.h>

/* ---- the usual owner and group --------------------------------------------------------------- */

/* Both arrays are indexed by enum principal_kind. */
struct usual_owners {
    bool are_known;
    struct principal stored[PRINCIPAL_KINDS];
    /*
     * Their numbers on this machine. A person's number often differs after a fire, so from 1000 on
     * we go by the name, if this machine has it.
     */
    uint32_t here[PRINCIPAL_KINDS];
    bool is_missing_here[PRINCIPAL_KINDS]; /* we would go by the name, but this machine lacks it */
};

/* Parse the attributes of a folder's top, which may be NULL. */
struct usual_owners usual_owners_parse(const char *attributes);
/* Return those of a local top that has none yet. */
struct usual_owners usual_owners_of(const struct stat *top);

/* ---- one entry ------------------------------------------------------------------------------- */

enum metadata_part { METADATA_ACL = 1, METADATA_XATTR = 2 };

struct metadata {
    bool is_known; /* else a row has told us only the mode */
    struct principal owners[PRINCIPAL_KINDS];
    mode_t mode; /* the type, the permission bits, and set-group-id and sticky for a directory */
    struct acl access, defaults;
    struct bytes xattrs; /* the lines for them, sorted by name */
    unsigned omitted;    /* enum metadata_part */
};

/*
 * Read an open entry, of which `found` is the fstat(). The descriptor may be one with O_PATH. Returns 0
 * or an errno; an attribute that we may not read is only omitted. Always end with metadata_fini().
 */
int metadata_read(struct metadata *, int fd, const struct stat *found);
/* The same without a system call, for an entry that has no ACL and no attribute. */
struct metadata metadata_of_stat(const struct stat *);
/*
 * Return false if metadata_of_stat() is enough. This is one system call, but it follows links in the
 * parents, so use it only to save work.
 */
bool metadata_may_have_more(const char *path);
void metadata_fini(struct metadata *);

/* Return true if a row has room for all of it, whoever the usual owners are. */
bool metadata_fits(const struct metadata *);
/* Return the permission bits for the row (M1). */
uint32_t metadata_narrow_mode(const struct metadata *);
/*
 * Return the lines, which the caller frees; they leave room for the mark of a link. What does not fit
 * is added to `omitted`. The usual owners must be known, and the top's lines include them.
 */
char *metadata_print(struct metadata *, const struct usual_owners *, bool is_top);
/*
 * Return true if a row's attributes, which may be NULL, have just these lines. A name that is only in
 * the row makes no difference, since a directory server may be down.
 */
bool metadata_lines_match(const char *lines, const char *attributes);

/* Hash a mode and the lines among the attributes, which may be NULL. Names in parentheses do not count. */
uint64_t metadata_hash(uint32_t mode, const char *attributes);

bool metadata_has_lines(const char *attributes);
/* Return true if a row with these attributes takes its owner or its group from the top. */
bool metadata_relies_on_usual(const char *attributes);
/*
 * Parse an entry that has come with its attributes. The usual owners get their numbers on this machine;
 * unless they are known, the entry is unknown, too. Malformed lines count as omitted, or make the owner unknown.
 */
struct metadata metadata_parse(const struct knarr_entry *, const struct usual_owners *);

/* Call `each` for the owner, the group, and all who are named in the ACLs. */
void metadata_visit_principals(struct metadata *,
    void (*each)(void *context, enum principal_kind, struct principal *), void *context);
/*
 * Decode the attribute at `*at`, which begins as 0, and advance that. Both buffers are replaced, and
 * `name->at` is a string. False: the end.
 */
bool metadata_next_xattr(const struct metadata *, size_t *at, struct bytes *name,
    struct bytes *value);

#endif
