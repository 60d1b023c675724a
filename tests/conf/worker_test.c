/*
 * worker_test - the configuration of a worker.
 */
#include "base/memory.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

static struct parsed
load_text(const char *json)
{
    FILE *file = fopen("worker.conf", "w");
    struct parsed parsed = { 0 };

    check(file && fputs(json, file) >= 0 && fclose(file) == 0);
    parsed.outcome = conf_load_worker(&parsed.conf, "worker.conf", &parsed.problems);
    check((parsed.outcome == DONE) == (parsed.conf != NULL));
    return parsed;
}

#define SERVER "\"server\": \"tcp://example.com:1935\""
#define PLACE "\"backend\": \"local\", \"local\": {\"local_dir\": \"there\"}"

static void
the_server_and_the_backup_are_read(void)
{
    struct parsed parsed;

    enter_new_directory();
    parsed = load_text("{" SERVER ", \"key\": \"a\", \"server_key\": \"/b\",\n"
                       "\"backup\": {\"name\": \"far\", " PLACE "}}");
    expect_problems(&parsed, (const char *const[]){ NULL });
    check(strcmp(parsed.conf->worker.server, "tcp://example.com:1935") == 0);
    check(parsed.conf->worker.key[0] == '/' && strcmp(parsed.conf->worker.server_key, "/b") == 0);
    check(parsed.conf->backup_count == 1 && strcmp(parsed.conf->backups[0].name, "far") == 0);
    check(parsed.conf->backups[0].place[0] == '/');
    check(parsed.conf->backups[0].keep_days == 30 && parsed.conf->backups[0].keep_months == 12);
    parsed_free(&parsed);
    parsed =
        load_text("{" SERVER ", \"backup\": {\"name\": \"far\", \"keep_days\": 0, " PLACE "}}");
    check(parsed.conf->backups[0].keep_days == 0);
    parsed_free(&parsed);
    leave_directory();
}

static void
a_mistake_is_refused_with_the_reason(void)
{
    static const struct {
        const char *json, *message;
    } rows[] = {
        { "{}", "1: server: missing" },
        { "{\"server\": \"example.com\",\n\"backup\": {\"name\": \"a\", " PLACE "}}",
            "1: server: 'example.com' is not an address" },
        { "{" SERVER "}", "1: backup: missing" },
        { "{" SERVER ", \"key\": \"a\",\n\"backup\": {\"name\": \"a\", " PLACE "}}",
            "1: server_key: missing" },
        { "{" SERVER ",\n\"backup\": {\"name\": \"a\", \"backend\": \"remote\"}}",
            "2: backup.backend: a worker keeps its files in a directory" },
        { "{" SERVER ",\n\"backup\": {\"name\": \"a\", \"backend\": \"null\"}}",
            "2: backup.backend: a worker keeps its files in a directory" },
        { "{" SERVER ",\n\"backup\": {\"name\": \"a\", \"backend\": \"memory\"}}",
            "2: backup.backend: a worker keeps its files in a directory" },
        { "{" SERVER ",\n\"backup\": {\"name\": \"a\", \"backend\": \"s3\", \"s3\": {"
          "\"bucket\": \"knarr\", \"region\": \"r\", \"access_key\": \"k\", \"secret_key\": "
          "\"s\"}}}",
            "2: backup.backend: a worker cannot have a bucket: configure the bucket at the "
            "server" },
        { "{" SERVER ",\n\"sevrer\": 1, \"backup\": {\"name\": \"a\", " PLACE "}}", "2: sevrer: " },
    };

    enter_new_directory();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct parsed parsed = load_text(rows[i].json);
        char *line;

        check(parsed.outcome == REFUSED && parsed.problems.count > 0);
        line = memory_print("%u: %s: %s", parsed.problems.at[0].line, parsed.problems.at[0].path,
            parsed.problems.at[0].text);
        if (strncmp(line, rows[i].message, strlen(rows[i].message)) != 0)
            fprintf(stderr, "said: %s\n", line);
        check(strncmp(line, rows[i].message, strlen(rows[i].message)) == 0);
        free(line);
        parsed_free(&parsed);
    }
    leave_directory();
}

static const struct test tests[] = {
    { "the server and the backup are read", the_server_and_the_backup_are_read },
    { "a mistake is refused with the reason", a_mistake_is_refused_with_the_reason },
};

TEST_MAIN(tests)
