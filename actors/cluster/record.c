/*
 * record - the keys of a cluster in etcd. Each value is a JSON object.
 */
#include "actors/cluster/cluster.h"

#include "actors/cluster/etcd.h"
#include "base/memory.h"

#include <inttypes.h>
#include <string.h>

#define ROOT "/knarr/"

enum { FORMAT = 1 }; /* of all keys of a cluster; the record has the number */

static json_t *
key_of(const struct conf_cluster *conf, const char *key, const char *node)
{
    char *text = memory_print(ROOT "%s%s%s", conf->name, key, node);
    json_t *packed = etcd_pack_text(text);

    free(text);
    return packed;
}

/* ---- reading ------------------------------------------------------------------------------- */

static const char *
text_in(const json_t *value, const char *field)
{
    const char *text = json_string_value(json_object_get(value, field));

    return text ? text : "";
}

static void
read_record(const struct conf_cluster *conf, const json_t *value, struct record *record)
{
    *record = (struct record){ .id = etcd_number(value, "id"),
        .version = etcd_number(value, "version"),
        .term = etcd_number(value, "term"),
        .since_s = etcd_number(value, "since"),
        .successor = conf_find_node(conf, text_in(value, "successor")),
        .is_forced = json_is_true(json_object_get(value, "forced")),
        .is_first = json_is_true(json_object_get(value, "first")),
        .promotion = etcd_number(value, "promotion") };
    for (unsigned node = 0; node < conf->node_count; node++)
        record->members[node] =
            etcd_number(json_object_get(value, "members"), conf->nodes[node].name);
}

static void
read_facts(const json_t *value, struct node_facts *facts)
{
    *facts = (struct node_facts){ .cluster = etcd_number(value, "cluster"),
        .version = etcd_number(value, "version"),
        .token = etcd_number(value, "token"),
        .left = etcd_number(value, "left"),
        .key_id = etcd_number(value, "key"),
        .was_member = json_is_true(json_object_get(value, "was_member")),
        .has_files = json_is_true(json_object_get(value, "has_files")),
        .served_alone = json_is_true(json_object_get(value, "served_alone")),
        .is_ahead = json_is_true(json_object_get(value, "ahead")),
        .rank = etcd_number(value, "rank") };
    facts->is_running = facts->token != 0;
    snprintf(facts->fault, sizeof facts->fault, "%s", text_in(value, "fault"));
}

/* Return the node in a key such as "nodes/a"; or NO_NODE. */
static unsigned
node_in(const struct conf_cluster *conf, const char *key, const char *beginning)
{
    return strncmp(key, beginning, strlen(beginning)) == 0
        ? conf_find_node(conf, key + strlen(beginning))
        : NO_NODE;
}

static enum outcome
read_pair(const struct conf_cluster *conf, const json_t *pair, struct cluster *self,
    struct report *report)
{
    char *path = etcd_text(pair, "key"), *text = etcd_text(pair, "value");
    const char *key = path + strnlen(path, sizeof ROOT + strlen(conf->name));
    const unsigned node = node_in(conf, key, "nodes/"), disk = node_in(conf, key, "disks/");
    json_t *value = json_loads(text, 0, NULL);
    enum outcome outcome = DONE;

    if (strcmp(key, "record") == 0 && etcd_number(value, "format") != FORMAT) {
        outcome = report_set(report, REFUSED, CAUSE_UNSUPPORTED,
            "%.200s in etcd has format %" PRIu64 ", and this program knows format %d: use the "
            "version of knarr that wrote it",
            path, etcd_number(value, "format"), FORMAT);
    } else if (strcmp(key, "record") == 0) {
        read_record(conf, value, &self->record);
        self->record_revision = etcd_number(pair, "mod_revision");
    } else if (strcmp(key, "leader") == 0) {
        self->leader = conf_find_node(conf, text_in(value, "node"));
        self->leader_lease = etcd_number(pair, "lease");
        self->leader_revision = etcd_number(pair, "mod_revision");
    } else if (node != NO_NODE) {
        read_facts(value, &self->nodes[node]);
    } else if (disk != NO_NODE) {
        self->had_files[disk] = true;
    }
    json_decref(value);
    free(text);
    free(path);
    return outcome;
}

/* Return the range of all keys of the cluster. '0' follows '/'. */
static json_t *
pack_range(const struct conf_cluster *conf)
{
    return json_pack("{so so}", "key", key_of(conf, "/", ""), "range_end", key_of(conf, "0", ""));
}

void
cluster_watch(struct etcd *etcd, const struct conf_cluster *conf)
{
    etcd_watch(etcd, pack_range(conf));
}

