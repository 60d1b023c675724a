#include "actors/runtime/mailbox.h"

#include "base/memory.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>
#include <uthash.h>

enum { ENDPOINT_BYTES = 128 };

/* A name whose actor was replaced. */
struct replaced {
    UT_hash_handle hh;
    unsigned times;
    char name[MAILBOX_NAME_BYTES];
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct replaced *all; /* lives until the program ends */
static atomic_uint replacements;

static unsigned
successor_of(const char *name)
{
    struct replaced *found;
    unsigned times;

    pthread_mutex_lock(&lock);
    HASH_FIND_STR(all, name, found);
    times = found ? found->times : 0;
    pthread_mutex_unlock(&lock);
    return times;
}

void
mailbox_replace(const char *name)
{
    struct replaced *found;

    pthread_mutex_lock(&lock);
    HASH_FIND_STR(all, name, found);
    if (!found) {
        found = memory_new(sizeof *found);
        snprintf(found->name, sizeof found->name, "%s", name);
        HASH_ADD_STR(all, name, found);
    }
    found->times++;
    atomic_fetch_add(&replacements, 1);
    pthread_mutex_unlock(&lock);
}

static void
endpoint_of(char endpoint[ENDPOINT_BYTES], const char *name, unsigned successor)
{
    if (successor == 0)
        snprintf(endpoint, ENDPOINT_BYTES, "inproc://knarr/%s", name);
    else
        snprintf(endpoint, ENDPOINT_BYTES, "inproc://knarr/%s@%u", name, successor);
}

zsock_t *
mailbox_open(const char *name)
{
    char endpoint[ENDPOINT_BYTES];
    zsock_t *socket = zsock_new(ZMQ_PULL);

    endpoint_of(endpoint, name, successor_of(name));
    assert(socket);
    zsock_set_rcvhwm(socket, 0);
    if (zsock_bind(socket, "%s", endpoint) < 0)
        zsock_destroy(&socket);
    return socket;
}

/* Unbind first, because libzmq closes sockets asynchronously. */
void
mailbox_close(zsock_t **socket)
{
    if (!*socket)
        return;
    zmq_unbind(zsock_resolve(*socket), zsock_endpoint(*socket));
    zsock_destroy(socket);
}

/* ---- outlets ------------------------------------------------------------------------ */

static void
lead_to(struct outlet *outlet, unsigned successor)
{
    char endpoint[ENDPOINT_BYTES];

    outlet->successor = successor;
    outlet->is_gone = false;
    outlet->socket = zsock_new(ZMQ_PUSH);
    assert(outlet->socket);
    zsock_set_sndhwm(outlet->socket, 0);
    zsock_set_linger(outlet->socket, 0);
    endpoint_of(endpoint, outlet->name, successor);
    zsock_connect(outlet->socket, "%s", endpoint);
}

void
outlet_open(struct outlet *outlet, const char *name)
{
    snprintf(outlet->name, sizeof outlet->name, "%s", name);
    outlet->replacements = atomic_load(&replacements);
    lead_to(outlet, successor_of(name));
}

zsock_t *
outlet_socket(struct outlet *outlet)
{
    unsigned now = atomic_load(&replacements), successor;

    if (now == outlet->replacements)
        return outlet->socket;
    outlet->replacements = now;
    successor = successor_of(outlet->name);
    if (successor != outlet->successor) {
        zsock_destroy(&outlet->socket);
        lead_to(outlet, successor);
    }
    return outlet->socket;
}

void
outlet_close(struct outlet *outlet)
{
    zsock_destroy(&outlet->socket);
}
