#include "gateway/request/request.h"

#include "base/memory.h"
#include "base/names/uri.h"
#include "gateway/request/exchange.h"
#include "gateway/wire/text.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

const char *
request_query_next(const struct request *request, const char *name, size_t *at)
{
    const struct target *target = &request->exchange->target;

    while (*at < target->count) {
        const struct parameter *parameter = &target->parameters[(*at)++];

        if (strcmp(parameter->name, name) == 0)
            return parameter->value;
    }
    return NULL;
}

const char *
request_query(const struct request *request, const char *name)
{
    const char *found = NULL, *next;
    size_t at = 0;

    while ((next = request_query_next(request, name, &at)))
        found = next;
    return found;
}

const char *
request_header(const struct request *request, const char *name)
{
    return MHD_lookup_connection_value(request->exchange->connection, MHD_HEADER_KIND, name);
}

struct name_search {
    const char *prefix, *found;
};

static enum MHD_Result
match_name(void *context, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct name_search *self = context;

    (void) kind, (void) value;
    self->found = strncasecmp(name, self->prefix, strlen(self->prefix)) == 0 ? name : NULL;
    return self->found ? MHD_NO : MHD_YES;
}

const char *
request_header_beginning(const struct request *request, const char *prefix)
{
    struct name_search search = { prefix, NULL };

    MHD_get_connection_values(request->exchange->connection, MHD_HEADER_KIND, match_name, &search);
    return search.found;
}

struct header_test {
    const char *name, *arg;
    bool (*test)(const char *value, const char *arg);
    bool holds;
};

static enum MHD_Result
test_header(void *context, enum MHD_ValueKind kind, const char *name, const char *value)
{
    struct header_test *self = context;

    (void) kind;
    self->holds = value && strcasecmp(name, self->name) == 0 && self->test(value, self->arg);
    return self->holds ? MHD_NO : MHD_YES;
}

bool
request_any_header(const struct request *request, const char *name,
    bool (*test)(const char *value, const char *arg), const char *arg)
{
    struct header_test search = { .name = name, .arg = arg, .test = test };

    MHD_get_connection_values(request->exchange->connection, MHD_HEADER_KIND, test_header, &search);
    return search.holds;
}

/* ---- typed parameters ------------------------------------------------------------------------ */

/* Answer that a parameter is wrong, in OpenViking's structure and wording.  Return false. */
static bool
refuse_parameter(struct request *request, const char *name, const char *why, const char *type)
{
    const char *where = request->json ? "body" : "query";
    json_t *errors = json_pack("{s:[{s:[s, s], s:s, s:s}]}", "validation_errors", "loc", where,
        name, "message", why, "type", type);

    answer_error(request, CAUSE_INVALID_ARGUMENT, errors, "Invalid request parameters: %s.%s: %s",
        where, name, why);
    return false;
}

/* Return a member of the body; NULL if the member is absent or null. */
static json_t *
member(const struct request *request, const char *name)
{
    json_t *value = request->json ? json_object_get(request->json, name) : NULL;

    return json_is_null(value) ? NULL : value;
}

bool
request_option(struct request *request, const char *name, const char **value)
{
    json_t *found = member(request, name);
    const char *text = request->json ? json_string_value(found) : request_query(request, name);

    if (found && !text)
        return refuse_parameter(request, name, "Input should be a valid string", "string_type");
    if (found && strlen(text) != json_string_length(found) && strcmp(name, "content") != 0)
        return refuse_parameter(request, name, "Input should have no NUL", "string_type");
    if (text)
        *value = text;
    return true;
}

bool
request_text(struct request *request, const char *name, const char **value)
{
    *value = NULL;
    if (!request_option(request, name, value))
        return false;
    return *value ? true : refuse_parameter(request, name, "Field required", "missing");
}

bool
request_choice(struct request *request, const char *name, const char *choices, const char **value)
{
    char why[128];

    if (!request_option(request, name, value))
        return false;
    snprintf(why, sizeof why, "Input should be one of: %s", choices);
    return is_among(*value, choices) || refuse_parameter(request, name, why, "literal_error");
}

static const char *const flag_words[][2] = { { "false", "true" }, { "0", "1" }, { "no", "yes" },
    { "off", "on" }, { "False", "True" } };

