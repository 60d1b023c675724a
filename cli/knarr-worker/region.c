#include "cli/knarr-worker/region.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "base/names/url.h"
#include "base/system/listener.h"
#include "conf/conf.h"
#include "conf/served.h"

#include <curl/curl.h>
#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <strings.h>
#include <unistd.h>

enum { CONNECT_MS = 5000, ANSWER_MS = 15000 };

/* ---- options --------------------------------------------------------------------------------- */

static struct {
    char *listen, *server_url, *server_ca, *certificate, *key;
} given;

const struct poptOption region_options[] = {
    { "listen", 0, POPT_ARG_STRING, &given.listen, 0,
        "answer S3 requests at this address, such as '*:9000'", "HOST:PORT" },
    { "server-url", 0, POPT_ARG_STRING, &given.server_url, 0,
        "the server's S3 API (default: its s3_api.public_url)", "URL" },
    { "server-ca", 0, POPT_ARG_STRING, &given.server_ca, 0,
        "the CA certificate of that URL, if this machine does not trust it", "FILE" },
    { "tls-cert", 0, POPT_ARG_STRING, &given.certificate, 0, "a certificate for --listen", "FILE" },
    { "tls-key", 0, POPT_ARG_STRING, &given.key, 0, "the key of that certificate", "FILE" },
    POPT_TABLEEND,
};

bool
region_has_options(void)
{
    return given.listen || given.server_url || given.server_ca || given.certificate || given.key;
}

/* Add a setting, unless its text is NULL. False: a configuration cannot hold the text. */
static bool
add_text(json_t *section, const char *name, const char *text)
{
    return !text ||
        (!strchr(text, '$') && json_object_set_new(section, name, json_string(text)) == 0);
}

static bool
add_path(json_t *section, const char *name, const char *path)
{
    AUTO_FREE char *absolute = path ? places_absolute(path) : nullptr;

    return !path || (absolute && add_text(section, name, absolute));
}

enum outcome
region_from_options(json_t **section, const struct invitation *invitation, struct report *report)
{
    const char *url = given.server_url ? given.server_url : invitation->server_url;

    *section = nullptr;
    if (!region_has_options())
        return DONE;
    if (!given.listen)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "a region needs its own address, for example: --listen '*:9000'");
    if (!given.certificate != !given.key)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "TLS needs both --tls-cert and --tls-key");
    if (!*url)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "the line does not name the server's S3 API. Either the backup serves no bucket, or "
            "s3_api.public_url is not a plain address there. Add --server-url URL");
    *section = json_object();
    if (add_text(*section, "listen", given.listen) && add_text(*section, "server_url", url) &&
        add_path(*section, "server_ca_file", given.server_ca) &&
        add_path(*section, "tls_certificate_file", given.certificate) &&
        add_path(*section, "tls_key_file", given.key))
        return DONE;
    json_decref(*section);
    *section = nullptr;
    return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
        "give the region's addresses and paths in UTF-8, without '$' and '~'");
}

/* ---- this machine ---------------------------------------------------------------------------- */

static enum outcome
try_port(const struct conf_s3 *s3, struct report *report)
{
    if (s3->port == 0)
        return report_set(report, REFUSED, CAUSE_CONFIG, "--listen needs another port than 0");
    const int listener = listener_open(s3->host, (unsigned) s3->port, report);

    if (listener < 0)
        return REFUSED;
    close(listener);
    return DONE;
}

static enum outcome
try_files(const struct conf *conf, struct report *report)
{
    const char *ca_file = conf->worker.server_ca_file;
    [[gnu::cleanup(tls_fini)]] struct tls tls = {};

    if (ca_file && eaccess(ca_file, R_OK) != 0)
        return report_errno(report, errno, "cannot read %.200s for TLS", ca_file);
    return tls_init(&tls, &conf->s3.listener, report);
}

/* ---- the way to the server ------------------------------------------------------------------- */

struct probe {
    CURLcode code;
    long status;
    char error[CURL_ERROR_SIZE];
    bool is_knarr;  /* a server has answered, and not another region */
    char host[300]; /* as it has arrived there */
};

static size_t
on_header(char *line, size_t, size_t length, void *context)
{
    static const char name[] = REGION_HEADER ": ";
    struct probe *self = context;

    if (length >= strlen(name) && strncasecmp(line, name, strlen(name)) == 0) {
        self->is_knarr = true;
        snprintf(self->host, sizeof self->host, "%.*s", (int) (length - strlen(name)),
            line + strlen(name));
        self->host[strcspn(self->host, "\r\n")] = '\0';
    }
    return length;
}

