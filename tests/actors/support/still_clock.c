#include "tests/actors/support/still_clock.h"

#include "base/clock.h"

static _Atomic uint64_t now_ns = UINT64_C(1000000000000);

static uint64_t
still_now(void)
{
    return now_ns;
}

static const struct clock_source still_clock = { still_now, still_now };

void
still_clock_begin(void)
{
    clock_source = &still_clock;
}

void
still_clock_pass_ms(uint64_t ms)
{
    now_ns += ms * 1000000;
}
