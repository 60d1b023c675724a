#include "conf/changes.h"

#include "base/bytes.h"
#include "base/memory.h"
#include "base/names/url.h"
#include "conf/policy.h"
#include "conf/sections/sections.h"
#include "conf/sections/stores.h"

#include <inttypes.h>
#include <string.h>

/* Remove the logins from an address, or from a list of addresses. */
static char *
hide_logins(char *take_text)
{
    struct bytes hidden = { NULL, 0, 0 };

    for (const char *at = take_text; *at;) {
        const char *next = strstr(at, ", http");
        char *item = memory_copy(at, next ? (size_t) (next + 2 - at) : strlen(at));

        at += strlen(item);
        bytes_add_text(&hidden, url_has_login(item) ? url_drop_login(item) : item);
        free(item);
    }
    free(take_text);
    return bytes_text(&hidden);
}

/* Record a change if the texts differ. Frees or keeps all three texts. */
static void
note(struct conf_changes *changes, char *path, char *from, char *to, bool needs_restart)
{
    const bool is_same = strcmp(from, to) == 0;

    if (is_same && !changes->keeps_unchanged) {
        free(path);
        free(from);
        free(to);
        return;
    }
    from = hide_logins(from);
    to = hide_logins(to);
    if (strcmp(from, to) == 0 && !is_same) {
        free(to);
        to = memory_print("%s (with another login)", from);
    }
    changes->at = memory_resize(changes->at, (changes->count + 1) * sizeof *changes->at);
    changes->at[changes->count++] = (struct conf_change){ path, from, to, needs_restart };
}

/* ---- by tables ----------------------------------------------------------------------- */

static char *
text_of(const struct key *key, const void *target)
{
    const char *at = (const char *) target + key->into;
    uint64_t number = 0;
    int word = 0;

    switch (key->type) {
    case KEY_TEXT: return memory_print("%s", *(char *const *) at ? *(char *const *) at : "");
    case KEY_NUMBER: memcpy(&number, at, sizeof number); break;
    case KEY_WORD:
        if (key->bytes == sizeof(bool))
            word = *(const bool *) at;
        else
            memcpy(&word, at, sizeof word);
        return memory_print("%s", key->words[word]);
    default: return memory_print("%s", *(const bool *) at ? "true" : "false");
    }
    return number == UINT64_MAX ? memory_print("null") : memory_print("%" PRIu64, number);
}

void
compare_object(struct conf_changes *changes, const char *where, const struct object *object,
    const void *was, const void *is)
{
    for (size_t i = 0; i < object->count; i++) {
        const struct key *key = &object->keys[i];

        if (key->into != NOT_STORED)
            note(changes, memory_print("%s%s%s", where, *where ? "." : "", key->name),
                text_of(key, was), text_of(key, is), key->needs_restart);
    }
}

/* ---- the primary's bucket ------------------------------------------------------------- */

/*
 * Record whether a secret has changed, without its value: the text appears in logs and on screens.
 */
static void
note_secret(struct conf_changes *changes, const char *path, const char *was, const char *is,
    bool needs_restart)
{
    const char *other = was && is && strcmp(was, is) != 0 ? "(another)" : "(not shown)";

    note(changes, memory_print("%s", path), memory_print("%s", was ? "(not shown)" : ""),
        memory_print("%s", is ? other : ""), needs_restart);
}

/*
 * Join the headers for note_secret().  Headers are secret, because they may contain an encryption
 * key.
 */
static char *
headers_text(const struct bucket *bucket)
{
    char *text = NULL;

    for (char **header = bucket->headers; header && *header; header++) {
        char *longer = memory_print("%s%s\n", text ? text : "", *header);

        free(text);
        text = longer;
    }
    return text;
}

