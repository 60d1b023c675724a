/*
 * lookup and read. A "look" is a lookup or a read in progress.
 *
 *     HEAD, or GET of a range ──▶ a file
 *                  └──404──▶ LIST a few keys below ──▶ a directory, or not found
 *
 * Only whole blocks of a file can be verified (s3_blocks.c). So a piece that begins or ends inside
 * a block is extended to the block boundaries, and read into the look's own buffer.
 */
#include "backends/s3/s3_internal.h"

#include "backends/request.h"
#include "backends/s3/directory/s3_listed.h"
#include "backends/s3/s3_past.h"
#include "base/crypto/seal.h"
#include "base/names/past.h"

#include <inttypes.h>
#include <utlist.h>

enum { RANGES_AFTER_MORE = 64 };

/* ---- one look ------------------------------------------------------------------------------- */

struct look {
    struct ask ask; /* must be first */
    struct look *prev, *next;
    struct backend *place;
    struct lookup *lookup; /* either `lookup` or `reading` is set */
    struct reading *reading;
    const char *path;
    char *key;
    /* The requested range: the piece, or more. */
    uint64_t from;
    size_t room;
    char *wide;       /* buffer for an extended range; NULL: the caller's buffer */
    bool is_early;    /* waits for the previous piece */
    bool is_unproven; /* waits for the block hashes */
    struct past past; /* for a path of the past: the search for the version */
};

static struct look *
look_new(struct backend *self, const char *path, struct report *report)
{
    const uint64_t at_ns = past_time(view_of(path));
    struct look *look;
    char *key = NULL;

    if (path_check(self->name, path, report) == DONE && past_check(self, at_ns, report) == DONE)
        key = key_of(self, past_plain(view_of(path)).at, false, report);
    if (!key)
        return NULL;
    look = memory_new(sizeof *look);
    look->place = self;
    look->path = past_plain(view_of(path)).at;
    look->past.at_ns = at_ns;
    look->key = key;
    DL_APPEND(self->looks, look);
    return look;
}

static void
look_free(struct look *look)
{
    DL_DELETE(look->place->looks, look);
    ask_end(&look->ask);
    past_end(&look->past);
    free(look->wide);
    free(look->key);
    free(look);
}

void
looks_free(struct backend *self)
{
    while (self->looks)
        look_free(self->looks);
}

static void release_early(struct backend *);

static void
tell(struct look *look, enum outcome outcome, const struct report *report)
{
    struct backend *self = look->place;
    struct lookup *lookup = look->lookup;
    struct reading *reading = look->reading;
    const struct report told = *report;

    look_free(look);
    if (lookup) {
        lookup->ended(lookup, outcome, &told);
    } else {
        reading->ended(reading, outcome, &told);
        release_early(self);
    }
}

static void
tell_directory(struct look *look, uint32_t mode, uint64_t id)
{
    struct entry *entry = look->lookup ? &look->lookup->entry : &look->reading->entry;
    struct report report = { CAUSE_NONE, "" };

    folder_entry(look->key, entry);
    if (mode)
        entry->mode = mode;
    if (id)
        entry->version = id;
    if (look->lookup)
        tell(look, DONE, &report);
    else
        tell(look,
            report_set(&report, REFUSED, CAUSE_IS_A_DIRECTORY, "%s: %s is a directory",
                look->place->name, path_excerpt(look->path).text),
            &report);
}

static void
on_marker(struct ask *ask, enum outcome outcome, const struct report *report)
{
    if (outcome != DONE && report->cause != CAUSE_NOT_FOUND)
        tell((struct look *) ask, outcome, report);
    else
        tell_directory((struct look *) ask, outcome == DONE ? folder_mode(ask) : 0,
            outcome == DONE ? folder_id(ask) : 0);
}

static void ask_first(struct look *);

static void
tell_missing(struct look *look)
{
    struct report report;

    if (look->past.at_ns == 0 && key_to_theirs(look->place, look->key))
        ask_first(look);
    else
        tell(look,
            report_set(&report, REFUSED, CAUSE_NOT_FOUND, "%s: there is no %s", look->place->name,
                path_excerpt(look->path).text),
            &report);
}

static void
on_below(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct look *look = (struct look *) ask;
    char *marker;
    struct listed_page page = { 0 };
    struct report told = *report;
    bool is_there, is_marked;

    if (outcome == DONE && listed_goes_on(ask))
        return;
    marker = memory_print("%s/", look->key);
    if (outcome == DONE)
        outcome = listed_read(ask, marker, &page, &told);
    is_there = listed_count(&page, marker, &is_marked) > 0 || is_marked;
    listed_free(&page);
    free(marker);
    if (outcome != DONE) {
        tell(look, outcome, &told);
    } else if (!is_there) {
        tell_missing(look);
    } else if (is_marked) {
        ask_end(ask);
        ask->method = HTTP_HEAD;
        ask->key = memory_print("%s/", look->key);
        ask->heard = on_marker;
        ask_begin(look->place, ask);
    } else {
        tell_directory(look, 0, 0);
    }
}

