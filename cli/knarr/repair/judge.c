/*
 * Decides which copies of a file are right, and how the other copies are mended.
 *
 * Every copy with the recorded hash is right.  A file that is not hashed yet is what the primary
 * has.  A majority proves nothing, because the backups may have copied the same damage.
 *
 * The server proves a copy again before it replaces the copy, and sets wrong bytes aside.  But a
 * primary's file with another time or more bytes is the work of another program, and stays.
 *
 * The primary's attributes are right.  But a copy by hand can lose attributes, so a primary without
 * attributes gets them from a backup with the same content and time.
 */

#include "cli/knarr/repair/file.h"

#include "base/mtime.h"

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
    if (fingerprint_is_known(&file->record.version))
        return file->record.version.hash;
    return file->count > 0 && file->copies[0].state == COPY_FILE ? file->copies[0].hash : NULL;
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
is_edited(const struct file *file, const struct copy *copy)
{
    return copy->state == COPY_FILE && !copy->is_right && !copy->is_kept &&
        fingerprint_is_known(&file->record.version) &&
        !fingerprint_covers(&file->record.version, copy->size, copy->mtime_ns);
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
    else if (!copy->is_right)
        note(copy, is_edited(file, copy) ? "different" : "damaged", REMEDY_COMPARE, NULL);
    else if (copy->backup == ON_PRIMARY && fingerprint_is_known(&file->record.version) &&
        !has_time(copy, file->record.version.mtime_ns))
        note(copy, "touched", REMEDY_MEND, NULL); /* the server records the new time */
    else if (!copy->is_kept && is_in(file->suspected, copy) &&
        (!has_time(copy, right->mtime_ns) || copy->mode != right->mode))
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

/* The reason against any remedy, or NULL. */
static const char *
find_objection(const struct file *file)
{
    const struct copy *primary = primary_of(file);

    if (primary && is_obstacle(primary))
        return IN_THE_WAY;
    if (primary && primary->state == COPY_UNREAD)
        return "the primary's file cannot be checked now";
    if (primary && is_edited(file, primary))
        return "another program has changed the primary's file; write the file again, or move that "
               "file away";
    return NULL;
}

/* A write replaces every copy, so wrong bytes must be set aside by an earlier repair. */
static void
choose_write(struct file *file)
{
    struct copy *const end = file->copies + file->count;
    bool is_needed = false, is_safe = true;

    for (const struct copy *copy = file->copies; copy < end; copy++) {
        is_needed |=
            copy->has_wrong_attributes && (copy->backup == ON_PRIMARY || file->record.content_id);
        is_safe &= !is_obstacle(copy) && copy->remedy != REMEDY_MEND &&
            (copy->is_right || copy->remedy != REMEDY_COMPARE);
    }
    for (struct copy *copy = file->copies; copy < end && is_needed; copy++)
        if (is_safe && copy->remedy != REMEDY_NONE)
            copy->remedy = REMEDY_WRITE;
        else if (copy->has_wrong_attributes)
            note(copy, copy->problem, REMEDY_NONE, "other copies come first; repeat the repair");
}

/* Backups copy from the primary, or from the kept content.  So these sources are mended first. */
static void
choose_source(struct file *file)
{
    const char *objection = find_objection(file);

    if (objection) {
        refuse_all(file, objection);
        return;
    }
    for (struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if ((copy->backup == ON_PRIMARY || copy->is_kept) && copy->remedy != REMEDY_NONE &&
            !copy->has_wrong_attributes)
            copy->remedy = REMEDY_MEND;
    choose_write(file);
}

/* The primary has a directory or nothing, and no file is recorded there. */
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
    if (primary && !file->record.is_recorded &&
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
