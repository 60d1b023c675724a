/*
 * move_files - copies between OpenViking's directory and knarr's bucket. The backends decrypt and
 * encrypt. Every copy is read again, and compared with its source.
 */

#include "cli/commands/openviking/move.h"

#include "actors/server/places/identity.h"
#include "backends/openviking/metafile.h"
#include "backends/openviking/redirectmap.h"
#include "backends/openviking/state.h"
#include "backends/shorthand.h"
#include "base/cleanup.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "cli/commands/openviking/state.h"
#include "cli/output/text.h"
#include "cli/setup/safeguards.h"
#include "client/batch.h"
#include "client/change.h"

#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>

enum { MAP_BYTES_MAX = 64 << 20 };

struct copy {
    struct move *move;
    struct report *report;
    struct metafile_home primary;
    const char *directory; /* "" for the root */
    struct batch *batch;   /* on the way to knarr */
    uint64_t files;
    bool is_ok;
};

/* A file in a place of OpenViking, read from its start. */
struct stream {
    struct blocking place;
    struct reading reading;
    struct report error;
};

static char *
uri_of(const char *path, const char *suffix)
{
    struct view rest = view_of(path), part;
    struct bytes names = { 0 };
    char *escaped, *uri;

    while (path_next(&rest, &part)) {
        bytes_add_text(&names, "/");
        object_add_name(&names, part);
    }
    escaped = uri_escape(bytes_view(&names), ESCAPE_PERCENT);
    uri = memory_print(URI_S3 MOVE_BUCKET "%s%s", escaped, suffix);
    bytes_free(&names);
    free(escaped);
    return uri;
}

static ssize_t
read_more(void *context, void *into, size_t capacity)
{
    struct stream *self = context;

    self->reading.into = into;
    self->reading.length = capacity;
    if (blocking_read(self->place, &self->reading, &self->error) != DONE)
        return -1;
    self->reading.offset += self->reading.got;
    return (ssize_t) self->reading.got;
}

static bool
compare_more(void *stream, const void *bytes, size_t length, uint64_t size)
{
    char *other = memory_new(length + 1);
    const bool is_equal = length == 0 ||
        (read_more(stream, other, length) == (ssize_t) length && memcmp(bytes, other, length) == 0);

    (void) size;
    free(other);
    return is_equal;
}

static bool
verify(struct copy *self, struct blocking place, const char *path, const char *uri)
{
    struct stream stream = { place, .reading.path = path };
    struct knarr_result result;
    char surplus;

    knarr_get(self->move->knarr, uri, 0, UINT64_MAX, compare_more, &stream, NULL, &result);
    self->files++;
    return (result_is_done(&result, self->report) && read_more(&stream, &surplus, 1) == 0) ||
        MOVE_FAIL(self->move, "cannot verify the copy of %s. %s", path, result.reason);
}

static struct blocking
primary_of(const struct copy *self)
{
    return (struct blocking){ self->primary.kind, self->primary.backend, NULL };
}

/* ---- to knarr ------------------------------------------------------------------------------ */

struct sending {
    struct copy *copy;
    char *path; /* NULL for the marker of a directory */
};

static void
on_sent(void *context, struct batch_answer *answer)
{
    AUTO_FREE struct sending *sending = context;
    AUTO_FREE char *path = sending->path;
    struct copy *self = sending->copy;

    if (!self->is_ok) {
        knarr_result_clear(&answer->result);
        return;
    }
    batch_repeat_if_busy(self->move->knarr, false, answer);
    self->is_ok = result_is_done(&answer->result, self->report)
        ? !path || verify(self, primary_of(self), path, answer->uri)
        : path && MOVE_FAIL(self->move, "cannot copy %s: %s", path, answer->result.reason);
}

static void
send_later(struct copy *self, const char *path, const char *uri, uint64_t mtime_ns,
    struct body *take_body)
{
    const struct sending sending = { self, path ? view_dup(view_of(path)) : nullptr };
    const struct message request = write_message(0, uri, body_view(take_body).length,
        &(struct knarr_write_options){ .acks = KNARR_ACKS_NONE, .mtime_ns = mtime_ns });

    batch_add(self->batch, &request, take_body, on_sent, memory_copy(&sending, sizeof sending));
}

/* Add a small file of the primary to the batch. False: it must go alone. */
static bool
send_small(struct copy *self, const char *path)
{
    struct stream stream = { primary_of(self), .reading.path = path };
    struct entry entry;
    struct body body;

    if (backend_lookup(self->primary.kind, self->primary.backend, path, &entry, &stream.error) !=
            DONE ||
        entry.size > BATCH_FILE_BYTES)
        return false;
    char *bytes = memory_new((size_t) entry.size + 1);

    if (read_more(&stream, bytes, (size_t) entry.size + 1) != (ssize_t) entry.size) {
        free(bytes);
        return false;
    }
    AUTO_FREE char *uri = uri_of(path, "");

    body_wrap(&body, bytes, (size_t) entry.size);
    send_later(self, path, uri, entry.mtime_ns, &body);
    return true;
}