static void
look_below(struct look *look)
{
    char *prefix;

    /* The past has no lookup of directories. An unfit key would make the response invalid XML. */
    if (look->past.at_ns > 0 || !key_fits_xml(look->key)) {
        tell_missing(look);
        return;
    }
    prefix = memory_print("%s/", look->key);
    ask_end(&look->ask);
    look->ask.method = HTTP_GET;
    look->ask.query = query_of("encoding-type", "url", "list-type", "2", "max-keys", KEYS_TO_COUNT,
        "prefix", prefix, (char *) NULL);
    look->ask.heard = on_below;
    ask_begin(look->place, &look->ask);
    free(prefix);
}

static void
on_head(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct look *look = (struct look *) ask;

    if (outcome == DONE && look->lookup)
        object_entry(ask, &look->lookup->entry);
    else if (outcome == DONE)
        object_entry(ask, &look->reading->entry);
    if (outcome == DONE)
        object_attributes(ask, look->lookup ? look->lookup->attributes : look->reading->attributes);
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND)
        look_below(look);
    else
        tell(look, outcome, report);
}

static char *
version_query(const struct look *look)
{
    return look->past.count > 0 ? query_of("versionId", look->past.found->id, (char *) NULL) : NULL;
}

static void
on_version(struct past *past, enum outcome outcome, const struct report *report)
{
    if (outcome != DONE)
        tell(past->owner, outcome, report);
    else if (past->count == 0)
        tell_missing(past->owner);
    else
        ask_first(past->owner);
}

static void
look_begin(struct look *look)
{
    if (!look->path[1]) {
        tell_directory(look, 0, 0);
    } else if (look->past.at_ns == 0) {
        ask_first(look);
    } else {
        look->past.is_one_key = true;
        look->past.owner = look;
        look->past.ended = on_version;
        past_begin(look->place, &look->past, look->key);
    }
}

static void
ask_head(struct look *look)
{
    ask_end(&look->ask);
    look->ask.method = HTTP_HEAD;
    look->ask.key = memory_copy(look->key, strlen(look->key));
    look->ask.query = version_query(look);
    look->ask.heard = on_head;
    ask_begin(look->place, &look->ask);
}

void
s3_lookup(struct backend *self, struct lookup *lookup)
{
    struct report report = { CAUSE_NONE, "" };
    struct look *look = look_new(self, lookup->path, &report);

    if (!look) {
        lookup->ended(lookup, REFUSED, &report);
        return;
    }
    look->lookup = lookup;
    look_begin(look);
}

/* ---- read ----------------------------------------------------------------------------------- */

static struct view
came(const struct look *look)
{
    return (struct view){ look->wide ? look->wide : look->reading->into, look->ask.http.got };
}

/* Did the response contain the whole object? */
static bool
is_whole(const struct look *look)
{
    return look->from == 0 && came(look).length == look->reading->entry.size;
}

/* Is a read of the directly preceding bytes in progress? */
static bool
has_one_before(const struct look *look)
{
    const struct look *other;

    DL_FOREACH(look->place->looks, other)
    {
        if (other->reading && other != look &&
            other->reading->offset + other->reading->length == look->reading->offset &&
            strcmp(other->key, look->key) == 0)
            return true;
    }
    return false;
}

static void
end_piece(struct look *look, enum outcome outcome, const struct report *report)
{
    if (outcome != DONE)
        look->reading->got = 0;
    tell(look, outcome, report);
}

/* The piece alone cannot be verified, but all pieces together may be (s3_trail.c). */
static void
follow(struct look *look)
{
    struct report report = { CAUSE_NONE, "" };

    end_piece(look, trail_follow(look->place, look->key, look->reading, &report), &report);
}

/* Pieces are verified in order. A piece has ended, so release a piece that waited. */
static void
release_early(struct backend *self)
{
    struct look *look;

    DL_FOREACH(self->looks, look)
    {
        if (look->is_early && !has_one_before(look))
            break;
    }
    if (!look)
        return;
    look->is_early = false;
    follow(look); /* releases the next piece in turn */
}

/* Give the caller the wanted part of the received bytes. */
static void
hand_over(const struct look *look)
{
    struct reading *reading = look->reading;
    const size_t before = (size_t) (reading->offset - look->from), length = came(look).length;
    const size_t left = length > before ? length - before : 0;

    reading->got = left < reading->length ? left : reading->length;
    if (look->wide)
        memcpy(reading->into, look->wide + before, reading->got);
}

static void
settle(struct look *look, enum proof proof)
{
    struct report report = { CAUSE_NONE, "" };

    if (proof == PROOF_FOR)
        end_piece(look, DONE, &report);
    else if (proof == PROOF_AGAINST)
        end_piece(look,
            report_set(&report, RETRY, CAUSE_DAMAGED, "%s: what came of %s is not what is there",
                look->place->name, path_excerpt(look->path).text),
            &report);
    else if (look->reading->offset > 0 && has_one_before(look))
        look->is_early = true;
    else
        follow(look);
}

