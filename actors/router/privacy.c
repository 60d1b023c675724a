/*
 * privacy - refuses the requests for a folder's copy that is closed to the session (base/privacy.h).
 *
 *     a request                            for a closed top     from above it
 *     STAT, and questions on its state     is answered          is answered; see censor.c
 *     a listing                            is refused           is refused when it would enter the top
 *     a search, the feed, deleted files    is refused           leaves the copy out
 *     a change                             is refused           is refused if it takes the top along
 *     a prune of versions, an adoption     is refused           is refused
 *     a prune of a backup                  -                    is refused while any top is closed
 *
 * Below the top, every request is refused, whether its path exists or not. A listing never shows the top
 * as empty, because a program that syncs would remove its own copies of the files.
 */
#include "actors/router/router_internal.h"

#include "actors/manifest/item.h"
#include "actors/runtime/sender.h"
#include "base/cleanup.h"
#include "base/names/history_scope.h"
#include "base/names/object.h"
#include "base/names/uri.h"
#include "transport/verify.h"

/* ---- sessions -------------------------------------------------------------------------------- */

static void
find_closed(const struct router *self, struct session *session)
{
    bytes_free(&session->closed);
    session->closed = privacy_closed(bytes_view(&self->privacy_marks), session->visitor,
        session->account, session->user);
}

/* A gateway says for whom it acts. We believe only a peer that could read everything anyway. */
void
privacy_greet(const struct router *self, struct session *session, const struct envelope *envelope)
{
    const struct message_greet *m = &envelope_message(envelope)->greet;

    session->visitor = view_begins(view_of(self->args->endpoint), "inproc://")
        ? (struct visitor){ .kind = VISITOR_ALL }
        : sender_visitor(envelope, self->conf->curve_dir || self->conf->cluster.role != AS_SINGLE);
    session->is_local_user =
        session->visitor.kind == VISITOR_LOCAL && !privacy_reaches_all(session->visitor);
    session->is_proxy = m->is_proxy;
    if (m->is_proxy)
        session->visitor = privacy_reaches_all(session->visitor) && m->visitor <= VISITOR_ALL
            ? (struct visitor){ (enum visitor_kind) m->visitor, (uid_t) m->local_user }
            : (struct visitor){ .kind = VISITOR_NOBODY };
    find_closed(self, session);
}

/* With folders, but without the list, everything is private until PRIVACY_MARKS arrives. */
void
privacy_open(struct router *self)
{
    if (!privacy_read(self->conf->workspace, &self->privacy_marks) && self->conf->folder_count > 0)
        privacy_append(&self->privacy_marks, (struct privacy_mark){ .path = "/", .owner = "" });
}

void
on_privacy_marks(void *arg, struct envelope *envelope)
{
    struct router *self = arg;

    self->privacy_marks.length = 0;
    bytes_add(&self->privacy_marks, body_view(envelope_body(envelope)));
    for (struct session *session = self->by_age; session; session = session->next)
        find_closed(self, session);
}

/* ---- requests -------------------------------------------------------------------------------- */

enum outcome
privacy_explain(const struct session *session, const char *top, struct report *report)
{
    char buffer[URI_BYTES_MAX + 1];
    const char *uri = path_to_uri_or_path(top, buffer);

    return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
        PRIVACY_REFUSAL "%s share it with 'knarr folder add --shared'", uri,
        session->visitor.kind == VISITOR_NOBODY ? ", but this request identifies no user. Root can"
                                                : ". Root can reach it with sudo, or");
}

static bool
refuse(struct request *r, const char *top)
{
    struct report report;

    request_answer(r, privacy_explain(r->session, top, &report), &report);
    return false;
}

static bool
only_describes(enum message_tag tag)
{
    return tag == STAT || tag == EXPLAIN || tag == WAIT_SYNC || tag == FOLDERS || tag == STATUS ||
        tag == RETRY_SYNC || tag == VERIFY || tag == LIST_PAST;
}

static bool
takes_tree(enum message_tag tag)
{
    return tag == DELETE || tag == MOVE || tag == PRUNE_VERSIONS;
}

/* The journal decides whether this watcher is the owner that the mark still lacks. */
static bool
may_claim(const struct request *r, struct privacy_mark mark)
{
    return r->tag == FOLDER_REPORT && r->session->visitor.kind == VISITOR_LOCAL && !*mark.owner;
}

/* OpenViking's register of an account has its users' keys, which may open a closed copy by HTTP. */
static bool
is_register(const struct session *session, const char *path)
{
    const char *below_account = strchrnul(path + (*path == '/'), '/');

    return session->closed.length > 0 && session->is_local_user &&
        path_overlaps(view_of(below_account), view_of("/_system")) && *below_account;
}

