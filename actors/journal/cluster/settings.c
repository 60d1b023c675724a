/*
 * settings - finds the settings that differ between the nodes (conf/cluster.h).
 *
 * The leader records the digests of each node as numbers in the catalog, and shares these numbers.
 * So the next leader still knows the settings of a node that is down, and can name a backup that
 * only this node had.
 */
#include "actors/journal/cluster/node_internal.h"

#include "base/clock.h"

#include <stdio.h>

enum { COLLECT_MS = 5000 };

/* One pass over the recorded settings of a node. */
struct pass {
    struct catalog *catalog;
    const char *node, *other;
    bool names_values; /* false: only the entries that `other` lacks */
    struct report *differences;
};

static char *
number_name(const char *node, struct view setting)
{
    return memory_print(NODE_SETTINGS "%s/%.*s", node, VIEW(setting));
}

static uint64_t
digest_at(struct catalog *catalog, const char *node, const char *setting)
{
    char *name = number_name(node, view_of(setting));
    const uint64_t digest = catalog_number(catalog, name);

    free(name);
    return digest;
}

static void
set_digest(struct catalog *catalog, const char *node, struct view setting, uint64_t digest)
{
    char *name = number_name(node, setting);

    catalog_note_number(catalog, name, digest);
    free(name);
}

static void
run_pass(struct pass pass, void (*each)(void *pass, const char *setting))
{
    char *beginning = number_name(pass.node, view_of(""));

    catalog_numbers(pass.catalog, beginning, each, &pass);
    free(beginning);
}

/* ---- recording ----------------------------------------------------------------------------- */

static void
clear_setting(void *context, const char *setting)
{
    const struct pass *pass = context;

    set_digest(pass->catalog, pass->node, view_of(setting), 0);
}

void
settings_record(struct journal *self, unsigned node, struct view settings)
{
    const char *name = self->conf->cluster.nodes[node].name;

    run_pass((struct pass){ self->catalog, .node = name }, clear_setting);
    for (struct message m; message_next(&settings, &m) && m.tag == SHARED_NUMBER;)
        set_digest(self->catalog, name, m.shared_number.name, m.shared_number.value);
    journal_touch(self);
    shared_send_to_all(self);
}

static void
pack_setting(void *settings, const char *name, uint64_t digest)
{
    message_append(
        &(struct message){ .tag = SHARED_NUMBER, .shared_number = { view_of(name), digest } },
        settings);
}

/* Collect this node's settings after a start or a reload. Files with keys change at any time. */
void
settings_work(struct journal *self)
{
    struct node *node = self->node;
    struct bytes settings = { NULL, 0, 0 };

    if (node->settings_epoch == self->epoch && clock_ms() < node->settings_ms + COLLECT_MS)
        return;
    node->settings_epoch = self->epoch;
    node->settings_ms = clock_ms();
    conf_common_settings(self->conf, pack_setting, &settings);
    if (view_equal(bytes_view(&settings), bytes_view(&node->settings))) {
        bytes_free(&settings);
        return;
    }
    bytes_free(&node->settings);
    node->settings = settings;
    node->heartbeat_ms = 0;
    if (self->leader)
        settings_record(self, self->conf->cluster.own, bytes_view(&node->settings));
}

/* ---- comparing ----------------------------------------------------------------------------- */

/* A value that a node lacks is no difference: the node lacks the entry, or has another version. */
static void
add_difference(void *context, const char *setting)
{
    const struct pass *pass = context;
    const uint64_t own = digest_at(pass->catalog, pass->node, setting);
    const uint64_t other = digest_at(pass->catalog, pass->other, setting);
    char *text = pass->differences->text;
    const size_t length = strlen(text);
    const char *separator = length > 0 ? ", " : "";

    if (own == SETTING_PRESENT && other == 0)
        snprintf(text + length, REPORT_TEXT_BYTES - length, "%sonly '%s' has %s", separator,
            pass->node, setting);
    else if (pass->names_values && other != 0 && own != other)
        snprintf(text + length, REPORT_TEXT_BYTES - length, "%s%s", separator, setting);
}

/* List the differences between a node and the leader; "" if the node has never reported. */
void
settings_compare(struct journal *self, unsigned node, struct report *differences)
{
    const struct conf_cluster *cluster = &self->conf->cluster;
    const char *name = cluster->nodes[node].name, *leader = cluster->nodes[cluster->own].name;
    char *beginning = number_name(name, view_of(""));

    differences->text[0] = '\0';
    if (catalog_has_numbers(self->catalog, beginning)) {
        run_pass((struct pass){ self->catalog, name, leader, false, differences }, add_difference);
        run_pass((struct pass){ self->catalog, leader, name, true, differences }, add_difference);
    }
    free(beginning);
}
