/*
 * disk_nodes - the visible state and the durable state of bytes and names.
 */

#include "tests/sim/disk/disk_internal.h"

#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

enum { WRITTEN_BACK_PER_MILLE = 20 };

struct disks *disks;

bool
node_is_directory(const struct node *node)
{
    return S_ISDIR(node->visible.mode);
}

/* ---- bytes -------------------------------------------------------------------------- */

static unsigned char *
page_new(const unsigned char *like)
{
    unsigned char *bytes = disks->free_pages;

    if (bytes)
        memcpy(&disks->free_pages, bytes, sizeof disks->free_pages);
    else
        bytes = arena_new(PAGE_BYTES);
    if (like)
        memcpy(bytes, like, PAGE_BYTES);
    else
        memset(bytes, 0, PAGE_BYTES);
    return bytes;
}

static void
page_free(const unsigned char *bytes)
{
    unsigned char *page = (unsigned char *) (uintptr_t) bytes;

    if (!page)
        return;
    memcpy(page, &disks->free_pages, sizeof disks->free_pages);
    disks->free_pages = page;
}

/* Make the visible bytes durable. */
static void
page_persist(struct page *page)
{
    if (!page->is_own || page->is_lost)
        return;
    page_free(page->durable);
    page->durable = page->visible;
    page->is_own = false;
}

static void
page_forget(struct page *page)
{
    if (page->is_own)
        page_free(page->visible);
    page->visible = (unsigned char *) (uintptr_t) page->durable;
    page->is_own = page->is_lost = false;
}

static struct page *
page_at(struct node *node, size_t number)
{
    if (number >= node->page_capacity) {
        const size_t capacity = (number + 1) * 2;
        struct page *pages = arena_new(capacity * sizeof *pages);

        if (node->page_capacity > 0)
            memcpy(pages, node->pages, node->page_capacity * sizeof *pages);
        node->pages = pages;
        node->page_capacity = capacity;
    }
    return &node->pages[number];
}

static bool
is_same(const unsigned char *page, const void *bytes, size_t start, size_t length)
{
    static const unsigned char zeros[PAGE_BYTES];

    return memcmp(page ? page + start : zeros, bytes, length) == 0;
}

static void
page_write(struct page *page, const void *from, size_t start, size_t length)
{
    if (is_same(page->visible, from, start, length) && !page->is_lost)
        return;
    if (!page->is_own)
        page->visible = page_new(page->visible);
    page->is_own = true;
    page->is_lost = false;
    memcpy(page->visible + start, from, length);
    if (random_chance(disks->random, WRITTEN_BACK_PER_MILLE)) {
        page_free(page->durable);
        page->durable = page_new(page->visible);
    }
}

void
node_read(const struct node *node, void *into, size_t bytes, uint64_t offset)
{
    char *to = into;

    for (size_t done = 0, piece; done < bytes; done += piece) {
        const size_t number = (offset + done) / PAGE_BYTES, start = (offset + done) % PAGE_BYTES;
        const unsigned char *page =
            number < node->page_capacity ? node->pages[number].visible : NULL;

        piece = PAGE_BYTES - start < bytes - done ? PAGE_BYTES - start : bytes - done;
        if (page)
            memcpy(to + done, page + start, piece);
        else
            memset(to + done, 0, piece);
    }
}

void
node_touch(struct node *node)
{
    const uint64_t now_ns = sim_wall_ns() + disks->tick++;

    node->visible.mtime.tv_sec = (time_t) (now_ns / 1000000000);
    node->visible.mtime.tv_nsec = (long) (now_ns % 1000000000);
    node->visible.ctime = node->visible.mtime;
}

void
node_write(struct node *node, const void *from, size_t bytes, uint64_t offset)
{
    for (size_t done = 0, piece; done < bytes; done += piece) {
        const size_t start = (offset + done) % PAGE_BYTES;

        piece = PAGE_BYTES - start < bytes - done ? PAGE_BYTES - start : bytes - done;
        page_write(page_at(node, (offset + done) / PAGE_BYTES), (const char *) from + done, start,
            piece);
    }
    if (offset + bytes > node->visible.size)
        node->visible.size = offset + bytes;
    node_touch(node);
}

void
node_evict_lost(struct node *node)
{
    for (size_t i = 0; i < node->page_capacity; i++)
        if (node->pages[i].is_lost)
            page_forget(&node->pages[i]);
}

void
node_resize(struct node *node, uint64_t size)
{
    static const char zeros[PAGE_BYTES];

    for (uint64_t at = size; at < node->visible.size;) {
        const uint64_t left = PAGE_BYTES - at % PAGE_BYTES;

        page_write(page_at(node, at / PAGE_BYTES), zeros, at % PAGE_BYTES, left);
        at += left;
    }
    node->visible.size = size;
    node_touch(node);
}

