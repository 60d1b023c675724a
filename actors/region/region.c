#include "actors/region/region_internal.h"

#include "base/clock.h"
#include "base/log.h"
#include "conf/text/schema.h"

#include <inttypes.h>
#include <openssl/rand.h>
#include <sys/param.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
    QUESTION_MS = 250,
    REPORTED_BYTES = 1 << 20, /* of rows; then a question gives the journal its window back */
    SAVE_MS = 5000,           /* if only the time of the last answer is new */
    STOP_MS = 4000,           /* for the gateway's last requests */
    STOP_POLL_MS = 10,
    CONNECTIONS_MAX = 2048,
    READS_MAX = 64,
};

/* ---- questions ------------------------------------------------------------------------------- */

/* The number of a question is its time, so an answer tells its own age. */
static void
send_question(struct region *self)
{
    struct report trouble = self->failure;

    if (!trouble.text[0])
        gateways_explain(&self->gateways[GATEWAY_S3], self->conf, &trouble);
    self->question = MAX(clock_boot_ms(), self->question + 1);
    self->reported_bytes = self->received_bytes;
    host_post(self->host, self->relay,
        &(struct message){ .tag = QUESTION,
            .question = { .session = self->session,
                .ticket = self->ticket,
                .cursor = view_of(self->store.cursor),
                .number = self->question,
                .received_bytes = self->received_bytes,
                .answered_seq = self->answered_seq,
                .local_reads = self->board->local_reads,
                .passed_reads = self->board->passed_reads,
                .suspect = view_of(self->suspect ? self->suspect : ""),
                .trouble = view_of(trouble.text) } },
        nullptr);
    free(self->suspect);
    self->suspect = nullptr;
}

/* Ask for the rows after the store's cursor. Messages for the last ticket count no more. */
static void
subscribe(struct region *self)
{
    self->ticket = self->store.catalog ? self->question + 1 : 0;
    self->received_bytes = self->answered_seq = 0;
    if (self->session != 0)
        send_question(self);
}

/* ---- the grant and the rows ------------------------------------------------------------------ */

/* The gateway must read a host name as the server does. Until it has restarted, it passes all on. */
static void
follow_domains(struct region *self)
{
    json_t *domains = json_object_get(self->store.grant.json, "domains");
    char **texts = memory_new((json_array_size(domains) + 1) * sizeof *texts);

    for (size_t i = 0; json_is_string(json_array_get(domains, i)); i++)
        texts[i] = memory_print("%s", json_string_value(json_array_get(domains, i)));
    const bool are_new = board_digest(texts) != board_digest(self->conf->s3.domains);

    text_list_free(self->conf->s3.domains);
    self->conf->s3.domains = texts;
    self->board->domains = board_digest(texts);
    if (are_new)
        gateways_replace(self->gateways, self->conf);
}

static void
on_grant(void *arg, struct envelope *envelope)
{
    const struct view text = body_view(envelope_body(envelope));
    struct region *self = arg;
    struct grant grant;

    if (envelope_message(envelope)->grant.ticket != self->ticket || !self->store.catalog)
        return;
    grant_init(&grant, text);
    const bool has_other_rows =
        !grant_has_same_buckets(&grant, &self->store.grant) && self->store.cursor[0];

    if (!json_equal(grant.json, self->store.grant.json))
        store_set_grant(self, text);
    grant_fini(&grant);
    follow_domains(self);
    if (has_other_rows) {
        store_clear(self);
        subscribe(self);
    }
}

/* Take the rows as complete when the question was sent. */
static void
take_answer(struct region *self, const struct message_new_rows *m)
{
    const struct board_time now = board_now();
    const bool is_first_answer = self->store.asked_wall_ms == 0;

    self->answered_seq = m->seq;
    if (m->answers <= self->rows.question || m->answers > self->question)
        return;
    self->rows.question = m->answers;
    self->store.asked_wall_ms = now.wall_ms - (uint64_t) MAX(now.boot_ms - (int64_t) m->answers, 0);
    self->is_dirty |= is_first_answer || clock_ms() >= self->saved_ms + SAVE_MS;
    self->board->asked_ms = (int64_t) m->answers;
    self->board->asked_wall_ms = self->store.asked_wall_ms;
    self->board->cut_ms = 0;
}

