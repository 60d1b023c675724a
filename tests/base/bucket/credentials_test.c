#include "base/bucket/credentials.h"
#include "base/cleanup.h"
#include "base/memory.h"
#include "tests/check.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define ID "aws_access_key_id = id\n"
#define SECRET "aws_secret_access_key = s/e+c=\n"
#define KEYS ID SECRET
#define OTHER_KEYS "aws_access_key_id = other\naws_secret_access_key = other\n"
#define FOUND "id s/e+c= -"
#define NONE "- - -"
#define LONG_NAME "a-profile-whose-name-is-longer-than-what-inih-keeps-"

struct row {
    const char *profile, *credentials, *config;
    const char *result; /* the three keys, or a part of the refusal */
};

/* Return the path of a file in memory, which lasts as long as the test. */
static char *
file_with(const char *text)
{
    const int fd = memfd_create("aws", MFD_CLOEXEC);

    check(dprintf(fd, "%s", text) >= 0);
    return memory_print("/proc/self/fd/%d", fd);
}

static const char *
or_dash(const char *text)
{
    return text ? text : "-";
}

static void
try_row(struct row row, enum outcome outcome)
{
    AUTO_FREE char *credentials = file_with(row.credentials);
    AUTO_FREE char *config = file_with(row.config);
    AUTO_FREE char *profile = memory_print("%s", row.profile);
    AUTO_FREE char *keys = nullptr;
    const struct bucket bucket = { .keys_file = credentials,
        .config_file = config,
        .keys_profile = profile };
    struct credentials found;
    struct report report;

    check(credentials_read(&bucket, &found, &report) == outcome);
    keys = memory_print("%s %s %s", or_dash(found.access_key), or_dash(found.secret_key),
        or_dash(found.session_token));
    check(strcmp(keys, outcome == DONE ? row.result : NONE) == 0);
    check(outcome == DONE || (strstr(report.text, row.result) && !strstr(report.text, "s/e+c")));
    credentials_forget(&found);
}

static void
the_files_give_the_keys_that_botocore_finds(void)
{
    static const struct row rows[] = {
        { "default", "", "", NONE },
        { "default", "[default]\n" KEYS, "[default]\n" OTHER_KEYS, FOUND },
        { "default", "[default]\nAWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=s/e+c=", "", FOUND },
        { "default", "[default]\naws_access_key_id: id\naws_secret_access_key:s/e+c=", "", FOUND },
        { "default", "# mine\r[default] # home\r\n; old\n\n" KEYS, "", FOUND },
        { "default", "[default]\n  " ID "  " SECRET "[other]\n" OTHER_KEYS, "", FOUND },
        { "default", "[default]\ns3 =\n  aws_access_key_id = inner\n  [x]\n" KEYS, "", FOUND },
        { "default", "[default]\naws_access_key_id = \"id\" ; a\n" SECRET, "",
            "\"id\" ; a s/e+c= -" },
        { "default", "[default]\n" ID "[DEFAULT]\n" OTHER_KEYS, "", "id other -" },
        { "default", "[DEFAULT]\n" KEYS, "", NONE },
        { "default", "[Default]\n" KEYS, "", NONE },
        { "default", "[default]\n" KEYS "aws_session_token = new\naws_security_token = old", "",
            "id s/e+c= old" },
        { "default", "[default]\nregion = r\n", "[default]\n" KEYS, FOUND },
        { "default", "", "[default]\n" OTHER_KEYS "[profile default]\n" KEYS, FOUND },
        { "default", "[default]\naws_access_key_id =\u00a0id\u00a0\n" SECRET, "", FOUND },
        { "my work", "", "[my work]\n" OTHER_KEYS "[profile \"my work\"]\n" KEYS, FOUND },
        { "role", "[default]\n" KEYS, "[profile role]\n", NONE },
        { LONG_NAME "2", "[" LONG_NAME "1]\n" OTHER_KEYS "[" LONG_NAME "2]\n" KEYS, "", FOUND },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        try_row(rows[i], DONE);
}

static void
a_byte_order_mark_and_a_long_token_do_no_harm(void)
{
    AUTO_FREE char *text =
        memory_print("\xef\xbb\xbf[default]\naws_session_token = %09000d\n" KEYS, 7);
    AUTO_FREE char *result = memory_print("id s/e+c= %09000d", 7);

    try_row((struct row){ "default", text, "", result }, DONE);
}

static void
a_flaw_is_named_and_gives_no_keys(void)
{
    static const struct row rows[] = {
        { "default", KEYS, "", "needs a line such as [default]" },
        { "default", "[default]\r\n" ID "s/e+c=\nwords\n", "", "line 4 of" },
        { "default", "[default\n" KEYS, "", "line 1 of" },
        { "default", "[default]\n" OTHER_KEYS KEYS, "", "repeats a key" },
        { "default", "[default]\n" OTHER_KEYS "[default]\n" KEYS, "", "repeats the profile" },
        { "default", "[default]\n" KEYS "aws_session_token = to\n  ken\n", "", "is indented" },
        { "default", "[default]\n" ID, "[default]\n" KEYS, "lacks aws_secret_access_key" },
        { "default", "[default]\naws_access_key_id =\n" SECRET, "", "lacks aws_access_key_id" },
        { "work", "[profile work]\n" KEYS, "[work]\n" KEYS, "has the profile 'work'" },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        try_row(rows[i], REFUSED);
}

static const struct test tests[] = {
    { "the files give the keys that botocore finds", the_files_give_the_keys_that_botocore_finds },
    { "a byte-order mark and a long token do no harm",
        a_byte_order_mark_and_a_long_token_do_no_harm },
    { "a flaw is named, and gives no keys", a_flaw_is_named_and_gives_no_keys },
};

TEST_MAIN(tests)
