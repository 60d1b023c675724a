/*
 * role_test - the role of a node, as a table.
 */

#include "actors/cluster/cluster.h"
#include "tests/check.h"

enum { ID = 7, VERSION = 5, LEASE = 100, A = 0, B = 1 };

/*
 *     M  a member             F  a member with a fault      W  a member with a new disk
 *     D  a dead member        -  dead, and no member        S  a member that should lead next
 *     i  incomplete           e  empty                      f  has other files
 *     n  has seen a newer record                            H  a member with more changes
 *     A  a member that has served alone                     U  a member that still sees a leader
 *     E  empty, and named by `cluster init`
 */
static void
describe(struct cluster *cluster, unsigned node, char letter)
{
    const bool is_new = strchr("WeEf", letter);

    cluster->record.members[node] =
        cluster->record.id && strchr("MFWDSHAU", letter) ? 10 + node : 0;
    if (letter == 'S' || letter == 'E')
        cluster->record.successor = node;
    if (!strchr("D-", letter))
        cluster->nodes[node] =
            (struct node_facts){ true, is_new ? 0 : ID, is_new ? 0 : VERSION + (letter == 'n'),
                .token = (is_new ? 20 : 10) + node, .has_files = !strchr("WeE", letter),
                .fault = { letter == 'F' ? 'x' : 0 }, .served_alone = letter == 'A',
                .rank = letter == 'U'      ? 0
                    : strchr("HA", letter) ? 2
                                           : 1 };
}

enum { NO_RECORD = 1, LEADS = 2, OLD_LEASE = 4, HAS_WAITED = 8, HAS_STARTED = 16 };
static const struct {
    const char *nodes; /* the first node decides */
    unsigned leader, flags;
    enum move move;
} rows[] = {
    { "eee", NO_NODE, NO_RECORD, MOVE_BOOTSTRAP },
    { "ee-", NO_NODE, NO_RECORD | HAS_WAITED, MOVE_WAIT },
    { "E--", NO_NODE, NO_RECORD, MOVE_BOOTSTRAP },
    { "eEe", NO_NODE, NO_RECORD, MOVE_WAIT },
    { "Ef-", NO_NODE, NO_RECORD, MOVE_WAIT },
    { "efe", NO_NODE, NO_RECORD, MOVE_WAIT },
    { "f--", NO_NODE, NO_RECORD, MOVE_BOOTSTRAP },
    { "ffe", NO_NODE, NO_RECORD, MOVE_WAIT },
    { "Mee", NO_NODE, NO_RECORD | HAS_WAITED, MOVE_WAIT },
    { "MDM", NO_NODE, 0, MOVE_CAMPAIGN },
    { "iDD", NO_NODE, HAS_WAITED, MOVE_WAIT },
    { "WDD", NO_NODE, HAS_WAITED, MOVE_WAIT },
    { "FMM", NO_NODE, 0, MOVE_WAIT },
    { "FDD", NO_NODE, HAS_WAITED, MOVE_CAMPAIGN },
    { "MSM", NO_NODE, 0, MOVE_WAIT },
    { "MSM", NO_NODE, HAS_WAITED, MOVE_CAMPAIGN },
    { "SMM", NO_NODE, 0, MOVE_CAMPAIGN },
    { "MHD", NO_NODE, 0, MOVE_WAIT },
    { "HMD", NO_NODE, 0, MOVE_CAMPAIGN },
    { "MUD", NO_NODE, 0, MOVE_WAIT },
    { "MHD", NO_NODE, HAS_WAITED, MOVE_CAMPAIGN },
    { "SHM", NO_NODE, 0, MOVE_CAMPAIGN },
    { "MMD", NO_NODE, HAS_STARTED, MOVE_WAIT },
    { "MMD", NO_NODE, HAS_STARTED | HAS_WAITED, MOVE_CAMPAIGN },
    { "MM-", NO_NODE, HAS_STARTED, MOVE_CAMPAIGN },
    { "ADD", NO_NODE, HAS_STARTED, MOVE_CAMPAIGN },
    { "MAM", A, LEADS, MOVE_HAND_OVER },
    { "iSi", A, LEADS, MOVE_STEP_DOWN },
    { "Mn-", NO_NODE, HAS_WAITED, MOVE_WAIT },
    { "MMM", B, 0, MOVE_FOLLOW },
    { "eMM", B, 0, MOVE_FOLLOW },
    { "fMM", B, 0, MOVE_WAIT },
    { "nMM", B, 0, MOVE_WAIT },
    { "DMM", B, 0, MOVE_WAIT },
    { "MMM", A, OLD_LEASE, MOVE_WAIT },
    { "MMM", A, 0, MOVE_LEAD },
    { "MDD", A, LEADS, MOVE_LEAD },
    { "FFi", A, LEADS, MOVE_LEAD },
    { "FiM", A, LEADS, MOVE_HAND_OVER },
    { "MSM", A, LEADS, MOVE_HAND_OVER },
    { "MMn", A, LEADS, MOVE_STEP_DOWN },
    { "MMM", A, LEADS | OLD_LEASE, MOVE_STEP_DOWN },
    { "MMM", B, LEADS, MOVE_STEP_DOWN },
    { "MMM", NO_NODE, LEADS, MOVE_STEP_DOWN },
};

static void
each_state_has_its_move(void)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const unsigned flags = rows[i].flags, leader = rows[i].leader;
        const struct local_state own = { A, LEASE - !!(flags & OLD_LEASE), flags & LEADS,
            flags & HAS_WAITED ? 60000 : 0, !(flags & HAS_STARTED) };
        struct cluster cluster = { 3, { flags & NO_RECORD ? 0 : ID, VERSION, .successor = NO_NODE },
            .leader = leader, .leader_lease = leader == NO_NODE ? 0 : LEASE + leader };

        for (unsigned node = 0; node < cluster.count; node++)
            describe(&cluster, node, rows[i].nodes[node]);
        if (cluster_move(&cluster, &own) != rows[i].move)
            printf("row %zu: %s\n", i, rows[i].nodes);
        check(cluster_move(&cluster, &own) == rows[i].move);
    }
}

static const struct test tests[] = {
    { "each state has its move", each_state_has_its_move },
};

TEST_MAIN(tests)