/* Ask for the server's health as a region would, with this Host. */
static struct probe
probe(const struct conf_worker *worker, struct view host)
{
    AUTO_FREE char *host_line = memory_print("Host: %.*s", VIEW(host));
    struct curl_slist *headers =
        curl_slist_append(curl_slist_append(nullptr, host_line), REGION_HEADER ": 1");
    CURL *curl = curl_easy_init();
    struct probe self = {};

    if (!curl || !headers)
        memory_exhausted();
    curl_easy_setopt(curl, CURLOPT_URL, worker->server_url);
    curl_easy_setopt(curl, CURLOPT_REQUEST_TARGET, "/minio/health/ready");
    curl_easy_setopt(curl, CURLOPT_NOBODY, 1L);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
    curl_easy_setopt(curl, CURLOPT_PROXY, ""); /* the gateway uses none */
    if (worker->server_ca_file)
        curl_easy_setopt(curl, CURLOPT_CAINFO, worker->server_ca_file);
    curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT_MS, (long) CONNECT_MS);
    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long) ANSWER_MS);
    curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, self.error);
    curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, on_header);
    curl_easy_setopt(curl, CURLOPT_HEADERDATA, &self);
    self.code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &self.status);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    return self;
}

static const char *
advice_for(CURLcode code)
{
    switch (code) {
    case CURLE_PEER_FAILED_VERIFICATION:
        return "The certificate must be valid for that name. If this machine does not trust its "
               "CA, add --server-ca FILE";
    case CURLE_SSL_CACERT_BADFILE: return "--server-ca needs a certificate in PEM";
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_GOT_NOTHING:
    case CURLE_RECV_ERROR:
    case CURLE_UNSUPPORTED_PROTOCOL: return "Check the port, and whether it speaks http or https";
    default:
        return "Does the server listen there, and is the port open? --server-url sets another "
               "address";
    }
}

static enum outcome
try_server(const struct conf_worker *worker, struct report *report)
{
    const char *url = worker->server_url;
    const struct probe found = probe(worker, url_authority(url));

    if (found.code != CURLE_OK)
        return report_set(report, RETRY, CAUSE_NETWORK,
            "cannot reach the server's S3 API at %.100s: %.200s. %s", url,
            *found.error ? found.error : curl_easy_strerror(found.code), advice_for(found.code));
    if (found.status >= 500)
        return report_set(report, RETRY, CAUSE_NETWORK,
            "%.100s is not ready: it answers with the status %ld. See 'knarr status' on the server",
            url, found.status);
    if (!found.is_knarr)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.100s answers with the status %ld, but is not the S3 API of a knarr server. "
            "--server-url sets another address",
            url, found.status);
    return DONE;
}

/* Clients sign the region's address, so a request must reach the server with that Host. */
static enum outcome
try_host(const struct conf *conf, struct report *report)
{
    AUTO_FREE char *own_url = conf_s3_url(&conf->s3);
    const struct view host = url_authority(own_url);
    const struct probe found = probe(&conf->worker, host);

    if (!found.is_knarr)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.100s does not serve a request with this region's Host, %.*s. If a proxy there "
            "routes by Host, make knarr its default for that port, or use the server's own port "
            "as --server-url",
            conf->worker.server_url, VIEW(host));
    if (!view_is(host, found.host))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "a proxy at %.100s changes the Host %.*s to %.100s, which breaks signatures. It must "
            "keep the name and the port; for nginx: proxy_set_header Host $http_host",
            conf->worker.server_url, VIEW(host), found.host);
    return DONE;
}

/* ---- all checks ------------------------------------------------------------------------------ */

static enum outcome
try_all(const struct conf *conf, struct report *report)
{
    enum outcome outcome = try_port(&conf->s3, report);

    if (outcome == DONE)
        outcome = try_files(conf, report);
    if (outcome == DONE)
        outcome = try_server(&conf->worker, report);
    return outcome == DONE ? try_host(conf, report) : outcome;
}

/* Root can read any key and listen at any port, but the service cannot. */
static enum outcome
try_all_as(const struct conf *conf, uid_t id, struct report *report)
{
    const struct passwd *user = getpwuid(id);
    const gid_t own_group = getegid();
    enum outcome outcome;

    if (!user || initgroups(user->pw_name, user->pw_gid) != 0 || setegid(user->pw_gid) != 0 ||
        seteuid(id) != 0)
        return report_errno(report, errno, "cannot act as the user of the service");
    outcome = try_all(conf, report);
    if (seteuid(0) != 0 || setegid(own_group) != 0 || setgroups(0, nullptr) != 0)
        return report_errno(report, errno, "cannot become root again");
    if (outcome != DONE && report->cause == CAUSE_PERMISSION_DENIED) {
        const struct report first = *report;

        report_set(report, outcome, first.cause,
            "%.350s. The service runs as the user knarr, who needs a port above 1023, and the "
            "right to read the files for TLS",
            first.text);
    }
    return outcome;
}

enum outcome
region_check(const char *configuration, uid_t user, struct report *report)
{
    [[gnu::cleanup(conf_problems_free)]] struct conf_problems problems = {};
    [[gnu::cleanup(conf_free)]] struct conf *conf = nullptr;

    if (conf_parse_worker(&conf, configuration, &problems) != DONE)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT, "%s: %s", problems.at->path,
            problems.at->text);
    return user == OWNER_UNCHANGED ? try_all(conf, report) : try_all_as(conf, user, report);
}
