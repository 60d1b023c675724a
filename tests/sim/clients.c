/*
 * clients - send the requests of the script, and record the answers.
 *
 *     away ──GREET──▶ greeting ──WELCOME──▶ free ──a deed──▶ asking ──ANSWER──▶ free
 *       ▲                                                       │ timeout
 *       └───────────────────────────────────────────────────────┘
 *
 * After the last deed, the operator's client takes over (operator.c).
 */

#include "base/memory.h"
#include "tests/history/snapshot.h"
#include "tests/sim/checks/acks.h"
#include "tests/sim/checks/attributes.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/disk/rot.h"
#include "tests/sim/operator.h"
#include "tests/sim/pieces.h"
#include "tests/sim/rekey.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/workers.h"
#include "tests/sim/world.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#define ROOT SIM_TOP
#define PREFIX "/default/resources/" ROOT

enum {
    MS_NS = 1000000,
    RETRY_MS = 5,
    PATIENCE_MS = 60000, /* for an answer */
    LOOK_MS = 20,        /* between checks of the backups' status */
    LOOK_DEEDS = 4,      /* deeds between snapshots of the backups */
    OPERATOR = SCRIPT_CLIENTS_MAX,
};

struct client {
    enum { AWAY, GREETING, FREE, ASKING } state;
    char name[8];
    uint64_t due_ns; /* the time of the next action or timeout */
    size_t deed;
    uint64_t began_ns;
    struct bytes read; /* the bytes of a file received so far */
};

static struct client clients[SCRIPT_CLIENTS_MAX + 1];
static bool has_begun; /* the server has served a client in this life */

static struct view
peer_of(const struct client *client)
{
    return view_of(client->name);
}

static void
be(struct client *client, int state, uint64_t in_ms)
{
    client->state = state;
    client->due_ns = sim_now_ns() + in_ms * MS_NS;
}

void
clients_start(void)
{
    const unsigned count = world->script.settings.clients;

    for (unsigned i = 0; i <= OPERATOR; i++) {
        clients[i] = (struct client){ .state = AWAY, .due_ns = UINT64_MAX };
        snprintf(clients[i].name, sizeof clients[i].name, "c%u", i);
        if (i < count || i == OPERATOR)
            clients[i].due_ns = sim_now_ns();
    }
    strcpy(clients[OPERATOR].name, "op");
}

uint64_t
clients_next_ns(void)
{
    uint64_t next_ns = UINT64_MAX;

    for (unsigned i = 0; i <= OPERATOR; i++)
        if (clients[i].due_ns < next_ns)
            next_ns = clients[i].due_ns;
    return next_ns;
}

/* ---- changes ------------------------------------------------------------------------------ */

static void
say_write(const struct client *client, const struct step *step, uint64_t id, struct view uri)
{
    const struct message message = {
        .tag = WRITE,
        .write = { .id = id,
            .uri = uri,
            .how = step->kind == OP_WRITE_AT ? 3 : step->kind == OP_APPEND,
            .offset = step->offset,
            .size = step->streams ? UINT64_MAX : step->size,
            .acks = UINT64_MAX,
            .attributes = attributes_of_deed(id) },
    };

    pieces_write(peer_of(client), &message, step->size);
}

static void
say(const struct client *client, const struct step *step, uint64_t id)
{
    char *path = memory_print("viking://resources/" ROOT "%s", step->path);
    char *target = memory_print("viking://resources/" ROOT "%s", step->to);
    const struct view uri = view_of(path), to = view_of(target);
    const uint64_t acks = UINT64_MAX;
    struct message m = { .tag = MESSAGE_TAGS };

    switch (step->kind) {
    case OP_PUT:
    case OP_APPEND:
    case OP_WRITE_AT: say_write(client, step, id, uri); break;
    case OP_TRUNCATE:
        m = (struct message){ TRUNCATE, .truncate = { id, uri, step->size, acks, false, 0 } };
        break;
    case OP_REMOVE:
        m = (struct message){ DELETE, .delete = { .id = id, .uri = uri, .acks = acks } };
        break;
    case OP_REMOVE_TREE:
        m = (struct message){ DELETE, .delete = { id, uri, true, .acks = acks } };
        if (id % 4 == 0) /* after a success, the history is the same */
            m = (struct message){ DELETE_EMPTY, .delete_empty = { id, uri, acks, false, 0 } };
        break;
    case OP_RENAME: m = (struct message){ MOVE, .move = { id, uri, to, acks, false, 0 } }; break;
    case OP_MKDIR: m = (struct message){ MAKE, .make = { id, uri, 0, acks, false, 0 } }; break;
    case OP_KINDS:
        m = (struct message){ MODE, .mode = { id, uri, step->mode, acks, false, 0 } };
        if (attributes_of_deed(id).length > 0)
            m = (struct message){ WRITE,
                .write = { id, uri, 5, .acks = acks, .attributes = attributes_of_deed(id) } };
        break;
    }
    if (m.tag != MESSAGE_TAGS)
        sim_send(peer_of(client), &m, NULL);
    free(path);
    free(target);
}

