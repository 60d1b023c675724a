#include "base/bytes.h"
#include "base/disk.h"
#include "base/health/remedy.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "cli/line/arguments.h"
#include "cli/line/client_keys.h"
#include "cli/line/options.h"
#include "cli/line/watched_path.h"
#include "cli/output/text.h"
#include "cli/table.h"
#include "client/result.h"
#include "conf/conf.h"
#include "conf/service.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { SENTENCE_BYTES = 4096 };

static const char *log_event_name;

void
call_write_to_log(const char *event)
{
    log_event_name = event;
}

static void
print_line(enum log_level level, const char *format, va_list args)
{
    char sentence[SENTENCE_BYTES];

    remedy_vformat(sentence, sizeof sentence, format, args);
    fflush(stdout);
    if (log_event_name)
        log_event(level, log_event_name, "text=%s", log_quote(sentence));
    else
        text_advice(stderr, "%sknarr: %s", log_priority(level), sentence);
}

void
call_say(enum log_level level, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    print_line(level, format, args);
    va_end(args);
}

enum exit_code
call_usage(const struct call *call, const char *format, ...)
{
    va_list args;

    va_start(args, format);
    print_line(LEVEL_ERROR, format, args);
    va_end(args);
    if (call->command)
        fprintf(stderr, "Usage: knarr %s %s\n", call->command->name, call->command->arguments);
    return EXIT_USAGE;
}

static _Thread_local struct report *captured;

void
call_capture_errors(struct report *report)
{
    captured = report;
}

enum exit_code
call_failed(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    if (captured)
        remedy_vformat(captured->text, sizeof captured->text, format, args);
    else
        print_line(LEVEL_ERROR, format, args);
    va_end(args);
    return EXIT_FAILED;
}

void
call_notice(const char *format, ...)
{
    va_list args;

    va_start(args, format);
    print_line(LEVEL_WARN, format, args);
    va_end(args);
}

void
call_warn_of_loss(const char *reason)
{
    call_notice("warning: %.*s", VIEW(remedy_cause(reason)));
}

enum exit_code
call_refused(const struct knarr_result *result)
{
    char sentence[SENTENCE_BYTES];

    result_describe(result, sentence, sizeof sentence);
    call_failed("%s", sentence);
    for (size_t i = 0; i < result->copy_count; i++) {
        const struct knarr_copy *copy = &result->copies[i];

        text_advice(stderr, "  %s: %s%s%s", copy->backup, copy->state, *copy->reason ? ", " : "",
            copy->reason);
    }
    return EXIT_FAILED;
}

enum exit_code
call_end(struct knarr_result *result)
{
    const enum exit_code code = result->outcome == KNARR_DONE ? EXIT_DONE : call_refused(result);

    knarr_result_clear(result);
    return code;
}

void
call_notice_if_missing(struct call *call, const char *uri)
{
    struct knarr_result result;

    knarr_stat(call->knarr, uri, call_copy_entry, &(struct knarr_entry){ .size = 0 }, &result);
    if (strcmp(result.cause, cause_name(CAUSE_NOT_FOUND)) == 0)
        call_notice("note that there is no file or directory %s on the server",
            watched_path_name(uri).text);
    knarr_result_clear(&result);
}

bool
call_copy_entry(void *into, const struct knarr_entry *entry)
{
    *(struct knarr_entry *) into = *entry;
    return true;
}

bool
call_copy_entry_and_uri(void *into, const struct knarr_entry *entry)
{
    struct knarr_entry *copy = into;

    *copy = *entry;
    copy->uri = memory_print("%s", entry->uri);
    return false;
}

void
call_free_uri(struct knarr_entry *entry)
{
    free((void *) (uintptr_t) entry->uri);
}

enum outcome
call_path(const char *uri, char path[PATH_BYTES_MAX + 1], struct report *report)
{
    return uri_to_path(view_of(uri), view_of(options.account ? options.account : "default"),
        view_of(options.user ? options.user : "default"), path, report);
}

