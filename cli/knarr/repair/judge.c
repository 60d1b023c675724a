/*
 * Decides which copies of a file are right, and how the other copies are mended.
 *
 *     the server has recorded a hash    every copy with this hash is right
 *     the primary is encrypted          the primary is right, if its file can be read
 *     otherwise                         all readable copies are right, if they are equal
 *
 * A majority proves nothing, because the backups may have copied the same damage.
 *
 * Damage leaves the time of a file unchanged.  A file with a later time was written by another
 * program, and may exist nowhere else.  No remedy replaces such a file without a second name.
 * Some programs keep the time.  Damage adds no bytes, so a longer file on the primary stays, too.
 *
 * The primary's attributes are right.  But a copy by hand can lose attributes, so a primary without
 * attributes gets them from a backup with the same content and time.
 */

#include "cli/knarr/repair/file.h"

#include "base/mtime.h"
#include "cli/knarr/local.h"

#include <string.h>

static bool
is_in(uint64_t set, const struct copy *copy)
{
    return copy->backup != ON_PRIMARY && (set >> copy->backup & 1);
}

/* The place should have the file. */
static bool
is_wanted(const struct file *file, const struct copy *copy)
{
    return copy->backup == ON_PRIMARY || copy->is_kept || is_in(file->record.wanted, copy);
}

static bool
has_time(const struct copy *copy, uint64_t mtime_ns)
{
    return copy->mtime_ns == 0 || mtime_is_near(copy->mtime_ns, mtime_ns);
}

static const struct copy *
primary_of(const struct file *file)
{
    return file->record.content_id ? NULL : &file->copies[0];
}

/* The right hash, or NULL. */
static const uint8_t *
find_hash(const struct file *file)
{
    const struct copy *primary = primary_of(file);
    const uint8_t *hash = NULL;

    if (file->record.has_hash)
        return file->record.hash;
    if (file->record.is_authentic && primary && primary->state == COPY_FILE)
        return primary->hash;
    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++) {
        if (copy->state != COPY_FILE || !is_wanted(file, copy))
            continue;
        if (hash && memcmp(hash, copy->hash, CONTENT_HASH_BYTES) != 0)
            return NULL;
        hash = copy->hash;
    }
    return hash;
}

static void
find_right(struct file *file)
{
    const uint8_t *hash = find_hash(file);

    for (struct copy *copy = file->copies; hash && copy < file->copies + file->count; copy++) {
        copy->is_right = copy->state == COPY_FILE && is_wanted(file, copy) &&
            memcmp(hash, copy->hash, CONTENT_HASH_BYTES) == 0;
        if (copy->is_right && !file->right)
            file->right = copy;
    }
}

static void
note(struct copy *copy, const char *problem, enum remedy remedy, const char *advice)
{
    copy->problem = problem;
    copy->remedy = remedy;
    copy->advice = advice;
}

static bool
is_obstacle(const struct copy *copy)
{
    return copy->state == COPY_DIRECTORY || copy->state == COPY_BLOCKED;
}

#define IN_THE_WAY "another file or directory is in the way; move it away"

static bool
looks_damaged(const struct copy *copy, const struct copy *right)
{
    if (copy->backup == ON_PRIMARY && copy->size > right->size)
        return false;
    return copy->is_kept || has_time(copy, right->mtime_ns) || has_time(right, copy->mtime_ns);
}

/* As if the primary were right. */
static void
judge_copy(const struct file *file, struct copy *copy)
{
    const struct copy *right = file->right;

    if (copy->state == COPY_ABSENT)
        note(copy, "missing", REMEDY_COPY, NULL);
    else if (is_obstacle(copy))
        note(copy, "different", REMEDY_NONE, IN_THE_WAY);
    else if (!right)
        note(copy, copy->state == COPY_DAMAGED ? "damaged" : "unsure", REMEDY_NONE, NULL);
    else if (!copy->is_right && looks_damaged(copy, right))
        note(copy, "damaged", REMEDY_COPY, NULL);
    else if (!copy->is_right ||
        (!copy->is_kept && is_in(file->suspected, copy) &&
            (!has_time(copy, right->mtime_ns) || copy->mode != right->mode)))
        note(copy, "different", REMEDY_COMPARE, NULL);
}

/* A right copy with attributes that the primary has lost; or NULL. */
static const struct copy *
find_donor(const struct file *file)
{
    const struct copy *primary = primary_of(file);

    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++) {
        if (!copy->is_right || copy->attributes.hash == 0)
            continue;
        /* verify names no path if the primary cannot store attributes. */
        if (!primary || !primary->is_right ||
            (is_in(file->suspected, copy) && has_time(copy, primary->mtime_ns)))
            return copy;
    }
    return NULL;
}

