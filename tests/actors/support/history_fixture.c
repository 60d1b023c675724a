#include "tests/actors/support/history_fixture.h"

#include "base/clock.h"
#include "base/fault/fault.h"
#include "base/memory.h"
#include "tests/check.h"

_Atomic uint64_t now_ns, skipped_ns, frozen_ns;
uint64_t position;
static const struct clock_source *real_clock;

uint64_t
monotonic_ns(void)
{
    return frozen_ns > 0 ? frozen_ns : real_clock->monotonic_ns() + skipped_ns;
}

static uint64_t
wall_ns(void)
{
    return now_ns;
}

void
begin_with_keep_days(uint64_t days)
{
    static const struct clock_source source = { monotonic_ns, wall_ns };

    real_clock = real_clock ? real_clock : clock_source;
    clock_source = &source;
    now_ns = NOON;
    backup_keep_days = days;
    position = 1;
    begin_backup();
}

void
begin(void)
{
    begin_with_keep_days(4);
}

void
change(const char *path, const char *content)
{
    offer_file(++position, path, content, content ? inlined : plain);
    check(result_of(position) == DONE);
}

void
append(const char *path, const char *whole)
{
    reported.pull = 0;
    offer_file(++position, path, whole, (struct message_offer){ .appended = true });
    while (!reported.pull)
        receive_report();
    supply_content(whole + reported.offset);
    check(result_of(position) == DONE);
}

void
rename_file(const char *from, const char *to, const char *content)
{
    struct message_item tombstone = row_at(position + 2, from, REMOVE);

    tombstone.seq = ++position;
    check(!offer_pulls(position, to, content));
    offer_row(tombstone, NULL, (struct message_offer){ .moved = true });
    check(result_of(++position) == DONE);
}

/* Reach a new point with a new directory, and so begin the reviews. A comparison needs a round. */
static enum outcome
try_tick(void)
{
    char path[32];

    snprintf(path, sizeof path, "/tick%d", (int) ++position);
    skipped_ns += SECOND_NS;
    offer_row(row_at(position, path, MKDIR), NULL, (struct message_offer){ .checks = true });
    return result_of(position);
}

void
tick(void)
{
    check(try_tick() == DONE);
}

void
fill_place(void)
{
    fault_plan("call=write path=/.knarr-manifest do=ENOSPC");
}

void
pass_while_full(void)
{
    for (int i = 0; i < 4; i++)
        check(try_tick() == RETRY);
}

void
crash(void)
{
    fill_place();
    stop_backup();
    fault_plan(NULL);
}

void
pass(uint64_t ns)
{
    tick();
    now_ns += ns;
    tick();
    tick();
}

void
pass_days(unsigned days)
{
    while (days-- > 0)
        pass(DAY_NS);
}

/* Our clock outruns the disk's, so we make sure that the directory's time changes. */
void
prune_path_before(const char *path, uint64_t before_ns)
{
    char *order = memory_print("printf %%s '%s' >order && touch -d @%lld order && "
                               "mv order .knarr-prune && touch -r .knarr-prune .",
        path, (long long) (before_ns / SECOND_NS));

    check(in_place(order));
    while (in_place("test -e .knarr-prune"))
        try_tick();
    free(order);
}

void
prune_before(uint64_t before_ns)
{
    prune_path_before("", before_ns);
}

bool
keeps(const char *contents)
{
    char *command =
        memory_print("test \"$(grep -rsh '' .knarr-prior | sort | xargs)\" = '%s'", contents);
    const bool is_equal = in_place(command);

    free(command);
    return is_equal;
}

struct item
first_saved(struct item_search search)
{
    struct blocking reader = { .kind = backend_kind_find("local") };
    struct manifest manifest = { .index = NULL };
    struct item item = { .path = NULL };
    struct report report;

    stop_backup();
    check(reader.kind->open(&reader.backend,
              &(struct backend_args){ .name = "b1", .place = backup_directory, .is_reader = true },
              &report) == DONE);
    check(manifest_open(&manifest, reader, NULL, &report) == DONE);
    manifest_first(&manifest, search, &item);
    manifest_close(&manifest);
    reader.kind->close(&reader.backend);
    start_backup();
    return item;
}

struct item
oldest_row(const char *path)
{
    return first_saved((struct item_search){ ITEMS_LATER, .path = path });
}

bool
has_oldest_version(const char *path, const char *content)
{
    struct item old = oldest_row(path);
    const bool has = old.path && old.row.kind == PUT && old.row.size == strlen(content);

    item_fini(&old);
    return has;
}
