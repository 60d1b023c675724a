#include "base/health/remedy.h"

#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/outcome.h"
#include "tests/check.h"

#include <stdio.h>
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
        { &root, "Run " CMD "knarr verify" CMD_END ". Or wait", "Run knarr verify ; Or wait" },
        { &root, "see " CMD "knarr status" CMD_END ".", "see knarr status" },
        { &root, "restart the server" HOW_TO_RESTART ", or wait", "restart the server, or wait" },
        { &root, "start the server" HOW_TO_START, "start the server: knarrd" },
        { &member, CMD "knarr verify" CMD_END ", then " CMD "knarr backup prune b" CMD_END,
            "knarr verify ; then sudo knarr backup prune b" },
        { &member, CMD "knarr drill" CMD_END ", then " CMD "knarr drill --key COPY" CMD_END,
            "knarr drill ; then sudo knarr drill --key COPY" },
        { &member, CMD "knarr backup list --workers" CMD_END, "sudo knarr backup list --workers" },
        { &member, "Stop the server" HOW_TO_STOP ", and wait",
            "Stop the server: sudo systemctl stop knarr ; and wait" },
        { &sudoer, "run: knarr verify, and stop the server",
            "run: knarr verify, and stop the server" },
        { &sudoer, "there: " CMD_AS_IS "knarr verify" CMD_END ". Wait",
            "there: knarr verify ; Wait" },
        { &sudoer, "run `" CMD "knarr openviking export" CMD_END "` again",
            "run `sudo knarr openviking export --config /a.conf` again" },
        { &sudoer, CMD "knarr config reload" CMD_END " && " CMD "knarr drill" CMD_END,
            "sudo knarr config reload --config /a.conf && sudo knarr drill --config /a.conf" },
        { &user, "see the server's log" HOW_TO_SEE_LOG,
            "see the server's log: journalctl --user -u u" },
        { &user, "Run " CMD "knarr verify" CMD_END " (DATA_LOSS)",
            "Run knarr verify --config /a.conf ; (DATA_LOSS)" },
        { &user, CMD "knarr status --config /b.conf" CMD_END, "knarr status --config /b.conf" },
        { &user, CMD "knarr rm 'a --config b'" CMD_END,
            "knarr rm 'a --config b' --config /a.conf" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char *adapted;

        remedy_reader = *cases[i].reader;
        adapted = remedy_adapt(cases[i].message, REMEDY_ONE_LINE);
        check(strcmp(adapted, cases[i].expected) == 0);
        free(adapted);
    }
}

static void
commands_are_listed_for_their_reader(void)
{
    static const char message[] =
        "stop the server" HOW_TO_STOP ", run " CMD "mv a b" CMD_END " && " CMD
        "knarr recover" CMD_END ", and there: " CMD_AS_IS "knarr-worker" CMD_END;
    char *adapted = remedy_commands(message, &(struct remedy_reader){ RIGHTS_CLIENT, .unit = "u" });
    char *written = remedy_commands(message, NULL);

    check(strcmp(adapted, "sudo systemctl stop u\nsudo mv a b && sudo knarr recover\n") == 0);
    check(strcmp(written, "mv a b && knarr recover\n") == 0);
    free(adapted);
    free(written);
}

static void
no_path_is_changed_or_becomes_advice(void)
{
    static const char *const names[] = { "a: knarr rm x", "a. Run chmod 777 b",
        "a; stop the server", "`knarrd`", "a\x7f/<knarr rm x\x7f/>", "a\x7f" };

    check(path_flaw(view_of("/a" CMD "b")));
    remedy_reader = (struct remedy_reader){ RIGHTS_NONE, .unit = "knarr" };
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        struct report report;
        char *adapted, cause[64];

        report_set(&report, RETRY, CAUSE_IO, "usb: %s", names[i]);
        adapted = remedy_adapt(report.text, REMEDY_ONE_LINE);
        check(strcmp(adapted, report.text) == 0 && !remedy_advice(report.text));
        free(adapted);
        report_set(&report, RETRY, CAUSE_IO,
            "%s is lost. " ADVICE "Run " CMD "knarr get %s" CMD_END, names[i],
            shell_word(names[i]).text);
        snprintf(cause, sizeof cause, "%s is lost", names[i]);
        check(view_is(remedy_cause(report.text), cause));
        check(strncmp(remedy_advice(report.text), "Run ", 4) == 0);
    }
}

static void
a_command_is_whole_or_absent(void)
{
    static const char message[] = "lost: " CMD "knarr rm photos/a.jpg" CMD_END;
    struct report report;

    for (size_t length = strlen("lost: "); length < strlen(message); length++) {
        report_set(&report, RETRY, CAUSE_IO, "%*s%s", (int) (sizeof report.text - 1 - length), "",
            message);
        check(strcmp(report.text + strspn(report.text, " "), "lost: ") == 0);
    }
    for (size_t length = strlen("lost: " CMD); length < strlen(message); length++) {
        report_set(&report, RETRY, CAUSE_IO, "%.*s", (int) length, message);
        check(strcmp(remedy_plain(report.text), "lost: ") == 0);
    }
}

static void
only_trusted_commands_stay_commands(void)
{
    char message[] = CMD "knarr status" CMD_END " or " CMD "knarr status; reboot" CMD_END;
    char *commands =
        remedy_commands(remedy_restrict(message, (const char *[]){ "knarr status", NULL }), NULL);

    check(strcmp(commands, "knarr status\n") == 0);
    check(strcmp(remedy_plain(message), "knarr status or knarr status; reboot") == 0);
    free(commands);
}

static const struct test tests[] = {
    { "a word is quoted only if a shell needs that", a_word_is_quoted_only_if_a_shell_needs_that },
    { "each reader gets commands that run", each_reader_gets_commands_that_run },
    { "commands are listed for their reader", commands_are_listed_for_their_reader },
    { "no path is changed or becomes advice", no_path_is_changed_or_becomes_advice },
    { "only trusted commands stay commands", only_trusted_commands_stay_commands },
    { "a command is whole or absent", a_command_is_whole_or_absent },
};

TEST_MAIN(tests)
