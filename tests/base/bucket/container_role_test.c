#include "base/bucket/container_role.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

#define PREFIX "AWS_CONTAINER_"

static void
set_endpoint(const char *path, const char *url)
{
    setenv(PREFIX "CREDENTIALS_RELATIVE_URI", path, true);
    setenv(PREFIX "CREDENTIALS_FULL_URI", url, true);
    unsetenv(PREFIX "AUTHORIZATION_TOKEN");
    unsetenv(PREFIX "AUTHORIZATION_TOKEN_FILE");
}

static bool
is_refused(void)
{
    struct container_role role;
    struct report report;
    const enum outcome outcome = container_role_init(&role, &report);

    container_role_fini(&role);
    return outcome != DONE;
}

static void
plain_http_stays_on_this_machine(void)
{
    static const struct {
        const char *url;
        bool is_allowed;
    } rows[] = {
        { "https://keys.example.com/role", true },
        { "http://localhost:8080/role", true },
        { "http://127.1.2.3", true },
        { "http://[::1]:80/role", true },
        { "http://169.254.170.2/v2/credentials", true },
        { "http://169.254.170.23/v1/credentials", true },
        { "http://[fd00:ec2::23]/v1/credentials", true },
        { "http://keys.example.com/role", false },
        { "HTTP://10.0.0.1/role", false },
        { "http://169.254.170.24/", false },
        { "http://[fd00:ec2::24]/", false },
        { "http://127.0.0.1.example.com/", false },
        { "http://127.0.0.1@example.com/", false },
        { "http://127.0.0.1 @example.com/", false },
        { "http://127.0.0.1:80@example.com/", false },
        { "http://[::1]@example.com/", false },
        { "example.com/role", false },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        set_endpoint("", rows[i].url);
        check(is_refused() != rows[i].is_allowed);
    }
}

static void
a_relative_uri_wins_and_leads_only_to_the_agent(void)
{
    struct container_role role;
    struct report report;

    set_endpoint("", "");
    check(!container_role_is_configured());
    set_endpoint("/v2/credentials/id", "http://localhost/");
    check(container_role_is_configured() && container_role_init(&role, &report) == DONE);
    check(strcmp(role.url, "http://169.254.170.2/v2/credentials/id") == 0 && !role.header);
    container_role_fini(&role);
    set_endpoint(".example.com/", "");
    check(is_refused());
}

static void
a_token_cannot_add_a_header(void)
{
    struct container_role role;
    struct report report;

    set_endpoint("", "http://localhost/");
    setenv(PREFIX "AUTHORIZATION_TOKEN", "Basic abc\n", true);
    check(container_role_init(&role, &report) == DONE);
    check(strcmp(role.header, "Authorization: Basic abc") == 0);
    container_role_fini(&role);
    setenv(PREFIX "AUTHORIZATION_TOKEN", "abc\r\nHost: other", true);
    check(is_refused());
}

static const struct test tests[] = {
    { "plain HTTP stays on this machine", plain_http_stays_on_this_machine },
    { "a relative URI wins, and leads only to the agent",
        a_relative_uri_wins_and_leads_only_to_the_agent },
    { "a token cannot add a header", a_token_cannot_add_a_header },
};

TEST_MAIN(tests)
