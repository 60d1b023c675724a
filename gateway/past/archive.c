#include "gateway/past/archive.h"

#include "base/attributes.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "client/symlink_mark.h"
#include "gateway/core/context.h"
#include "gateway/files/listing_spool.h"
#include "gateway/files/version.h"
#include "gateway/http/stream.h"
#include "gateway/ovpack/zip_writer.h"

#include <sys/stat.h>

constexpr size_t PIECE_BYTES = 1 << 20;
/* Our piece, the zip's bytes, and the buffers of the two spools, each of which may have doubled. */
constexpr size_t BUFFERS_BYTES = 7 << 20;
constexpr size_t ZIP_ENTRY_BYTES = 100; /* in the zip's directory, without the name */
/* After so many files or pieces, we send what we have, and give the thread to other requests. */
constexpr unsigned STEPS_MAX = 64;

/* An entry in the spool. Its path, with a NUL, and its row follow. */
struct member {
    uint64_t size, mtime_ns, since_ns;
    uint32_t mode; /* with the type */
    uint32_t path_bytes;
    uint64_t row_bytes;
};

struct archive {
    struct request *request;
    struct past_time time;
    char *name;         /* of the directory, in the zip */
    size_t base_length; /* of its path */
    struct upload members;
    struct zip_writer zip;
    struct bytes texts;            /* of the current member */
    struct version_reader *reader; /* of that member; or nullptr */
    struct bytes piece;
    bool is_complete;
};

static void
archive_free(void *context)
{
    struct archive *self = context;

    version_reader_free(&self->reader);
    upload_fini(&self->members);
    zip_writer_fini(&self->zip);
    bytes_free(&self->texts);
    bytes_free(&self->piece);
    free(self->name);
    free(self);
}

/* Setuid and setgid would be given to whoever unpacks the zip. */
static uint32_t
mode_of(const struct knarr_entry *entry)
{
    if (entry->is_directory)
        return S_IFDIR | (entry->mode & ACCESSPERMS);
    return attributes_get(entry->attributes, SYMLINK_MARK).at
        ? S_IFLNK | ACCESSPERMS
        : S_IFREG | (entry->mode & ACCESSPERMS);
}

static enum past_step
add_member(void *context, const struct earlier_entry *found)
{
    struct archive *self = context;
    struct bytes *buffer = &self->members.buffer;
    const struct member member = { found->entry.size, found->entry.mtime_ns, found->since_ns,
        mode_of(&found->entry), (uint32_t) strlen(found->path) + 1, found->row.length };

    bytes_add(buffer, (struct view){ (const char *) &member, sizeof member });
    bytes_add(buffer, (struct view){ found->path, member.path_bytes });
    bytes_add(buffer, found->row);
    return listing_spool_store(self->request, &self->members,
               sizeof member + member.row_bytes + ZIP_ENTRY_BYTES + (size_t) 2 * member.path_bytes)
        ? PAST_GO_ON
        : PAST_FAILED;
}

/* ---- the stream ----------------------------------------------------------------------------- */

static bool
read_spool(struct archive *self, void *into, size_t length)
{
    if (upload_more(&self->members, into, length) == (ssize_t) length)
        return true;
    answer_error(self->request, CAUSE_IO, nullptr, "the list of the zip's files is lost");
    return false;
}

/* A file of the present may have changed since the listing, which has no attributes anyway. */
static bool
begin_file(struct archive *self, const char *name, const struct member *member)
{
    char uri[URI_BYTES_MAX + 1];
    const char *path = self->texts.at;
    const struct earlier_entry listed = { .entry = { .uri = path_to_uri_or_path(path, uri),
                                              .size = member->size,
                                              .mtime_ns = member->mtime_ns,
                                              .attributes = "" },
        .path = path,
        .backups = "",
        .row = { path + member->path_bytes, member->row_bytes },
        .since_ns = member->since_ns };
    AUTO_FREE struct earlier_entry *present =
        self->time.is_present ? past_find(self->request, self->time, listed.entry.uri) : nullptr;
    const struct earlier_entry *file = self->time.is_present ? present : &listed;

    if (file && file->entry.is_directory)
        answer_error(self->request, CAUSE_CONFLICT, nullptr, "%.400s has become a directory", uri);
    if (!file || file->entry.is_directory)
        return false;
    zip_set_time(&self->zip, file->entry.mtime_ns);
    zip_begin_file(&self->zip, name, present ? mode_of(&present->entry) : member->mode,
        file->entry.size);
    self->reader = version_reader_new(file, self->time.at_ns, EARLIER_DRAFT, 0, file->entry.size);
    return true;
}