static void
on_new_rows(void *arg, struct envelope *envelope)
{
    const struct message_new_rows *m = &envelope_message(envelope)->new_rows;
    struct region *self = arg;
    struct cursor cursor;

    if (m->ticket != self->ticket || !cursor_parse(&cursor, m->cursor))
        return;
    self->received_bytes = m->sent_bytes;
    if (m->is_first && self->store.cursor[0])
        store_clear(self);
    if (!self->store.catalog)
        return;
    if (!m->is_last)
        self->board->is_current = false;
    store_put_rows(self, body_view(envelope_body(envelope)));
    if (!self->store.catalog)
        return;
    cursor_print(&cursor, self->store.cursor);
    self->lineage = cursor.lineage;
    if (!m->is_last)
        return;
    self->board->position = self->rows.position = cursor.position;
    self->board->seq = self->store.seq = self->rows.seq = m->seq;
    if (m->answers != 0)
        take_answer(self, m);
    store_release_holds(self);
    self->board->is_current = self->store.asked_wall_ms != 0 && self->rows.question != 0;
}

/* The rows stay useless until a server has answered again, so they can go, and the keys with them. */
static void
on_key_refused(void *arg, struct envelope *envelope)
{
    struct region *self = arg;

    if (!self->store.grant.json)
        return;
    LOG(WARN, "region_dismissed", "server=%.*s",
        VIEW(envelope_message(envelope)->key_refused.server));
    grant_fini(&self->store.grant);
    store_clear(self);
}

/* ---- the backup's messages ------------------------------------------------------------------- */

static void
pass_to_backup(void *arg, struct envelope *envelope)
{
    const struct region *self = arg;

    host_post(self->host, self->backup, envelope_message(envelope), envelope_body(envelope));
}

static void
on_assign(void *arg, struct envelope *envelope)
{
    struct region *self = arg;

    self->session = envelope_message(envelope)->assign.session;
    if (self->session != 0) { /* this server may count differently */
        self->rows.seq = self->rows.position = self->lineage = 0;
        holds_await_question(&self->holds, self->question + 1);
        subscribe(self);
    }
    pass_to_backup(self, envelope);
}

/* A new session of the backup has no result for the offers of the last one. */
static void
on_feed_passing(void *self, struct envelope *envelope)
{
    arrivals_clear(self);
    pass_to_backup(self, envelope);
}

static void
on_offer_passing(void *self, struct envelope *envelope)
{
    arrivals_add(self, envelope);
    pass_to_backup(self, envelope);
}

/* Keep invariant 1, also across a restart. The journal is ahead of the rows only for short times. */
static void
on_offered(void *arg, struct envelope *envelope)
{
    const uint64_t seq = envelope_message(envelope)->offered.seq;
    struct region *self = arg;

    if (seq > 0 && (self->store.grant.served.buckets || !self->store.catalog))
        store_hold(self, "/", true, nullptr,
            (struct marks){ .question = self->question + 1, .seq = seq });
    if (self->is_dirty)
        store_save(self);
    pass_to_backup(self, envelope);
}

static void
on_progress(void *self, struct envelope *envelope)
{
    copies_take_results(self, body_view(envelope_body(envelope)));
}

/* ---- the actor ------------------------------------------------------------------------------- */

static void
reap_gateways(struct region *self)
{
    pid_t child;
    int status;

    while ((child = waitpid(-1, &status, WNOHANG | WUNTRACED | WCONTINUED)) > 0)
        gateways_reap(self->gateways, child, status);
}

/* The gateway's last writes need their holds, so we go on answering until it has ended. */
static void
wind_down(struct region *self)
{
    if (self->stop_ms == 0) {
        self->stop_ms = clock_ms() + STOP_MS;
        gateways_begin_stop(self->gateways, false);
        self->gateways[GATEWAY_S3].pid = 0; /* its end is no failure */
    }
    reap_gateways(self);
    host_wake_at(self->host, clock_ms() + STOP_POLL_MS);
}

static bool
region_is_busy(void *arg)
{
    struct region *self = arg;

    wind_down(self);
    return self->gateways[GATEWAY_S3].running_count > 0 && clock_ms() < self->stop_ms;
}

