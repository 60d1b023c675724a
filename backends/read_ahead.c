#include "backends/read_ahead.h"

#include "backends/request.h"
#include "base/clock.h"
#include "base/crypto/cipher.h"
#include "base/memory.h"

#include <stdatomic.h>
#include <sys/param.h>
#include <utlist.h>

enum {
    PIECE_MIN = 32 << 10,    /* a shorter read starts no request in the background */
    NEAR_BYTES = 4 << 20,    /* the reads of a download may overtake each other by so much */
    START_BYTES = 512 << 10, /* a reader often wants no more of the start of a file */
    RANGE_BYTES = 16 << 20,  /* the same for a reader from the middle */
    WINDOW_SMALL = 4 << 20,
    WINDOW_MAX = 32 << 20,
    WINDOW_MS = 500,
    SMALL_WINDOW_MS = 2000, /* a request in a small window may take so long */
    WINDOW_CHUNKS = 4,      /* so that the requests of a single reader overlap */
    WINDOWS_MAX = 64,
};

/* One request in the background, and later its result. */
struct chunk {
    struct chunk *prev, *next;
    struct fibers job;
    struct reading reading;
    enum outcome outcome;
    struct report report;
};

/* One sequential reader. */
struct read_window {
    struct read_window *prev, *next;
    struct read_ahead *all;
    uint64_t ahead_key;
    bool shows_damage, is_paced;
    uint64_t size;       /* of the file */
    uint64_t position;   /* the end of the farthest read */
    uint64_t opens_at;   /* reads before this offset start no chunk */
    uint64_t line_bytes; /* the window that the line can carry */
    uint64_t recent_bytes, used_ms;
    struct waiter *lock;  /* reads take turns, and so end in order */
    struct chunk *chunks; /* in order, without a gap */

    /* The reader of an encrypted file asks for the header again with each piece. */
    bool has_header;
    char header[CIPHER_HEADER];
    struct entry header_entry;

    char path[];
};

static atomic_size_t reserved_bytes; /* by all chunks of the process */

static uint64_t
end_of(const struct reading *reading)
{
    return reading->offset + reading->length;
}

static bool
accepts_version(const struct reading *reading, const struct entry *entry)
{
    return reading->if_version == 0 || reading->if_version == entry->version;
}

/* ---- chunks --------------------------------------------------------------------------------- */

/*
 * Double the window in a round of quick requests, and halve the window in a round of slow requests.
 * Requests share the line, so too many requests would all miss the reader's timeout.
 */
static void
adapt_to_line(struct read_window *window, size_t fetched_bytes, uint64_t took_ms)
{
    if (took_ms < (window->line_bytes > WINDOW_SMALL ? WINDOW_MS : SMALL_WINDOW_MS))
        window->line_bytes = MIN(window->line_bytes + fetched_bytes, WINDOW_MAX);
    else
        window->line_bytes -= MIN(window->line_bytes, fetched_bytes) / 2;
}

static enum outcome
chunk_job(struct fiber *fiber, void *owner, void *arg, struct report *unused)
{
    struct read_window *window = owner;
    struct read_ahead *all = window->all;
    struct chunk *chunk = arg;
    const uint64_t began_ms = clock_ms();

    (void) unused;
    all->request_count++;
    chunk->outcome = all->fetch(all->backend, fiber, &chunk->reading, &chunk->report);
    all->request_count--;
    adapt_to_line(window, chunk->reading.got, clock_ms() - began_ms);
    if (window->lock)
        pool_wake(window->lock);
    return DONE;
}

static bool
reserve_memory(size_t bytes)
{
    if (atomic_fetch_add(&reserved_bytes, bytes) + bytes <= READ_AHEAD_BYTES)
        return true;
    atomic_fetch_sub(&reserved_bytes, bytes);
    return false;
}

/*
 * Request a chunk. False: the requests or the memory are used up. The first chunk of a window is no
 * extra request, because its reader would otherwise ask the place itself.
 */
