/*
 * clients - send the requests of the script, and record the answers.
 *
 *     disconnected ──GREET──▶ greeting ──WELCOME──▶ idle ──action──▶ waiting ──ANSWER──▶ idle
 *          ▲                                                            │ the client leaves
 *          └────────────────────────────────────────────────────────────┘
 *
 * After the last action, the operator's client takes over (operator.c).
 */

#include "actors/manifest/thinning.h"
#include "base/memory.h"
#include "tests/history/snapshot.h"
#include "tests/sim/checks/acks.h"
#include "tests/sim/checks/attributes.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/disk/rot.h"
#include "tests/sim/losses.h"
#include "tests/sim/operator.h"
#include "tests/sim/past/ledger.h"
#include "tests/sim/past/past.h"
#include "tests/sim/pieces.h"
#include "tests/sim/promotions/planned.h"
#include "tests/sim/rekey.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/scene.h"
#include "tests/sim/workers.h"
#include "tests/sim/world.h"
#include "transport/revision.h"

#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#define ROOT SIM_TOP

enum {
    MS_NS = 1000000,
    RETRY_MS = 5,
    TIMEOUT_MS = 60000,   /* for an answer */
    POLL_MS = 20,         /* between checks of the backups' status */
    SNAPSHOT_ACTIONS = 4, /* actions between snapshots of the backups */
    OPERATOR = SCRIPT_CLIENTS_MAX,
};

struct client {
    enum client_state { DISCONNECTED, GREETING, IDLE, WAITING } state;
    char name[8];
    uint64_t due_ns; /* the time of the next action or timeout */
    size_t action;
    uint64_t began_ns;
    struct bytes read; /* the bytes of a file received so far */
};

static struct client clients[SCRIPT_CLIENTS_MAX + 1];
static bool has_begun; /* the server has served a client in this run */

static struct view
peer_of(const struct client *client)
{
    return view_of(client->name);
}

static void
set_state(struct client *client, enum client_state state, uint64_t in_ms)
{
    client->state = state;
    client->due_ns = sim_now_ns() + in_ms * MS_NS;
}

