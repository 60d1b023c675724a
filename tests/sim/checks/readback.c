#include "tests/sim/checks/readback.h"

#include "base/memory.h"
#include "tests/sim/checks/attributes.h"
#include "tests/sim/pieces.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/world.h"

#include <stdlib.h>
#include <string.h>

#define URI "viking://resources/"
#define PLACE "/default/resources/"

enum { READBACK_ID = 7, PAGE_ENTRIES = 500 };

static struct snapshot seen;
static size_t next_file;     /* to be read */
static struct bytes content; /* of that file, so far */
static bool is_listed, waits;
static bool is_described; /* the file was read, and its attributes are asked for */

static void
ask_list(void)
{
    char *after = seen.count > 0 ? world->readback_after : "";

    sim_send(view_of("op"),
        &(struct message){ .tag = LIST,
            .list = { .id = READBACK_ID,
                .uri = view_of(URI SIM_TOP),
                .after = view_of(after),
                .limit = PAGE_ENTRIES } },
        NULL);
}

/* Request the next file.  Return false when all files have been read. */
static bool
ask_file(void)
{
    while (next_file < seen.count && seen.at[next_file].is_directory)
        next_file++;
    if (next_file == seen.count)
        return false;
    content.length = 0;
    is_described = false;
    pieces_read(view_of("op"), READBACK_ID, seen.at[next_file].path + strlen(PLACE));
    return true;
}

void
readback_begin(void)
{
    ask_list();
}

void
readback_retry(void)
{
    if (!waits)
        return;
    waits = false;
    if (is_listed)
        ask_file();
    else
        ask_list();
}

static void
add_entry(const struct message_entry *entry)
{
    struct snapshot_entry found = { .is_directory = entry->is_directory,
        .mode = (unsigned) entry->mode,
        .size = entry->size,
        .hash = "-" };

    found.path = memory_print(PLACE "%.*s", (int) (entry->uri.length - strlen(URI)),
        entry->uri.at + strlen(URI));
    snapshot_add(&seen, &found);
}

static bool
on_page(struct envelope *envelope)
{
    const struct message_page *page = &envelope_message(envelope)->page;
    struct view entries = body_view(envelope_body(envelope));
    struct message m;

    while (message_next(&entries, &m))
        if (m.tag == ENTRY)
            add_entry(&m.entry);
    snprintf(world->readback_after, sizeof world->readback_after, "%.*s", VIEW(page->next));
    is_listed = !page->more;
    if (!is_listed)
        ask_list();
    return is_listed && !ask_file();
}

static bool
on_content(struct envelope *envelope)
{
    struct snapshot_entry *found = &seen.at[next_file];

    if (!pieces_receive(view_of("op"), found->path + strlen(PLACE), envelope, &content))
        return false;
    if (content.length != found->size)
        world_fail("I5 size", "%s is listed with %zu bytes, and has %zu", found->path,
            (size_t) found->size, content.length);
    if (settings_is_in_bucket(&world->settings, 0))
        found->mode = (unsigned) envelope_message(envelope)->content.mode; /* not in listings */
    hash_print(content.at ? content.at : "", content.length, found->hash);
    is_described = world->script.settings.has_attributes;
    if (is_described) {
        char *uri = memory_print(URI "%s", found->path + strlen(PLACE));

        sim_send(view_of("op"),
            &(struct message){ STAT, .stat = { READBACK_ID, view_of(uri), true } }, NULL);
        free(uri);
        return false;
    }
    next_file++;
    return !ask_file();
}

static bool
on_description(struct envelope *envelope)
{
    struct view entries = body_view(envelope_body(envelope));
    struct message m;

    if (message_next(&entries, &m))
        attributes_check_file("a client", &seen.at[next_file], m.entry.attributes);
    next_file++;
    return !ask_file();
}

static bool
on_failure(const struct message_answer *m)
{
    waits = m->outcome == RETRY;
    if (!waits && is_listed)
        world_fail("I5 unreadable", "%s: %.*s", seen.at[next_file].path, VIEW(m->reason));
    return !waits;
}

bool
readback_receive(struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);
    bool is_over = false;

    if (m->tag == PAGE && m->page.id == READBACK_ID)
        is_over = is_described ? on_description(envelope) : on_page(envelope);
    else if (m->tag == CONTENT)
        is_over = on_content(envelope);
    else if (m->tag == ANSWER && m->answer.id == READBACK_ID)
        is_over = on_failure(&m->answer);
    if (is_over) {
        snapshot_sort(&seen);
        world_keep(&world->readback, &seen);
    }
    return is_over;
}