static bool
begin_member(struct archive *self)
{
    struct member member;

    if (!read_spool(self, &member, sizeof member))
        return false;
    const size_t bytes = member.path_bytes + member.row_bytes;

    if (!read_spool(self, bytes_more(&self->texts, bytes), bytes))
        return false;
    AUTO_FREE char *name = memory_print("%s%s%s", self->name, self->texts.at + self->base_length,
        S_ISDIR(member.mode) ? "/" : "");

    if (!S_ISDIR(member.mode))
        return begin_file(self, name, &member);
    zip_set_time(&self->zip, member.mtime_ns);
    zip_add_directory(&self->zip, name, member.mode);
    return true;
}

static bool
add_piece(struct archive *self)
{
    const ssize_t got = version_reader_more(self->reader, self->request,
        bytes_more(&self->piece, PIECE_BYTES), PIECE_BYTES);

    if (got > 0) {
        zip_add_bytes(&self->zip, self->piece.at, (size_t) got);
    } else if (got == 0) {
        zip_end_file(&self->zip);
        version_reader_free(&self->reader);
    }
    return got >= 0;
}

static bool
step(struct archive *self)
{
    if (self->reader)
        return add_piece(self);
    if (self->members.read < upload_size(&self->members))
        return begin_member(self);
    self->is_complete = !zip_finish(&self->zip);
    return true;
}

/* A broken connection tells the client nothing, so the log names the file. */
static ssize_t
more(struct request *, void *context, char *into, size_t capacity)
{
    struct archive *self = context;
    const struct bytes *out = &self->zip.out;

    for (unsigned steps = 0;
         !self->is_complete && (out->length == 0 || (out->length < capacity && steps < STEPS_MAX));
         steps++)
        if (!step(self) || self->zip.has_failed) {
            LOG(WARN, "http_zip_failed", "path=%s",
                log_quote(self->texts.at ? self->texts.at : ""));
            return -1;
        }
    return (ssize_t) zip_take(&self->zip, into, capacity);
}

/* ---- the answer ----------------------------------------------------------------------------- */

static void
answer_zip(struct request *request, struct past_time time, const struct earlier_entry *directory)
{
    struct archive *self = memory_new(sizeof *self);

    self->request = request;
    self->time = time;
    self->name = view_dup(path_name(view_of(directory->path)));
    self->base_length = strlen(directory->path);
    upload_init(&self->members);
    zip_writer_init(&self->zip, request->gateway->uploads);
    zip_stop_compressing(&self->zip);
    if (!request_hold(request, BUFFERS_BYTES) || add_member(self, directory) != PAST_GO_ON ||
        !past_list(request,
            &(struct past_listing){ time, directory, .is_recursive = true, .on_entry = add_member,
                .context = self })) {
        archive_free(self);
        return;
    }
    AUTO_FREE char *name =
        memory_print("%.*s.zip", NAME_BYTES_MAX - (int) strlen(".zip"), self->name);

    answer_attachment(request, name);
    answer_stream(request, 200, "application/zip",
        &(struct stream){ more, archive_free, self, KNARR_SIZE_UNKNOWN, .is_urgent = true });
}

void
past_answer_download(struct request *request, struct past_time time, const char *uri)
{
    AUTO_FREE struct earlier_entry *found = past_find(request, time, uri);

    if (!found)
        return;
    answer_header(request, "Cache-Control", "no-store"); /* "2h" moves, and a ticket ends */
    if (found->entry.is_directory)
        answer_zip(request, time, found);
    else
        answer_version_of_file(request, found, time.at_ns);
}
