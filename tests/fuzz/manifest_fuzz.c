/*
 * manifest_fuzz - any bytes as the manifest and the intake log of a backup.
 *
 * The input is a list of parts, with "\n--" between them. The first byte says what a part is:
 *
 *     1, 2, 3   a record of the intake log, with that type
 *     R         the file `redone`
 *     other     the next segment
 *
 * The fuzzer adds the checksums, and links the segments, as a hostile backup would. It then redoes
 * the log, opens the manifest, and asks what a recovery asks, about the present and about the past.
 */

#include "actors/manifest/intake_internal.h"
#include "actors/past/past.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/wal/wal.h"
#include "tests/check.h"

#include <dirent.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define SEPARATOR "\n--"

enum { INPUT_MAX = 1 << 16, LOG_BYTES = 2 * INPUT_MAX };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The backup while the fuzzer writes it. */
struct writer {
    struct blocking place;
    uint64_t number; /* of the last segment */
    uint8_t checksum[CONTENT_HASH_BYTES];
    struct wal *log; /* or NULL */
    int log_directory;
};

static char top[64];

/* ---- the directory ------------------------------------------------------------------------- */

/* The log may have made directories of any mode and depth. */
static void
remove_tree(int parent, const char *name)
{
    DIR *stream;

    if (unlinkat(parent, name, 0) == 0 || fchmodat(parent, name, 0700, 0) != 0)
        return;
    stream = fdopendir(openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    check(stream);
    for (const struct dirent *entry = readdir(stream); entry; entry = readdir(stream))
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            remove_tree(dirfd(stream), entry->d_name);
    closedir(stream);
    unlinkat(parent, name, AT_REMOVEDIR);
}

static void
remove_top(void)
{
    remove_tree(AT_FDCWD, top);
}

static void
make_top(void)
{
    log_setup((enum log_level)(LEVEL_ERROR + 1), 0);
    snprintf(top, sizeof top, "%s/knarr-fuzz-XXXXXX",
        access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    check(mkdtemp(top));
    atexit(remove_top);
}

/* ---- writing ------------------------------------------------------------------------------- */

static void
put_file(const struct writer *self, const char *path, struct view content)
{
    struct report report;

    check(blocking_change(self->place,
              &(struct change){ .kind = PUT,
                  .path = path,
                  .seq = 1,
                  .size = content.length,
                  .mode = 0600 },
              content.at, &report) == DONE);
}

static void
put_segment(struct writer *self, struct view part)
{
    char *path = memory_print(MANIFEST_DIRECTORY "/%016" PRIx64, ++self->number);
    struct bytes file = { NULL, 0, 0 };
    struct view items = part;
    struct message head;

    if (message_next(&items, &head) && head.tag == SEGMENT) {
        head.segment.number = self->number;
        head.segment.previous = content_hash_view(self->checksum);
        message_append(&head, &file);
        part = items;
    }
    bytes_add(&file, part);
    content_hash_of(bytes_view(&file), self->checksum);
    bytes_add(&file, (struct view){ (const char *) self->checksum, sizeof self->checksum });
    put_file(self, path, bytes_view(&file));
    bytes_free(&file);
    free(path);
}

static void
put_record(struct writer *self, uint8_t type, struct view data)
{
    const int root = self->place.kind->directory(self->place.backend);
    struct wal_found found;
    struct report report;

    if (!self->log) {
        check(mkdirat(root, INTAKE_NAME, 0700) == 0);
        self->log_directory = intake_directory(root);
        check(wal_open(&self->log,
                  &(struct wal_args){ .directory = self->log_directory,
                      .segment_bytes = LOG_BYTES,
                      .epoch = 1 },
                  NULL, NULL, &found, &report) == DONE);
    }
    check(wal_append(self->log, type, 1, view_of(""), data, &report) == DONE);
    check(wal_commit(self->log, &report) == DONE);
}

static void
put_parts(struct blocking place, struct view rest)
{
    struct writer self = { .place = place };

    while (rest.length > 1) {
        const char *end = memmem(rest.at + 1, rest.length - 1, SEPARATOR, strlen(SEPARATOR));
        const struct view part = { rest.at + 1,
            (end ? (size_t) (end - rest.at) : rest.length) - 1 };

        if (*rest.at >= '0' + INTAKE_CHANGE && *rest.at <= '0' + INTAKE_POINT)
            put_record(&self, (uint8_t) (*rest.at - '0'), part);
        else if (*rest.at == 'R')
            put_file(&self, MANIFEST_REDONE, part);
        else if (part.length > 0)
            put_segment(&self, part);
        rest = view_after(rest, end ? 1 + part.length + strlen(SEPARATOR) : rest.length);
    }
    if (self.log) {
        wal_close(&self.log);
        close(self.log_directory);
    }
}

/* ---- reading ------------------------------------------------------------------------------- */

static bool
find_content(void *history, const char *path, const struct past_version *version)
{
    struct bytes found = { NULL, 0, 0 };

    check(!path_flaw(view_of(path)) && !path_is_internal(view_of(path)));
    if (version->row)
        history_sources(history, version->row, &found);
    bytes_free(&found);
    return true;
}

static void
read_past(struct manifest *manifest, uint64_t at_ns, bool is_consistent)
{
    struct history history = { .manifest = manifest };
    char after[PATH_BYTES_MAX + 1] = "";
    const struct history_query query = { "/", after, SCOPE_TREE, at_ns,
        .is_consistent = is_consistent };
    struct history_page page = { .end = NULL };

    do
        history_page(&history, &query, &page);
    while (past_merge_pages(&page, 1, &query, find_content, &history, after));
    history_page_fini(&page);
}

static void
read_items(struct manifest *manifest)
{
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };

    while (manifest_next_page(manifest, &pages))
        while (item_pages_next(&pages)) {
            check(!path_flaw(item_origin(&pages.item)));
            check(!item_is_in_recovery_point(&pages.item, &manifest->head) ||
                pages.item.row.kind <= MKDIR);
            free(item_replaced_version(&pages.item));
        }
    item_pages_fini(&pages);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct backend_args args = { .name = "b", .place = top };
    struct blocking place = { backend_kind_find("local"), NULL, NULL };
    struct manifest manifest = { .index = NULL };
    struct report report;

    if (size > INPUT_MAX)
        return 0;
    if (!top[0])
        make_top();
    check(place.kind->open(&place.backend, &args, &report) == DONE);
    put_parts(place, (struct view){ (const char *) data, size });
    intake_redo(place.kind, place.backend, &args, &report);
    manifest_read_retention(place);
    if (manifest_open(&manifest, place, NULL, &report) == DONE) {
        read_items(&manifest);
        read_past(&manifest, manifest.head.point_ns, true);
        read_past(&manifest, manifest.head.point_ns - 1, false);
    }
    manifest_close(&manifest);
    place.kind->close(&place.backend);
    remove_top();
    return 0;
}