/* ---- names --------------------------------------------------------------------------- */

struct name *
names_find(struct name *first, const char *text)
{
    while (first && strcmp(first->text, text) != 0)
        first = first->next;
    return first;
}

static void
put_name(struct name **names, const char *text, struct node *node)
{
    struct name *name = names_find(*names, text);

    if (name && !node) {
        DL_DELETE(*names, name);
    } else if (name) {
        name->node = node;
    } else if (node) {
        name = arena_new(sizeof *name);
        name->text = arena_text(text);
        name->node = node;
        DL_APPEND(*names, name);
    }
}

static void
count_links(struct slot slot, int more)
{
    struct name *name = slot.directory ? names_find(slot.directory->names, slot.text) : NULL;

    if (name)
        name->node->links += (unsigned) more;
}

void
names_change(struct node *node, struct slot from, struct slot to)
{
    if (from.directory) {
        count_links(from, -1);
        put_name(&from.directory->names, from.text, NULL);
        node_touch(from.directory);
    }
    if (to.directory) {
        count_links(to, -1);
        put_name(&to.directory->names, to.text, node);
        count_links(to, 1);
        node_touch(to.directory);
    }
    if (disks->change_count == CHANGES_MAX)
        abort();
    disks->changes[disks->change_count++] = (struct name_change){ node, from, to, false };
}

static bool
is_same_slot(const struct slot *a, const struct slot *b)
{
    return a->directory && a->directory == b->directory && strcmp(a->text, b->text) == 0;
}

/*
 * Return true if `later` depends on `earlier`: on a name that `earlier` gave, or on the shape of
 * the tree.
 */
static bool
builds_on(const struct name_change *later, const struct name_change *earlier)
{
    const unsigned device = later->node->device;

    if (disks->devices[device].is_ordered && earlier->node->device == device)
        return true;
    if (node_is_directory(later->node) && node_is_directory(earlier->node))
        return true;
    return is_same_slot(&later->from, &earlier->from) || is_same_slot(&later->from, &earlier->to) ||
        is_same_slot(&later->to, &earlier->from) || is_same_slot(&later->to, &earlier->to);
}

static void
choose_dependencies(void)
{
    for (size_t later = disks->change_count; later-- > 0;)
        for (size_t i = 0; i < later && disks->changes[later].is_chosen; i++)
            if (!disks->changes[i].is_chosen)
                disks->changes[i].is_chosen = builds_on(&disks->changes[later], &disks->changes[i]);
}

/* Make the chosen changes durable. The remaining changes stay pending. */
static void
persist_chosen(void)
{
    size_t left = 0;

    choose_dependencies();
    for (size_t i = 0; i < disks->change_count; i++) {
        const struct name_change change = disks->changes[i];

        if (!change.is_chosen) {
            disks->changes[left++] = change;
            continue;
        }
        if (change.from.directory)
            put_name(&change.from.directory->durable_names, change.from.text, NULL);
        if (change.to.directory)
            put_name(&change.to.directory->durable_names, change.to.text, change.node);
    }
    disks->change_count = left;
}

void
names_sync(const struct node *directory)
{
    for (size_t i = 0; i < disks->change_count; i++) {
        struct name_change *change = &disks->changes[i];

        change->is_chosen =
            change->from.directory == directory || change->to.directory == directory;
    }
    persist_chosen();
}

/* ---- syncs ----------------------------------------------------------------------------- */

struct node *
disk_node_new(struct node *parent, const char *name, mode_t mode)
{
    struct node *node = arena_new(sizeof *node);

    if (disks->node_count == NODES_MAX)
        abort();
    node->number = disks->node_count;
    disks->nodes[disks->node_count++] = node;
    node->device = parent ? parent->device : 0;
    node->visible.mode = node->durable.mode = mode;
    node->path = arena_text(name);
    node_touch(node);
    if (parent) {
        const size_t length = strlen(parent->path) + strlen(name) + 2;

        node->path = arena_new(length);
        snprintf(node->path, length, "%s/%s", parent->path, name);
    }
    if (parent && *name)
        names_change(node, (struct slot){ NULL, NULL }, (struct slot){ parent, arena_text(name) });
    return node;
}

void
node_sync(struct node *node, bool has_attributes)
{
    for (size_t i = 0; i < node->page_capacity; i++)
        page_persist(&node->pages[i]);
    node->durable.size = node->visible.size;
    if (has_attributes)
        node->durable = node->visible;
    if (disks->devices[node->device].is_ordered && disks->change_count > 0) {
        for (size_t i = 0; i < disks->change_count; i++)
            disks->changes[i].is_chosen = disks->changes[i].node->device == node->device;
        persist_chosen();
    }
}

