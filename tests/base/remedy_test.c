#include "base/health/remedy.h"

#include "base/names/shell.h"
#include "base/outcome.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

static void
a_word_is_quoted_only_if_a_shell_needs_that(void)
{
    static const char *const cases[][2] = {
        { "viking://resources/a.txt", "viking://resources/a.txt" },
        { "", "''" },
        { "/a b/$c", "'/a b/$c'" },
        { "Ann's", "'Ann'\\''s'" },
        { "etc.", "'etc.'" },
        { "a\nb'\xff", "$'a\\x0ab\\x27\\xff'" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
        check(strcmp(shell_word(cases[i][0]).text, cases[i][1]) == 0);
}

static void
each_reader_gets_commands_that_run(void)
{
    static const struct remedy_reader root = { .rights = RIGHTS_ROOT };
    static const struct remedy_reader member = { RIGHTS_CLIENT, .unit = "knarr" };
    static const struct remedy_reader sudoer = { RIGHTS_NONE, .sudo_config = "/a.conf" };
    static const struct remedy_reader user = { RIGHTS_OWNER, "/a.conf", .unit = "u",
        .is_user_unit = true };
    static const struct {
        const struct remedy_reader *reader;
        const char *message, *expected;
    } cases[] = {
        { &root, "Run knarr verify. Or wait", "Run knarr verify ; Or wait" },
        { &root, "see knarr status.", "see knarr status" },
        { &root, "knarr get 'a. b' 'c, d', then wait", "knarr get 'a. b' 'c, d' ; then wait" },
        { &root, "restart the server, or wait", "restart the server, or wait" },
        { &member, "knarr get 'a restart the server, b'", "knarr get 'a restart the server, b'" },
        { &member, "knarr verify, then knarr backup prune b",
            "knarr verify ; then sudo knarr backup prune b" },
        { &member, "Stop the server, and wait",
            "Stop the server: sudo systemctl stop knarr ; and wait" },
        { &sudoer, "knarr restore: no key, no files", "knarr restore: no key, no files" },
        { &sudoer, "another knarr key encrypt is running", "another knarr key encrypt is running" },
        { &sudoer, "run `knarr openviking export` again",
            "run `sudo knarr openviking export --config /a.conf` again" },
        { &sudoer, "knarr config reload && knarr drill",
            "sudo knarr config reload --config /a.conf && sudo knarr drill --config /a.conf" },
        { &user, "see the server's log", "see the server's log: journalctl --user -u u" },
        { &user, "Run knarr verify (DATA_LOSS)",
            "Run knarr verify --config /a.conf ; (DATA_LOSS)" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char *once, *twice;

        remedy_reader = *cases[i].reader;
        once = remedy_adapt(cases[i].message, REMEDY_ONE_LINE);
        twice = remedy_adapt(once, REMEDY_ONE_LINE);
        check(strcmp(once, cases[i].expected) == 0);
        check(strcmp(twice, once) == 0);
        free(once);
        free(twice);
    }
}

static void
no_name_becomes_advice(void)
{
    static const char *const names[] = { "a: knarr rm x", "knarr rm x", "a. Run chmod 777 b",
        "a; stop the server", "`knarrd`", "a. Then sudo reboot" };

    remedy_reader = (struct remedy_reader){ RIGHTS_NONE, .unit = "knarr" };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct report inner, outer;
        char name[64], *adapted;

        remedy_escape(name, sizeof name, names[i]);
        report_set(&inner, RETRY, CAUSE_IO, "%s: error %d", name, 5);
        report_set(&outer, RETRY, CAUSE_IO, "usb is down. Why: %s", inner.text);
        adapted = remedy_adapt(outer.text, REMEDY_ONE_LINE);
        check(strcmp(adapted, outer.text) == 0);
        check(!remedy_find_advice(outer.text));
        free(adapted);
    }
}

static void
advice_survives_beside_a_name(void)
{
    const char *name = "a. b: knarr rm x";
    struct report inner, outer;
    char escaped[64];

    remedy_escape(escaped, sizeof escaped, name);
    report_set(&inner, RETRY, CAUSE_IO, "%s is lost. Run knarr get %s", escaped,
        shell_word(name).text);
    report_set(&outer, RETRY, CAUSE_IO, "usb: %s", inner.text);
    check(strcmp(outer.text, "usb: a. b: \\knarr rm x is lost. Run knarr get 'a. b: knarr rm x'") ==
        0);
    check(strncmp(remedy_find_advice(outer.text), ". Run", 5) == 0);
}

static void
a_command_is_whole_or_absent(void)
{
    struct report report;
    const int width = sizeof report.text - 24;

    report_set(&report, RETRY, CAUSE_IO, "%*s: knarr rm %s", width, "lost",
        shell_word("my old photos/a.jpg").text);
    check(strcmp(report.text + width, ": ") == 0);
}

static const struct test tests[] = {
    { "a word is quoted only if a shell needs that", a_word_is_quoted_only_if_a_shell_needs_that },
    { "each reader gets commands that run", each_reader_gets_commands_that_run },
    { "no name becomes advice", no_name_becomes_advice },
    { "advice survives beside a name", advice_survives_beside_a_name },
    { "a command is whole or absent", a_command_is_whole_or_absent },
};

TEST_MAIN(tests)
