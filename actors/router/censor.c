/*
 * censor - keeps the names in a closed copy (base/privacy.h) out of the answers that are about more.
 *
 * The journal and the backups do not know who asks. So on its way to the client, an entry below a closed
 * top is dropped, and a sentence that names one, or is about the folder, gives way to a general one. Counts
 * and the verdict stay. Listings and searches of the present never enter the copy (reader/search.c).
 */
#include "actors/router/router_internal.h"

#include "base/cleanup.h"
#include "base/health/health.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/names/uri.h"

#include <jansson.h>

#define HIDDEN "the details concern a private folder"
#define ASK_ROOT "ask the folder's owner, or run " CMD "sudo knarr status" CMD_END

struct censor {
    const struct request *request;
    struct view closed;
    const char *refused_top; /* the answer is useless without its private part */
    struct bytes sums;       /* the VERSION_SUMs of the last LAG */
    char *remedy;
    char text[REPORT_TEXT_BYTES];
};

/* ---- texts ----------------------------------------------------------------------------------- */

static bool
names_entry_of(struct view text, const char *directory)
{
    AUTO_FREE char *below = memory_print("%s/", directory);

    return strlen(directory) > 1 && memmem(text.at, text.length, below, strlen(below));
}

/* Return the closed top of an entry that the text names by a path or a URI; or NULL. */
static const char *
mentioned_top(const struct censor *self, struct view text)
{
    struct privacy_mark mark;
    char uri[URI_BYTES_MAX + 1];

    for (struct view rest = self->closed; text.length > 0 && privacy_next(&rest, &mark);) {
        const struct conf_folder *folder = conf_folder_of(self->request->router->conf, mark.path);

        if (names_entry_of(text, mark.path + 1) ||
            names_entry_of(text, path_to_uri_or_path(mark.path, uri)) ||
            (folder && (names_entry_of(text, folder->path) || names_entry_of(text, folder->uri))))
            return mark.path;
    }
    return nullptr;
}

static const char *
mentioned_in_json(const struct censor *self, json_t *json) // NOLINT(misc-no-recursion)
{
    const char *top = nullptr, *key;
    json_t *value;
    size_t index;

    if (json_is_string(json))
        return mentioned_top(self,
            (struct view){ json_string_value(json), json_string_length(json) });
    json_array_foreach(json, index, value) top = top ? top : mentioned_in_json(self, value);
    json_object_foreach(json, key, value) top = top ? top : mentioned_in_json(self, value);
    return top;
}

/* Return the watched folder with this URI, as ov.conf spells it; or NULL. */
static const struct conf_folder *
folder_at(const struct censor *self, struct view uri)
{
    const struct conf *conf = self->request->router->conf;

    for (size_t i = 0; i < conf->folder_count; i++)
        if (view_is(uri, conf->folders[i].uri))
            return &conf->folders[i];
    return nullptr;
}

static bool
is_closed(const struct censor *self, const struct conf_folder *folder)
{
    return folder && privacy_top_of(self->closed, view_of(folder->target));
}

static void
hide(const struct censor *self, struct view *text, const char *instead)
{
    if (mentioned_top(self, *text))
        *text = view_of(instead);
}

/* Return the closed top above a path; or NULL. */
static const char *
top_above(const struct censor *self, struct view path)
{
    return path.length > 1 ? privacy_top_of(self->closed, path_parent(path)) : nullptr;
}

char *
censor_cursor(const struct session *session, struct view cursor, const char **top)
{
    struct privacy_mark mark;
    char last_name[NAME_BYTES_MAX + 1] = {};

    memset(last_name, 0xff, NAME_BYTES_MAX);
    for (struct view rest = bytes_view(&session->closed); privacy_next(&rest, &mark);) {
        AUTO_FREE char *below = memory_print("%s/", mark.path);
        const char *at =
            cursor.length > 0 ? memmem(cursor.at, cursor.length, below, strlen(below)) : nullptr;

        *top = mark.path;
        if (at)
            return memory_print("%.*s%s%s", (int) (at - cursor.at), cursor.at, below, last_name);
    }
    return nullptr;
}

/* ---- the messages in a body ------------------------------------------------------------------ */

static void
censor_lag(struct censor *self, struct message_lag *lag)
{
    struct message sum;

    self->sums.length = 0;
    for (struct view rest = lag->largest; rest.length > 0 && message_next(&rest, &sum);)
        if (!mentioned_top(self, sum.version_sum.name))
            message_append(&sum, &self->sums);
    lag->largest = bytes_view(&self->sums);
    hide(self, &lag->oldest_uri, "");
    hide(self, &lag->reason, HIDDEN);
    hide(self, &lag->gap, HIDDEN);
}

/* At plain TCP, root is nobody, too, and so is the folder's watcher. */
static struct view
remedy_for(struct censor *self, const struct conf_folder *folder)
{
    if (!folder || self->request->session->visitor.kind != VISITOR_NOBODY)
        return view_of(ASK_ROOT);
    free(self->remedy);
    self->remedy = memory_print("a tcp:// endpoint needs \"curve_dir\" to tell users apart. Set "
                                "that, or let every client read the folder's copy: " CMD
                                "knarr folder add %s --shared" CMD_END,
        shell_word(folder->path).text);
    return view_of(self->remedy);
}

