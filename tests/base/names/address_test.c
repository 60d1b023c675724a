#include "base/names/address.h"
#include "tests/check.h"

#include <stdio.h>
#include <string.h>

static void
addresses_are_told_from_local_paths(void)
{
    static const struct {
        const char *typed;
        const char *local; /* the spelling in the refusal; NULL: it is a local path */
    } rows[] = {
        { "ann@nas:/volume1/backup", "'./ann@nas:/volume1/backup'" },
        { "nas:", "'./nas:'" },
        { "b2:bucket:knarr", "'./b2:bucket:knarr'" },
        { "192.168.1.15:22/backup", "'./192.168.1.15:22/backup'" },
        { "ann@nas-01:22/backup", "'./ann@nas-01:22/backup'" },
        { "[fe80::1]:/backup", "'./[fe80::1]:/backup'" },
        { "sftp://nas/backup", "'./sftp://nas/backup'" },
        { "\\\\nas\\backup", "'./\\\\nas\\backup'" },
        { "\\nasbackup", "'./\\nasbackup'" }, /* the same, after a shell has read it */
        { "//no-such-host/backup", "'/no-such-host/backup'" },
        { "//dev/backup", nullptr },
        { "./nas:/backup", nullptr },
        { "/run/gvfs/smb-share:server=nas/backup", nullptr },
        { "~/a:b", nullptr },
        { "Chapter 1: notes", nullptr },
        { "copy-2027-01-08T10:02", nullptr },
        { "10:02/files", nullptr },
        { "", nullptr },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct report report = {};
        const bool is_local = address_require_local(rows[i].typed, &report) == DONE;
        const bool is_right =
            rows[i].local ? !is_local && strstr(report.text, rows[i].local) : is_local;

        if (!is_right)
            printf("%s: %s\n", rows[i].typed, report.text);
        check(is_right);
    }
}

static const struct test tests[] = {
    { "addresses are told from local paths", addresses_are_told_from_local_paths },
};

TEST_MAIN(tests)
