#include "gateway/gateway.h"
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
    struct gateway gateway = { .unanswered = 1 };
    struct lobby lobby = { .gateway = &gateway };
    struct visitor visitor = { .lobby = &lobby, .standing = STRANGER };

    check(after_request(&visitor, false) == STRANGER);
    check(after_request(&visitor, true) == RESTING);
    check(after_request(&visitor, false) == RESTING);
    check(gateway.unanswered == 0); /* only the first answer counts */
}

static void
a_public_read_renews_no_grace(void)
{
    struct gateway gateway = { .unanswered = 1 };
    struct lobby lobby = { .gateway = &gateway };
    struct visitor visitor = { .lobby = &lobby, .standing = STRANGER, .since_ms = 1 };

    visitor_is_known(&visitor, false);
    check(visitor.standing == GUEST);
    visitor_is_answered(&visitor);
    check(visitor.standing == STRANGER && visitor.since_ms == 1);
}

static const struct test tests[] = {
    { "a connection rests only after a key", a_connection_rests_only_after_a_key },
    { "a public read renews no grace", a_public_read_renews_no_grace },
};

TEST_MAIN(tests)