bool
privacy_admits(struct request *r, const char *path)
{
    struct privacy_mark mark;
    struct report report;

    if (is_register(r->session, path)) {
        report_set(&report, REFUSED, CAUSE_PERMISSION_DENIED,
            "%.300s has keys that may open a private folder. Run the command with sudo", path);
        request_answer(r, REFUSED, &report);
        return false;
    }
    for (struct view rest = bytes_view(&r->session->closed); privacy_next(&rest, &mark);) {
        const bool is_top = strcmp(path, mark.path) == 0;

        if (path_is_under(view_of(path), view_of(mark.path)) ||
            (is_top && !only_describes(r->tag) && !may_claim(r, mark)) ||
            (takes_tree(r->tag) && path_is_under(view_of(mark.path), view_of(path))))
            return refuse(r, mark.path);
    }
    return true;
}

/* A version is found by the paths in its row, whatever the request calls it. */
static bool
admits_row(struct request *r, struct view row)
{
    [[gnu::cleanup(item_fini)]] struct item item = {};

    if (!item_next(&row, &item))
        return true; /* the verifier refuses it */
    AUTO_FREE char *origin = view_dup(item.row.origin);

    return privacy_admits(r, path_origin(item.path)) && (!*origin || privacy_admits(r, origin));
}

/* With a cursor of her own making, a client could search for names page by page. */
static bool
admits_cursor(struct request *r, struct view after)
{
    const char *top = nullptr;
    AUTO_FREE char *moved = censor_cursor(r->session, after, &top);

    return !moved || view_is(after, moved) || refuse(r, top);
}

static bool
admits_rescued(struct request *r, struct view path)
{
    AUTO_FREE char *text = view_dup(path);

    return privacy_admits(r, path_origin(text));
}

static bool
admits_past(struct request *r, const struct message_list_past *m)
{
    const char *top = privacy_top_of(bytes_view(&r->session->closed), m->path);

    r->lookup.needs_whole_tree = m->scope == SCOPE_TREE && m->rows == ROWS_AT_TIME;
    return top && m->scope != SCOPE_PATH ? refuse(r, top) : admits_cursor(r, m->after);
}

/* Adopting a damaged file is a change, and the client has not seen those in a closed copy. */
static bool
admits_verify(struct request *r, const struct message_verify *m)
{
    struct privacy_mark mark;

    for (struct view rest = bytes_view(&r->session->closed); privacy_next(&rest, &mark);)
        if (m->work == VERIFY_ADOPT &&
            (!r->path || path_overlaps(view_of(r->path), view_of(mark.path))))
            return refuse(r, mark.path);
    return true;
}

/* Gateways and regions serve a bucket's files without a look at the marks. */
static enum outcome
check_moved_mark(struct view marks, struct privacy_mark mark, struct report *report)
{
    struct privacy_mark other;
    char uri[URI_BYTES_MAX + 1];

    if (path_is_in_buckets(view_of(mark.path)))
        return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
            "the copy of a watched folder is private, so it cannot move into a bucket. To give the "
            "bucket's keys its files, use 'knarr cp -r'");
    while (privacy_next(&marks, &other))
        if (path_overlaps(view_of(mark.path), view_of(other.path)) &&
            strcmp(mark.owner, other.owner) != 0)
            return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
                "the past of %.300s is private to another owner. Choose another name",
                path_to_uri_or_path(other.path, uri));
    return DONE;
}

/* A renamed copy takes its mark along, and must not replace the mark on another owner's past. */
bool
privacy_admits_move(struct request *r)
{
    const struct view marks = bytes_view(&r->router->privacy_marks);
    [[gnu::cleanup(bytes_free)]] struct bytes moved = privacy_moved(marks, r->path, r->to);
    struct privacy_mark mark;
    struct report report;

    for (struct view rest = bytes_view(&moved); privacy_next(&rest, &mark);)
        if (check_moved_mark(marks, mark, &report) != DONE) {
            request_answer(r, REFUSED, &report);
            return false;
        }
    return true;
}

bool
privacy_admits_query(struct request *r, const struct message *m)
{
    if (r->session->closed.length == 0)
        return true;
    switch (m->tag) {
    case PRUNE:
    case LIST_CATALOG: return refuse(r, r->session->closed.at);
    case RESCUED: return admits_rescued(r, m->rescued.path);
    case VERIFY: return admits_verify(r, &m->verify);
    case READ_PAST: return admits_row(r, m->read_past.row);
    case LIST_PAST: return admits_past(r, &m->list_past);
    case STATUS: return admits_cursor(r, m->status.after);
    case FINDINGS: return admits_cursor(r, m->findings.after);
    default: return true;
    }
}
