/*
 * download - answers with a file.  The headers let a client ask for a part of the file, or for the
 * file only after a change.
 */

#include "gateway/files/download.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/mtime.h"
#include "gateway/http/stream.h"
#include "gateway/request/conditions.h"
#include "gateway/request/exchange.h"
#include "gateway/server/cache.h"
#include "gateway/server/direct.h"
#include "gateway/wire/range.h"
#include "gateway/wire/text.h"

#include <inttypes.h>

enum {
    AT_ONCE_BYTES = 256 << 10, /* headers and content in one write */
};

struct file {
    const char *uri;
    struct download_part part;
    const char *content; /* from the cache, or NULL */
    int fd;              /* -1: the cache or the server has the content */
};

/* ---- content ----------------------------------------------------------------------------- */

struct download {
    struct reader reader;
    int fd;          /* or -1 */
    bool is_resumed; /* by the protocol */
    char uri[];
};

/*
 * Read the next piece.  The server delivers each piece that is damaged or unreadable in the open
 * file.
 */
static ssize_t
download_more(struct request *request, void *context, char *into, size_t capacity)
{
    struct download *self = context;
    struct reader *reader = &self->reader;
    const struct protocol *protocol = request->exchange->protocol;

    if (self->is_resumed)
        return request->knarr ? protocol->resume(request, reader->length, into, capacity) : -1;
    ssize_t got = reader_more_direct(reader, request, self->fd, into, capacity);

    if (got >= 0 || !request->knarr)
        return got;
    reader->knarr = request->knarr;
    got = reader_more(reader, into, capacity);
    if (got < 0 && protocol->resume) {
        knarr_result_clear(&reader->result);
        self->is_resumed = true;
        return download_more(request, context, into, capacity);
    }
    if (got < 0)
        answer_failure(request, &reader->result, reader->uri);
    return got;
}

static void
download_free(void *context)
{
    struct download *self = context;

    if (self->fd >= 0)
        disk->close(self->fd);
    free(self);
}

static void
answer_in_pieces(struct request *request, int status, const char *type, int take_fd,
    const struct reader *part)
{
    struct download *self = memory_new(sizeof *self + strlen(part->uri) + 1);

    self->reader = *part;
    self->reader.uri = strcpy(self->uri, part->uri);
    self->fd = take_fd;
    if (take_fd >= 0) {
        self->reader.version = request->direct.version;
        self->reader.consistency = KNARR_PRIMARY; /* so the server repairs the file */
    }
    answer_stream(request, status, type,
        &(struct stream){ download_more, download_free, self, .size = part->length,
            .is_quick = take_fd >= 0 });
}

/* Answer with a small part from memory.  Return false, without an answer, if the read fails. */
static bool
answer_small(struct request *request, int status, const char *type, int fd,
    const struct reader *part)
{
    struct bytes bytes = { NULL, 0, 0 };
    const ssize_t got = direct_read(request, fd, bytes_more(&bytes, (size_t) part->length + 1),
        (size_t) part->length, part->offset);

    bytes.length = got > 0 ? (size_t) got : 0;
    if (got >= 0)
        answer_bytes(request, status, type, &bytes);
    bytes_free(&bytes);
    return got >= 0;
}

void
answer_content(struct request *request, int status, const char *type, int take_fd,
    const struct reader *part)
{
    struct answer *answer = &request->exchange->answer;
    const bool is_head = strcmp(request->method, "HEAD") == 0;
    const bool is_small = part->length <= AT_ONCE_BYTES;

    if (take_fd >= 0 && is_head) {
        answer_empty(request, status);
        answer->type = type;
        answer->fd = take_fd;
        answer->offset = part->offset;
        answer->length = part->length;
        return;
    }
    if (take_fd >= 0 &&
        ((is_small && answer_small(request, status, type, take_fd, part)) || !request->knarr))
        disk->close(take_fd);
    else
        answer_in_pieces(request, status, type, take_fd, part);
}

/* ---- headers ----------------------------------------------------------------------------- */

