#include "tests/history/recovery_point.h"

#include "base/content_hash.h"
#include "base/memory.h"
#include "transport/message.h"

#include <glob.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <uthash.h>

enum { A_FILE = 0, WITHOUT_ROW = 3, ANNOUNCED = 0, APPLIED = 1, FAILED = 2, PASSES = 1 << 20 };

struct row {
    UT_hash_handle hh;
    struct message_item item;
    struct view version_id; /* of the copy */
};

/* Append the head and the items of a valid segment. */
static bool
read_segment(const struct point_source *place, uint64_t number, struct message *head,
    struct bytes *items)
{
    char *path = memory_print(SEGMENTS "/%016" PRIx64, number);
    uint8_t checksum[CONTENT_HASH_BYTES];
    struct bytes file = { NULL, 0, 0 };
    bool is_valid = place->read(place->context, path, &file) && file.length > sizeof checksum;
    struct view rest = { file.at, is_valid ? file.length - sizeof checksum : 0 };

    content_hash_of(rest, checksum);
    is_valid = is_valid && memcmp(checksum, rest.at + rest.length, sizeof checksum) == 0 &&
        message_next(&rest, head);
    if (is_valid && items)
        bytes_add(items, (struct view){ file.at, file.length - sizeof checksum });
    bytes_free(&file);
    free(path);
    return is_valid;
}

static void
read_redone(const struct point_source *place, struct message_segment *head, struct bytes *items)
{
    struct bytes file = { NULL, 0, 0 };
    struct view rest = place->logged;
    struct message logged;

    if (rest.length == 0 && place->read(place->context, SEGMENTS "/redone", &file))
        rest = bytes_view(&file);
    if (rest.length > 0 && message_next(&rest, &logged) && head->number <= logged.segment.number) {
        bytes_add(items, rest);
        if (logged.segment.series == head->series &&
            logged.segment.recovery_seq >= head->recovery_seq)
            *head = logged.segment;
    }
    bytes_free(&file);
}

/* Return true if the announced row is newer than the item. A recovery may lower the positions. */
static bool
is_announced_later(const struct message_item *row, const struct message_item *item, uint64_t series)
{
    const bool series_differ = row->series != item->series && row->series != 0 && item->series != 0;

    if (row->state != ANNOUNCED)
        return false;
    if (item->kind == WITHOUT_ROW)
        return item->arrival > 0 && item->arrival < row->arrival;
    if (series_differ && (row->series == series || item->series == series))
        return row->series == series;
    return row->position > item->position;
}

/* Build the rows from the segments. */
static struct row *
replay_items(struct view items)
{
    struct row *rows = NULL, *row;
    uint64_t series = 0;
    struct message m;

    while (items.length > 0 && message_next(&items, &m)) {
        if (m.tag == SEGMENT) {
            series = m.segment.series;
            continue;
        }
        if (m.item.state == ANNOUNCED && m.item.series == 0)
            m.item.series = series;
        HASH_FIND(hh, rows, m.item.path.at, m.item.path.length, row);
        if (!row) {
            row = memory_new(sizeof *row);
            HASH_ADD_KEYPTR(hh, rows, m.item.path.at, m.item.path.length, row);
        }
        if (m.item.state != ANNOUNCED || m.item.copy != 0)
            row->version_id = m.item.version_id;
        if (row->item.state == FAILED && m.item.state == ANNOUNCED &&
            row->item.position == m.item.position)
            continue;
        if (!is_announced_later(&row->item, &m.item, series))
            row->item = m.item;
    }
    return rows;
}

static bool
is_file_of_point(const struct message_item *item, const struct message_segment *head)
{
    const bool was_current =
        item->seq <= head->recovery_seq && (item->until == 0 || item->until > head->recovery_seq);
    const uint64_t passes = (item->series - head->recovery_series) % PASSES;
    const bool is_in_series = item->series == head->series ||
        item->series == head->recovery_series ||
        passes < (head->series - head->recovery_series) % PASSES;

    return item->kind == A_FILE && was_current && is_in_series;
}