void
call_path_or_empty(const char *uri, char path[PATH_BYTES_MAX + 1])
{
    struct report ignored;

    if (!uri || call_path(uri, path, &ignored) != DONE)
        path[0] = '\0';
}

bool
call_uri_is_within(const char *uri, const char *outer_uri)
{
    char path[PATH_BYTES_MAX + 1], outer[PATH_BYTES_MAX + 1];
    struct report report;

    return call_path(uri, path, &report) == DONE && call_path(outer_uri, outer, &report) == DONE &&
        (strcmp(path, outer) == 0 || path_is_under(view_of(path), view_of(outer)));
}

struct conf *
call_conf(bool prints_problems)
{
    static bool knows_reader; /* the first call comes before any thread */
    struct conf_problems problems = { 0 };
    struct conf *conf = NULL;

    conf_load(&conf, options.config, &problems);
    for (size_t i = 0; i < problems.count && prints_problems && !conf; i++) {
        char *line = conf_problem_line(&problems.at[i], problems.file);

        call_failed("%s", line);
        free(line);
    }
    conf_problems_free(&problems);
    if (conf && !knows_reader) {
        knows_reader = true;
        service_set_reader(FOR_CALLER, conf->file, conf->workspace);
    }
    return conf;
}

/* Use the server's own key pair, unless an option names a key. */
static void
use_server_keys(const struct conf *conf)
{
    if (!conf->curve_dir || options.server_key || options.key)
        return;
    options.server_key = memory_print("%s/server", conf->curve_dir);
    options.key = memory_print("%s/server", conf->curve_dir);
}

static struct cluster_key node_key; /* of the endpoints from cluster_endpoints() */

/*
 * Return the endpoints of all nodes, separated by commas.  NULL: a single server; or this user
 * lacks the key, and so reaches only this node.
 */
static char *
cluster_endpoints(const struct conf *conf)
{
    const struct conf_cluster *cluster = &conf->cluster;
    struct bytes list = { NULL, 0, 0 };
    struct report ignored;

    if (!cluster->name || conf_read_cluster_key(cluster, &node_key, &ignored) != DONE)
        return NULL;
    if (view_begins(view_of(conf->endpoint), "ipc://"))
        bytes_add_text(&list, conf->endpoint);
    for (const struct conf_node *node = cluster->nodes; node < cluster->nodes + cluster->node_count;
         node++) {
        char *endpoint = memory_print(",tcp://%s:%u", node->host, node->port + COMMAND_PORT_OFFSET);

        bytes_add_text(&list, endpoint + (list.length == 0));
        free(endpoint);
    }
    return bytes_text(&list);
}

static const char *configured[3]; /* the endpoint, the account and the user, if from ov.conf */

bool
call_is_given(const char *option)
{
    return option && option != configured[0] && option != configured[1] && option != configured[2];
}

/* Return the server's endpoint from ov.conf, and set the default account, user and keys. */
static char *
configured_endpoint(const struct call *call)
{
    struct conf *conf = call_conf(true);
    char *endpoint;

    if (!conf)
        return NULL;
    endpoint = call->is_for_own_node ? NULL : cluster_endpoints(conf);
    if (!endpoint) {
        endpoint = strdup(conf->endpoint);
        use_server_keys(conf);
    }
    configured[0] = endpoint;
    if (!options.account)
        configured[1] = options.account = strdup(conf->default_account);
    if (!options.user)
        configured[2] = options.user = strdup(conf->default_user);
    conf_free(&conf);
    return endpoint;
}

/* Explain a long wait.  The last URI counts, except for `wait` and several sources. */
static void
watch_delay(struct call *call, const struct knarr_identity *identity)
{
    if (!options.wait && !options.acks && !call->is_wait)
        return;
    for (int i = 0; i < call->count && !call->is_wait && !options.has_several; i++)
        if (arguments_has_scheme(call->arguments[i]))
            call->delay.uri = call->arguments[i];
    delay_watch(&call->delay, options.endpoint, identity);
}

