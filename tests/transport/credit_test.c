#include "transport/credit.h"

#include "tests/check.h"

enum { PIECE = 16 << 10, PIECES = 1 << 16 };

static const uint64_t ms = 1000000, second = 1000 * ms;

/* A link and its pieces in transit, in the order of arrival. */
struct way {
    struct credit credit;
    uint64_t rate, trip_ns, now_ns, idle_ns;
    uint64_t taken_ns[PIECES];
    size_t sent, taken;
    uint64_t longest_ns; /* the longest wait of a piece for earlier pieces */
};

static struct way way;

static void
way_begin(double rate_mbit, double trip_ms)
{
    way = (struct way){ .rate = (uint64_t) (rate_mbit * 125000),
        .trip_ns = (uint64_t) (trip_ms * (double) ms),
        .now_ns = second };
}

static void
way_send(void)
{
    if (way.idle_ns < way.now_ns)
        way.idle_ns = way.now_ns;
    if (way.idle_ns - way.now_ns > way.longest_ns)
        way.longest_ns = way.idle_ns - way.now_ns;
    way.idle_ns += PIECE * second / way.rate;
    way.taken_ns[way.sent++ % PIECES] = way.idle_ns + way.trip_ns;
    credit_send(&way.credit, PIECE, way.now_ns);
    check(way.sent - way.taken < PIECES);
}

/* The sender always has more data. Returns the used share of the link. */
static double
way_use(uint64_t for_ns)
{
    const uint64_t began_ns = way.now_ns, before = way.credit.taken;

    way.longest_ns = 0;
    while (way.now_ns < began_ns + for_ns) {
        while (credit_has_room(&way.credit))
            way_send();
        way.now_ns = way.taken_ns[way.taken++ % PIECES];
        credit_take(&way.credit, PIECE, way.now_ns);
    }
    return (double) (way.credit.taken - before) /
        ((double) way.rate * (double) (way.now_ns - began_ns) / 1e9);
}

static const double rates_mbit[] = { 1, 10, 100, 1000, 10000 };
static const double trips_ms[] = { 0.2, 1, 10, 100, 300 };

#define EACH(i, table) (size_t i = 0; i < sizeof(table) / sizeof *(table); i++)

/* Except where a full link needs more than CREDIT_MOST bytes in transit. */
static void
the_link_is_full_however_long_and_wide_it_is(void)
{
    for
        EACH(i, rates_mbit)
        for
            EACH(j, trips_ms)
            {
                const double needed = rates_mbit[i] * 125 * trips_ms[j];
                const double most = needed > CREDIT_MOST ? CREDIT_MOST / needed : 1;
                double used;

                way_begin(rates_mbit[i], trips_ms[j]);
                way_use(10 * second);
                used = way_use(60 * second);
                printf("# %5g Mbit/s, %3g ms: %5zu KiB, %.3f of the link, %4.0f ms to wait\n",
                    rates_mbit[i], trips_ms[j], credit_window(&way.credit) >> 10, used,
                    (double) way.longest_ns / 1e6);
                check(used > 0.95 * most);
            }
}

static void
what_is_said_next_does_not_wait_long(void)
{
    for
        EACH(i, rates_mbit)
        for
            EACH(j, trips_ms)
            {
                const double least_ms = CREDIT_LEAST / (rates_mbit[i] * 125);

                way_begin(rates_mbit[i], trips_ms[j]);
                way_use(20 * second);
                way_use(60 * second);
                check((double) way.longest_ns / 1e6 < 2 * (trips_ms[j] + least_ms) + 100);
            }
}

static void
a_link_that_changes_is_measured_anew(void)
{
    way_begin(100, 10);
    way_use(10 * second);
    way.trip_ns = 200 * ms;
    way_use(60 * second);
    check(way_use(10 * second) > 0.9);
    way.rate /= 50;
    way_use(60 * second);
    check(way_use(60 * second) > 0.95);
    check(way.longest_ns < second);
    way.rate *= 50;
    way_use(10 * second);
    check(way_use(10 * second) > 0.9);
}

static void
who_has_little_to_say_is_not_taken_for_slow(void)
{
    size_t before;

    way_begin(100, 100);
    way_use(10 * second);
    before = credit_window(&way.credit);
    while (way.taken < way.sent)
        credit_take(&way.credit, PIECE, way.now_ns = way.taken_ns[way.taken++ % PIECES]);
    for (unsigned i = 0; i < 100; i++) {
        check(credit_has_room(&way.credit));
        way_send();
        credit_take(&way.credit, PIECE, way.now_ns = way.taken_ns[way.taken++ % PIECES]);
    }
    check(credit_window(&way.credit) > before / 2);
}

static const struct test tests[] = {
    { "the link is full, however long and wide it is",
        the_link_is_full_however_long_and_wide_it_is },
    { "what is said next does not wait long", what_is_said_next_does_not_wait_long },
    { "a link that changes is measured anew", a_link_that_changes_is_measured_anew },
    { "who has little to say is not taken for slow", who_has_little_to_say_is_not_taken_for_slow },
};

TEST_MAIN(tests)
