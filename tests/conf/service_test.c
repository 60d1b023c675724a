/* service_test - the sudo before commands that base/health/remedy.h does not adapt. */

#include "base/health/remedy.h"
#include "conf/service.h"
#include "tests/check.h"

#include <stdlib.h>
#include <string.h>

static void
only_a_reader_who_cannot_manage_the_server_gets_sudo(void)
{
    remedy_reader.rights = RIGHTS_CLIENT;
    check(strcmp(service_sudo(), "sudo ") == 0);
    remedy_reader.rights = RIGHTS_OWNER;
    check(strcmp(service_sudo(), "") == 0);
}

static void
only_a_worker_of_the_system_needs_sudo(void)
{
    static const char *const cases[][2] = {
        { "/etc/knarr/eu.conf", "sudo knarr-worker --config /etc/knarr/eu.conf" },
        { "/home/ann/my eu.conf", "knarr-worker --config '/home/ann/my eu.conf'" },
    };

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        char *command = service_worker_command(cases[i][0]);

        check(strcmp(command, cases[i][1]) == 0);
        free(command);
    }
}

static const struct test tests[] = {
    { "only a reader who cannot manage the server gets sudo",
        only_a_reader_who_cannot_manage_the_server_gets_sudo },
    { "only a worker of the system needs sudo", only_a_worker_of_the_system_needs_sudo },
};

TEST_MAIN(tests)