static bool
send_file(struct copy *self, struct blocking place, const char *path)
{
    struct stream stream = { place, .reading.path = path };
    struct knarr_result result;
    struct entry entry;
    bool is_sent;
    char *uri;

    if (backend_lookup(place.kind, place.backend, path, &entry, self->report) != DONE)
        return false;
    uri = uri_of(path, "");
    knarr_put(self->move->knarr, uri, entry.size, read_more, &stream,
        &(struct knarr_write_options){ .acks = KNARR_ACKS_NONE, .mtime_ns = entry.mtime_ns },
        &result);
    is_sent = result_is_done(&result, self->report)
        ? verify(self, place, path, uri)
        : MOVE_FAIL(self->move, "cannot copy %s: %s", path,
              *stream.error.text ? stream.error.text : result.reason);
    free(uri);
    return is_sent;
}

static bool
send_from(struct copy *self, const struct conf_backend *backup, const char *path)
{
    const struct conf *conf = self->move->openviking;
    struct blocking place = { .kind = backend_kind_of(conf, backup) };
    const bool is_sent =
        place_open_reader(conf, backup, place.kind, &place.backend, self->report) == DONE &&
        send_file(self, place, path);

    if (place.backend)
        place.kind->close(&place.backend);
    return is_sent;
}

static bool
send_redirected(struct copy *self, const char *path, const json_t *targets)
{
    const struct conf *conf = self->move->openviking;
    struct entry entry;
    bool is_sent = backend_lookup(self->primary.kind, self->primary.backend, path, &entry,
                       self->report) == DONE;

    for (size_t t = 0; t < json_array_size(targets); t++)
        for (size_t b = 0; b < conf->backup_count && !is_sent; b++) {
            struct conf_backend former = conf->backups[b];

            if (strcmp(former.name, json_string_value(json_array_get(targets, t))) != 0)
                continue;
            former.place = places_default_backup(conf->workspace, former.name);
            is_sent = (former.has_former_place && send_from(self, &former, path)) ||
                send_from(self, &conf->backups[b], path);
            free(former.place);
        }
    return is_sent ||
        MOVE_FAIL(self->move, "cannot read the redirected file %s from any backup: %s", path,
            move_text(self->move, "%s", self->report->text));
}

static bool
send_map(struct copy *self)
{
    const struct metafile map = { &self->primary, *self->directory ? self->directory : "/",
        MAP_NAME };
    json_t *entries = NULL, *targets;
    size_t length = 0;
    char *text = NULL;
    const char *name;
    bool is_sent;

    if (metafile_read(&map, MAP_BYTES_MAX, &text, &length, self->report) == DONE)
        entries = redirectmap_read((struct view){ text, length }, map.directory, self->report);
    is_sent = entries;
    json_object_foreach(entries, name, targets)
    {
        char *path = memory_print("%s/%s", self->directory, name);

        is_sent = is_sent && send_redirected(self, path, targets);
        free(path);
    }
    json_decref(entries);
    free(text);
    return is_sent;
}

static bool send_directory(struct copy *, const char *path);

static bool
send_entry(void *context, const char *name, const struct entry *entry)
{
    struct copy *self = context;
    char *path = memory_print("%s/%s", self->directory, name);
    const bool is_sent = strcmp(name, MAP_NAME) == 0 ? send_map(self)
        : safeguard_move_skips(path)                 ? true
        : entry->is_directory                        ? send_directory(self, path)
                              : send_small(self, path) || send_file(self, primary_of(self), path);

    self->is_ok &= is_sent; /* a batch may have failed meanwhile */
    free(path);
    return self->is_ok;
}

/*
 * Copy a directory with its content.  Each directory gets OpenViking's directory marker, and the
 * root gets the backend_meta.json of a plain place.
 */
static bool
send_directory(struct copy *self, const char *path)
{
    char *uri = uri_of(path, *path ? "/%" : "/backend_meta.json");
    const char *above = self->directory;
    struct body empty;
    bool is_listed;

    body_init(&empty);
    send_later(self, nullptr, uri, 0, &empty);
    free(uri);
    self->directory = path;
    is_listed = self->is_ok &&
        backend_each(self->primary.kind, self->primary.backend, *path ? path : "/", send_entry,
            self, self->report) == DONE;
    self->directory = above;
    return is_listed && self->is_ok;
}

