/*
 * servers_test - where a worker looks for its server, before and after a restart.
 */

#include "actors/worker/servers.h"
#include "backends/place/marker.h"
#include "base/bytes.h"
#include "base/disk.h"
#include "tests/check.h"

#define OWN "tcp://nat:7000"

static char place[32], marker[64], stored[64];
static struct servers servers;

static void
mount_disk(void)
{
    check(disk_replace_file(marker, "", 0));
}

static void
begin(void)
{
    check(mkdtemp(strcpy(place, "/tmp/knarr-servers-XXXXXX")));
    snprintf(marker, sizeof marker, "%s" PLACE_MARKER, place);
    snprintf(stored, sizeof stored, "%s/.knarr-servers", place);
    servers_init(&servers, view_of(OWN), place);
}

static void
restart(const char *configured)
{
    servers_fini(&servers);
    servers_init(&servers, view_of(configured), place);
}

static void
end(void)
{
    servers_fini(&servers);
    unlink(marker);
    unlink(stored);
    check(rmdir(place) == 0);
}

/* Return true if one round of the search visits these endpoints. */
static bool
visits(const char *expected)
{
    struct bytes round = { NULL, 0, 0 };
    bool is_same;

    for (size_t i = 0; i < servers_count(&servers); i++) {
        bytes_add_text(&round, i > 0 ? " " : "");
        bytes_add_text(&round, servers_current(&servers));
        servers_advance(&servers);
    }
    is_same = view_is(bytes_view(&round), expected);
    bytes_free(&round);
    return is_same;
}

static void
nodes_come_and_go_and_the_configured_address_stays(void)
{
    begin();
    mount_disk();
    servers_learn(&servers, view_of("a:1,nat:7000,[::1]:1"));
    check(visits(OWN " tcp://a:1 tcp://[::1]:1"));
    servers_learn(&servers, view_of("a:1,d:1"));
    check(visits(OWN " tcp://a:1 tcp://d:1"));
    servers_learn(&servers, view_of("")); /* a node that serves alone */
    restart(OWN);
    check(visits(OWN " tcp://a:1 tcp://d:1"));
    end();
}

static void
the_address_that_works_stays(void)
{
    begin();
    mount_disk();
    servers_learn(&servers, view_of("a:1,b:1"));
    servers_advance(&servers);
    servers_learn(&servers, view_of("x:1,y:1"));
    check(visits("tcp://a:1 " OWN " tcp://x:1 tcp://y:1"));
    restart(OWN);
    check(visits(OWN " tcp://x:1 tcp://y:1 tcp://a:1"));
    end();
}

static void
another_server_in_the_configuration_ends_the_list(void)
{
    begin();
    mount_disk();
    servers_learn(&servers, view_of("a:1"));
    restart("tcp://nat:700");
    check(visits("tcp://nat:700"));
    end();
}

static void
the_list_waits_for_the_disk(void)
{
    begin();
    servers_learn(&servers, view_of("a:1"));
    check(access(stored, F_OK) != 0);
    mount_disk();
    servers_save(&servers);
    check(rename(stored, marker) == 0);
    restart(OWN);
    check(rename(marker, stored) == 0);
    servers_advance(&servers);
    check(visits("tcp://a:1 " OWN));
    end();
}

static void
a_place_of_a_later_format_gets_no_list(void)
{
    static const char later[] = "id\nformat 1000\n";

    begin();
    check(disk_replace_file(marker, later, strlen(later)));
    servers_learn(&servers, view_of("a:1"));
    servers_save(&servers);
    check(access(stored, F_OK) != 0);
    end();
}

static void
a_hostile_list_changes_nothing(void)
{
    static const char *const lists[] = {
        "ipc:///run/docker.sock:1",            /* a socket on the worker's machine */
        "eth0:1;a:1",                          /* libzmq's form with a source address */
        "a:1\nb:1",                            /* a line of the file, or of the log */
        "a",                                   /* no port */
        "a:1,,b:1",                            /* no address */
        "a:1,a:2,a:3,a:4,a:5,a:6,a:7,a:8,a:9", /* more than a cluster can have */
    };

    begin();
    mount_disk();
    servers_learn(&servers, view_of("b:1"));
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        servers_learn(&servers, view_of(lists[i]));
        check(visits(OWN " tcp://b:1"));
    }
    check(disk_replace_file(stored, OWN "\nb\n", sizeof OWN + 2));
    restart(OWN);
    check(visits(OWN));
    end();
}

static const struct test tests[] = {
    { "nodes come and go, and the configured address stays",
        nodes_come_and_go_and_the_configured_address_stays },
    { "the address that works stays", the_address_that_works_stays },
    { "another server in the configuration ends the list",
        another_server_in_the_configuration_ends_the_list },
    { "the list waits for the disk", the_list_waits_for_the_disk },
    { "a place of a later format gets no list", a_place_of_a_later_format_gets_no_list },
    { "a hostile list changes nothing", a_hostile_list_changes_nothing },
};

TEST_MAIN(tests)
