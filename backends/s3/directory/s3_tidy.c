/*
 * Cleans up abandoned multipart uploads, because most services charge for the parts until the
 * upload ends. A writer's handle starts a cleanup with the first change, and then with a change
 * every few hours. The cleanup first handles uploads whose note (s3_upload.c) is older than a day,
 * and then uploads that a crash left without a note.
 *
 *     LIST the notes ──▶ GET an old note ──▶ end the upload (s3_stale.c) ──▶ next note
 *             │         └──▶ block hashes (s3_beside.c): HEAD the object ──▶ delete if obsolete
 *             └──▶ LIST the uploads ──▶ end the old uploads
 *
 * Both lists are read page by page. Block hashes are checked only once a week, because most belong
 * to existing objects.
 */
#include "backends/s3/s3_internal.h"

#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/s3_stale.h"
#include "base/bucket/xml.h"
#include "base/clock.h"

#include <stdio.h>

static const uint64_t hour_ns = UINT64_C(3600) * 1000000000;

enum {
    ID_BYTES = 512,
    AGAIN_HOURS = 6,
    WEEK = 7 * 24 / AGAIN_HOURS,
    START_BYTES = 2048, /* start of a note or hash object, enough to include the key */
    PAGES_MAX = 1000
};

struct tidy {
    struct ask ask; /* must be first */
    struct backend *place;
    char *prefix; /* of the notes */
    struct listed_page notes;
    size_t next;
    uint64_t version;                              /* the version that the hashes belong to */
    char next_key[KEY_MAX + 1], next_id[ID_BYTES]; /* where the next page of uploads begins */
    bool has_more;
    unsigned pages; /* of both lists so far: a list may be endless */
};

void
tidy_free(struct backend *self)
{
    struct tidy *tidy = self->tidy;

    if (!tidy)
        return;
    ask_end(&tidy->ask);
    listed_free(&tidy->notes);
    free(tidy->prefix);
    free(tidy);
    self->tidy = NULL;
}

/* The note's lines: the version, the upload, the key. */
char *
note_read(struct view note, char **key)
{
    struct bytes text = { NULL, 0, 0 };
    char *id, *end, *name;

    bytes_add(&text, note);
    *bytes_more(&text, 1) = '\0';
    id = strchr(text.at, '\n');
    end = id ? strchr(id + 1, '\n') : NULL;
    name = end ? end + 1 : NULL;
    if (!name || !strchr(name, '\n')) {
        bytes_free(&text);
        return NULL;
    }
    *key = memory_copy(name, strcspn(name, "\n"));
    id = memory_copy(id + 1, (size_t) (end - id - 1));
    bytes_free(&text);
    return id;
}

/* ---- without a note ------------------------------------------------------------------------- */

struct upload {
    struct tidy *tidy;
    char key[KEY_MAX + 1], id[ID_BYTES];
    uint64_t begun_ns;
};

#define LIST "ListMultipartUploadsResult/"

static void
on_element(void *context, const char *path, char *text)
{
    struct upload *upload = context;
    struct tidy *tidy = upload->tidy;

    if (strcmp(path, LIST "IsTruncated") == 0)
        tidy->has_more = strcmp(text, "true") == 0;
    else if (strcmp(path, LIST "NextKeyMarker") == 0)
        snprintf(tidy->next_key, sizeof tidy->next_key, "%s", text);
    else if (strcmp(path, LIST "NextUploadIdMarker") == 0)
        snprintf(tidy->next_id, sizeof tidy->next_id, "%s", text);
    else if (strcmp(path, LIST "Upload/Key") == 0)
        snprintf(upload->key, sizeof upload->key, "%s", text);
    else if (strcmp(path, LIST "Upload/UploadId") == 0)
        snprintf(upload->id, sizeof upload->id, "%s", text);
    else if (strcmp(path, LIST "Upload/Initiated") == 0)
        upload->begun_ns = listed_time(text);
    else if (strcmp(path, LIST "Upload") == 0 && stale_is_old(tidy->place, upload->begun_ns))
        stale_add(tidy->place, &(struct stale_upload){ .key = upload->key, .id = upload->id });
}

static void list_uploads(struct tidy *);

static void
on_uploads(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct tidy *tidy = (struct tidy *) ask;
    struct upload upload = { .tidy = tidy };

    (void) report;
    tidy->has_more = false;
    if (outcome == DONE)
        xml_read(ask_answer(ask), on_element, &upload);
    if (tidy->has_more && *tidy->next_key && tidy->pages < PAGES_MAX)
        list_uploads(tidy);
    else
        tidy_free(ask->place);
}

static void
list_uploads(struct tidy *tidy)
{
    const char *prefix = tidy->place->bucket->prefix;
    char *below = memory_print("%s%s", prefix, *prefix ? "/" : "");

    ask_end(&tidy->ask);
    tidy->pages++;
    tidy->ask.method = HTTP_GET;
    tidy->ask.query = query_of("key-marker", tidy->has_more ? tidy->next_key : NULL, "prefix",
        below, "upload-id-marker", tidy->has_more ? tidy->next_id : NULL, "uploads", "",
        (char *) NULL);
    tidy->ask.heard = on_uploads;
    ask_begin(tidy->place, &tidy->ask);
    free(below);
}

