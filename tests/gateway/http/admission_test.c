#include "gateway/core/context.h"
#include "gateway/http/admission.h"
#include "tests/check.h"

static enum http_client_state
after_request(struct http_client *client, bool has_key)
{
    http_client_begin_request(client);
    check(client->state == HTTP_UNAUTHENTICATED);
    if (has_key)
        http_client_admit(client, NULL);
    http_client_end_request(client);
    return client->state;
}

static void
a_connection_may_be_idle_only_after_a_key(void)
{
    struct gateway gateway = { .connections = 1 };
    struct admission admission = { .gateway = &gateway };
    struct http_client client = { .admission = &admission, .state = HTTP_UNAUTHENTICATED };

    check(after_request(&client, false) == HTTP_UNAUTHENTICATED);
    check(after_request(&client, true) == HTTP_IDLE);
    check(after_request(&client, false) == HTTP_IDLE);
}

static void
a_public_read_renews_no_grace(void)
{
    struct gateway gateway = { .connections = 1 };
    struct admission admission = { .gateway = &gateway };
    struct http_client client = { .admission = &admission,
        .state = HTTP_UNAUTHENTICATED,
        .since_ms = 1 };

    gateway.guests.max[CONNECTIONS] = 1;
    gateway.guests.is_keyless = true;
    http_client_admit(&client, &gateway.guests);
    check(client.state == HTTP_ADMITTED);
    http_client_end_request(&client);
    check(client.state == HTTP_UNAUTHENTICATED && client.since_ms == 1);
}

static const struct test tests[] = {
    { "a connection may be idle only after a key", a_connection_may_be_idle_only_after_a_key },
    { "a public read renews no grace", a_public_read_renews_no_grace },
};

TEST_MAIN(tests)
