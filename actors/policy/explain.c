#include "actors/policy/explain.h"

#include "actors/policy/rules.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "conf/policy.h"

#include <stdlib.h>

static void
add_backups(const struct conf *conf, const struct subject *subject, uint64_t targets,
    struct bytes *page)
{
    for (unsigned b = 0; b < conf->backup_count; b++) {
        const bool gets = (targets >> b & 1) || conf->backups[b].is_standby;
        const char *rule = conf->backups[b].receives && !gets
            ? rules_exclusion(conf, b, subject->path, subject->size)
            : "";

        message_append(&(struct message){ .tag = EXPLAINED_BACKUP,
                           .explained_backup = { .backup = view_of(conf->backups[b].name),
                               .gets = gets,
                               .rule = view_of(rule) } },
            page);
    }
}

/* Name the places that a read would ask, in order: "cache, far, primary". */
static void
name_readers(const struct conf *conf, const struct message_evaluate *m,
    const struct conf_targets *redirect_targets, struct bytes *names)
{
    bytes_add(names, m->readers);
    if (!m->is_released || !redirect_targets) {
        bytes_add(names,
            view_of(m->is_released ? "the backups that keep the content" : conf->primary.name));
        return;
    }
    for (size_t i = 0; i < redirect_targets->count; i++) {
        bytes_add(names, view_of(i > 0 ? ", " : ""));
        bytes_add(names, view_of(conf->backups[redirect_targets->at[i]].name));
    }
}

void
explain_path(const struct conf *conf, const struct message_evaluate *m, struct bytes *page)
{
    char uri[URI_BYTES_MAX + 1] = "";
    char *path = memory_print("%.*s%s", VIEW(m->path), m->is_directory ? "/" POLICY_ANY_NAME : "");
    const struct subject subject = { .kind = PUT,
        .path = path,
        .size = m->is_directory ? 0 : m->size };
    const uint64_t targets = rules_targets(conf, conf_receivers(conf), &subject);
    const struct conf_targets *redirect_targets = NULL;
    const struct policy *redirect = rules_redirect(conf, path, subject.size, &redirect_targets);
    struct bytes readers = { NULL, 0, 0 };

    name_readers(conf, m, redirect_targets, &readers);
    path_to_uri(m->path, uri);
    message_append(&(struct message){ .tag = EXPLAINED,
                       .explained = { .uri = view_of(uri),
                           .path = m->path,
                           .exists = m->exists,
                           .is_directory = m->is_directory,
                           .size = m->size,
                           .read = bytes_view(&readers),
                           .redirect = view_of(redirect ? redirect->text : ""),
                           .required = rules_quorum(conf, targets),
                           .timeout_ms = conf->write_ack_timeout_ms } },
        page);
    add_backups(conf, &subject, targets, page);
    bytes_free(&readers);
    free(path);
}