static void
ask(struct client *client, const struct deed *deed, uint64_t id)
{
    const struct step *step = &deed->step;
    char to[PLAN_TO_BYTES];

    client->began_ns = sim_now_ns();
    acks_asked(client->deed);
    if (!step->is_chmod)
        world_tell("b %" PRIu64 " %" PRIu64 " %u %s %" PRIu64 " " PREFIX "%s %s\n",
            client->began_ns, id, (unsigned) (client - clients), op_names[step->kind], step->size,
            step->path, step_to(step, PREFIX, to));
    say(client, step, id);
    be(client, ASKING, deed->leaves_ms > 0 ? deed->leaves_ms : PATIENCE_MS);
}

/* Return the path with the clients' top directory.  Valid until the next call. */
static const char *
below_root(const char *path)
{
    static char below[PLAN_PATH_BYTES + sizeof ROOT];

    snprintf(below, sizeof below, ROOT "%s", path);
    return below;
}

static void
read_file(struct client *client, const struct deed *deed, uint64_t id)
{
    client->began_ns = sim_now_ns();
    client->read.length = 0;
    pieces_read(peer_of(client), id, below_root(deed->step.path));
    be(client, ASKING, PATIENCE_MS);
}

/* ---- faults ------------------------------------------------------------------------------- */

static void
reload(void (*change)(struct settings *, uint64_t), uint64_t amount)
{
    change(&world->settings, amount);
    world->has_other_conf = true;
    world->is_disarranged |= change != settings_change;
    world_write_conf();
    sim_signal(SIGHUP);
}

static void
do_fault(const struct client *client, const struct deed *deed)
{
    struct device *device = sim_device(deed->device);
    const uint64_t until_ns = sim_now_ns() + deed->lasts_ms * MS_NS;

    if (deed->kind > DEED_CONF && deed->kind <= DEED_FILL && device->bad_until_ns <= sim_now_ns())
        *device =
            (struct device){ .is_ordered = device->is_ordered, .used_bytes = device->used_bytes };
    switch (deed->kind) {
    case DEED_CUT:
    case DEED_KILL:
        world->is_kill = deed->kind == DEED_KILL;
        world->changes_left = deed->amount + 1;
        world->again = deed->again;
        return;
    case DEED_STOP: sim_signal(SIGTERM); return;
    case DEED_TURN:
        sim_clock()->wall_minus_ns +=
            (deed->amount % 2 ? -1 : 1) * (int64_t) (deed->amount * MS_NS);
        return;
    case DEED_CONF: reload(settings_change, deed->amount); return;
    case DEED_RULES: reload(settings_change_policies, deed->amount); return;
    case DEED_PLACES: reload(settings_change_backups, deed->amount); return;
    case DEED_ARRANGE:
        sim_send(peer_of(client),
            &(struct message){ .tag = ARRANGE, .arrange = { client->deed + 1, true } }, NULL);
        return;
    case DEED_WIRE: workers_disturb_network(deed->amount, deed->lasts_ms); return;
    case DEED_WORKER: workers_disturb_machine(deed->amount, deed->lasts_ms); return;
    case DEED_KEY: rekey_begin(deed->amount % 2); return;
    case DEED_ROT: rot_strike(deed->device, deed->amount); return;
    case DEED_SLOW: device->slow_ns = deed->amount; break;
    case DEED_HANG: device->hangs_until_ns = until_ns; break;
    case DEED_FAIL: device->errors_per_mille = (unsigned) deed->amount; break;
    case DEED_DENY: device->denied_per_mille = (unsigned) deed->amount; break;
    case DEED_LAPSE:
        world->is_damaged = true;
        device->failed_syncs_per_mille = (unsigned) deed->amount;
        break;
    case DEED_SHORT: device->short_per_mille = (unsigned) deed->amount; break;
    case DEED_FILL:
        world->filled |= 1u << deed->device;
        device->room_bytes = deed->device == 0 ? 1 : device->used_bytes + 1;
        break;
    default: return;
    }
    if (device->slow_ns < world->settings.fault_ns)
        device->slow_ns = world->settings.fault_ns;
    device->bad_until_ns = until_ns;
    device->bad_part = deed->device == 0 ? "/viking" : NULL;
    world->may_end_itself |= deed->device == 0;
}

/* ---- deeds -------------------------------------------------------------------------------- */

static struct deed *
next_deed(void)
{
    while (world->next_deed < world->script.count) {
        struct deed *deed = &world->script.deeds[world->next_deed++];

        if (!deed->is_left_out)
            return deed;
    }
    return NULL;
}

static void
do_next(struct client *client)
{
    struct deed *deed = next_deed();
    uint64_t id;

    if (!deed) {
        client->due_ns = UINT64_MAX;
        return;
    }
    client->deed = (size_t) (deed - world->script.deeds);
    if (client->deed % LOOK_DEEDS == 0)
        world_see_backups(true);
    id = client->deed + 1;
    if (sim_traces) {
        sim_trace("%s: deed %zu", client->name, client->deed);
        script_print_deed(deed, stderr);
        fputc('\n', stderr);
    }
    if (deed->kind == DEED_ASK)
        ask(client, deed, id);
    else if (deed->kind == DEED_READ)
        read_file(client, deed, id);
    else
        do_fault(client, deed);
    if (client->state == FREE)
        be(client, FREE, deed->pause_ms);
}

