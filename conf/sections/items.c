/* items - storage.agfs.backups.items[]: the list of backups. */

#include "base/memory.h"
#include "conf/retention.h"
#include "conf/sections/kinds.h"
#include "conf/sections/rules.h"
#include "conf/sections/sections.h"
#include "conf/served.h"

enum { NAME_BYTES = 128 };

struct item {
    char *name, *backend;
    bool has_history, is_narrow;
    uint64_t keep_days, keep_months, away_days;
    struct conf_backend *backup; /* the result */
};

/* ---- operations ----------------------------------------------------------------- */

enum operation_kind { OPERATION_READ, OPERATION_WRITE, OPERATIONS };

struct operation {
    enum operation_kind kind;
    uint64_t priority;
};

static const char *const operation_words[] = { "read", "write", NULL };

static const struct key operation_keys[] = {
    { ROW_WORD("operation", operation, kind, operation_words) },
    { ROW_NUMBER("priority", operation, priority, 0, 0, UINT32_MAX, NULL) },
};
static const struct object operation_object = OBJECT("an operation", operation_keys);

static void
read_operation(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct conf_backend *backup = target;
    struct operation operation = { OPERATIONS, 0 };

    read_object(self, json, where, &operation_object, &operation);
    for (size_t i = 0; json_is_object(json) && i < operation_object.count; i++)
        if (!json_object_get(json, operation_keys[i].name))
            complain(self, &(struct json_path){ where, operation_keys[i].name, 0 }, "missing");
    if (operation.kind == OPERATION_READ && backup->serves_reads)
        complain(self, where, "'read' is there twice");
    if (operation.kind == OPERATION_READ) {
        backup->serves_reads = true;
        backup->read_priority = (unsigned) operation.priority;
    }
    if (operation.kind == OPERATION_WRITE)
        backup->receives = true;
}

static void
read_operations(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct item *item = target;

    item->backup->receives = json_array_size(json) == 0;
    read_list(self, json, where, read_operation, item->backup);
}

/* ---- name ----------------------------------------------------------------------- */