/* ---- with a note ---------------------------------------------------------------------------- */

static void list_notes(struct tidy *);
static void read_next(struct tidy *);

static const char *
note_now(const struct tidy *tidy)
{
    return tidy->notes.at[tidy->next - 1].key;
}

static bool
ends_with(const char *key, const char *what)
{
    const size_t length = strlen(key), end = strlen(what);

    return length > end && strcmp(key + length - end, what) == 0;
}

static bool
is_hashes(const char *key)
{
    return ends_with(key, BESIDE);
}

static void
on_owner(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct tidy *tidy = (struct tidy *) ask;
    const bool is_gone = outcome != DONE && report->cause == CAUSE_NOT_FOUND;

    if (is_gone ||
        (outcome == DONE && version_of(http_header(&ask->http, "ETag")) != tidy->version))
        ask_aside(tidy->place, HTTP_DELETE, note_now(tidy), NULL);
    read_next(tidy);
}

static void
ask_next(struct tidy *tidy, enum http_method method, const char *key,
    void (*heard)(struct ask *, enum outcome, const struct report *))
{
    ask_end(&tidy->ask);
    tidy->ask.method = method;
    tidy->ask.key = memory_copy(key, strlen(key));
    tidy->ask.heard = heard;
    if (method == HTTP_GET)
        ask_header(&tidy->ask, "range", "bytes=0-%d", START_BYTES - 1);
    ask_begin(tidy->place, &tidy->ask);
}

static void
on_note(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct tidy *tidy = (struct tidy *) ask;
    char *key = NULL, *id = outcome == DONE ? note_read(ask_answer(ask), &key) : NULL;

    (void) report;
    if (id && is_hashes(note_now(tidy))) {
        tidy->version = version_of(id); /* the ETag is in the second line */
        ask_next(tidy, HTTP_HEAD, key, on_owner);
    } else if (id) {
        stale_add(tidy->place,
            &(struct stale_upload){ .key = key, .id = id, .note_key = note_now(tidy) });
        read_next(tidy);
    } else {
        read_next(tidy);
    }
    free(key);
    free(id);
}

/* Names of hash objects begin with random digits, which spread the checks over the week. */
static bool
is_wanted(const struct tidy *tidy, const struct listed *note)
{
    const uint64_t turn = tidy->place->tidied_ns / (AGAIN_HOURS * hour_ns);
    const char *name = strrchr(note->key, '/') + 1;

    return stale_is_old(tidy->place, note->mtime_ns) &&
        (!is_hashes(name) || (turn + (uint64_t) name[0] * 16 + (uint64_t) name[1]) % WEEK == 0);
}

/* A key that ends in "-stage" is no note, but a temporary object of an earlier version. */
static void
read_next(struct tidy *tidy)
{
    for (; tidy->next < tidy->notes.count; tidy->next++) {
        const struct listed *note = &tidy->notes.at[tidy->next];

        if (!is_wanted(tidy, note))
            continue;
        if (!ends_with(note->key, "-stage"))
            break;
        ask_aside(tidy->place, HTTP_DELETE, note->key, NULL);
    }
    if (tidy->next == tidy->notes.count) {
        if (tidy->notes.has_more && tidy->pages < PAGES_MAX)
            list_notes(tidy);
        else
            list_uploads(tidy);
        return;
    }
    tidy->next++;
    ask_next(tidy, HTTP_GET, note_now(tidy), on_note);
}

static void
on_listed(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct tidy *tidy = (struct tidy *) ask;
    struct report untold;

    (void) report;
    if (outcome == DONE && listed_read(ask, tidy->prefix, &tidy->notes, &untold) == DONE)
        read_next(tidy);
    else
        tidy_free(tidy->place);
}

static void
list_notes(struct tidy *tidy)
{
    char *query = query_of("continuation-token", tidy->notes.has_more ? tidy->notes.token : NULL,
        "list-type", "2", "prefix", tidy->prefix, (char *) NULL);

    ask_end(&tidy->ask);
    listed_free(&tidy->notes);
    tidy->next = 0;
    tidy->pages++;
    tidy->ask.method = HTTP_GET;
    tidy->ask.query = query;
    tidy->ask.heard = on_listed;
    ask_begin(tidy->place, &tidy->ask);
}

void
tidy_now_and_then(struct backend *self)
{
    const char *prefix = self->bucket->prefix;
    const uint64_t now_ns = clock_wall_ns();

    if (self->tidy || now_ns < self->tidied_ns + AGAIN_HOURS * hour_ns)
        return;
    self->tidied_ns = now_ns;
    self->tidy = memory_new(sizeof *self->tidy);
    self->tidy->prefix = memory_print("%s%s" NOTES "/", prefix, *prefix ? "/" : "");
    self->tidy->place = self;
    list_notes(self->tidy);
}