int
download_choose_part(struct request *request, const char *tag, struct download_part *part)
{
    const char *if_range = request_header(request, "If-Range");
    const char *range = request_header(request, "Range");
    char date[TEXT_BYTES];

    text_date(date, part->mtime_ns);
    answer_header(request, "Last-Modified", "%s", date);
    answer_header(request, "Accept-Ranges", "bytes");
    answer_header(request, "ETag", "%s", tag);
    if (!conditions_hold(request, tag, part->mtime_ns))
        return MHD_HTTP_PRECONDITION_FAILED;
    if (conditions_exclude(request, tag))
        return MHD_HTTP_NOT_MODIFIED;
    if (if_range && strcmp(if_range, tag) != 0)
        range = NULL;
    switch (range_parse(range, part->size, &part->offset, &part->length)) {
    case RANGE_OUTSIDE:
        answer_header(request, "Content-Range", "bytes */%" PRIu64, part->size);
        return MHD_HTTP_RANGE_NOT_SATISFIABLE;
    case RANGE_PART:
        answer_header(request, "Content-Range", "bytes %" PRIu64 "-%" PRIu64 "/%" PRIu64,
            part->offset, part->offset + part->length - 1, part->size);
        return MHD_HTTP_PARTIAL_CONTENT;
    default: return MHD_HTTP_OK;
    }
}

/* ---- the answer -------------------------------------------------------------------------- */

static bool
on_entry(void *context, const struct knarr_entry *entry)
{
    struct file *file = context;

    file->part.size = entry->is_directory ? UINT64_MAX : entry->size;
    file->part.mtime_ns = entry->mtime_ns;
    return true;
}

/*
 * Find the size and the time of the file, and open the file if possible.  False: the error is
 * answered.  Without a session, there may be no answer, and a job must try again.
 */
static bool
open_file(struct request *request, struct file *file)
{
    struct knarr_result result;
    struct opened_file opened;

    if (cache_open_or_peek(request, file->uri, PEEK_CONTENT, &opened)) {
        file->fd = opened.fd;
        file->content = opened.content;
        file->part.size = (uint64_t) opened.stat.st_size;
        file->part.mtime_ns = mtime_of(&opened.stat.st_mtim);
        return true;
    }
    if (!request->knarr)
        return false;
    if (knarr_stat(request->knarr, file->uri, on_entry, file, &result) != KNARR_DONE) {
        answer_failure(request, &result, file->uri);
        return false;
    }
    knarr_result_clear(&result);
    if (file->part.size != UINT64_MAX)
        return true;
    answer_error(request, CAUSE_IS_A_DIRECTORY,
        json_pack("{s:s, s:s, s:s}", "resource", file->uri, "expected", "file", "actual",
            "directory"),
        "Directory URI is not readable as a file: %s", file->uri);
    return false;
}

void
answer_file(struct request *request, const char *uri, const char *type)
{
    struct file file = { .uri = uri, .fd = -1 };
    char tag[TEXT_BYTES];
    int status;

    if (!open_file(request, &file))
        return;
    text_tag(tag, file.part.mtime_ns, file.part.size);
    status = download_choose_part(request, tag, &file.part);
    if (!type)
        type = "application/octet-stream";
    if (status >= MHD_HTTP_NOT_MODIFIED) {
        answer_empty(request, status);
        if (file.fd >= 0)
            disk->close(file.fd);
    } else if (file.content) {
        struct bytes bytes = { NULL, 0, 0 };

        bytes_add(&bytes,
            (struct view){ file.content + file.part.offset, (size_t) file.part.length });
        answer_bytes(request, status, type, &bytes);
    } else {
        /* With redirects, only a read finds out that the primary's file has lost its end. */
        const uint64_t size = request->gateway->conf->has_redirects ? file.part.size : 0;

        answer_content(request, status, type, file.fd,
            &(struct reader){ .uri = uri,
                .offset = file.part.offset,
                .length = file.part.length,
                .size = size });
    }
}
