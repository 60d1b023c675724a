#include "gateway/http/lobby.h"
#include "tests/check.h"

static enum standing
after_request(struct visitor *visitor, bool has_key)
{
    visitor_asks(visitor);
    check(visitor->standing == STRANGER);
    if (has_key)
        visitor_is_known(visitor, true);
    visitor_is_answered(visitor);
    return visitor->standing;
}

static void
a_connection_rests_only_after_a_key(void)
{
    struct visitor visitor = { .standing = STRANGER };

    check(after_request(&visitor, false) == STRANGER);
    check(after_request(&visitor, true) == RESTING);
    check(after_request(&visitor, false) == RESTING);
}

static const struct test tests[] = {
    { "a connection rests only after a key", a_connection_rests_only_after_a_key },
};

TEST_MAIN(tests)