void
clients_start(void)
{
    const unsigned count = world->script.settings.clients;

    for (unsigned i = 0; i <= OPERATOR; i++) {
        clients[i] = (struct client){ .state = DISCONNECTED, .due_ns = UINT64_MAX };
        snprintf(clients[i].name, sizeof clients[i].name, "c%u", i);
        if (i < count || i == OPERATOR)
            clients[i].due_ns = losses_need_recovery() ? UINT64_MAX : sim_now_ns();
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
send_write(const struct client *client, const struct step *step, uint64_t id, struct view uri)
{
    const struct message message = {
        .tag = WRITE,
        .write = { .id = id,
            .uri = uri,
            .how = step->kind == OP_WRITE_AT ? 3 : step->kind == OP_APPEND,
            .offset = step->offset,
            .size = step->streams ? UINT64_MAX : step->size,
            .acks = UINT64_MAX,
            .attributes = attributes_with_metadata(id) },
    };

    pieces_write(peer_of(client), &message, step->size);
}

static void
send_step(const struct client *client, const struct step *step, uint64_t id)
{
    char *path = memory_print("viking://resources/" ROOT "%s", step->path);
    char *target = memory_print("viking://resources/" ROOT "%s", step->to);
    const struct view uri = view_of(path), to = view_of(target);
    const uint64_t acks = UINT64_MAX;
    struct message m = { .tag = MESSAGE_TAGS };

    switch (step->kind) {
    case OP_PUT:
    case OP_APPEND:
    case OP_WRITE_AT: send_write(client, step, id, uri); break;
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
    case OP_MKDIR:
        m = (struct message){ MAKE,
            .make = { id, uri, 0, acks, .attributes = attributes_with_metadata(id) } };
        break;
    case OP_KINDS:
        m = (struct message){ MODE,
            .mode = { id, uri, step->mode, acks, .attributes = attributes_with_metadata(id) } };
        if (attributes_of_action(id).length > 0)
            m = (struct message){ WRITE,
                .write = { id, uri, 5, .acks = acks, .attributes = attributes_with_metadata(id) } };
        break;
    }
    if (m.tag != MESSAGE_TAGS)
        sim_send(peer_of(client), &m, NULL);
    free(path);
    free(target);
}

static void
begin_change(struct client *client, const struct action *action, uint64_t id)
{
    const struct step *step = &action->step;
    char to[PLAN_TO_BYTES];

    client->began_ns = sim_now_ns();
    acks_on_request(client->action);
    if (!step->is_chmod)
        world_record("b %" PRIu64 " %" PRIu64 " %u %s %" PRIu64 " " SIM_PREFIX "%s %s\n",
            client->began_ns, id, (unsigned) (client - clients), op_names[step->kind], step->size,
            step->path, step_to(step, SIM_PREFIX, to));
    send_step(client, step, id);
    set_state(client, WAITING, action->leaves_ms > 0 ? action->leaves_ms : TIMEOUT_MS);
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
read_file(struct client *client, const struct action *action, uint64_t id)
{
    client->began_ns = sim_now_ns();
    client->read.length = 0;
    pieces_read(peer_of(client), id, below_root(action->step.path));
    set_state(client, WAITING, TIMEOUT_MS);
}

/* ---- faults ------------------------------------------------------------------------------- */

static void
reload(void (*change)(struct settings *, uint64_t), uint64_t amount)
{
    if (planned_is_switching())
        return;
    world->needs_config_apply |= world->settings.vacant != 0;
    world->settings.vacant = 0;
    change(&world->settings, amount);
    world->has_other_conf = true;
    world->needs_config_apply |= change != settings_change;
    world_write_conf();
    sim_signal(SIGHUP);
}

static void
prune(const struct client *client, const struct action *action)
{
    const struct backup_name name = settings_name(&world->settings, action->device);
    const uint64_t before_ns = sim_wall_ns() - action->amount * DAY_NS;

    if (!settings_is_remote(&world->settings, action->device)) /* a worker must refuse */
        ledger_note_prune(action->device, before_ns);
    sim_send(peer_of(client),
        &(struct message){ PRUNE_VERSIONS,
            .prune_versions = { client->action + 1, view_of(name.text), .before_ns = before_ns } },
        NULL);
}

static void
do_fault(const struct client *client, const struct action *action)
{
    struct device *device = sim_device(world->settings.devices[action->device]);
    const uint64_t until_ns = sim_now_ns() + action->lasts_ms * MS_NS;

    if (action_strikes_device(action) && device->bad_until_ns <= sim_now_ns())
        *device =
            (struct device){ .is_ordered = device->is_ordered, .used_bytes = device->used_bytes };
    switch (action->kind) {
    case ACTION_CUT:
    case ACTION_KILL:
        world->is_kill = action->kind == ACTION_KILL;
        world->changes_left = action->amount + 1;
        world->again = action->again;
        return;
    case ACTION_STOP: sim_signal(SIGTERM); return;
    case ACTION_CLOCK:
        world->has_clock_gone_back |= action->amount % 2;
        sim_clock()->wall_minus_ns +=
            (action->amount % 2 ? -1 : 1) * (int64_t) (action->amount * MS_NS);
        return;
    case ACTION_CONF: reload(settings_change, action->amount); return;
    case ACTION_RULES: reload(settings_change_policies, action->amount); return;
    case ACTION_PLACES: reload(settings_change_backups, action->amount); return;
    case ACTION_CONFIG_APPLY:
        sim_send(peer_of(client),
            &(struct message){ .tag = CONFIG_APPLY, .config_apply = { client->action + 1, true } },
            NULL);
        return;
    case ACTION_NETWORK: workers_disturb_network(action->amount, action->lasts_ms); return;
    case ACTION_WORKER: workers_disturb_machine(action->amount, action->lasts_ms); return;
    case ACTION_KEY: rekey_begin(action->amount % 2); return;
    case ACTION_ROT: rot_strike(action->device, action->amount); return;
    case ACTION_LOSS: losses_plan(action->amount); return;
    case ACTION_UNPLUG: losses_plan_unplug(action->device); return;
    case ACTION_PROMOTE: planned_begin(action->amount); return;
    case ACTION_PRUNE: prune(client, action); return;
    case ACTION_BLOCK: device->failing_name = strrchr(action->step.path, '/') + 1; break;
    case ACTION_SLOW: device->slow_ns = action->amount; break;
    case ACTION_HANG: device->hangs_until_ns = until_ns; break;
    case ACTION_FAIL: device->errors_per_mille = (unsigned) action->amount; break;
    case ACTION_DENY:
        world->may_give_up |= world->settings.in_buckets & 1u << action->device;
        device->denied_per_mille = (unsigned) action->amount;
        break;
    case ACTION_FAIL_SYNC:
        world->is_damaged = true;
        device->failed_syncs_per_mille = (unsigned) action->amount;
        break;
    case ACTION_SHORT: device->short_per_mille = (unsigned) action->amount; break;
    case ACTION_FILL:
        world->filled |= 1u << action->device;
        world->may_give_up |= world->filled;
        device->capacity_bytes = action->device == 0 ? 1 : device->used_bytes + 1;
        break;
    default: return;
    }
    if (device->slow_ns < world->settings.fault_ns)
        device->slow_ns = world->settings.fault_ns;
    device->bad_until_ns = until_ns;
    device->bad_part = device == sim_device(0) ? "/viking" : NULL;
    world->may_end_itself |= action->device == 0;
}

/* ---- actions -------------------------------------------------------------------------------- */

static struct action *
next_action(void)
{
    while (world->next_action < world->script.count) {
        struct action *action = &world->script.actions[world->next_action++];

        if (!action->is_left_out)
            return action;
    }
    return NULL;
}

static void
do_next(struct client *client)
{
    struct action *action = next_action();
    uint64_t id;

    if (!action) {
        client->due_ns = UINT64_MAX;
        return;
    }
    client->action = (size_t) (action - world->script.actions);
    if (client->action % SNAPSHOT_ACTIONS == 0)
        world_capture_backups(true);
    past_note_instant();
    id = client->action + 1;
    if (sim_traces) {
        sim_trace("%s: action %zu", client->name, client->action);
        script_print_action(action, stderr);
        fputc('\n', stderr);
    }
    if (action->kind == ACTION_CHANGE)
        begin_change(client, action, id);
    else if (action->kind == ACTION_READ)
        read_file(client, action, id);
    else if (action->kind == ACTION_SCENE)
        scene_perform(action);
    else
        do_fault(client, action);
    if (client->state == IDLE)
        set_state(client, IDLE, action->pause_ms);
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

/* Let a client replace the files that a recovery has missed. A restart repeats that. */
static void
settle(void)
{
    static bool has_asked;

    if (!has_asked && losses_give_up_missing()) {
        set_state(clients, clients->state, 0);
    } else {
        world->is_settled = true;
        operator_poll();
    }
    has_asked = true;
}

static void
run_operator(struct client *operator)
{
    uint64_t pause_ms = POLL_MS;

    if (planned_is_under_way()) {
        planned_poll();
    } else if (!world->is_calm && are_all_done()) {
        operator_begin();
        pause_ms += world->settings.late_ms; /* late requests of clients that left */
    } else if (world->is_settled) {
        operator_poll();
    } else if (are_all_done()) {
        settle();
    }
    set_state(operator, IDLE, pause_ms);
}

/* ---- answers -------------------------------------------------------------------------------- */

static void
on_answer(const struct client *client, const struct message_answer *m)
{
    static const char *const outcomes[] = { "done", "retry", "refused" };
    const struct action *action = &world->script.actions[client->action];
    const bool is_uncertain = m->outcome != DONE && m->seq == 0 &&
        (m->cause == CAUSE_TIMEOUT || m->cause == CAUSE_NETWORK);

    if (action->kind == ACTION_CHANGE && !is_uncertain)
        acks_on_answer(client->action, m->seq, m->acked);
    scene_note_answer(action, m->seq);
    losses_note_change(client->began_ns, m->seq);
    if (action->kind == ACTION_READ && m->cause == CAUSE_NOT_FOUND)
        world_record("r %" PRIu64 " %" PRIu64 " 0 - 0 - " SIM_PREFIX "%s\n", client->began_ns,
            sim_now_ns(), action->step.path);
    if (action->kind == ACTION_CHANGE && !action->step.is_chmod && !is_uncertain)
        world_record("e %" PRIu64 " %zu %s %" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n", sim_now_ns(),
            client->action + 1, outcomes[m->outcome], m->seq, m->required, m->acked,
            m->cause == CAUSE_NONE ? "none" : cause_name(m->cause));
}

/*
 * Return true if rot has struck the source of a read.  The server does not promise to detect
 * external changes of a disk.
 */
static bool
is_rotten(struct view source)
{
    return world->rotten >> settings_backup_of(source) & 1;
}

/*
 * Collect the bytes of a read, and record a complete read.  Return false if more content follows.
 */
static bool
on_content(struct client *client, struct envelope *envelope)
{
    const struct message_content *m = &envelope_message(envelope)->content;
    const char *path = world->script.actions[client->action].step.path;
    struct bytes *read = &client->read;
    char hash[33];

    if (is_rotten(m->source))
        return true;
    if (!pieces_receive(peer_of(client), below_root(path), envelope, read))
        return false;
    if (read->length != m->size)
        return true;
    hash_print(read->at ? read->at : "", read->length, hash);
    world_record("r %" PRIu64 " %" PRIu64 " 0 %.*s %zu %s " SIM_PREFIX "%s\n", client->began_ns,
        sim_now_ns(), VIEW(m->source), read->length, hash, path);
    return true;
}

static bool
is_reply_to(const struct message *m, uint64_t id)
{
    return (m->tag == ANSWER && m->answer.id == id) || (m->tag == CONTENT && m->content.id == id);
}

void
clients_on_reply(struct view peer, struct envelope *envelope)
{
    const struct message *m = envelope_message(envelope);
    struct client *client = clients;

    while (!view_equal(peer, peer_of(client)))
        client++;
    sim_trace_message("router", client->name, envelope);
    if (m->tag == WELCOME) {
        set_state(client, IDLE, 0);
    } else if (client == &clients[OPERATOR]) {
        (planned_is_under_way() ? planned_receive : operator_receive)(envelope);
    } else if (client->state == WAITING && is_reply_to(m, client->action + 1)) {
        if (m->tag == ANSWER)
            on_answer(client, &m->answer);
        if (m->tag == ANSWER || on_content(client, envelope))
            set_state(client, IDLE, world->script.actions[client->action].pause_ms);
        else
            set_state(client, WAITING, TIMEOUT_MS);
    }
    envelope_close(&envelope);
}

static void
act(struct client *client)
{
    const bool is_watcher = world->script.settings.has_metadata;
    const struct message greeting = { .tag = GREET,
        .greet = { .protocol = 1, .is_watcher = is_watcher, .revision = REVISION } };

    switch (client->state) {
    case DISCONNECTED:
        if (!has_begun && sim_is_served())
            world_capture_primary();
        has_begun |= sim_is_served();
        if (sim_send(peer_of(client), &greeting, NULL))
            set_state(client, GREETING, TIMEOUT_MS);
        else
            set_state(client, DISCONNECTED, RETRY_MS);
        break;
    case GREETING: world_fail("no answer", "%s greets, and nobody answers", client->name); break;
    case IDLE:
        if (client == &clients[OPERATOR])
            run_operator(client);
        else if (scene_holds_client())
            set_state(client, IDLE, 1);
        else if (planned_is_preparing() && random_chance(&world->random, 900))
            set_state(client, IDLE, POLL_MS); /* save some actions for the switch itself */
        else
            do_next(client);
        break;
    case WAITING:
        if (world->script.actions[client->action].leaves_ms > 0) {
            set_state(client, DISCONNECTED, 0);
            break;
        }
        world_fail("no answer", "%s has waited %d s for an answer", client->name,
            TIMEOUT_MS / 1000);
        break;
    }
    if (*world->rule)
        run_end(END_BROKEN);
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