/* Verify the piece, if possible, before the caller sees the bytes. */
static void
on_piece(struct look *look)
{
    const struct reading *reading = look->reading;
    struct report report;
    enum proof proof;

    hand_over(look);
    if (reading->if_version && reading->if_version != reading->entry.version) {
        end_piece(look,
            report_set(&report, RETRY, CAUSE_CONFLICT, "%s: %s was replaced while it was read",
                look->place->name, path_excerpt(look->path).text),
            &report);
        return;
    }
    proof = object_prove(&look->ask, reading->entry.size, look->from, came(look));
    if (reading->offset == 0 && (proof == PROOF_NONE || proof == PROOF_LATER))
        trail_begin(look->place, look->key, &look->ask, &reading->entry);
    look->is_unproven = proof == PROOF_LATER;
    if (!look->is_unproven)
        settle(look, proof);
}

void
looks_go_on(struct backend *self, const char *key, uint64_t version, const char *hashes)
{
    struct look *look;

    do {
        DL_FOREACH(self->looks, look)
        {
            if (look->is_unproven && look->reading->entry.version == version &&
                strcmp(look->key, key) == 0)
                break;
        }
        if (!look)
            return;
        look->is_unproven = false;
        settle(look, blocks_prove(hashes, look->reading->entry.size, look->from, came(look)));
    } while (true);
}

/*
 * Ceph needs two lookups for a range of an object, and one lookup for the whole object. So a first
 * piece is requested without a range. If the object is larger, the connection is lost, and the next
 * RANGES_AFTER_MORE first pieces are requested with a range.
 */
static bool
needs_range(struct look *look)
{
    if (look->reading->offset > 0)
        return true;
    if (look->place->ranges_due == 0)
        return false;
    look->place->ranges_due--;
    return true;
}

static uint64_t
expected_of(const struct look *look)
{
    const uint64_t size = look->reading->entry.size;
    const uint64_t left = size > look->from ? size - look->from : 0;

    return left < look->room ? left : look->room;
}

static void
on_bytes(struct ask *ask, enum outcome outcome, const struct report *report)
{
    struct look *look = (struct look *) ask;
    struct report nonsense;

    if (outcome != DONE && ask->http.status == 416) {
        ask_head(look); /* the offset is past the end */
        return;
    }
    if (outcome != DONE && report->cause == CAUSE_NOT_FOUND) {
        look_below(look);
        return;
    }
    if (outcome != DONE) {
        end_piece(look, outcome, report);
        return;
    }
    object_entry(ask, &look->reading->entry);
    object_attributes(ask, look->reading->attributes);
    if (look->from == 0 && !is_whole(look))
        look->place->ranges_due = RANGES_AFTER_MORE;
    if (came(look).length == expected_of(look))
        on_piece(look);
    else
        end_piece(look,
            report_set(&nonsense, RETRY, CAUSE_DAMAGED,
                "%s: other bytes came of %s than the service says there are", look->place->name,
                path_excerpt(look->path).text),
            &nonsense);
}

/*
 * An encrypted file verifies itself. If only a higher layer knows about the encryption, a read of
 * the header is recognised by the length. The header of every listed file is read.
 */
static bool
is_for_blocks(const struct look *look)
{
    const struct reading *reading = look->reading;

    return !look->place->is_sealed && (reading->offset > 0 || reading->length > SEAL_HEADER);
}

static void
choose_range(struct look *look)
{
    const struct reading *reading = look->reading;
    const uint64_t before = reading->offset % S3_BLOCK_BYTES;
    const uint64_t behind =
        (S3_BLOCK_BYTES - (before + reading->length) % S3_BLOCK_BYTES) % S3_BLOCK_BYTES;

    look->from = reading->offset;
    look->room = reading->length;
    if (before + behind == 0 || !is_for_blocks(look))
        return;
    look->from -= before;
    look->room += (size_t) (before + behind);
    look->wide = memory_large(look->room);
}

static void
ask_first(struct look *look)
{
    const struct reading *reading = look->reading;

    if (!reading || reading->length == 0 || reading->offset > INT64_MAX) {
        ask_head(look);
        return;
    }
    choose_range(look);
    ask_end(&look->ask);
    look->ask.method = HTTP_GET;
    look->ask.key = memory_copy(look->key, strlen(look->key));
    look->ask.into = look->wide ? look->wide : reading->into;
    look->ask.query = version_query(look);
    look->ask.room = look->room;
    look->ask.takes_start = look->from == 0;
    if (needs_range(look))
        ask_header(&look->ask, "range", "bytes=%" PRIu64 "-%" PRIu64, look->from,
            look->from + look->room - 1);
    look->ask.heard = on_bytes;
    ask_begin(look->place, &look->ask);
}

void
s3_read(struct backend *self, struct reading *reading)
{
    struct report report = { CAUSE_NONE, "" };
    struct look *look = look_new(self, reading->path, &report);

    reading->got = 0;
    reading->sealed_size = 0;
    if (!look) {
        reading->ended(reading, REFUSED, &report);
        return;
    }
    look->reading = reading;
    look_begin(look);
}