/* Add the version of an object that the manifest refers to. */
static void
add_object_version(struct snapshot *snapshot, const struct row *row)
{
    const struct message_item *item = &row->item;
    struct snapshot_entry entry = { .hash = "-" };

    if (item->copy != 0 && view_begins(item->path, BUCKET_VERSIONS))
        entry.path = view_dup(item->path);
    else if (item->state != APPLIED && row->version_id.length > 0)
        entry.path =
            memory_print(BUCKET_VERSIONS "%.*s%.*s", VIEW(row->version_id), VIEW(item->path));
    if (entry.path)
        snapshot_add(snapshot, &entry);
}

static void
add_rows(struct snapshot *snapshot, const struct point_source *place,
    const struct message_segment *head, struct row *rows)
{
    struct row *row, *next;

    snapshot_add(snapshot,
        &(struct snapshot_entry){ .path = memory_print(POINT_ROOT),
            .size = head->recovery_seq,
            .hash = "-" });
    HASH_ITER(hh, rows, row, next)
    {
        const struct message_item *item = &row->item;
        const struct view path = item->until > 0 ? item->origin : item->path;

        if (is_file_of_point(item, head))
            snapshot_add(snapshot,
                &(struct snapshot_entry){ .path = memory_print(POINT_ROOT "%.*s", VIEW(path)),
                    .size = item->size,
                    .hash = "-",
                    .mode = !item->excluded && !place->is_ahead });
        add_object_version(snapshot, row);
        HASH_DEL(rows, row);
        free(row);
    }
    snapshot_sort(snapshot);
}

static bool
read_manifest(const struct point_source *place, struct message *head, struct bytes *items)
{
    struct message earlier;
    bool is_valid = read_segment(place, place->last_segment, head, NULL) ||
        read_segment(place, place->last_segment - 1, head, NULL);

    for (uint64_t number = head->segment.first; is_valid && number <= head->segment.number;
         number++)
        is_valid = read_segment(place, number, &earlier, items);
    if (is_valid)
        read_redone(place, &head->segment, items);
    return is_valid;
}

void
point_add(struct snapshot *snapshot, const struct point_source *place)
{
    struct bytes items = { NULL, 0, 0 };
    struct message head = { .tag = SEGMENT };
    const bool is_valid = read_manifest(place, &head, &items);

    if (is_valid && head.segment.recovery_ns > 0)
        add_rows(snapshot, place, &head.segment, replay_items(bytes_view(&items)));
    bytes_free(&items);
}

void
point_redirected_rows(const struct point_source *place, row_visit *each, void *context)
{
    struct bytes items = { NULL, 0, 0 };
    struct message head = { .tag = SEGMENT };
    struct row *rows =
        read_manifest(place, &head, &items) ? replay_items(bytes_view(&items)) : NULL;
    struct row *row, *next;

    HASH_ITER(hh, rows, row, next)
    {
        if (row->item.kind == A_FILE && row->item.holds && row->item.origin.length == 0)
            each(context, &row->item);
        HASH_DEL(rows, row);
        free(row);
    }
    bytes_free(&items);
}

/* ---- a real directory ---------------------------------------------------------------------- */

static bool
read_file(const void *directory, const char *path, struct bytes *stored)
{
    char *name = memory_print("%s%s", (const char *) directory, path);
    FILE *file = fopen(name, "re");

    free(name);
    while (file && !feof(file) && !ferror(file))
        stored->length += fread(bytes_more(stored, BUFSIZ), 1, BUFSIZ, file);
    return file && fclose(file) == 0;
}

void
point_add_directory(struct snapshot *snapshot, const char *directory)
{
    char *pattern = memory_print("%s" SEGMENTS "/0*", directory);
    char *log = memory_print("%s/.knarr-intake", directory);
    glob_t found;

    if (glob(pattern, 0, NULL, &found) == 0)
        point_add(snapshot,
            &(struct point_source){ read_file, directory,
                strtoull(strrchr(found.gl_pathv[found.gl_pathc - 1], '/') + 1, NULL, 16),
                .is_ahead = access(log, F_OK) == 0 || getenv("KNARR_SNAPSHOT_FULL") });
    globfree(&found);
    free(pattern);
    free(log);
}