static void
compare_buckets(struct conf_changes *changes, const struct bucket *was, const struct bucket *is)
{
    char *was_headers = headers_text(was), *is_headers = headers_text(is);

    compare_object(changes, "storage.agfs.s3", &bucket_object, was, is);
    note_secret(changes, "storage.agfs.s3.secret_key", was->secret_key, is->secret_key, true);
    note_secret(changes, "storage.agfs.s3.session_token", was->session_token, is->session_token,
        true);
    note_secret(changes, "storage.agfs.s3.headers", was_headers, is_headers, true);
    free(was_headers);
    free(is_headers);
}

/* ---- HTTP ------------------------------------------------------------------------------- */

static void
add_item(struct bytes *text, const char *item)
{
    bytes_add_text(text, text->length > 0 ? ", " : "");
    bytes_add_text(text, item);
}

char *
list_text(char *const *list)
{
    struct bytes text = { NULL, 0, 0 };

    for (; list && *list; list++)
        add_item(&text, *list);
    return bytes_text(&text);
}

static void
compare_http(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    note_secret(changes, "server.root_api_key", was->http.root_key, is->http.root_key, false);
    note(changes, memory_print("server.cors_origins"), list_text(was->http.origins),
        list_text(is->http.origins), false);
}

/* ---- the S3 API ------------------------------------------------------------------------- */

static char *
s3_keys_text(const struct conf_s3 *s3)
{
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; i < s3->key_count; i++) {
        const struct conf_s3_key *key = &s3->keys[i];
        char *buckets = list_text(key->buckets);
        const char *right = key->is_read_only ? "reads" : key->is_add_only ? "adds to" : "writes";
        char *item =
            memory_print("%s (%s %s of %s)", key->access_key, right, buckets, key->account);

        add_item(&text, item);
        free(item);
        free(buckets);
    }
    return bytes_text(&text);
}

static char *
s3_buckets_text(const struct conf_s3 *s3)
{
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; i < s3->bucket_count; i++) {
        add_item(&text, s3->buckets[i].name);
        bytes_add_text(&text, " = ");
        bytes_add_text(&text, s3->buckets[i].uri);
    }
    return bytes_text(&text);
}

static void
compare_s3_lists(struct conf_changes *changes, const struct conf_s3 *was, const struct conf_s3 *is)
{
    note(changes, memory_print("s3_api.domains"), list_text(was->domains), list_text(is->domains),
        false);
    note(changes, memory_print("s3_api.keys"), s3_keys_text(was), s3_keys_text(is), false);
    note(changes, memory_print("s3_api.buckets"), s3_buckets_text(was), s3_buckets_text(is), false);
    for (size_t i = 0; i < was->key_count && i < is->key_count; i++) {
        char *path = memory_print("s3_api.keys[%zu].secret_key", i);

        note_secret(changes, path, was->keys[i].secret_key, is->keys[i].secret_key, false);
        free(path);
    }
}

/* ---- policies ------------------------------------------------------------------------- */

struct rules {
    const struct policies *all;
    const struct conf *conf; /* for redirects, whose text includes the targets; else NULL */
    char *text;
};

static void
append(struct rules *rules, const char *before, const char *text)
{
    char *longer = memory_print("%s%s%s", rules->text, before, text);

    free(rules->text);
    rules->text = longer;
}

static void
add_rule(void *context, const struct policy *rule)
{
    struct rules *rules = context;
    const struct conf *conf = rules->conf;

    append(rules, rules->text[0] ? ", " : "", rule->text);
    for (size_t i = 0; conf && i < conf->redirect_targets[rule->index].count; i++)
        append(rules, i == 0 ? " to " : " and ",
            conf->backups[conf->redirect_targets[rule->index].at[i]].name);
}

/*
 * Record a change of a list of rules.  The texts contain shortened patterns, so equal texts may
 * stand for different rules.
 */