/* Return false if certainly no server listens at the endpoint. */
static bool
may_listen(const char *endpoint)
{
    struct sockaddr_un address = { .sun_family = AF_UNIX };
    bool is_closed;
    int fd;

    if (!view_begins(view_of(endpoint), "ipc://"))
        return true;
    snprintf(address.sun_path, sizeof address.sun_path, "%s", endpoint + strlen("ipc://"));
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    is_closed = connect(fd, (struct sockaddr *) &address, sizeof address) != 0 &&
        (errno == ENOENT || errno == ECONNREFUSED);
    close(fd);
    return !is_closed;
}

/* A member of the server's group cannot open the lock, and so probes the socket. */
bool
call_workspace_is_locked(const struct conf *conf)
{
    char *path = memory_print("%s/.knarr/lock", conf->workspace);
    const int lock = disk->openat(AT_FDCWD, path, O_RDONLY | O_CLOEXEC, 0);
    const bool is_free =
        lock < 0 ? errno != EACCES || !may_listen(conf->endpoint) : disk->lock(lock, LOCK_SH) == 0;

    if (lock >= 0)
        disk->close(lock);
    free(path);
    return !is_free;
}

bool
call_has_server(void)
{
    struct conf *conf = options.endpoint ? NULL : call_conf(false);
    const bool is_served = options.endpoint || (conf && call_workspace_is_locked(conf));

    conf_free(&conf);
    return is_served;
}

void
call_explain_workspace(void)
{
    struct conf *conf = call_conf(false);

    if (conf && conf->is_relative && strcmp(options.endpoint, conf->endpoint) == 0 &&
        !call_workspace_is_locked(conf))
        call_notice(
            "the workspace in %s is relative, and means %s in this working directory. If the "
            "server runs in another directory, go there, or make storage.workspace absolute",
            conf->file, conf->workspace);
    conf_free(&conf);
}

/* Let the commands in messages reach the server that --endpoint names. */
static void
repeat_connection(void)
{
    const char *const given[][2] = { { " --endpoint ", options.endpoint },
        { " --server-key ", options.server_key }, { " --client-key ", options.key } };
    struct bytes words = { NULL, 0, 0 };

    for (size_t i = 0; i < sizeof given / sizeof *given; i++)
        if (given[i][1]) {
            bytes_add_text(&words, given[i][0]);
            bytes_add_text(&words, shell_word(given[i][1]).text);
        }
    remedy_reader.connection = bytes_text(&words);
}

bool
call_open(struct call *call, struct knarr_result *result)
{
    static atomic_bool has_opened;
    struct knarr_identity identity = { .client = "knarr " KNARR_VERSION };
    struct client_keys keys = { NULL, NULL };

    if (options.endpoint && !has_opened)
        repeat_connection();
    has_opened = true;
    if (!options.endpoint)
        options.endpoint = configured_endpoint(call);
    if (!options.endpoint) {
        call->status = EXIT_USAGE;
        return false;
    }
    identity.timeout_ms = call->timeout_ms;
    identity.account = options.account;
    identity.user = options.user;
    call->status = client_keys_load(call, &keys, &identity);
    if (node_key.secret[0]) {
        identity.server_key = identity.public_key = node_key.public;
        identity.secret_key = node_key.secret;
    }
    if (call->status == EXIT_DONE)
        watch_delay(call, &identity);
    if (call->status == EXIT_DONE)
        call->knarr = knarr_open(options.endpoint, &identity, result);
    client_keys_fini(&keys);
    return call->status == EXIT_DONE;
}

bool
call_connect(struct call *call)
{
    struct knarr_result result;

    if (!call->knarr && call_open(call, &result) && !call->knarr) {
        call->status = call_refused(&result);
        call_explain_workspace();
    }
    return call->knarr;
}

bool
call_connect_for(struct call *call, const char *path, char uri[URI_BYTES_MAX + 1])
{
    const struct view account = path_account(path);

    if (!path_to_uri(view_of(path), uri))
        return false;
    if (call->knarr && options.account && view_is(account, options.account))
        return true;
    knarr_close(&call->knarr);
    free(options.account);
    options.account = view_dup(account);
    return call_connect(call);
}
