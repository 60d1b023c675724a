#include "base/bucket/container_role.h"

#include "base/bucket/credentials.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/names/host.h"
#include "base/names/url.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define RELATIVE_URI "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"
#define FULL_URI "AWS_CONTAINER_CREDENTIALS_FULL_URI"
#define ECS_AGENT "169.254.170.2"
#define EKS_AGENT "169.254.170.23"
#define EKS_AGENT_IPV6 "fd00:ec2::23"

enum { TOKEN_BYTES_MAX = 64 << 10 };

/* An empty variable counts as unset. */
static const char *
variable(const char *name)
{
    const char *text = getenv(name);

    return text && *text ? text : NULL;
}

bool
container_role_is_configured(void)
{
    return variable(RELATIVE_URI) || variable(FULL_URI);
}

/* ---- the URL -------------------------------------------------------------------------------- */

/*
 * Return true for this machine, or for the agent of ECS or EKS. An address counts only in its
 * standard form, because curl might read a form such as "127.1" differently.
 */
static bool
is_local_host(const char *host)
{
    struct in6_addr ipv6, agent;
    struct in_addr ipv4;

    if (inet_pton(AF_INET, host, &ipv4) == 1)
        return host_is_loopback_address(host) || strcmp(host, ECS_AGENT) == 0 ||
            strcmp(host, EKS_AGENT) == 0;
    inet_pton(AF_INET6, EKS_AGENT_IPV6, &agent);
    if (inet_pton(AF_INET6, host, &ipv6) == 1)
        return host_is_loopback_address(host) || IN6_ARE_ADDR_EQUAL(&ipv6, &agent);
    return strcasecmp(host, "localhost") == 0;
}

/* Only a port and a path may follow the host: in http://127.0.0.1:80@evil, the host is evil. */
static bool
is_safe(const char *text)
{
    struct url url;
    bool is_local;
    char *host;

    if (strncasecmp(text, "http://", strlen("http://")) != 0)
        return strncasecmp(text, "https://", strlen("https://")) == 0;
    if (!url_parse(text, &url) || url.login.length > 0 || *url.rest == '#')
        return false;
    host = view_dup(url.host);
    is_local = is_local_host(host);
    free(host);
    return is_local;
}

/* ---- the token ------------------------------------------------------------------------------ */

static enum outcome
set_token(struct container_role *self, const char *token, struct report *report)
{
    size_t length = strlen(token);

    while (length > 0 && isspace((unsigned char) token[length - 1]))
        length--;
    if (strcspn(token, "\r\n") < length)
        return report_set(report, REFUSED, CAUSE_CONFIG, "its token has more than one line");
    if (length > 0)
        self->header = memory_print("Authorization: %.*s", (int) length, token);
    return DONE;
}

static enum outcome
find_token(struct container_role *self, struct report *report)
{
    const char *file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *given = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    enum outcome outcome;
    char *token;

    if (!file)
        return given ? set_token(self, given, report) : DONE;
    token = disk_read_file(file, TOKEN_BYTES_MAX, NULL);
    if (!token)
        return report_errno(report, errno, "cannot read its token in %.200s", file);
    outcome = set_token(self, token, report);
    secret_free(token);
    return outcome;
}

enum outcome
container_role_init(struct container_role *self, struct report *report)
{
    const char *path = variable(RELATIVE_URI), *url = variable(FULL_URI);

    *self = (struct container_role){ .url = path ? memory_print("http://" ECS_AGENT "%s", path)
                                                 : memory_print("%s", url ? url : "") };
    if (is_safe(self->url))
        return find_token(self, report);
    if (path)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "$" RELATIVE_URI " must begin with a slash");
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "$" FULL_URI " must use https, unless its host is localhost, a loopback address, " ECS_AGENT
        ", " EKS_AGENT " or [" EKS_AGENT_IPV6 "]");
}

void
container_role_fini(struct container_role *self)
{
    free(self->url);
    secret_free(self->header);
    *self = (struct container_role){};
}