/* ---- the operator --------------------------------------------------------------------------- */

static bool
are_all_done(void)
{
    for (unsigned i = 0; i < OPERATOR; i++)
        if (clients[i].due_ns != UINT64_MAX)
            return false;
    return true;
}

static void
look_after(struct client *operator)
{
    uint64_t rest_ms = LOOK_MS;

    if (!world->is_calm && are_all_done()) {
        operator_begin();
        rest_ms += world->settings.late_ms; /* late requests of clients that left */
    } else if (world->is_calm) {
        operator_look();
    }
    be(operator, FREE, rest_ms);
}

/* ---- answers -------------------------------------------------------------------------------- */

static void
hear_answer(const struct client *client, const struct message_answer *m)
{
    static const char *const outcomes[] = { "done", "retry", "refused" };
    const struct deed *deed = &world->script.deeds[client->deed];
    const bool is_unsure = m->outcome != DONE && m->seq == 0 &&
        (m->cause == CAUSE_TIMEOUT || m->cause == CAUSE_NETWORK);

    if (deed->kind == DEED_ASK && !is_unsure)
        acks_told(client->deed, m->acked);
    if (deed->kind == DEED_READ && m->cause == CAUSE_NOT_FOUND)
        world_tell("r %" PRIu64 " %" PRIu64 " 0 - 0 - " PREFIX "%s\n", client->began_ns,
            sim_now_ns(), deed->step.path);
    if (deed->kind == DEED_ASK && !deed->step.is_chmod && !is_unsure)
        world_tell("e %" PRIu64 " %zu %s %" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n", sim_now_ns(),
            client->deed + 1, outcomes[m->outcome], m->seq, m->required, m->acked,
            m->cause == CAUSE_NONE ? "none" : cause_name(m->cause));
}

/*
 * Return true if rot has struck the source of a read.  The server does not promise to detect
 * external changes of a disk.
 */
static bool
is_rotten(struct view source)
{
    return source.length == 2 && source.at[0] == 'b' && (world->rotten >> (source.at[1] - '0') & 1);
}

/*
 * Collect the bytes of a read, and record a complete read.  Return false if more content follows.
 */
static bool
hear_content(struct client *client, struct envelope *envelope)
{
    const struct message_content *m = &envelope_message(envelope)->content;
    const char *path = world->script.deeds[client->deed].step.path;
    struct bytes *read = &client->read;
    char hash[33];

    if (is_rotten(m->source))
        return true;
    if (!pieces_receive(peer_of(client), below_root(path), envelope, read))
        return false;
    if (read->length != m->size)
        return true;
    hash_print(read->at ? read->at : "", read->length, hash);
    world_tell("r %" PRIu64 " %" PRIu64 " 0 %.*s %zu %s " PREFIX "%s\n", client->began_ns,
        sim_now_ns(), VIEW(m->source), read->length, hash, path);
    return true;
}

void
clients_told(struct view peer, struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);
    struct client *client = clients;

    while (!view_equal(peer, peer_of(client)))
        client++;
    sim_trace_message("router", client->name, envelope);
    if (m->tag == WELCOME) {
        be(client, FREE, 0);
    } else if (client == &clients[OPERATOR]) {
        operator_receive(envelope);
    } else if (client->state == ASKING &&
        ((m->tag == ANSWER && m->answer.id == client->deed + 1) ||
            (m->tag == CONTENT && m->content.id == client->deed + 1))) {
        if (m->tag == ANSWER)
            hear_answer(client, &m->answer);
        if (m->tag == ANSWER || hear_content(client, envelope))
            be(client, FREE, world->script.deeds[client->deed].pause_ms);
        else
            be(client, ASKING, PATIENCE_MS);
    }
    envelope_close(&envelope);
}

static void
act(struct client *client)
{
    const struct message greeting = { .tag = GREET, .greet = { .protocol = 1 } };

    switch (client->state) {
    case AWAY:
        if (!has_begun && sim_is_served())
            world_see();
        has_begun |= sim_is_served();
        if (sim_send(peer_of(client), &greeting, NULL))
            be(client, GREETING, PATIENCE_MS);
        else
            be(client, AWAY, RETRY_MS);
        break;
    case GREETING:
        world_complain("no answer", "%s greets, and nobody answers", client->name);
        break;
    case FREE:
        if (client == &clients[OPERATOR])
            look_after(client);
        else
            do_next(client);
        break;
    case ASKING:
        if (world->script.deeds[client->deed].leaves_ms > 0) {
            be(client, AWAY, 0);
            break;
        }
        world_complain("no answer", "%s has waited %d s for an answer", client->name,
            PATIENCE_MS / 1000);
        break;
    }
    if (*world->rule)
        life_end(END_BROKEN);
}

void
clients_act(void)
{
    const uint64_t now_ns = sim_now_ns();

    for (unsigned i = 0; i <= OPERATOR; i++)
        if (clients[i].due_ns <= now_ns) {
            act(&clients[i]);
            return;
        }
}
