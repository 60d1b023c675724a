#include "actors/runtime/curve.h"

#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "base/names/shell.h"
#include "base/system/log_budget.h"
#include "base/system/rights.h"
#include "conf/authorized_keys.h"
#include "conf/service.h"
#include "transport/peer.h"

#include <fcntl.h>
#include <openssl/rand.h>
#include <uthash.h>

#define ZAP_ENDPOINT "inproc://zeromq.zap.01"

/* czmq returns this text for a certificate without a secret key. */
static const char no_secret[] = "0000000000000000000000000000000000000000";

static enum outcome
check_secret_file(const char *directory, struct report *report)
{
    char *path = memory_print("%s/server_secret", directory);
    const int fd = disk->openat(AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0);
    enum outcome outcome = DONE;
    struct stat found;

    if (fd < 0 && errno == ENOENT)
        outcome = report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "no key for encrypted connections at %.200s; " ADVICE "to make one: " CMD
            "%sknarr access keygen %s/server" CMD_END,
            path, service_sudo(), shell_word(directory).text);
    else if (fd < 0 || disk->stat(fd, &found) != 0)
        outcome = report_errno_at(report, errno, path, "cannot read the key %.200s", path);
    else if (rights_expose_secret(&found))
        outcome = report_set(report, REFUSED, CAUSE_CONFIG,
            "others may read the secret key %.140s. Make a new one, or %s", path,
            rights_advice_for_secret(path, &found).text);
    if (fd >= 0)
        disk->close(fd);
    free(path);
    return outcome;
}

zcert_t *
curve_load(const char *directory, struct report *report)
{
    char *path = memory_print("%s/server", directory);
    zcert_t *own = NULL;

    if (check_secret_file(directory, report) == DONE) {
        own = zcert_load(path);
        if (!own || streq(zcert_secret_txt(own), no_secret)) {
            zcert_destroy(&own);
            report_set(report, REFUSED, CAUSE_CONFIG,
                "%.200s_secret holds no secret key; make one with 'knarr access keygen'", path);
        }
    }
    free(path);
    return own;
}

enum {
    DOMAIN_BYTES_MAX = 255, /* libzmq's limit */
    KIND_BYTES = 1,
    KEY_LETTERS = CURVE_TEXT_BYTES - 1,
    NODE_ID_BYTES = 16,
};

static struct client_key gateway_key;

const struct client_key *
curve_gateway_key(void)
{
    return &gateway_key;
}

static char node_id[2 * NODE_ID_BYTES + 1];

static void
draw_node_id(void)
{
    uint8_t random[NODE_ID_BYTES];

    if (RAND_bytes(random, sizeof random) != 1)
        memory_exhausted();
    hex_write(node_id, random, sizeof random);
}

const char *
curve_node_id(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    pthread_once(&once, draw_node_id);
    return node_id;
}

const char *
curve_invited_key(const char *user_id)
{
    const size_t length = strlen(curve_node_id());

    return user_id && strncmp(user_id, node_id, length) == 0 && user_id[length] ? user_id + length
                                                                                : NULL;
}

/* ---- revoked keys ------------------------------------------------------------------------ */

struct admitted_key {
    UT_hash_handle hh;
    char text[CURVE_TEXT_BYTES];
    bool is_revoked;
};

/*
 * The keys with which clients have connected. Whoever reads the directory holds `reading` until the
 * table has the result. Otherwise a handshake that saw a key just before its removal could admit
 * it after the review.
 */
static struct {
    pthread_mutex_t reading, mutex;
    struct admitted_key *keys;
} admitted = { PTHREAD_MUTEX_INITIALIZER, PTHREAD_MUTEX_INITIALIZER, NULL };

static void
note_admitted(const char *text)
{
    struct admitted_key *key;

    pthread_mutex_lock(&admitted.mutex);
    HASH_FIND_STR(admitted.keys, text, key);
    if (!key) {
        key = memory_new(sizeof *key);
        strcpy(key->text, text);
        HASH_ADD_STR(admitted.keys, text, key);
    }
    key->is_revoked = false;
    pthread_mutex_unlock(&admitted.mutex);
}

void
curve_review_clients(const char *directory)
{
    struct authorized_keys keys = { 0 };

    pthread_mutex_lock(&admitted.reading);
    authorized_keys_refresh(&keys, directory);
    pthread_mutex_lock(&admitted.mutex);
    for (struct admitted_key *key = admitted.keys; key; key = key->hh.next)
        key->is_revoked = !authorized_keys_has(&keys, key->text);
    pthread_mutex_unlock(&admitted.mutex);
    pthread_mutex_unlock(&admitted.reading);
    authorized_keys_clear(&keys);
}