static void
compare_rules(struct conf_changes *changes, char *path, struct rules was, struct rules is)
{
    was.text = memory_print("%s", "");
    is.text = memory_print("%s", "");
    policies_each_rule(was.all, add_rule, &was);
    policies_each_rule(is.all, add_rule, &is);
    if (!policies_equal(was.all, is.all) && strcmp(was.text, is.text) == 0)
        append(&is, "", " (with other patterns)");
    note(changes, path, was.text, is.text, false);
}

/* ---- each backup ---------------------------------------------------------------------- */

static const char *const refill_words[] = { "background", "lazy", NULL };

/* Only for the comparison: the reader finds these settings in several objects. */
static const struct key backup_keys[] = {
    { ROW_TEXT("backend", conf_backend, kind, NULL) },
    { ROW_TEXT("location", conf_backend, place, NULL) },
    { ROW_NUMBER("max_bytes", conf_backend, max_bytes, 0, 0, INT64_MAX, NULL) },
    { ROW_WORD("refill", conf_backend, refill, refill_words) },
    { ROW_FLAG("history", conf_backend, has_history, true) },
    { ROW_NUMBER("keep_days", conf_backend, keep_days, 0, 0, INT64_MAX, NULL) },
    { ROW_NUMBER("keep_months", conf_backend, keep_months, 0, 0, INT64_MAX, NULL) },
    { ROW_NUMBER("away_days", conf_backend, away_days, 0, 0, INT64_MAX, NULL) },
    { ROW_FLAG("only_served", conf_backend, is_narrow, false) },
    { ROW_FLAG("encryption.enabled", conf_backend, is_encrypted, false) },
};

static const struct object backup_object = OBJECT("a backup", backup_keys);

static char *
operations_text(const struct conf_backend *backend)
{
    if (!backend->serves_reads)
        return memory_print("write");
    return memory_print("read (priority %u)%s", backend->read_priority,
        backend->receives ? ", write" : "");
}

static void
compare_backup(struct conf_changes *changes, const struct conf_backend *was,
    const struct conf_backend *is)
{
    char *where = memory_print("storage.agfs.backups.items['%s']", is->name);

    compare_object(changes, where, &backup_object, was, is);
    if (was->bucket && is->bucket && strcmp(was->place, is->place) == 0 &&
        !bucket_equal(was->bucket, is->bucket))
        note(changes, memory_print("%s.s3", where), memory_print("(not shown)"),
            memory_print("(other keys or settings)"), false);
    note(changes, memory_print("%s.operations", where), operations_text(was), operations_text(is),
        false);
    note(changes, memory_print("%s.serve", where), list_text(was->served), list_text(is->served),
        false);
    compare_rules(changes, memory_print("%s.excludes", where),
        (struct rules){ .all = was->excludes }, (struct rules){ .all = is->excludes });
    free(where);
}

bool
conf_same_place(const struct conf_backend *was, const struct conf_backend *is)
{
    const bool has_same_address =
        strcmp(was->kind, is->kind) == 0 && strcmp(was->place, is->place) == 0;
    const bool has_same_retention = was->max_bytes == is->max_bytes && was->refill == is->refill &&
        was->keep_days == is->keep_days && was->keep_months == is->keep_months;
    const bool has_same_writes = was->receives == is->receives &&
        was->is_encrypted == is->is_encrypted && was->is_narrow == is->is_narrow;

    if (!has_same_address || !has_same_retention || !has_same_writes)
        return false;
    return !was->bucket || bucket_equal(was->bucket, is->bucket);
}

static const struct conf_backend *
find_among(const struct conf *conf, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(conf->backups[i].name, name) == 0)
            return &conf->backups[i];
    return NULL;
}

const struct conf_backend *
conf_find_backup(const struct conf *conf, const char *name)
{
    return find_among(conf, conf->backup_count, name);
}

/* Record a backup that exists only in the old or only in the new configuration. */
static void
note_backup(struct conf_changes *changes, const struct conf_backend *backup, bool is_new)
{
    char *text = memory_print("%s %s", backup->kind, backup->place), *none = memory_print("%s", "");

    note(changes, memory_print("storage.agfs.backups.items['%s']", backup->name),
        is_new ? none : text, is_new ? text : none, false);
}

