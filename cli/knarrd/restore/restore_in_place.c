/*
 * restore --in-place - the backup's own place becomes the primary, without a copy.
 *
 *     both on one file system    the directory is renamed to {workspace}/viking
 *     another disk, or no        {workspace}/viking is a link to the directory
 *       right to move it
 *     a bucket                   the operator gets the lines for ov.conf
 *
 * Afterwards, the workspace has one backup less.
 */

#include "actors/reader/prover/proxy.h"
#include "base/disk.h"
#include "base/memory.h"
#include "cli/knarrd/restore/restore_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* The caller has checked that the place has only knarr's own files. */
static enum outcome
remove_empty(const char *place, struct report *report)
{
    static const char *const own[] = { PLACE_MARKER, "/backend_meta.json" };

    for (size_t i = 0; i < sizeof own / sizeof *own; i++) {
        char *path = memory_print("%s%s", place, own[i]);

        disk->unlinkat(AT_FDCWD, path, 0);
        free(path);
    }
    if (disk->unlinkat(AT_FDCWD, place, AT_REMOVEDIR) == 0 || errno == ENOENT)
        return DONE;
    if (errno == EBUSY)
        return report_set(report, REFUSED, CAUSE_BUSY,
            "a disk is mounted at %.200s: unmount it first, or copy the files there without "
            "--in-place",
            place);
    return report_errno(report, errno, "cannot make way at %.200s", place);
}

static enum outcome
move_directory(const struct restore *self, struct report *report)
{
    const char *from = self->backup->place, *to = self->conf->primary.place;
    enum outcome outcome = remove_empty(to, report);

    if (outcome != DONE)
        return outcome;
    if (disk_rename(AT_FDCWD, from, AT_FDCWD, to) == 0) {
        printf("The files of '%s' are the primary now, at %s.\n"
               "Take '%s' out of ov.conf, or give it a new disk and say: knarr accept %s\n",
            self->backup->name, to, self->backup->name, self->backup->name);
        return DONE;
    }
    if ((errno != EXDEV && errno != EBUSY && errno != EACCES) || symlink(from, to) != 0)
        return report_errno(report, errno, "cannot move %.200s to %.200s", from, to);
    printf("The files of '%s' are the primary now: %s leads to %s.\n"
           "Take '%s' out of ov.conf, or give it another directory, before the server starts.\n",
        self->backup->name, to, from, self->backup->name);
    return DONE;
}

static void
print_text(const char *key, const char *value)
{
    if (value && *value)
        printf(", \"%s\": \"%s\"", key, value);
}

static void
print_bucket(const struct restore *self)
{
    const struct bucket *bucket = self->backup->bucket;

    printf("The files of '%s' stay in their bucket. To make it the primary, say in storage.agfs "
           "of %s:\n\n    \"backend\": \"s3\",\n    \"s3\": { \"bucket\": \"%s\"",
        self->backup->name, self->conf->file, bucket->name);
    print_text("region", bucket->region);
    print_text("endpoint", bucket->server);
    print_text("prefix", bucket->prefix);
    printf(" }\n\nwith the keys that '%s' has there, and take '%s' out of backups.items.\n",
        self->backup->name, self->backup->name);
}

static enum outcome
check_primary(const struct restore *self, struct report *report)
{
    const struct conf_backend *primary = &self->conf->primary;
    struct place place;
    enum outcome outcome;

    if (strcmp(primary->kind, "local") != 0)
        return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "the primary is in no directory: copy the files there without --in-place");
    outcome = restore_look_at_primary(self, &place, report);
    if (outcome != DONE || place.is_empty)
        return outcome;
    return report_set(report, REFUSED, CAUSE_ALREADY_EXISTS,
        "there are files at %.200s: move them away first", primary->place);
}

/* The files keep their form, so backup and primary must be configured alike. */
static enum outcome
check_shape(const struct restore *self, struct report *report)
{
    if (self->backup->is_encrypted == self->conf->primary.is_encrypted)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "'%s' is %sencrypted, and the primary is%s to be: copy the files there without --in-place",
        self->backup->name, self->backup->is_encrypted ? "" : "not ",
        self->backup->is_encrypted ? " not" : "");
}

enum outcome
restore_in_place(struct restore *self, struct report *report)
{
    const bool is_local = strcmp(self->backup->kind, "local") == 0;
    enum outcome outcome = check_shape(self, report);

    if (outcome == DONE && !is_local && !self->backup->bucket)
        outcome = report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
            "'%s' is on another machine: copy its files without --in-place", self->backup->name);
    if (outcome == DONE && is_local)
        outcome = check_primary(self, report);
    if (outcome == DONE)
        outcome = restore_settle(self->conf, self->backup, report);
    if (outcome == DONE)
        outcome = restore_moved(self, self->backup, NULL, report);
    if (outcome == DONE)
        restore_look_at_others(self);
    if (outcome == DONE)
        outcome = restore_open_catalog(self, report);
    if (outcome == DONE)
        restore_weigh_pending(self);
    if (outcome == DONE)
        outcome = restore_set_aside(self, report);
    if (outcome == DONE)
        outcome = restore_mark(self, self->backup, report);
    if (outcome == DONE && is_local)
        outcome = move_directory(self, report);
    else if (outcome == DONE)
        print_bucket(self);
    if (outcome == DONE && is_local)
        outcome = restore_redirects(self, report);
    if (outcome == DONE)
        restore_name_better_others(self);
    return outcome == DONE ? restore_expect(self, report) : outcome;
}
