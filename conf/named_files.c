#include "conf/named_files.h"

#include "base/memory.h"

#include <stdlib.h>

#define OWN "storage.agfs.knarr."

struct visitor {
    void (*each)(void *context, const struct named_file *);
    void *context;
};

char *
conf_item_key(const struct conf_backend *backup, const char *member)
{
    return memory_print("storage.agfs.backups.items['%s'].%s", backup->name, member);
}

static void
visit(const struct visitor *visitor, struct named_file file)
{
    if (file.path && file.path[0] == '/')
        visitor->each(visitor->context, &file);
}

/* Visit a file whose name and setting are on the heap, and free both. */
static void
visit_printed(const struct visitor *visitor, char *take_name, const char *path, char *take_setting)
{
    visit(visitor, (struct named_file){ take_name, path, take_setting, false });
    free(take_name);
    free(take_setting);
}

static void
visit_listener(const struct visitor *visitor, const char *section,
    const struct conf_listener *listener)
{
    visit_printed(visitor, memory_print("%s.crt", section), listener->certificate_file,
        memory_print("%s.tls_certificate_file", section));
    visit_printed(visitor, memory_print("%s.key", section), listener->key_file,
        memory_print("%s.tls_key_file", section));
}

static void
visit_cluster(const struct visitor *visitor, const struct conf_cluster *cluster)
{
    const struct named_file files[] = {
        { "cluster.key", cluster->key_file, OWN "cluster.key_file", false },
        { "etcd-ca.crt", cluster->etcd_ca_file, OWN "cluster.etcd_ca_file", false },
        { "etcd.crt", cluster->etcd_cert_file, OWN "cluster.etcd_cert_file", false },
        { "etcd.key", cluster->etcd_key_file, OWN "cluster.etcd_key_file", false },
    };

    for (size_t i = 0; i < sizeof files / sizeof *files; i++)
        visit(visitor, files[i]);
}

static void
visit_openviking(const struct visitor *visitor, const char *file)
{
    char *before = memory_print("%s.before-knarr", file);

    visit(visitor, (struct named_file){ "ov.conf", file, OWN "openviking_config", false });
    visit(visitor, (struct named_file){ "ov.conf.before-knarr", before, NULL, false });
    free(before);
}

void
conf_named_files(const struct conf *conf, void (*each)(void *context, const struct named_file *),
    void *context)
{
    const struct visitor visitor = { each, context };

    visit_cluster(&visitor, &conf->cluster);
    visit(&visitor,
        (struct named_file){ "workers", conf->worker_curve_dir, OWN "worker_curve_dir", true });
    visit(&visitor, (struct named_file){ "keys", conf->curve_dir, OWN "curve_dir", true });
    visit_listener(&visitor, "server", &conf->http.listener);
    visit_listener(&visitor, "s3_api", &conf->s3.listener);
    for (size_t i = 0; i < conf->s3.key_count; i++)
        visit_printed(&visitor, memory_print("s3_api-%zu.secret", i + 1),
            conf->s3.keys[i].secret_file, memory_print("s3_api.keys[%zu].secret_key_file", i));
    for (size_t b = 0; b < conf->backup_count; b++) {
        const struct conf_backend *backup = &conf->backups[b];
        char *parameters;

        if (!backup->bucket)
            continue;
        parameters = conf_item_key(backup, backup->parameters_key);
        visit_printed(&visitor, memory_print("backup-%zu.crt", b + 1), backup->bucket->ca_file,
            memory_print("%s.ca_file", parameters));
        free(parameters);
    }
    if (conf->openviking_config)
        visit_openviking(&visitor, conf->openviking_config);
}