/* The texts about a folder name its files without their directories. A remedy may quote its path. */
static void
censor_health_item(struct censor *self, struct message_health_item *item)
{
    const enum health_code code = health_code_find(item->code);
    const char *meaning = code < HEALTH_CODES ? health_kinds[code].meaning : "";
    const struct conf_folder *folder = folder_at(self, item->subject);

    if (folder && !is_closed(self, folder))
        return;
    if (folder || mentioned_top(self, item->text)) {
        snprintf(self->text, sizeof self->text, "%.*s%s%.*s; " HIDDEN, VIEW(item->subject),
            item->subject.length > 0 ? ": " : "", (int) strlen(meaning) - (*meaning != '\0'),
            meaning);
        item->text = view_of(self->text);
    } else if (!mentioned_top(self, item->example) && !mentioned_top(self, item->remedy)) {
        return;
    }
    item->example = view_of("");
    if (folder || (item->remedy.length > 0 && memchr(item->remedy.at, '/', item->remedy.length)))
        item->remedy = remedy_for(self, folder);
}

static void
censor_drill(struct censor *self, struct view text)
{
    json_auto_t *json = json_loadb(text.at, text.length, 0, nullptr);

    self->refused_top = json ? mentioned_in_json(self, json) : mentioned_top(self, text);
}

/* A command would take the rest for all there is, and prune, rescue or repair by that list. */
static bool
censor_finding(struct censor *self, const struct message_finding *finding)
{
    const char *top = mentioned_top(self, finding->uri);

    top = top ? top : mentioned_top(self, finding->path);
    if (top && !self->request->session->is_proxy)
        self->refused_top = top;
    return !top;
}

static void
censor_folder(const struct censor *self, struct message_folder *folder)
{
    if (!is_closed(self, folder_at(self, folder->uri)))
        return;
    folder->trouble = view_of(folder->trouble.length > 0 ? HIDDEN : "");
    folder->held_paths = folder->lost_in = folder->left_out_paths = view_of("");
    folder->baseline = folder->missing = folder->released = view_of("");
}

static bool
is_private_change(const struct censor *self, const struct message_entry *entry)
{
    AUTO_FREE char *path = memory_print("%s/%.*s", self->request->path, VIEW(entry->name));

    return privacy_top_of(self->closed, view_of(path)); /* with the top, which would seem empty */
}

/* Returns false if the message must go. */
static bool
censor_message(struct censor *self, struct message *m)
{
    const char *top = nullptr;

    switch (m->tag) {
    case ENTRY: return self->request->tag != CHANGES || !is_private_change(self, &m->entry);
    case TARGET: return !top_above(self, m->target.path);
    case FINDING: return censor_finding(self, &m->finding);
    case PAST_ENTRY:
        top = top_above(self, m->past_entry.path);
        if (top && self->request->lookup.needs_whole_tree)
            self->refused_top = top;
        return !top;
    case DRILLED: censor_drill(self, m->drilled.json); break;
    case LAG: censor_lag(self, &m->lag); break;
    case HEALTH_ITEM: censor_health_item(self, &m->health_item); break;
    case FOLDER: censor_folder(self, &m->folder); break;
    case COPY: hide(self, &m->copy.reason, HIDDEN); break;
    case PAST_BACKUP: hide(self, &m->past_backup.failure, HIDDEN); break;
    case VERIFIED:
        hide(self, &m->verified.findings, HIDDEN);
        hide(self, &m->verified.unseen, HIDDEN);
        hide(self, &m->verified.advice, HIDDEN);
        break;
    default: break;
    }
    return true;
}

/* Returns the number of messages that stay. */
static uint64_t
censor_body(struct censor *self, struct body *body)
{
    struct bytes kept = {};
    struct message inner;
    uint64_t count = 0;

    for (struct view rest = body_view(body); rest.length > 0 && message_next(&rest, &inner);)
        if (censor_message(self, &inner)) {
            message_append(&inner, &kept);
            count++;
        }
    body_clear(body);
    body_take(body, &kept);
    return count;
}

/* ---- answers --------------------------------------------------------------------------------- */

static bool
may_name_others(const struct request *r, const struct message *answer)
{
    if (answer->tag == ANSWER)
        return answer->answer.cause != CAUSE_PERMISSION_DENIED || r->tag == WAIT_SYNC;
    return answer->tag == PAGE && r->tag != STAT && r->tag != LIST && r->tag != GLOB &&
        r->tag != GREP && r->tag != LIST_COPY && r->tag != SERVE && r->tag != FOLDER_REPORT;
}

void
censor_send(struct request *r, const struct message *answer, struct body *take_body)
{
    struct censor self = { .request = r, .closed = bytes_view(&r->session->closed) };
    struct message censored = *answer;
    AUTO_FREE char *next = nullptr;
    const char *top = nullptr;
    struct report report;
    uint64_t count = 0;

    if (self.closed.length == 0 || !may_name_others(r, answer)) {
        session_send(r->router, r->session, answer, take_body);
        return;
    }
    if (take_body)
        count = censor_body(&self, take_body);
    bytes_free(&self.sums);
    free(self.remedy);
    if (answer->tag == ANSWER) {
        hide(&self, &censored.answer.reason, HIDDEN);
    } else if (self.refused_top) {
        privacy_explain(r->session, self.refused_top, &report);
        censored = (struct message){ .tag = ANSWER,
            .answer = { .id = r->id,
                .outcome = REFUSED,
                .cause = report.cause,
                .reason = view_of(report.text) } };
        body_clear(take_body);
        take_body = nullptr;
    } else {
        next = censor_cursor(r->session, answer->page.next, &top);
        censored.page.count = count;
        censored.page.next = next ? view_of(next) : answer->page.next;
    }
    session_send(r->router, r->session, &censored, take_body);
}