static const char *
name_flaw(const char *name)
{
    if (*name == '\0')
        return "is empty";
    if (strlen(name) > NAME_BYTES)
        return "is longer than 128 bytes";
    if (strchr(name, '/') || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return "has a '/', or is '.' or '..'";
    return is_printable(name) ? NULL : "has bytes that cannot be printed";
}

static void
check_name(struct conf_reader *self, const struct json_path *at_item, const char *name)
{
    struct json_path where = { at_item, "name", 0 };
    const struct conf *conf = self->conf;
    struct shown shown;
    const char *flaw = name ? name_flaw(name) : NULL;

    if (!name)
        return;
    if (flaw)
        complain(self, &where, "the backup's name %s %s", show_text(name, &shown), flaw);
    if (strcmp(name, conf->primary.name) == 0)
        complain(self, &where, "the name 'primary' is reserved");
    for (size_t i = 0; i + 1 < conf->backup_count; i++)
        if (strcmp(conf->backups[i].name, name) == 0) {
            complain(self, &where, "duplicate backup name %s: items[%zu] has it",
                show_text(name, &shown), i);
            return;
        }
}

/* ---- encryption ----------------------------------------------------------------- */

static const struct key place_encryption_keys[] = {
    { ROW_FLAG("enabled", conf_backend, is_encrypted, true) },
};
static const struct object encryption = OBJECT("a backup's encryption", place_encryption_keys);

static void
read_place_encryption(struct conf_reader *self, json_t *json, const struct json_path *where,
    void *target)
{
    struct conf_backend *backup = ((struct item *) target)->backup;

    read_object(self, json, where, &encryption, backup);
    if (backup->is_encrypted && !self->conf->encrypts)
        complain(self, &(struct json_path){ where, "enabled", 0 },
            "a backup cannot be encrypted alone: set encryption.enabled to true at the top, or "
            "this to "
            "false");
}

/* ---- a region ------------------------------------------------------------------- */

static void
read_served(struct conf_reader *self, json_t *json, const struct json_path *where, void *target)
{
    struct conf_backend *backup = ((struct item *) target)->backup;
    struct shown shown;

    if (json_array_size(json) > SERVED_BUCKETS_MAX)
        complain(self, where, "a region serves at most %d buckets", SERVED_BUCKETS_MAX);
    backup->served = read_text_list(self, json, where);
    for (size_t i = 0; backup->served[i]; i++) {
        check_bucket_name(self, backup->served[i], &(struct json_path){ where, NULL, i });
        if (conf_s3_mapping(&self->conf->s3, backup->served[i]))
            complain(self, &(struct json_path){ where, NULL, i },
                "s3_api.buckets maps %s to a directory, so no region can serve it",
                show_text(backup->served[i], &shown));
    }
    if (!backup->served[0]) {
        text_list_free(backup->served);
        backup->served = NULL;
    }
}

static void
check_region(struct conf_reader *self, const struct json_path *at_item,
    const struct conf_backend *backup)
{
    const struct json_path where = { at_item, "serve", 0 };

    if (self->conf->worker.server)
        complain(self, &where, "the server's ov.conf names the buckets that a region serves");
    else if (!backup_has_worker(backup) || !backup->receives)
        complain(self, &where, "only a 'remote' backup that receives changes can serve buckets");
    else if (backup->is_encrypted)
        complain(self, &where,
            "a region has no root key, so it cannot serve from an encrypted backup; add a second "
            "backup with 'knarr backup add NAME --worker --serve BUCKET'");
    else if (!self->conf->s3.is_on)
        complain(self, &where, "there are no buckets without the section s3_api");
}

/* ---- the item ------------------------------------------------------------------------ */

static const struct key item_keys[] = {
    { ROW_TEXT("name", item, name, NULL) },
    { ROW_TEXT("backend", item, backend, NULL) },
    { ROW_FLAG("history", item, has_history, true) },
    { ROW_NUMBER("keep_days", item, keep_days, KEEP_DAYS, 0, KEEP_DAYS_MAX, "days") },
    { ROW_NUMBER("keep_months", item, keep_months, 0, 0, KEEP_MONTHS_MAX, "months") },
    { ROW_NUMBER("away_days", item, away_days, 0, 0, 3650, "days") },
    { ROW_ALLOWED("local", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("localfs", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("local_to_nas", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("memory", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("memfs", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("null", KEY_OBJECT) },
#ifdef KNARR_FAULT_POINTS
    { ROW_ALLOWED("flaky", KEY_OBJECT) },
#endif
    { ROW_ALLOWED("s3", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("s3fs", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("remote", KEY_OBJECT) },
    { ROW_ALLOWED("kvfs", KEY_OBJECT) },
    { ROW_ALLOWED("sqlfs", KEY_OBJECT) },
    { ROW_ALLOWED("backend_params", KEY_OBJECT), .may_be_null = true },
    { ROW_ALLOWED("params", KEY_OBJECT), .may_be_null = true },
    { ROW_UNUSED("timeout", "OpenViking ignores the setting, too"), .may_be_null = true },
    { ROW_READ("encryption", read_place_encryption), .may_be_null = true },
    { ROW_READ("operations", read_operations), .may_be_null = true },
    { ROW_READ("serve", read_served) },
    { ROW_FLAG("only_served", item, is_narrow, false) },
    { ROW_ALLOWED("excludes", KEY_LIST), .may_be_null = true },
};
const struct object item_object = OBJECT("a backup", item_keys);

static struct conf_backend *
add_backup(struct conf *conf)
{
    struct conf_backend *backup;

    conf->backups = memory_resize(conf->backups, (conf->backup_count + 1) * sizeof *conf->backups);
    backup = &conf->backups[conf->backup_count];
    *backup = (struct conf_backend){ .receives = true, .is_encrypted = conf->encrypts };
    backup->serial = conf->backup_count++;
    return backup;
}

static void
require(struct conf_reader *self, json_t *json, const struct json_path *where, const char *key)
{
    if (!json_object_get(json, key))
        complain(self, &(struct json_path){ where, key, 0 }, "missing: every backup needs one");
}

/*
 * Refuse a name with "..".  The key files of a backup's workers are named NAME and NAME..2
 * (authorized_keys.h).
 */
static void
check_remote_name(struct conf_reader *self, const struct json_path *at_item, const char *name)
{
    if (name && strstr(name, ".."))
        complain(self, &(struct json_path){ at_item, "name", 0 },
            "the name of a remote backup cannot have '..' in it");
}

static void
refuse_retention(struct conf_reader *self, const struct json_path *where,
    const struct conf_backend *backup)
{
    if (backup_has_worker(backup))
        complain(self, where,
            "the worker keeps the versions: set %s in the worker's configuration, in 'backup'",
            where->key);
    else if (backup->is_volatile)
        complain(self, where, "a '%s' backup cannot keep versions; 'local' and 's3' can",
            backup->kind);
    else
        complain(self, where, "a backup without the operation 'write' gets no versions to keep");
}

/* A backup that cannot keep versions gets no default, and is refused only if it asks for some. */
static void
set_retention(struct conf_reader *self, json_t *json, const struct json_path *where,
    const struct item *item)
{
    struct conf_backend *backup = item->backup;

    if (item->keep_days == 0)
        return;
    if (backup->receives && !backup->is_volatile && !backup_has_worker(backup)) {
        backup->keep_days = item->keep_days;
        backup->keep_months = json_object_get(json, "keep_months")
            ? item->keep_months
            : retention_default_months(item->keep_days);
    } else if (json_is_integer(json_object_get(json, "keep_days"))) {
        refuse_retention(self, &(struct json_path){ where, "keep_days", 0 }, backup);
    } else if (item->keep_months > 0) {
        refuse_retention(self, &(struct json_path){ where, "keep_months", 0 }, backup);
    }
}

void
read_item(struct conf_reader *self, json_t *json, const struct json_path *where, void *unused)
{
    struct item item = { .backup = add_backup(self->conf) };
    const struct kind *kind = NULL;

    (void) unused;
    set_defaults(&item_object, &item);
    read_object(self, json, where, &item_object, &item);
    item.backup->has_history = item.has_history;
    item.backup->is_narrow = item.is_narrow;
    item.backup->away_days = item.away_days;
    if (json_is_object(json)) {
        require(self, json, where, "name");
        require(self, json, where, "backend");
    }
    check_name(self, where, item.name);
    if (item.backend)
        kind = kind_find(self, &(struct json_path){ where, "backend", 0 }, item.backend);
    item.backup->name = memory_print("%s", item.name ? item.name : "");
    if (kind && strcmp(kind->name, "remote") == 0)
        check_remote_name(self, where, item.name);
    if (kind)
        parameters_resolve(self, json, where, kind, item.backup);
    if (kind)
        set_retention(self, json, where, &item);
    if (kind && item.backup->served)
        check_region(self, where, item.backup);
    else if (kind && item.is_narrow)
        complain(self, &(struct json_path){ where, "only_served", 0 },
            "the backup would get nothing, because \"serve\" names no bucket");
    self->conf->has_read_backups |= item.backup->serves_reads;
    read_excludes(self, json, where, item.backup);
    free(item.name);
    free(item.backend);
}

void
read_items(struct conf_reader *self, json_t *items, const struct json_path *where)
{
    if (json_array_size(items) > BACKUPS_MAX) {
        complain(self, where, "%zu backups are more than %d", json_array_size(items),
            (int) BACKUPS_MAX);
        return;
    }
    read_list(self, items, where, read_item, NULL);
}
