#include "cli/knarrd/notify/post.h"

#include "base/bucket/credentials.h"
#include "base/memory.h"
#include "conf/text/secrets.h"

#include <curl/curl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum {
    POST_MS = 10000,
    TEXT_BYTES_MAX = 3000, /* ntfy turns more than 4,096 bytes into an attachment */
    HOST_BYTES = 256,
};

static const struct {
    const char *suffix, *title, *priority;
} forms[] = {
    [NOTIFICATION_PING] = { "", "healthy", "Priority: min" },
    [NOTIFICATION_FAULT] = { "/fail", "unhealthy", "Priority: high" },
    [NOTIFICATION_ALL_CLEAR] = { "", "healthy again", "Priority: default" },
    [NOTIFICATION_TEST] = { "/log", "test", "Priority: default" },
};

bool
post_is_for_healthchecks(const struct conf *conf)
{
    if (conf->notify_service != NOTIFY_AUTO)
        return conf->notify_service == NOTIFY_HEALTHCHECKS;
    return strstr(conf->notify_url, "://hc-ping.com/") || strstr(conf->notify_url, "/ping/");
}

static char *
url_for(const struct conf *conf, enum notification kind)
{
    const char *url = conf->notify_url, *query = url + strcspn(url, "?#");

    if (!post_is_for_healthchecks(conf))
        return memory_print("%s", url);
    return memory_print("%.*s%s%s", (int) (query - url) - (query[-1] == '/'), url,
        forms[kind].suffix, query);
}

static struct curl_slist *
headers_for(enum notification kind)
{
    struct curl_slist *headers = curl_slist_append(NULL, "Content-Type: text/plain; charset=utf-8");
    char host[HOST_BYTES] = "", title[2 * HOST_BYTES];

    gethostname(host, sizeof host - 1);
    snprintf(title, sizeof title, "Title: knarr on %s: %s", host, forms[kind].title);
    return curl_slist_append(curl_slist_append(headers, title), forms[kind].priority);
}

/* Return the length to send, without splitting a character of UTF-8. */
static long
sent_length(const char *text)
{
    size_t length = strnlen(text, TEXT_BYTES_MAX);

    while (length > 0 && (text[length] & 0xc0) == 0x80)
        length--;
    return (long) length;
}

/*
 * Detect an ignored ping in the response.  Healthchecks may ignore a ping with the status 200: "OK
 * (not found)", "OK (rate limited)".
 */
static size_t
take_answer(char *bytes, size_t size, size_t count, void *is_ignored)
{
    *(bool *) is_ignored |= view_begins((struct view){ bytes, size * count }, "OK (");
    return size * count;
}

static enum outcome
perform(CURL *curl, struct report *report)
{
    bool is_ignored = false;
    long status = 0;
    CURLcode code;

    curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long) POST_MS);
    curl_easy_setopt(curl, CURLOPT_USERAGENT, "knarr");
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_answer);
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &is_ignored);
    code = curl_easy_perform(curl);
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    if (code != CURLE_OK)
        return report_set(report, RETRY, CAUSE_NETWORK, "notify_url cannot be reached: %s",
            curl_easy_strerror(code));
    if (status / 100 != 2 || is_ignored)
        return report_set(report, RETRY, CAUSE_NETWORK,
            "notify_url did not take the message (HTTP status %ld); check the URL and its token",
            status);
    return DONE;
}

enum outcome
post_notification(const struct conf *conf, enum notification kind, const char *text,
    struct report *report)
{
    struct curl_slist *headers;
    enum outcome outcome;
    CURL *curl;
    char *url;

    if (secret_is_unset(conf->notify_url))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "notify_url names a variable that is not set" SECRETS_HINT);
    curl = curl_easy_init();
    if (!curl)
        memory_exhausted();
    url = url_for(conf, kind);
    headers = headers_for(kind);
    curl_easy_setopt(curl, CURLOPT_URL, url);
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDS, text);
    curl_easy_setopt(curl, CURLOPT_POSTFIELDSIZE, sent_length(text));
    outcome = perform(curl, report);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    free(url);
    return outcome;
}
