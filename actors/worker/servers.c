#include "actors/worker/servers.h"

#include "backends/place/marker.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/log.h"
#include "base/memory.h"
#include "conf/cluster.h"

#define SERVERS_FILE "/" INTERNAL_PREFIX "-servers"
#define TCP "tcp://"

enum { LIST_BYTES_MAX = 4096 };

/* ---- the endpoints ------------------------------------------------------------------------- */

static zlist_t *
new_list(void)
{
    zlist_t *list = zlist_new();

    zlist_autofree(list);
    zlist_comparefn(list, (zlist_compare_fn *) strcmp);
    return list;
}

static void
add_once(zlist_t *list, const char *scheme, struct view address)
{
    char *endpoint = memory_print("%s%.*s", scheme, VIEW(address));

    if (address.length > 0 && !zlist_exists(list, endpoint))
        zlist_append(list, endpoint);
    free(endpoint);
}

/* A comma that no further endpoint follows is part of a socket's path. */
static void
add_configured(zlist_t *list, const char *text)
{
    for (const char *comma = strchr(text, ','); comma && strstr(comma, "://");
         comma = strchr(text, ',')) {
        add_once(list, "", (struct view){ text, (size_t) (comma - text) });
        text = comma + 1;
    }
    add_once(list, "", view_of(text));
}

static void
add_nodes(zlist_t *list, const char *nodes)
{
    for (const char *at = nodes; at; at = strchr(at, ',') ? strchr(at, ',') + 1 : NULL)
        add_once(list, TCP, (struct view){ at, strcspn(at, ",") });
}

static bool
is_valid(const char *nodes, size_t most)
{
    size_t count = 1;

    for (const char *at = nodes; *at; at++)
        if (*at == ',')
            count++;
    return count <= most && invitation_allows_addresses(nodes);
}

/* ---- the file ------------------------------------------------------------------------------ */

/* Return the stored list, on the heap; or NULL. */
static char *
read_nodes(const struct servers *self)
{
    const size_t length = strlen(self->configured);
    char *path = memory_print("%s" SERVERS_FILE, self->place);
    char *text = disk_read_file(path, length + 2 * LIST_BYTES_MAX, NULL), *nodes = NULL;

    if (text && strncmp(text, self->configured, length) == 0 && text[length] == '\n')
        nodes = memory_copy(text + length + 1, strcspn(text + length + 1, "\n"));
    if (nodes && !is_valid(nodes, NODES_MAX + 1))
        zstr_free(&nodes);
    free(text);
    free(path);
    return nodes;
}

/* The disk may be mounted long after the start, so we look again until we have a list. */
static void
load(struct servers *self)
{
    if (!self->place || self->nodes)
        return;
    self->nodes = read_nodes(self);
    add_nodes(self->endpoints, self->nodes);
}

static void
write_nodes(struct servers *self)
{
    char *path = memory_print("%s" SERVERS_FILE, self->place);
    char *text = memory_print("%s\n%s\n", self->configured, self->nodes);

    self->is_unsaved = !disk_replace_file(path, text, strlen(text));
    if (!self->is_unsaved)
        LOG(INFO, "servers_stored", "nodes=%s", self->nodes);
    else if (!self->has_warned)
        LOG(WARN, "servers_not_stored", "file=%s reason=%s", log_quote(path),
            log_quote(strerror(errno)));
    self->has_warned = self->is_unsaved;
    free(text);
    free(path);
}

/*
 * Without a marker, the directory may be the mount point of an absent disk. With one of a later
 * format, it must stay as it is.
 */
static bool
may_write(const char *place)
{
    AUTO_FREE char *path = memory_print("%s" PLACE_MARKER, place);
    AUTO_FREE char *text = disk_read_file(path, MARKER_TEXT_BYTES, nullptr);
    struct marker marker;
    struct report ignored;

    if (!text)
        return false;
    marker_parse(&marker, view_of(text));
    return marker_check_format(&marker, place, &ignored) == DONE;
}

void
servers_save(struct servers *self)
{
    if (self->is_unsaved && may_write(self->place))
        write_nodes(self);
}

/* ---- a list from the server ---------------------------------------------------------------- */

/* The address that works stays, even if the nodes now have names that we cannot reach. */
static void
replace_nodes(struct servers *self, const char *nodes)
{
    const char *current = servers_current(self);
    zlist_t *endpoints = new_list();
    bool is_named;

    add_configured(endpoints, self->configured);
    add_nodes(endpoints, nodes);
    is_named = zlist_exists(endpoints, (void *) (uintptr_t) current);
    free(self->nodes);
    self->nodes =
        is_named ? memory_print("%s", nodes) : memory_print("%s,%s", nodes, current + strlen(TCP));
    zlist_remove(endpoints, (void *) (uintptr_t) current);
    zlist_push(endpoints, (void *) (uintptr_t) current);
    zlist_destroy(&self->endpoints);
    self->endpoints = endpoints;
}

void
servers_learn(struct servers *self, struct view sent)
{
    char *nodes, *stored;

    if (!self->place)
        return;
    nodes = view_dup(sent);
    if (sent.length <= LIST_BYTES_MAX && is_valid(nodes, NODES_MAX))
        replace_nodes(self, nodes);
    else if (sent.length > 0)
        LOG(WARN, "servers_invalid", "server=%s", servers_current(self));
    stored = read_nodes(self);
    self->is_unsaved = self->nodes && !(stored && streq(stored, self->nodes));
    servers_save(self);
    free(stored);
    free(nodes);
}

/* ---- the search ---------------------------------------------------------------------------- */

void
servers_init(struct servers *self, struct view configured, const char *place)
{
    *self = (struct servers){ new_list(), view_dup(configured), .place = place };
    add_configured(self->endpoints, self->configured);
    load(self);
}

void
servers_fini(struct servers *self)
{
    zlist_destroy(&self->endpoints);
    zstr_free(&self->configured);
    zstr_free(&self->nodes);
}

size_t
servers_count(const struct servers *self)
{
    return zlist_size(self->endpoints);
}

const char *
servers_current(const struct servers *self)
{
    return servers_count(self) > 0 ? zlist_head(self->endpoints) : "";
}

void
servers_advance(struct servers *self)
{
    char *tried;

    load(self);
    tried = zlist_pop(self->endpoints);
    if (tried)
        zlist_append(self->endpoints, tried);
    free(tried);
}