static bool
start_chunk(struct read_window *window, uint64_t offset, size_t length)
{
    const struct read_ahead *all = window->all;
    struct chunk *chunk;

    if ((window->chunks && all->request_count >= all->requests_max) || !reserve_memory(length))
        return false;
    chunk = memory_new(sizeof *chunk);
    chunk->job = (struct fibers){ .owner = window, .limit = 1 };
    chunk->reading = (struct reading){ .path = window->path,
        .offset = offset,
        .into = memory_resize(NULL, length),
        .length = length,
        .shows_damage = window->shows_damage,
        .is_paced = window->is_paced,
        .only_files = true };
    DL_APPEND(window->chunks, chunk);
    fiber_start(&chunk->job, chunk_job, NULL, chunk);
    return true;
}

static void
drop_chunks_before(struct read_window *window, uint64_t offset)
{
    while (window->chunks && end_of(&window->chunks->reading) <= offset) {
        struct chunk *chunk = window->chunks;

        DL_DELETE(window->chunks, chunk);
        fibers_cancel(&chunk->job);
        atomic_fetch_sub(&reserved_bytes, chunk->reading.length);
        free(chunk->reading.into);
        free(chunk);
    }
}

/* ---- windows -------------------------------------------------------------------------------- */

static void
window_free(struct read_ahead *self, struct read_window *window)
{
    drop_chunks_before(window, UINT64_MAX);
    DL_DELETE(self->windows, window);
    self->window_count--;
    free(window);
}

/* Free the idle windows, as long as any window exists. A reader does not say that it has left. */
static enum outcome
expiry_job(struct fiber *fiber, void *owner, void *arg, struct report *unused)
{
    struct read_ahead *self = owner;
    struct waiter waiter = { .pool = self->pool, .fiber = fiber };
    struct read_window *window, *next;

    (void) arg, (void) unused;
    while (self->windows && pool_wait(&waiter, clock_ms() + READ_AHEAD_IDLE_MS / 4))
        for (window = self->windows; window; window = next) {
            next = window->next;
            if (!window->lock && clock_ms() - window->used_ms >= READ_AHEAD_IDLE_MS)
                window_free(self, window);
        }
    return DONE;
}

/* Make room for a window. Random reads leave windows without chunks, and the oldest one yields. */
static bool
make_room(struct read_ahead *self)
{
    struct read_window *oldest = NULL;

    if (self->window_count < WINDOWS_MAX)
        return true;
    for (struct read_window *window = self->windows; window; window = window->next)
        if (!window->chunks && !window->lock)
            oldest = window;
    if (oldest)
        window_free(self, oldest);
    return self->window_count < WINDOWS_MAX;
}

/* Remember a finished read, if further pieces may follow. */
static void
add_window(struct read_ahead *self, const struct reading *first, uint64_t took_ms)
{
    struct read_window *window;

    if (first->got < PIECE_MIN || end_of(first) + first->length >= first->entry.size ||
        !make_room(self))
        return;
    window = memory_new(sizeof *window + strlen(first->path) + 1);
    *window = (struct read_window){ .all = self,
        .ahead_key = first->ahead_key,
        .shows_damage = first->shows_damage,
        .is_paced = first->is_paced,
        .size = first->entry.size,
        .position = end_of(first),
        .opens_at = first->offset < NEAR_BYTES ? START_BYTES : first->offset + RANGE_BYTES,
        .line_bytes = MIN(first->got * SMALL_WINDOW_MS / (took_ms + 1), 2 * WINDOW_SMALL),
        .recent_bytes = first->got,
        .used_ms = clock_ms() };
    strcpy(window->path, first->path);
    DL_PREPEND(self->windows, window);
    self->window_count++;
    self->expiry.owner = self;
    self->expiry.limit = 1;
    if (!self->expiry.running)
        fiber_start(&self->expiry, expiry_job, NULL, NULL);
}

static bool
has_same_key(const struct read_window *window, const struct reading *reading)
{
    return window->ahead_key == reading->ahead_key && strcmp(window->path, reading->path) == 0;
}