static bool
send_all(struct copy *self)
{
    self->batch = batch_new(self->move->knarr, false);
    self->is_ok = send_directory(self, "");
    (self->is_ok ? batch_run : batch_cancel)(self->batch);
    batch_free(&self->batch);
    return self->is_ok;
}

/* ---- from knarr ---------------------------------------------------------------------------- */

static bool
write_more(void *upload, const void *bytes, size_t length, uint64_t size)
{
    (void) size;
    upload_write(upload, (struct view){ bytes, length });
    return true; /* upload_end() has the error */
}

static bool
fetch_file(struct copy *self, const char *path, const struct knarr_entry *entry)
{
    struct upload upload = { .change = { PUT, path, .seq = 1, .mode = 0644,
                                 .mtime_ns = entry->mtime_ns, .size = entry->size } };
    struct knarr_result result;

    upload_start(&upload, primary_of(self));
    knarr_get(self->move->knarr, entry->uri, 0, UINT64_MAX, write_more, &upload, NULL, &result);
    return upload_end(&upload, result_is_done(&result, self->report) ? DONE : REFUSED,
               self->report) == DONE &&
        verify(self, primary_of(self), path, entry->uri);
}

static bool fetch_directory(struct copy *, const char *path);

static bool
fetch_entry(void *context, const struct knarr_entry *entry)
{
    struct copy *self = context;
    struct bytes path = { 0 };

    if (!entry->is_directory && strcmp(entry->name, "%") == 0)
        return true;
    bytes_add_text(&path, self->directory);
    bytes_add_text(&path, "/");
    if (view_begins(view_of(entry->name), OBJECT_SHADOWED) ||
        !object_add_part(&path, view_of(entry->name)) || path_flaw(bytes_view(&path)))
        self->is_ok =
            MOVE_FAIL(self->move, "%s cannot be a file; rename or remove the object", entry->uri);
    else if (!safeguard_move_skips(bytes_text(&path)))
        self->is_ok =
            entry->is_directory ? fetch_directory(self, path.at) : fetch_file(self, path.at, entry);
    bytes_free(&path);
    return self->is_ok;
}

static bool
fetch_directory(struct copy *self, const char *path)
{
    const struct change change = { MKDIR, path, .seq = 1, .mode = 0755 };
    const char *above = self->directory;
    struct knarr_result result;
    char *uri;

    if (*path && blocking_change(primary_of(self), &change, NULL, self->report) != DONE)
        return false;
    uri = uri_of(path, "");
    self->directory = path;
    knarr_list_names(self->move->knarr, uri, "", 0, fetch_entry, self, &result);
    self->directory = above;
    free(uri);
    return self->is_ok && result_is_done(&result, self->report);
}

/* ---- both ways ----------------------------------------------------------------------------- */

static bool
copy_all(struct move *move, const struct conf *conf, const char *directory, bool is_source)
{
    struct copy self = { move, &move->report, .is_ok = true };
    struct backend_args args;
    bool is_copied;

    backend_args_of(conf, &conf->primary, &args);
    args.place = directory;
    args.is_reader = is_source;
    if (!is_source)
        args.encrypted.segments_from = UINT64_MAX; /* OpenViking reads no segments */
    if (metafile_open(&self.primary, backend_kind_of(conf, &conf->primary), &args, self.report) !=
        DONE)
        return false;
    is_copied = is_source
        ? send_all(&self)
        : fetch_directory(&self, "") && blocking_flush(primary_of(&self), self.report) == DONE;
    metafile_close(&self.primary);
    if (is_copied)
        printf("Copied and verified %" PRIu64 " file%s.\n", self.files, self.files == 1 ? "" : "s");
    return is_copied;
}

/*
 * Print a symbolic link, and end the walk.  OpenViking follows a link, but the listing of a backend
 * would skip the link.
 */
static int
report_link(const char *path, const struct stat *about, int type, struct FTW *where)
{
    (void) about, (void) where;
    if (type == FTW_SL)
        text_line(stderr, "%s is a symbolic link.", path);
    return type == FTW_SL;
}

bool
files_to_knarr(struct move *move)
{
    const char *place = move->openviking->primary.place;

    if (nftw(move_text(move, "%s/.", place), report_link, OPEN_DIRECTORIES, FTW_PHYS) > 0)
        return MOVE_FAIL(move, "a bucket has no links; replace the link with its content");
    return copy_all(move, move->openviking, place, true);
}

bool
files_from_knarr(struct move *move, const char *directory)
{
    state_remove_tree(directory); /* half a copy */
    return mkdir(directory, 0700) == 0 ? copy_all(move, move->own, directory, false)
                                       : move_errno(move, "create", directory);
}