bool
curve_is_revoked(const char *user_id)
{
    const struct admitted_key *key;
    bool is_revoked;

    pthread_mutex_lock(&admitted.mutex);
    HASH_FIND_STR(admitted.keys, user_id, key);
    is_revoked = key && key->is_revoked;
    pthread_mutex_unlock(&admitted.mutex);
    return is_revoked;
}

/* ---- the authenticator ------------------------------------------------------------------- */

/*
 * libzmq sends the authentication requests of all sockets to one address in the process. So one
 * thread serves all sockets. A socket's ZAP domain holds the kind of its peers and the key
 * directory. Status 400 is sent to the peer, and status 300 tells it nothing. A region stops serving
 * after a 400, so a worker gets that only if its key is certainly gone.
 */
enum {
    CLIENTS = 't',
    WORKERS = 's',
    NODES = 'n' /* the cluster's public key precedes the directory */
};

static struct {
    pthread_mutex_t mutex;
    size_t sockets;
    zactor_t *thread;
} authenticator = { .mutex = PTHREAD_MUTEX_INITIALIZER };

static void
log_duplicates(const struct authorized_keys *keys)
{
    for (size_t i = 0; i < keys->count; i++) {
        const struct authorized_key *key = &keys->keys[i],
                                    *duplicate = authorized_keys_find_duplicate(keys, i);

        if (duplicate && (key->is_new || duplicate->is_new))
            LOG(WARN, "key_twice", "file=%s other=%s", log_quote(duplicate->file),
                log_quote(key->file));
    }
}

static void
authorized_keys_free(void **keys)
{
    authorized_keys_clear(*keys);
    free(*keys);
    *keys = NULL;
}

/*
 * Return the current keys of a directory. curve_authenticate() has already logged the duplicate keys
 * that existed at the start.
 */
static const struct authorized_keys *
keys_in(zhashx_t *key_lists, const char *directory)
{
    struct authorized_keys *keys = zhashx_lookup(key_lists, directory);

    if (keys) {
        authorized_keys_refresh(keys, directory);
        log_duplicates(keys);
        return keys;
    }
    keys = memory_new(sizeof *keys);
    authorized_keys_refresh(keys, directory);
    zhashx_insert(key_lists, directory, keys);
    return keys;
}

static bool
admit(zhashx_t *key_lists, const char *directory, const char *key, bool is_client)
{
    bool is_known;

    pthread_mutex_lock(&admitted.reading);
    is_known = authorized_keys_has(keys_in(key_lists, directory), key);
    if (is_known && is_client)
        note_admitted(key);
    pthread_mutex_unlock(&admitted.reading);
    return is_known;
}

/* Log an unknown key, at a limited rate: a refused peer retries several times per second. */
static void
log_refused(const char *directory, const char *address)
{
    static struct log_budget budget;

    if (log_budget_take(&budget, address, 1))
        LOG(WARN, "unknown_key", "address=%s directory=%s", log_quote(address),
            log_quote(directory));
}

/*
 * Answer one authentication request. ZeroMQ's RFC 27: version, number, domain, address, identity,
 * mechanism, key.
 */
static void
answer(zsock_t *zap, zhashx_t *key_lists)
{
    char *version, *number, *domain, *address, *identity, *mechanism, peer_key[41] = "";
    const char *directory, *status = "200";
    zframe_t *key = NULL;
    char user_id[sizeof node_id + KEY_LETTERS] = "";
    bool is_allowed;

    if (zsock_recv(zap, "ssssssf", &version, &number, &domain, &address, &identity, &mechanism,
            &key) != 0)
        return;
    directory = domain + KIND_BYTES + (*domain == NODES ? KEY_LETTERS : 0);
    is_allowed = streq(domain, KEYLESS_DOMAIN);
    if (!is_allowed && streq(mechanism, "CURVE") && key && zframe_size(key) == 32) {
        zmq_z85_encode(peer_key, zframe_data(key), 32);
        const bool is_node =
            *domain == NODES && memcmp(peer_key, domain + KIND_BYTES, KEY_LETTERS) == 0;

        is_allowed =
            is_node || (*directory && admit(key_lists, directory, peer_key, *domain == CLIENTS));
        snprintf(user_id, sizeof user_id, "%s%s", *domain == NODES ? curve_node_id() : "",
            is_node ? "" : peer_key);
        is_allowed |= *domain == CLIENTS && streq(peer_key, gateway_key.public);
    }
    if (!is_allowed) {
        const struct authorized_keys *keys = zhashx_lookup(key_lists, directory);

        status = *domain != WORKERS || (keys && authorized_keys_are_complete(keys)) ? "400" : "300";
        log_refused(*domain == NODES ? "" : directory, host_unmapped(address));
    }
    zsock_send(zap, "ssssss", "1.0", number, status, is_allowed ? "OK" : "No access",
        is_allowed ? user_id : "", "");
    freen(version);
    freen(number);
    freen(domain);
    freen(address);
    freen(identity);
    freen(mechanism);
    zframe_destroy(&key);
}

