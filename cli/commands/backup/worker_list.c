/*
 * worker_list - `knarr backup list --workers` prints a row for each key and each invitation.  Without keys, a
 * row for each remote backup.  The hub of the running server knows the last contact with each
 * worker.
 */
#include "cli/commands/backup/workers.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "conf/authorized_keys.h"
#include "transport/message.h"

#include <czmq.h>

#define COLUMNS "%-9s  %-14s  %-15s  %-7s  %-40s  "

struct listing {
    zsock_t *hub; /* NULL: no server answers */
    struct json json;
    size_t count; /* of printed rows */
};

struct row {
    const char *backup, *key, *file; /* key, file: "" without keys */
    uint64_t expires_s;
    const char *state;
    bool was_seen;
    uint64_t silent_ms;
    char address[64], version[64];
};

/*
 * Copy the text without its prefix.  The worker chooses the text, so only printable characters are
 * kept.
 */
static void
copy_after(char into[64], struct view text, const char *prefix)
{
    const size_t length = strlen(prefix);

    if (text.length >= length && memcmp(text.at, prefix, length) == 0)
        text = (struct view){ text.at + length, text.length - length };
    snprintf(into, 64, "%.*s", VIEW(text));
    for (char *at = into; *at; at++)
        if (*at < ' ' || *at > '~')
            *at = '?';
}

static void
ask_hub(struct listing *self, struct row *row)
{
    const struct message question = { .tag = FIND_WORKER,
        .find_worker = { .backup = view_of(row->backup), .key = view_of(row->key) } };
    struct envelope *envelope = NULL;
    const struct message_worker_seen *seen;

    if (!message_send(zsock_resolve(self->hub), view_of(""), &question, NULL) ||
        message_await(zsock_resolve(self->hub), &envelope) <= 0 ||
        envelope_message(envelope)->tag != WORKER_SEEN) {
        call_failed("warning: the server does not answer");
        zsock_destroy(&self->hub);
        envelope_close(&envelope);
        return;
    }
    seen = &envelope_message(envelope)->worker_seen;
    row->state = seen->connected ? "connected" : "absent";
    row->was_seen = seen->seen;
    row->silent_ms = seen->silent_ms;
    copy_after(row->address, seen->address, "::ffff:");
    copy_after(row->version, seen->program, "knarr-worker ");
    envelope_close(&envelope);
}

static void
print_json(struct json *json, const struct row *row)
{
    json_open(json, NULL, '{');
    json_text(json, "backup", row->backup);
    json_text(json, "key", row->key);
    json_text(json, "file", row->file);
    json_text(json, "state", row->state);
    if (row->expires_s)
        json_number(json, "expires", row->expires_s);
    if (row->was_seen) {
        json_text(json, "address", row->address);
        json_text(json, "version", row->version);
        json_number(json, "silent_ms", row->silent_ms);
    }
    json_close(json, '}');
}

static void
print_text(const struct row *row)
{
    const uint64_t now_ms = clock_wall_ns() / 1000000, expires_ms = row->expires_s * 1000;
    char when[TEXT_FIELD_BYTES + 8] = "-", time[TEXT_FIELD_BYTES];

    if (row->was_seen)
        snprintf(when, sizeof when, "%s ago", text_duration(row->silent_ms, time));
    else if (expires_ms > now_ms)
        snprintf(when, sizeof when, "(%s left)", text_duration(expires_ms - now_ms, time));
    printf(COLUMNS, row->state, when, *row->address ? row->address : "-",
        *row->version ? row->version : "-", *row->key ? row->key : "-");
    text_line(stdout, "%s", row->backup);
}

static void
print_row(struct listing *self, struct row row)
{
    row.state = row.expires_s ? "invited" : "unknown";
    if (self->hub && !row.expires_s)
        ask_hub(self, &row);
    if (!options.json && self->count++ == 0)
        printf(COLUMNS "BACKUP\n", "STATE", "LAST SEEN", "ADDRESS", "VERSION", "KEY");
    if (options.json)
        print_json(&self->json, &row);
    else
        print_text(&row);
}

static void
print_rows(struct listing *self, const struct conf *conf, const char *backup)
{
    struct authorized_keys keys = { 0 };

    if (conf->worker_curve_dir)
        authorized_keys_read(&keys, conf->worker_curve_dir, backup);
    for (size_t i = 0; i < keys.count; i++)
        print_row(self,
            (struct row){ .backup = keys.keys[i].backup,
                .key = keys.keys[i].text,
                .file = keys.keys[i].file,
                .expires_s = keys.keys[i].expires_s });
    for (size_t i = 0; !conf->worker_curve_dir && i < conf->backup_count; i++)
        if (streq(conf->backups[i].kind, "remote") &&
            (!backup || streq(conf->backups[i].name, backup)))
            print_row(self, (struct row){ .backup = conf->backups[i].name, .key = "", .file = "" });
    authorized_keys_clear(&keys);
}

/* Connect to the hub; NULL without a server.  The socket admits only the server's user and root. */
static zsock_t *
reach_hub(const struct conf *conf)
{
    char *path = memory_print("%s/.knarr/hub.sock", conf->workspace);
    zsock_t *hub = NULL;
    struct report report;

    if (access(path, W_OK) != 0 && errno == EACCES)
        call_failed("warning: only the server's user can see the workers' states. Run the command "
                    "with sudo");
    else if (workers_check_own_keys(conf, &report) != DONE)
        call_notice("only the leader knows the workers' states: %s", report.text);
    else if (access(path, W_OK) == 0 && call_has_server())
        hub = workers_reach_hub(conf);
    free(path);
    return hub;
}

enum exit_code
workers_list(const char *backup)
{
    struct listing self = { .json = { stdout, false } };
    struct conf *conf = call_conf(true);
    enum exit_code code = EXIT_DONE;

    if (!conf)
        return EXIT_FAILED;
    if (conf->worker_curve_dir && access(conf->worker_curve_dir, R_OK | X_OK) != 0 &&
        errno == EACCES) {
        code = call_failed("%s cannot be read. Run the command with sudo", conf->worker_curve_dir);
    } else {
        self.hub = reach_hub(conf);
        if (options.json)
            json_open(&self.json, NULL, '[');
        print_rows(&self, conf, backup);
        if (options.json) {
            json_close(&self.json, ']');
            json_end(&self.json);
        } else if (self.count == 0) {
            call_notice("no workers; to add a worker: " CMD "knarr backup invite NAME" CMD_END);
        }
    }
    zsock_destroy(&self.hub);
    conf_free(&conf);
    return code;
}