static void
judge_attributes(struct file *file)
{
    const struct copy *donor = file->attributes.hash == 0 ? find_donor(file) : NULL;
    const uint64_t hash = donor ? donor->attributes.hash : file->attributes.hash;
    const struct copy *primary = primary_of(file);

    if (hash == 0 || (!file->attributes.is_known && (!primary || primary->is_right)))
        return;
    if (donor)
        file->right = donor;
    for (struct copy *copy = file->copies; copy < file->copies + file->count; copy++) {
        if (!copy->is_right || copy->problem || !copy->attributes.is_known ||
            copy->attributes.hash == hash)
            continue;
        copy->is_right = false;
        copy->has_wrong_attributes = true;
        note(copy, "attributes", REMEDY_COPY, NULL);
    }
}

static void
refuse_all(struct file *file, const char *advice)
{
    for (struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (copy->problem && copy->state != COPY_UNREAD && is_wanted(file, copy))
            note(copy, copy->problem, REMEDY_NONE, advice);
}

/* A write replaces every copy.  Returns the reason against the write, or NULL. */
static const char *
objection_to_write(const struct file *file)
{
    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++) {
        if (!is_wanted(file, copy) || copy->is_right)
            continue;
        if (is_obstacle(copy))
            return IN_THE_WAY;
        if (copy->remedy == REMEDY_COMPARE &&
            (copy->backup == ON_PRIMARY || copy->mtime_ns > file->right->mtime_ns))
            return "another program has changed a copy; write the file again, or move that copy "
                   "away";
        if (copy->state == COPY_UNREAD && copy->backup == ON_PRIMARY)
            return "the primary's file cannot be checked now";
        if (copy->state == COPY_UNREAD && !file->record.has_hash)
            return "no hash is recorded, and a copy cannot be checked now";
    }
    return file->is_incomplete && !file->record.has_hash
        ? "no hash is recorded, and a backup cannot be checked now"
        : NULL;
}

/* Backups copy from the primary, or from the kept content with its attributes. */
static bool
is_source_wrong(const struct file *file)
{
    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (!copy->is_right &&
            (copy->backup == ON_PRIMARY || (copy->is_kept && copy->state != COPY_UNREAD) ||
                (file->record.content_id && copy->has_wrong_attributes)))
            return true;
    return false;
}

/* A backup that cannot be checked may be the source of a copy. */
static bool
is_source_unknown(const struct file *file)
{
    uint64_t unchecked = file->record.keepers;

    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (copy->is_kept && copy->is_right)
            unchecked &= ~(UINT64_C(1) << copy->backup);
    return file->record.content_id && unchecked != 0;
}

static void
choose_source(struct file *file)
{
    const char *objection;

    if (!file->right) {
        refuse_all(file,
            file->record.has_hash ? "no copy has the recorded hash"
                                  : "no hash is recorded, and the right copy is unknown");
        return;
    }
    if (!is_source_wrong(file)) {
        if (is_source_unknown(file))
            refuse_all(file, "a backup with the redirected content cannot be checked now");
        return;
    }
    objection = objection_to_write(file);
    if (objection) {
        refuse_all(file, objection);
        return;
    }
    for (struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (copy->remedy != REMEDY_NONE)
            copy->remedy = REMEDY_WRITE;
}

/* The primary has a directory or nothing, and no client has written a file there. */
static void
judge_without_file(struct file *file)
{
    const bool is_directory = file->copies[0].state == COPY_DIRECTORY;

    for (struct copy *copy = file->copies + 1; copy < file->copies + file->count; copy++) {
        const bool is_file = copy->state == COPY_FILE || copy->state == COPY_DAMAGED;

        if (!is_in(file->suspected, copy))
            continue;
        if (is_directory && copy->state == COPY_ABSENT)
            note(copy, "missing", REMEDY_COPY, NULL);
        else if (is_directory && (is_file || copy->state == COPY_BLOCKED))
            note(copy, "different", REMEDY_NONE, IN_THE_WAY);
        else if (is_file)
            note(copy, "extra", REMEDY_HOLD, NULL);
    }
    file->right = is_directory ? &file->copies[0] : NULL;
}

void
judge_file(struct file *file)
{
    const struct copy *primary = primary_of(file);
    struct copy *const end = file->copies + file->count;

    for (struct copy *copy = file->copies; copy < end; copy++)
        if (copy->state == COPY_UNREAD)
            note(copy, "unread", REMEDY_NONE, copy->reason);
    if (primary && file->record.seq == 0 &&
        (primary->state == COPY_ABSENT || is_obstacle(primary))) {
        judge_without_file(file);
        return;
    }
    find_right(file);
    for (struct copy *copy = file->copies; copy < end; copy++)
        if (copy->state != COPY_UNREAD && is_wanted(file, copy))
            judge_copy(file, copy);
        else if (copy->state == COPY_FILE && is_in(file->record.excluded, copy))
            note(copy, "extra", REMEDY_NONE, "a policy excludes the file: knarr plan --apply");
    judge_attributes(file);
    choose_source(file);
}
