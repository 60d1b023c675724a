#include "tests/sim/checks/leak.h"

#include "tests/history/payload.h"
#include "tests/sim/disk/disk_internal.h"
#include "tests/sim/world.h"

#include <string.h>

enum { MARK_BYTES = 8, SLOTS = 1 << 14 };

/* The first bytes of each write of the script. Other data matches only by accident. */
static struct {
    uint64_t mark;
    size_t action;
} marks[SLOTS];

static size_t
slot_of(uint64_t mark)
{
    size_t slot = mark % SLOTS;

    while (marks[slot].mark != 0 && marks[slot].mark != mark)
        slot = (slot + 1) % SLOTS;
    return slot;
}

static void
learn_marks(void)
{
    for (size_t i = 0; i < world->script.count; i++) {
        const struct step *step = &world->script.actions[i].step;
        uint64_t mark;
        size_t slot;

        if (world->script.actions[i].kind != ACTION_CHANGE || step->size < MARK_BYTES)
            continue;
        payload_fill(i + 1, 0, &mark, sizeof mark);
        slot = slot_of(mark);
        marks[slot].mark = mark;
        marks[slot].action = i;
    }
}

void
leak_check(unsigned place, const char *path, struct view bytes)
{
    if (!settings_encrypts(&world->settings, place))
        return;
    for (size_t i = 0; i + MARK_BYTES <= bytes.length; i++) {
        uint64_t mark;
        size_t slot;

        memcpy(&mark, bytes.at + i, sizeof mark);
        if (mark == 0)
            continue;
        slot = slot_of(mark);
        if (marks[slot].mark == 0)
            continue;
        world_fail("I8 plain", "%s gets what action %zu writes as it is", path, marks[slot].action);
        run_end(END_BROKEN);
    }
}

static void
check(int fd, const void *bytes, size_t length)
{
    const struct node *node = disk_node(fd);

    leak_check(node->device, node->path, (struct view){ bytes, length });
}

static ssize_t
checked_pwrite(int fd, const void *from, size_t bytes, off_t offset)
{
    check(fd, from, bytes);
    return sim_disk.pwrite(fd, from, bytes, offset);
}

static ssize_t
checked_pwritev(int fd, const struct iovec *from, int count, off_t offset)
{
    for (int i = 0; i < count; i++)
        check(fd, from[i].iov_base, from[i].iov_len);
    return sim_disk.pwritev(fd, from, count, offset);
}

const struct disk *
leak_disk(void)
{
    static struct disk checked;

    if (!world->settings.encrypts)
        return &sim_disk;
    learn_marks();
    checked = sim_disk;
    checked.pwrite = checked_pwrite;
    checked.pwritev = checked_pwritev;
    return &checked;
}
