#include "actors/server/reload_report.h"

#include "actors/server/keyring.h"
#include "base/log.h"
#include "base/memory.h"

#include <string.h>

static void
add(struct reload_report *reload_report, const struct message_reload_item *reload_item)
{
    struct message message = { .tag = RELOAD_ITEM, .reload_item = *reload_item };

    if (reload_report->capacity - reload_report->used < HEADER_BYTES_MAX) {
        reload_report->capacity = reload_report->used + 4 * HEADER_BYTES_MAX;
        reload_report->at = memory_resize(reload_report->at, reload_report->capacity);
    }
    reload_report->used += message_pack(&message, reload_report->at + reload_report->used,
        reload_report->capacity - reload_report->used);
    reload_report->count++;
}

static void
add_problems(struct reload_report *reload_report, const struct conf_problems *problems)
{
    for (size_t i = 0; i < problems->count; i++) {
        const struct conf_problem *problem = &problems->at[i];
        bool is_warning = strncmp(problem->text, "warning: ", 9) == 0;
        char *line = conf_problem_line(problem, problems->file);

        add(reload_report,
            &(struct message_reload_item){
                .what = view_of(is_warning ? "warning" : "problem"),
                .path = view_of(problem->path),
                .text = view_of(line),
            });
        free(line);
    }
}

static void
add_changes(struct reload_report *reload_report, const struct conf_changes *changes)
{
    bool needs_restart = conf_changes_need_restart(changes);

    for (size_t i = 0; i < changes->count; i++) {
        const struct conf_change *change = &changes->at[i];

        if (change->needs_restart == needs_restart)
            add(reload_report,
                &(struct message_reload_item){
                    .what = view_of(needs_restart ? "restart" : "changed"),
                    .path = view_of(change->path),
                    .from = view_of(change->from),
                    .to = view_of(change->to),
                });
    }
}

struct conf *
reload_report_read(struct reload_report *reload_report, const struct conf *old, const char *named)
{
    struct conf_problems problems = { 0 };
    struct conf_changes changes;
    struct conf *next = NULL;
    enum outcome outcome = conf_load(&next, named, &problems);
    struct report report;

    add_problems(reload_report, &problems);
    conf_problems_free(&problems);
    if (outcome != DONE)
        return NULL;
    if (keyring_fetch(next, &report) != DONE) {
        add(reload_report,
            &(struct message_reload_item){
                .what = view_of("problem"),
                .path = view_of("encryption.vault"),
                .text = view_of(report.text),
            });
        conf_free(&next);
        return NULL;
    }
    conf_take_role(next, old->cluster.role, old->cluster.own);
    conf_compare(old, next, &changes);
    add_changes(reload_report, &changes);
    reload_report->needs_restart = conf_changes_need_restart(&changes);
    conf_changes_free(&changes);
    return next;
}

static void
log_reload_item(const struct message_reload_item *m)
{
    char *text = view_dup(m->text), *from = view_dup(m->from), *to = view_dup(m->to);

    if (m->text.length > 0)
        LOG(WARN, "reload", "%.*s=%s", VIEW(m->what), log_quote(text));
    else
        LOG(INFO, "reload", "%.*s=%.*s from=%s to=%s", VIEW(m->what), VIEW(m->path),
            log_quote(from), log_quote(to));
    free(text);
    free(from);
    free(to);
}

void
reload_report_send(const struct reload_report *reload_report, struct inbox *inbox, uint64_t request,
    const struct report *refused)
{
    struct view all = { reload_report->at, reload_report->used };
    struct message message;
    struct body body;

    body_copy(&body, all);
    if (refused)
        LOG(WARN, "reload_refused", "reason=%s", log_quote(refused->text));
    while (!refused && message_next(&all, &message))
        log_reload_item(&message.reload_item);
    if (request > 0)
        inbox_post(inbox, "router",
            &(struct message){
                .tag = PAGE_RESPONSE,
                .page_response = { .request = request,
                    .outcome = refused ? REFUSED : DONE,
                    .cause = refused ? refused->cause : CAUSE_NONE,
                    .reason = view_of(refused ? refused->text : ""),
                    .count = reload_report->count },
            },
            &body);
    body_clear(&body);
}

void
reload_report_fini(struct reload_report *reload_report)
{
    free(reload_report->at);
}