static void
authenticator_main(zsock_t *pipe, void *arg)
{
    zsock_t *zap = zsock_new(ZMQ_REP);
    zhashx_t *key_lists = zhashx_new();
    zpoller_t *poller = zpoller_new(pipe, zap, NULL);
    const int port = zsock_bind(zap, ZAP_ENDPOINT);

    (void) arg;
    assert(port == 0);
    zhashx_set_destructor(key_lists, authorized_keys_free);
    zsock_signal(pipe, 0);
    while (zpoller_wait(poller, -1) == zap)
        answer(zap, key_lists);
    zpoller_destroy(&poller);
    zhashx_destroy(&key_lists);
    zsock_unbind(zap, ZAP_ENDPOINT); /* libzmq closes sockets asynchronously */
    zsock_destroy(&zap);
}

static void
authenticator_count(int sockets)
{
    pthread_mutex_lock(&authenticator.mutex);
    authenticator.sockets += (size_t) sockets;
    if (authenticator.sockets > 0 && !authenticator.thread)
        authenticator.thread = zactor_new(authenticator_main, NULL);
    if (authenticator.sockets == 0)
        zactor_destroy(&authenticator.thread);
    pthread_mutex_unlock(&authenticator.mutex);
}

/* Keep the authenticator running while one socket exists. */
static void
hold_authenticator(zsock_t *pipe, void *arg)
{
    (void) arg;
    authenticator_count(+1);
    zsock_signal(pipe, 0);
    free(zstr_recv(pipe));
    authenticator_count(-1);
}

enum outcome
curve_authenticate(zsock_t *socket, const char *directory, bool is_for_workers, zactor_t **zap,
    struct report *report)
{
    zcert_t *own = curve_load(directory, report);
    char domain[DOMAIN_BYTES_MAX + 1];
    struct authorized_keys keys = { 0 };

    if (!own)
        return REFUSED;
    if (strlen(directory) > DOMAIN_BYTES_MAX - KIND_BYTES) {
        zcert_destroy(&own);
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%s: the path of a directory of keys has at most %d bytes", directory,
            DOMAIN_BYTES_MAX - KIND_BYTES);
    }
    authorized_keys_refresh(&keys, directory);
    log_duplicates(&keys);
    authorized_keys_clear(&keys);
    zcert_apply(own, socket);
    if (!is_for_workers && zmq_curve_keypair(gateway_key.public, gateway_key.secret) == 0)
        strcpy(gateway_key.server, zcert_public_txt(own));
    zcert_destroy(&own);
    *zap = zactor_new(hold_authenticator, NULL);
    assert(*zap);
    snprintf(domain, sizeof domain, "%c%s", is_for_workers ? WORKERS : CLIENTS, directory);
    zsock_set_zap_domain(socket, domain);
    zsock_set_curve_server(socket, 1);
    return DONE;
}

enum outcome
curve_bind_node(zsock_t *socket, const struct conf_cluster *cluster, unsigned offset,
    const char *invitations, zactor_t **zap, struct report *report)
{
    const struct conf_node *node = &cluster->nodes[cluster->own];
    char domain[DOMAIN_BYTES_MAX + 1];
    struct cluster_key key;

    if (conf_read_cluster_key(cluster, &key, report) != DONE)
        return REFUSED;
    if (!*zap)
        *zap = zactor_new(hold_authenticator, NULL);
    snprintf(domain, sizeof domain, "%c%s%s", NODES, key.public,
        invitations && strlen(invitations) <= INVITATIONS_BYTES_MAX ? invitations : "");
    zsock_set_zap_domain(socket, domain);
    zsock_set_curve_server(socket, 1);
    zsock_set_curve_secretkey(socket, key.secret);
    zsock_set_ipv6(socket, 1);
    if (zsock_bind(socket, "tcp://%s:%u", conf_node_listen_host(node), node->port + offset) >= 0)
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG, "node '%s' cannot listen at port %u: %s",
        node->name, node->port + offset, zmq_strerror(errno));
}