/* Find the window that the read continues, or NULL. Each download of a file has its own window. */
static struct read_window *
find_window(const struct read_ahead *self, const struct reading *reading)
{
    struct read_window *nearest = NULL;
    uint64_t least = NEAR_BYTES;

    if (reading->offset < PIECE_MIN)
        return NULL;
    for (struct read_window *window = self->windows; window; window = window->next) {
        const uint64_t distance =
            MAX(window->position, reading->offset) - MIN(window->position, reading->offset);

        if (distance < least && has_same_key(window, reading) &&
            window->shows_damage == reading->shows_damage) {
            nearest = window;
            least = distance;
        }
    }
    return nearest;
}

/* Count this window, and the others that have chunks. */
static uint64_t
count_sharers(const struct read_window *window)
{
    uint64_t sharers = 1;

    for (const struct read_window *other = window->all->windows; other; other = other->next)
        sharers += other != window && other->chunks;
    return sharers;
}

/* Count a read, and return the new size of the window. Earlier reads fade within WINDOW_MS. */
static uint64_t
resize_window(struct read_window *window, size_t read_bytes)
{
    const uint64_t now_ms = clock_ms(), passed_ms = MIN(now_ms - window->used_ms, WINDOW_MS);
    const uint64_t most = MIN(window->line_bytes, READ_AHEAD_BYTES / count_sharers(window));

    window->recent_bytes = window->recent_bytes * (WINDOW_MS - passed_ms) / WINDOW_MS + read_bytes;
    window->used_ms = now_ms;
    return MAX(read_bytes, MIN(WINDOW_SMALL + window->recent_bytes, most));
}

/*
 * Request the chunks that fit into the window. A chunk holds a whole number of such reads. The
 * requests of many readers overlap anyway, so each of them asks for fewer and larger chunks.
 */
static void
fill_window(struct read_window *window, const struct reading *reading, uint64_t window_bytes)
{
    const uint64_t sharers = count_sharers(window);
    const uint64_t requests = howmany(window->all->requests_max, sharers);
    const uint64_t most = MIN(window_bytes / MIN(requests, WINDOW_CHUNKS), READ_AHEAD_CHUNK_MAX);
    const uint64_t length = MAX(most / reading->length, 1) * reading->length;
    uint64_t offset = window->chunks ? end_of(&window->chunks->prev->reading) : reading->offset;

    while (offset < window->size && offset + length <= reading->offset + window_bytes &&
        start_chunk(window, offset, (size_t) MIN(length, window->size - offset)))
        offset += length;
}

/* ---- reads ---------------------------------------------------------------------------------- */

/* Read from the place. A saved header may be the cause of a failure: the file may be new. */
static enum outcome
read_directly(struct read_ahead *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    enum outcome outcome;

    reading->got = 0;
    outcome = self->fetch(self->backend, fiber, reading, report);
    for (struct read_window *window = self->windows; window; window = window->next)
        if (outcome != DONE && has_same_key(window, reading))
            window->has_header = false;
    return outcome;
}

static enum outcome
read_header(struct read_ahead *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    struct waiter waiter = { .pool = self->pool, .fiber = fiber };
    struct read_window *window = self->windows;
    enum outcome outcome = DONE;

    while (window && !has_same_key(window, reading))
        window = window->next;
    if (!window)
        return read_directly(self, fiber, reading, report);
    if (!pool_lock(&window->lock, &waiter)) {
        outcome = report_cancelled(report);
    } else if (window->has_header && accepts_version(reading, &window->header_entry)) {
        memcpy(reading->into, window->header, CIPHER_HEADER);
        reading->got = CIPHER_HEADER;
        reading->entry = window->header_entry;
    } else {
        outcome = read_directly(self, fiber, reading, report);
        memcpy(window->header, reading->into, reading->got);
        window->has_header = outcome == DONE && reading->got == CIPHER_HEADER;
        window->header_entry = reading->entry;
    }
    pool_unlock(&window->lock, &waiter);
    return outcome;
}

