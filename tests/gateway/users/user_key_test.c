#include "conf/gateway/key_list.h"
#include "gateway/users/user_key.h"
#include "tests/check.h"

static void
a_key_names_its_user(void)
{
    char *key = http_key_join("team", "ann@example.com", "secret");
    struct user_key parsed;

    check(user_key_parse(key, &parsed));
    check(strcmp(parsed.account, "team") == 0 && strcmp(parsed.user, "ann@example.com") == 0);
    free(key);
}

static void
other_forms_are_no_keys(void)
{
    static const char *const rows[] = { "", ".", "..", "a.b", "YQ.YQ", "YQ.YQ.YQ.YQ", "YQ..YQ",
        ".YQ.YQ", "Y.YQ.YQ", "Y*.YQ.YQ", "Li4.YQ.YQ", "YQ.YS9i.YQ", "X3N5c3RlbQ.YQ.YQ",
        "YQA.YQ.YQ" };
    struct user_key parsed;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (user_key_parse(rows[i], &parsed))
            fprintf(stderr, "accepted '%s'\n", rows[i]);
        check(!user_key_parse(rows[i], &parsed));
    }
}

static const struct test tests[] = {
    { "a key names its user", a_key_names_its_user },
    { "other forms are no keys", other_forms_are_no_keys },
};

TEST_MAIN(tests)
