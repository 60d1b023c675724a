#include "actors/journal/rows/primary_marks.h"

#include "backends/openviking/metafile.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/privacy.h"

#include <errno.h>

static bool
is_bucket(const struct journal *self)
{
    return !self->primary_directory && self->primary_kind->traits & IS_PERSISTENT &&
        !(self->primary_kind->traits & HAS_NO_NETWORK);
}

enum outcome
primary_marks_read(struct journal *self, struct bytes *marks, struct report *report)
{
    [[gnu::cleanup(metafile_close)]] struct metafile_home home = {};
    AUTO_FREE char *text = nullptr;
    size_t length = 0;

    if (self->primary_directory && !privacy_read_primary(self->conf->primary.place, marks) &&
        errno != ENOENT)
        return report_errno(report, errno, "cannot read the list of private copies, %s/%s",
            self->conf->primary.place, PRIVACY_PRIMARY_NAME);
    if (!is_bucket(self))
        return DONE;
    enum outcome outcome = metafile_open(&home, self->primary_kind, &self->primary_args, report);

    if (outcome == DONE)
        outcome = metafile_read(&(struct metafile){ &home, "/", PRIVACY_PRIMARY_NAME },
            PRIVACY_LIST_BYTES_MAX, &text, &length, report);
    if (text)
        bytes_add(marks, (struct view){ text, length });
    if (outcome != REFUSED || !home.backend)
        return outcome;
    /* The list may need a root key that has been retired since. Then only the backups have the marks. */
    LOG(WARN, "marks_unread", "reason=%s", log_quote(report->text));
    return DONE;
}

static enum outcome
write_to_bucket(struct journal *self, struct view marks, struct report *report)
{
    [[gnu::cleanup(metafile_close)]] struct metafile_home home = {};
    const enum outcome outcome =
        metafile_open(&home, self->primary_kind, &self->primary_args, report);

    return outcome == DONE
        ? metafile_put(&(struct metafile){ &home, "/", PRIVACY_PRIMARY_NAME }, marks, report)
        : outcome;
}

/* On a disk, the list is never encrypted, because `folder add` may have to read it without a server. */
enum outcome
primary_marks_write(struct journal *self, struct view marks, struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes old = {};

    if (!self->primary_directory)
        return is_bucket(self) ? write_to_bucket(self, marks, report) : DONE;
    AUTO_FREE char *file = memory_print("%s/" PRIVACY_PRIMARY_NAME, self->conf->primary.place);

    if ((privacy_read_primary(self->conf->primary.place, &old) &&
            view_equal(bytes_view(&old), marks)) ||
        disk_replace_file(file, marks.at, marks.length))
        return DONE;
    return report_errno(report, errno, "cannot write %s", file);
}