/* Append a chunk's part of the wanted bytes. False: the chunk has failed, or the file has changed. */
static bool
copy_chunk(const struct chunk *chunk, struct reading *reading)
{
    const struct reading *fetched = &chunk->reading;
    const size_t skipped = (size_t) (reading->offset + reading->got - fetched->offset);
    const size_t length = MIN(fetched->length - skipped, reading->length - reading->got);
    const bool mixes_versions =
        reading->got > 0 && reading->entry.version != fetched->entry.version;

    if (chunk->outcome != DONE || fetched->got < fetched->length || mixes_versions ||
        !accepts_version(reading, &fetched->entry))
        return false;
    memcpy((char *) reading->into + reading->got, (char *) fetched->into + skipped, length);
    reading->is_unchecked = fetched->is_unchecked || (reading->got > 0 && reading->is_unchecked);
    reading->got += length;
    reading->entry = fetched->entry;
    return true;
}

/*
 * Answer a read from the chunks. REFUSED, without a report: only the place can answer. The failure
 * of a chunk is passed on, because a bucket reports a wrong hash only once. But damage may be in a
 * part of the chunk that the read does not want.
 */
static enum outcome
read_chunks(struct read_window *window, struct reading *reading, struct report *report)
{
    if (!window->chunks || reading->offset < window->chunks->reading.offset)
        return REFUSED;
    for (const struct chunk *chunk = window->chunks; chunk; chunk = chunk->next) {
        while (chunk->job.running)
            if (!pool_wait(window->lock, NO_DEADLINE))
                return report_cancelled(report);
        if (!copy_chunk(chunk, reading)) {
            const bool is_final = chunk->outcome == RETRY && chunk->report.cause != CAUSE_DAMAGED;

            *report = chunk->report;
            reading->entry = chunk->reading.entry;
            reading->got = 0;
            drop_chunks_before(window, UINT64_MAX);
            window->recent_bytes = 0;
            return is_final ? RETRY : REFUSED;
        }
        if (reading->offset + reading->got == MIN(end_of(reading), reading->entry.size))
            return DONE;
    }
    return REFUSED;
}

static enum outcome
read_in_window(struct read_ahead *self, struct read_window *window, struct fiber *fiber,
    struct reading *reading, struct report *report)
{
    struct waiter waiter = { .pool = self->pool, .fiber = fiber };
    const bool is_sequential = reading->length >= PIECE_MIN &&
        reading->offset <= window->position && end_of(reading) > window->position;
    enum outcome outcome;

    window->position = MAX(window->position, end_of(reading));
    DL_DELETE(self->windows, window);
    DL_PREPEND(self->windows, window);
    if (pool_lock(&window->lock, &waiter)) {
        const uint64_t window_bytes = resize_window(window, reading->length);

        drop_chunks_before(window, reading->offset);
        if (is_sequential && reading->offset >= window->opens_at)
            fill_window(window, reading, window_bytes);
        outcome = read_chunks(window, reading, report);
    } else {
        outcome = report_cancelled(report);
    }
    pool_unlock(&window->lock, &waiter);
    if (!window->lock && window->position >= window->size)
        window_free(self, window);
    return outcome == REFUSED ? read_directly(self, fiber, reading, report) : outcome;
}

enum outcome
read_ahead_read(struct read_ahead *self, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    const bool may_be_piece = reading->length > 0 && reading->length <= READ_AHEAD_CHUNK_MAX &&
        reading->offset <= INT64_MAX;
    const uint64_t began_ms = clock_ms();
    struct read_window *window;
    enum outcome outcome;

    if (reading->ahead_key == 0 || self->requests_max == 0 || !may_be_piece)
        return self->fetch(self->backend, fiber, reading, report);
    if (reading->offset == 0 && reading->length == CIPHER_HEADER && !reading->attributes)
        return read_header(self, fiber, reading, report);
    window = reading->attributes ? NULL : find_window(self, reading);
    if (window)
        return read_in_window(self, window, fiber, reading, report);
    outcome = read_directly(self, fiber, reading, report);
    if (outcome == DONE)
        add_window(self, reading, clock_ms() - began_ms);
    return outcome;
}

void
read_ahead_fini(struct read_ahead *self)
{
    fibers_cancel(&self->expiry);
    while (self->windows)
        window_free(self, self->windows);
}