/* A read is linearizable: only a majority of etcd can answer. */
enum outcome
cluster_read(struct etcd *etcd, const struct conf_cluster *conf, struct cluster *self,
    struct report *report)
{
    json_t *answer = etcd_call(etcd, "kv/range", pack_range(conf), report);
    const json_t *pairs = json_object_get(answer, "kvs");
    enum outcome outcome = DONE;

    if (!answer)
        return RETRY;
    *self = (struct cluster){ conf->node_count, .record.successor = NO_NODE, .leader = NO_NODE,
        .revision = etcd_revision(answer) };
    for (size_t i = 0; i < json_array_size(pairs) && outcome == DONE; i++)
        outcome = read_pair(conf, json_array_get(pairs, i), self, report);
    json_decref(answer);
    return outcome;
}

/* ---- writing ------------------------------------------------------------------------------- */

static json_t *
pack_put(json_t *take_key, json_t *take_value, uint64_t lease)
{
    char *text = json_dumps(take_value, 0);
    json_t *put = json_pack("{s{so so so}}", "request_put", "key", take_key, "value",
        etcd_pack_text(text), "lease", etcd_pack_number(lease));

    json_decref(take_value);
    free(text);
    return put;
}

static json_t *
pack_unchanged(json_t *take_key, uint64_t revision)
{
    return json_pack("{so ss so}", "key", take_key, "target", "MOD", "mod_revision",
        etcd_pack_number(revision));
}

static enum outcome
transact(struct etcd *etcd, json_t *take_conditions, json_t *take_puts, struct report *report)
{
    json_t *answer = etcd_call(etcd, "kv/txn",
        json_pack("{so so}", "compare", take_conditions, "success", take_puts), report);
    const bool is_done = json_is_true(json_object_get(answer, "succeeded"));

    if (answer && !is_done)
        report_set(report, RETRY, CAUSE_CONFLICT, "the cluster has changed meanwhile");
    json_decref(answer);
    return is_done ? DONE : RETRY;
}

/*
 * Convert the record to JSON. A leader cannot wait for a node that its configuration lacks. So such
 * a node leaves the record.
 */
static json_t *
pack_record(const struct conf_cluster *conf, const struct record *record)
{
    json_t *members = json_object();

    for (unsigned node = 0; node < conf->node_count; node++)
        if (record->members[node] != 0)
            json_object_set_new(members, conf->nodes[node].name,
                etcd_pack_number(record->members[node]));
    return json_pack("{so so so so so so ss sb sb so}", "format", etcd_pack_number(FORMAT), "id",
        etcd_pack_number(record->id), "version", etcd_pack_number(record->version), "term",
        etcd_pack_number(record->term), "since", etcd_pack_number(record->since_s), "members",
        members, "successor",
        record->successor == NO_NODE ? "" : conf->nodes[record->successor].name, "forced",
        record->is_forced, "first", record->is_first, "promotion",
        etcd_pack_number(record->promotion));
}

enum outcome
cluster_write(struct etcd *etcd, const struct conf_cluster *conf, const struct cluster *self,
    uint64_t lease, struct report *report)
{
    json_t *puts = json_pack("[o]",
        pack_put(key_of(conf, "/record", ""), pack_record(conf, &self->record), 0));

    if (lease != 0)
        json_array_append_new(puts,
            pack_put(key_of(conf, "/leader", ""),
                json_pack("{ss}", "node", conf->nodes[conf->own].name), lease));
    return transact(etcd,
        json_pack("[oo]", pack_unchanged(key_of(conf, "/record", ""), self->record_revision),
            pack_unchanged(key_of(conf, "/leader", ""), self->leader_revision)),
        puts, report);
}

enum outcome
cluster_publish(struct etcd *etcd, const struct conf_cluster *conf, const struct node_facts *facts,
    uint64_t lease, struct report *report)
{
    json_t *value = json_pack("{so so so so sb sb ss sb sb so}", "left",
        etcd_pack_number(facts->left), "cluster", etcd_pack_number(facts->cluster), "version",
        etcd_pack_number(facts->version), "token", etcd_pack_number(facts->token), "was_member",
        facts->was_member, "has_files", facts->has_files, "fault", facts->fault, "served_alone",
        facts->served_alone, "ahead", facts->is_ahead, "rank", etcd_pack_number(facts->rank));
    const char *name = conf->nodes[conf->own].name;
    json_t *puts = json_array();

    json_object_set_new(value, "key", etcd_pack_number(facts->key_id));
    json_array_append_new(puts, pack_put(key_of(conf, "/nodes/", name), value, lease));
    if (facts->cluster != 0)
        json_array_append_new(puts, pack_put(key_of(conf, "/disks/", name), json_object(), 0));
    return transact(etcd, json_array(), puts, report);
}