bool
node_drop(struct node *node)
{
    bool has_loss = false;

    for (size_t i = 0; i < node->page_capacity; i++)
        if (node->pages[i].is_own && random_chance(disks->random, 500))
            has_loss = node->pages[i].is_lost = true;
    return has_loss;
}

void
device_sync(unsigned device)
{
    for (size_t i = 0; i < disks->change_count; i++)
        disks->changes[i].is_chosen = disks->changes[i].node->device == device;
    persist_chosen();
    for (unsigned i = 0; i < disks->node_count; i++)
        if (disks->nodes[i]->device == device)
            node_sync(disks->nodes[i], true);
}

void
device_drop(unsigned device)
{
    for (unsigned i = 0; i < disks->node_count; i++)
        if (disks->nodes[i]->device == device)
            disks->nodes[i]->has_unseen_loss |= node_drop(disks->nodes[i]);
}

/* ---- power cuts ------------------------------------------------------------------------ */

/* Give each sector of an unsynced page either the old or the new content. */
static void
tear(struct page *page, uint64_t kept_per_mille)
{
    unsigned char *left = page_new(page->durable);

    for (size_t at = 0; at < PAGE_BYTES && !page->is_lost; at += SECTOR_BYTES)
        if (random_chance(disks->random, kept_per_mille))
            memcpy(left + at, page->visible + at, SECTOR_BYTES);
    page_free(page->durable);
    page->durable = left;
    page_forget(page);
}

static void
cut_node(struct node *node, uint64_t kept_per_mille)
{
    for (size_t i = 0; i < node->page_capacity; i++)
        if (node->pages[i].is_own)
            tear(&node->pages[i], kept_per_mille);
    if (random_chance(disks->random, kept_per_mille))
        node->durable.size = node->visible.size;
    if (random_chance(disks->random, kept_per_mille)) {
        const uint64_t size = node->durable.size;

        node->durable = node->visible;
        node->durable.size = size;
    }
    node->visible = node->durable;
    node->has_unseen_loss = false;
}

static void
copy_names(struct node *node)
{
    const struct name *name;

    node->names = NULL;
    DL_FOREACH(node->durable_names, name)
    {
        put_name(&node->names, name->text, name->node);
    }
}

static void
count_all_links(void)
{
    const struct name *name;

    for (unsigned i = 0; i < disks->node_count; i++)
        disks->nodes[i]->links = 0;
    for (unsigned i = 0; i < disks->node_count; i++)
        DL_FOREACH(disks->nodes[i]->names, name)
        {
            name->node->links++;
        }
}

/*
 * Pick the share of changes that survive a power cut.  Often none or all of the unsynced changes
 * survive.  Otherwise, each part survives at random.
 */
static uint64_t
pick_kept(void)
{
    static const uint64_t kept[] = { 0, 0, 100, 500, 900, 1000 };

    return kept[random_below(disks->random, sizeof kept / sizeof *kept)];
}

/* Drop the device's changes of names that are not durable. */
static void
drop_changes(unsigned device)
{
    size_t left = 0;

    for (size_t i = 0; i < disks->change_count; i++)
        if (device != DEVICES_MAX && disks->changes[i].node->device != device)
            disks->changes[left++] = disks->changes[i];
    disks->change_count = left;
}

void
sim_disk_keep_last_name(unsigned device)
{
    const bool was_ordered = disks->devices[device].is_ordered;
    bool is_last = true;

    for (size_t i = disks->change_count; i-- > 0;) {
        struct name_change *change = &disks->changes[i];

        change->is_chosen = is_last && change->node->device == device;
        is_last &= !change->is_chosen;
    }
    disks->devices[device].is_ordered = false;
    persist_chosen();
    disks->devices[device].is_ordered = was_ordered;
    drop_changes(device);
}

void
sim_disk_cut(unsigned device)
{
    const uint64_t names_kept = pick_kept(), bytes_kept = pick_kept();

    for (size_t i = 0; i < disks->change_count; i++) {
        struct name_change *change = &disks->changes[i];

        change->is_chosen = (device == DEVICES_MAX || change->node->device == device) &&
            random_chance(disks->random, names_kept);
    }
    persist_chosen();
    drop_changes(device);
    for (unsigned i = 0; i < disks->node_count; i++) {
        if (device != DEVICES_MAX && disks->nodes[i]->device != device)
            continue;
        cut_node(disks->nodes[i], bytes_kept);
        copy_names(disks->nodes[i]);
    }
    count_all_links();
}
