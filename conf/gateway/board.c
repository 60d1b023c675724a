#include "conf/gateway/board.h"

#include "base/clock.h"
#include "base/content_hash.h"
#include "base/system/program.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <xxhash.h>

int
board_create(void)
{
    return program_memory_new("board", sizeof(struct board));
}

struct board *
board_map(int fd)
{
    void *memory = mmap(nullptr, sizeof(struct board), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    return memory == MAP_FAILED ? nullptr : memory;
}

void
board_unmap(struct board **self)
{
    if (*self)
        munmap(*self, sizeof **self);
    *self = nullptr;
}

uint64_t
board_digest(char *const *domains)
{
    uint64_t digest = 0;

    for (; domains && *domains; domains++)
        digest = XXH3_64bits_withSeed(*domains, strlen(*domains), digest);
    return digest;
}

/* ---- the age of the rows --------------------------------------------------------------------- */

struct board_time
board_now(void)
{
    return (struct board_time){ (int64_t) clock_boot_ms(), clock_wall_ns() / 1000000 };
}

uint64_t
board_age_ms(const struct board *self, struct board_time now)
{
    const uint64_t asked_wall_ms = self->asked_wall_ms;
    const int64_t boot_age_ms = now.boot_ms - self->asked_ms;

    if (asked_wall_ms == 0 || now.wall_ms < asked_wall_ms)
        return UINT64_MAX;
    return MAX(now.wall_ms - asked_wall_ms, (uint64_t) MAX(boot_age_ms, 0));
}

/* Only an outage depends on the wall clock, because only an outage outlasts a boot. */
enum board_mode
board_mode(const struct board *self, struct board_time now)
{
    const int64_t silent_ms = now.boot_ms - self->asked_ms;

    if (self->is_current && silent_ms <= FRESH_MS)
        return IS_FRESH;
    if (self->cut_ms != 0 && silent_ms >= SILENCE_MS && board_age_ms(self, now) < OUTAGE_MS)
        return IN_OUTAGE;
    return PASSES_ON;
}

/* ---- permits --------------------------------------------------------------------------------- */

static size_t
slot_of(const char *path)
{
    return XXH3_64bits(path, strlen(path)) % PERMIT_SLOTS;
}

uint64_t
board_read_permit(const struct board *self, const char *path)
{
    return self->holds_tree ? 0 : self->permits[slot_of(path)];
}

uint64_t
board_permit_for(const char *path, uint64_t size, uint64_t mtime_ns)
{
    return XXH3_64bits_withSeed(path, strlen(path), read_version(size, mtime_ns)) | 1;
}

void
board_set_permit(struct board *self, const char *path, uint64_t permit)
{
    self->permits[slot_of(path)] = permit;
}

void
board_clear_permits(struct board *self)
{
    for (size_t i = 0; i < PERMIT_SLOTS; i++)
        if (self->permits[i] != 0)
            self->permits[i] = 0;
}