static void
tick(struct region *self)
{
    self->question_ms = clock_ms() + QUESTION_MS;
    if (store_try_open(self)) {
        follow_domains(self);
        gateways_replace(self->gateways, self->conf); /* it may have an empty mount point open */
        subscribe(self);
    } else if (!self->store.catalog && self->ticket != 0) {
        subscribe(self); /* to nothing */
    } else if (self->session != 0) {
        send_question(self);
    }
    reap_gateways(self);
    gateways_wake(self->gateways);
    gateways_supervise(self->gateways, self->conf);
}

static void
region_after_batch(void *arg)
{
    struct region *self = arg;

    if (fibers_resume(&self->reads))
        host_wake_at(self->host, 0);
    if (fibers_resume(&self->hashes))
        host_wake_at(self->host, 0);
    if (self->is_dirty || (self->store.is_lossy && clock_ms() >= self->store.lossy_until_ms))
        store_save(self);
    if (host_is_stopping(self->host))
        return;
    if (clock_ms() >= self->question_ms)
        tick(self);
    else if (self->session != 0 && self->received_bytes >= self->reported_bytes + REPORTED_BYTES)
        send_question(self);
    host_wake_at(self->host, self->question_ms);
}

static void
region_close(void *arg)
{
    struct region *self = arg;

    gateways_stop(self->gateways, 0);
    if (self->board) {
        self->store.lossy_until_ms = 0;
        store_save(self);
        store_close(self);
    }
    board_unmap(&self->board);
    holds_fini(&self->holds);
    arrivals_clear(self);
    holds_fini(&self->confirmed);
    gateway_sessions_free(self);
    free(self->suspect);
}

/* The socket for the gateway is abstract, because the place may be unable to hold one. */
static enum outcome
region_open(void *arg, struct host *host, const void *region_args, struct report *report)
{
    const struct region_args *args = region_args;
    struct region *self = arg;
    uint64_t name;

    *self = (struct region){ .host = host,
        .conf = args->conf,
        .question = clock_boot_ms(),
        .reads = { .owner = self, .limit = READS_MAX },
        .hashes = { .owner = self, .limit = 1 } };
    snprintf(self->backup, sizeof self->backup, "%s", args->backup);
    snprintf(self->relay, sizeof self->relay, "%s", args->relay);
    gateways_init(self->gateways);
    const int memory = self->gateways[GATEWAY_S3].counters = board_create();

    self->board = memory < 0 ? nullptr : board_map(memory);
    if (RAND_bytes((unsigned char *) &name, sizeof name) != 1)
        memory_exhausted();
    self->conf->endpoint = memory_print("ipc://@knarr-region-%" PRIx64, name);
    const enum outcome outcome = self->board
        ? host_listen(host, self->conf->endpoint, nullptr, CONNECTIONS_MAX, report)
        : report_errno(report, errno, "cannot share memory with the gateway");

    if (outcome != DONE)
        region_close(self);
    host_wake_at(host, 0);
    return outcome;
}

static const struct handler handlers[] = {
    { STAT, on_gateway_stat },
    { READ, on_gateway_read },
    { LIST, on_gateway_list },
    { HOLD, on_gateway_hold },
    { GREET, on_gateway_greet },
    { PING, on_gateway_ping },
    { NEW_ROWS, on_new_rows },
    { GRANT, on_grant },
    { KEY_REFUSED, on_key_refused },
    { PROGRESS, on_progress },
    { ASSIGN, on_assign },
    { OFFERED, on_offered },
    { OFFER, on_offer_passing },
    { PIECE, pass_to_backup },
    { ACCESS, pass_to_backup },
    { TASK, pass_to_backup },
    { SCAN, pass_to_backup },
    { FEED, on_feed_passing },
    { RETRY_NOW, pass_to_backup },
    { TUNE, pass_to_backup },
    { KIT, pass_to_backup },
};

const struct actor_kind region_actor = {
    .name = "region",
    .size = sizeof(struct region),
    .open = region_open,
    .close = region_close,
    .after_batch = region_after_batch,
    .is_busy = region_is_busy,
    HANDLERS(handlers),
};
