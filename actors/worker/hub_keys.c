/*
 * hub_keys - which key of a worker is valid for which backup.
 */
#include "actors/worker/hub_internal.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "base/system/listener.h"

#include <stdio.h>

enum { FRESH_MS = 200 }; /* the keys of each worker are checked every second */

static void
forget_order(struct hub *self)
{
    while (self->order_count > 0)
        free(self->order[--self->order_count]);
}

void
hub_set_order(struct hub *self, const char *const *backups, size_t count)
{
    pthread_mutex_lock(&self->order_mutex);
    forget_order(self);
    self->order = memory_resize(self->order, (count + 1) * sizeof *self->order);
    for (size_t i = 0; i < count; i++)
        self->order[i] = memory_copy(backups[i], strlen(backups[i]));
    self->order_count = count;
    self->was_reloaded = true;
    pthread_mutex_unlock(&self->order_mutex);
}

void
keys_begin(struct hub *self)
{
    pthread_mutex_init(&self->order_mutex, NULL);
}

void
keys_use(struct hub *self, const char *directory)
{
    free(self->curve_dir);
    self->keys_ms = 0;
    self->curve_dir = directory ? memory_copy(directory, strlen(directory)) : NULL;
}

void
keys_end(struct hub *self)
{
    forget_order(self);
    free(self->order);
    authorized_keys_clear(&self->keys);
    free(self->curve_dir);
    pthread_mutex_destroy(&self->order_mutex);
}

static const struct authorized_keys *
keys_now(struct hub *self)
{
    if (self->curve_dir && clock_ms() >= self->keys_ms) {
        authorized_keys_refresh(&self->keys, self->curve_dir);
        self->keys_ms = clock_ms() + FRESH_MS;
    }
    return &self->keys;
}

static const struct authorized_key *
find(const struct authorized_keys *keys, const char *backup, const char *text)
{
    for (size_t i = 0; i < keys->count; i++)
        if (streq(keys->keys[i].backup, backup) && streq(keys->keys[i].text, text) &&
            !keys->keys[i].expires_s)
            return &keys->keys[i];
    return NULL;
}

/* Return a file with the same key, of a backup that is earlier in ov.conf; or NULL. */
static const struct authorized_key *
find_first(struct hub *self, const struct authorized_keys *keys, const struct authorized_key *key)
{
    const struct authorized_key *first = NULL;
    bool is_known = false;

    pthread_mutex_lock(&self->order_mutex);
    for (size_t i = 0; i < self->order_count && !is_known; i++) {
        is_known = streq(self->order[i], key->backup);
        if (!is_known && !first)
            first = find(keys, self->order[i], key->text);
    }
    pthread_mutex_unlock(&self->order_mutex);
    return is_known ? first : NULL;
}

static void
explain(const struct authorized_key *key, const struct authorized_key *first,
    char reason[REASON_BYTES])
{
    snprintf(reason, REASON_BYTES,
        "%.180s holds the same key as %.180s, so only '%.60s' can use it; make another key with "
        "'knarr access keygen'",
        key->file, first->file, first->backup);
}

bool
keys_is_node(const struct hub *self, const char *backup)
{
    return self->leader && conf_find_node(&self->leader->cluster, backup) != NODES_MAX;
}

bool
keys_allow(struct hub *self, const char *text, const char *backup, char reason[REASON_BYTES])
{
    const struct authorized_keys *keys = keys_now(self);
    const struct authorized_key *key, *first;

    snprintf(reason, REASON_BYTES, WRONG_KEY);
    if (keys_is_node(self, backup))
        return text && streq(text, NODE_KEY);
    if (!self->curve_dir)
        return true;
    key = text ? find(keys, backup, text) : NULL;
    first = key ? find_first(self, keys, key) : NULL;
    if (first)
        explain(key, first, reason);
    return key && !first;
}

static void
explain_absence(const struct hub *self, char reason[REASON_BYTES])
{
    char *missing = listener_missing_host(self->endpoint);

    if (missing)
        snprintf(reason, REASON_BYTES,
            "no worker can connect, because %s" LISTENER_IS_MISSING
            ". Bring up its network, such as a VPN, or correct knarr.worker_endpoint",
            host_unmapped(missing));
    else
        snprintf(reason, REASON_BYTES, "no worker has connected");
    free(missing);
}

/* Name a duplicate key as the reason, unless the backup also has a key of its own. */
void
keys_explain(struct hub *self, const char *backup, char reason[REASON_BYTES])
{
    const struct authorized_keys *keys = keys_now(self);
    const char *refusal = hub_history_refusal(self, backup);

    if (refusal) {
        snprintf(reason, REASON_BYTES, "%s", refusal);
        return;
    }
    if (keys_is_node(self, backup))
        snprintf(reason, REASON_BYTES, "the node has not connected");
    else
        explain_absence(self, reason);
    for (size_t i = 0; i < keys->count; i++) {
        const struct authorized_key *key = &keys->keys[i], *first = NULL;

        if (!streq(key->backup, backup))
            continue;
        first = find_first(self, keys, key);
        if (first) {
            explain(key, first, reason);
            continue;
        }
        explain_absence(self, reason);
        return;
    }
}