bool
request_flag(struct request *request, const char *name, bool *value)
{
    json_t *found = member(request, name);
    const char *text = request->json ? NULL : request_query(request, name);

    if (json_is_boolean(found))
        *value = json_is_true(found);
    if ((!found && !text) || json_is_boolean(found))
        return true;
    for (size_t i = 0; text && i < sizeof flag_words / sizeof *flag_words; i++)
        for (int flag = 0; flag < 2; flag++)
            if (strcmp(text, flag_words[i][flag]) == 0) {
                *value = flag;
                return true;
            }
    return refuse_parameter(request, name, "Input should be a valid boolean", "bool_parsing");
}

bool
request_number(struct request *request, const char *name, int64_t *value)
{
    json_t *found = member(request, name);
    const char *text = request->json ? NULL : request_query(request, name);
    char *end = "";

    if (json_is_integer(found))
        *value = json_integer_value(found);
    if ((!found && !text) || json_is_integer(found))
        return true;
    errno = 0;
    if (text)
        *value = strtoll(text, &end, 10);
    if (text && *text && !*end && errno == 0)
        return true;
    return refuse_parameter(request, name, "Input should be a valid integer", "int_parsing");
}

bool
request_seconds(struct request *request, const char *name, double *value)
{
    json_t *found = member(request, name);
    const char *text = request->json ? NULL : request_query(request, name);
    char *end = "";
    double seconds = json_number_value(found);

    if (!found && (!text || !*text))
        return true;
    if (text)
        seconds = strtod(text, &end);
    if (*end || (found && !json_is_number(found)) || !(seconds >= 0))
        return refuse_parameter(request, name, "Input should be a valid number", "float_parsing");
    *value = seconds;
    return true;
}

/* ---- members that must not be ignored -------------------------------------------------------- */

bool
request_has_only(struct request *request, const char *names)
{
    const char *unknown = unknown_member(request->json, names);

    return !unknown ||
        refuse_parameter(request, unknown, "Extra inputs are not permitted", "extra_forbidden");
}

static bool
is_given(const json_t *value)
{
    return value && !json_is_null(value) && !(json_is_array(value) && json_array_size(value) == 0);
}

bool
request_has_no_acl(struct request *request, const json_t *object)
{
    if (!is_given(json_object_get(object, "acl")))
        return true;
    answer_error(request, CAUSE_UNSUPPORTED, NULL,
        "this server has no access lists. Leave out acl, or keep private files below user/");
    return false;
}

/* ---- URIs ------------------------------------------------------------------------------------ */

char *
request_canonical(const struct request *request, const char *uri)
{
    const struct identity *who = &request->identity;
    char path[PATH_BYTES_MAX + 1], canonical[URI_BYTES_MAX + 1];
    struct report report;

    if (uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, &report) !=
            DONE ||
        !path_to_uri(view_of(path), canonical))
        return view_dup(view_of(uri));
    return view_dup(view_of(canonical));
}

char *
writable_uri(const char *directory, const char *below)
{
    char *names = uri_unescape(view_of(below)),
         *escaped = uri_escape(view_of(names), ESCAPE_TO_WRITE);
    char *uri = memory_print("%s%s", directory, escaped);

    free(names);
    free(escaped);
    return uri;
}

char *
request_webdav_uri(const struct request *request, const char *path)
{
    const char *rest = path + strlen(WEBDAV_ROOT);
    char *names = uri_escape(view_of(rest + (*rest == '/')), ESCAPE_TO_WRITE);
    char *uri = memory_print("viking://%s", names);
    char *canonical = request_canonical(request, uri), *writable = writable_uri("", canonical);

    free(uri);
    free(names);
    free(canonical);
    return writable;
}

enum outcome
request_may_create(const struct request *request, const char *uri, enum uri_use use,
    struct report *report)
{
    const struct identity *who = &request->identity;
    char path[PATH_BYTES_MAX + 1];

    if (uri_to_path(view_of(uri), view_of(who->account), view_of(who->user), path, report) != DONE)
        return REFUSED;
    return uri_permits(use, view_of(uri), view_of(path), report);
}

bool
request_is_preset(const struct request *request, const char *uri, const struct knarr_result *result)
{
    char *canonical = request_canonical(request, uri), *home = request_canonical(request, "/~");
    const char *slash = strrchr(canonical, '/');
    const struct view parent = { canonical, slash ? (size_t) (slash - canonical) : 0 };
    const char *names = view_is(parent, home) ? "memories peers privacy resources sessions skills"
        : view_is(parent, "viking://agent")   ? "endpoints payments skills tools"
                                              : "";
    const bool is_preset =
        strcmp(canonical, home) == 0 || (*names && is_among(canonical + parent.length + 1, names));

    free(canonical);
    free(home);
    return is_preset && strcmp(result->cause, cause_name(CAUSE_NOT_FOUND)) == 0;
}