static char *
folders_text(const struct conf *conf)
{
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; i < conf->folder_count; i++)
        add_item(&text, conf->folders[i].text);
    return bytes_text(&text);
}

static char *
nodes_text(const struct conf_cluster *cluster)
{
    struct bytes text = { NULL, 0, 0 };

    for (unsigned node = 0; node < cluster->node_count; node++) {
        add_item(&text, cluster->nodes[node].name);
        add_item(&text, cluster->nodes[node].endpoint);
    }
    return bytes_text(&text);
}

static void
compare_clusters(struct conf_changes *changes, const struct conf_cluster *was,
    const struct conf_cluster *is)
{
    compare_object(changes, "storage.agfs.knarr.cluster", &cluster_object, was, is);
    note(changes, memory_print("storage.agfs.knarr.cluster.etcd"), list_text(was->etcd),
        list_text(is->etcd), true);
    note(changes, memory_print("storage.agfs.knarr.cluster.nodes"), nodes_text(was), nodes_text(is),
        true);
}

static void
compare_all(struct conf_changes *changes, const struct conf *was, const struct conf *is)
{
    compare_top(changes, was, is);
    compare_http(changes, was, is);
    compare_s3_lists(changes, &was->s3, &is->s3);
    note(changes, memory_print("storage.agfs.backend"), memory_print("%s", was->primary.kind),
        memory_print("%s", is->primary.kind), true);
    if (was->primary.resolved.name && is->primary.resolved.name &&
        strcmp(was->workspace, is->workspace) == 0)
        note(changes, memory_print("storage.agfs.knarr." PRIMARY_DIR),
            memory_print("%s", was->primary.place), memory_print("%s", is->primary.place), true);
    if (was->primary.bucket && is->primary.bucket)
        compare_buckets(changes, was->primary.bucket, is->primary.bucket);
    compare_backups(changes, was, is);
    compare_rules(changes, memory_print("storage.agfs.redirects"),
        (struct rules){ was->redirects, was, NULL }, (struct rules){ is->redirects, is, NULL });
    for (size_t i = 0; i < conf_all_backups(was); i++)
        if (!find_among(is, conf_all_backups(is), was->backups[i].name))
            note_backup(changes, &was->backups[i], false);
    for (size_t i = 0; i < conf_all_backups(is); i++) {
        const struct conf_backend *old =
            find_among(was, conf_all_backups(was), is->backups[i].name);

        if (old)
            compare_backup(changes, old, &is->backups[i]);
        else
            note_backup(changes, &is->backups[i], true);
    }
    compare_own_settings(changes, was, is);
    note_secret(changes, "storage.agfs.knarr.notify_url", was->notify_url, is->notify_url, false);
    note(changes, memory_print("storage.agfs.knarr.folders"), folders_text(was), folders_text(is),
        false);
    compare_clusters(changes, &was->cluster, &is->cluster);
}

void
conf_compare(const struct conf *was, const struct conf *is, struct conf_changes *changes)
{
    *changes = (struct conf_changes){ 0 };
    compare_all(changes, was, is);
}

void
conf_list_settings(const struct conf *conf, struct conf_changes *settings)
{
    *settings = (struct conf_changes){ .keeps_unchanged = true };
    compare_all(settings, conf, conf);
}

bool
conf_changes_need_restart(const struct conf_changes *changes)
{
    for (size_t i = 0; i < changes->count; i++)
        if (changes->at[i].needs_restart)
            return true;
    return false;
}

void
conf_changes_free(struct conf_changes *changes)
{
    for (size_t i = 0; i < changes->count; i++) {
        free(changes->at[i].path);
        free(changes->at[i].from);
        free(changes->at[i].to);
    }
    free(changes->at);
    *changes = (struct conf_changes){ 0 };
}
