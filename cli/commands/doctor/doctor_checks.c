/* Results appear as text or as JSON.  A child sends each result to its parent, as a line. */

#include "cli/commands/doctor/doctor_checks.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "cli/output/text.h"
#include "conf/text/plain_json.h"

#include <errno.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

static const char *const status_names[] = { "PASS", "WARN", "FAIL" };

enum { LABEL_WIDTH = 22 }; /* fits most labels */

/* ---- one result ------------------------------------------------------------------- */

/* Print the text, and indent all lines but the first. */
static void
print_lines(const char *text)
{
    for (; *text; text++) {
        putchar(*text);
        if (*text == '\n')
            fputs("      ", stdout);
    }
    putchar('\n');
}

static void
print_check(const char *label, const char *status, const char *detail, const char *remedy)
{
    char *lines = remedy_adapt(detail, "\n");

    printf("  %s: %*s", label, LABEL_WIDTH - (int) strnlen(label, LABEL_WIDTH), "");
    colour_print(stdout, status, (int) strlen("PASS  "));
    print_lines(lines);
    free(lines);
    if (remedy)
        text_advice(stdout, "      Fix: %s", remedy);
    fflush(stdout);
}

static void
adapt_field(json_t *check, const char *key)
{
    const char *text = json_string_value(json_object_get(check, key));
    char *adapted = text ? remedy_adapt(text, REMEDY_ONE_LINE) : NULL;

    if (adapted)
        json_object_set_new(check, key, plain_json(adapted));
    free(adapted);
}

static void
take_check(struct checks *self, json_t *check)
{
    const char *label, *status, *detail;

    if (json_unpack(check, "{s:s, s:s, s:s}", "label", &label, "status", &status, "detail",
            &detail) != 0)
        return; /* the child ended in the middle of a line */
    self->failed += strcmp(status, status_names[CHECK_FAIL]) == 0;
    self->warnings += strcmp(status, status_names[CHECK_WARN]) == 0;
    if (!self->list) {
        print_check(label, status, detail, json_string_value(json_object_get(check, "fix")));
        return;
    }
    adapt_field(check, "detail");
    adapt_field(check, "fix");
    json_array_append(self->list, check);
}

void
checks_on_line(void *checks, const char *line)
{
    json_t *check = json_loads(line, 0, NULL);

    if (check)
        take_check(checks, check);
    json_decref(check);
}

static void
add(struct checks *self, const char *label, enum check_status status, const char *remedy,
    const char *format, va_list arguments)
{
    json_t *check = json_object();
    char *detail;

    if (vasprintf(&detail, format, arguments) < 0)
        memory_exhausted();
    json_object_set_new(check, "label", plain_json(label));
    json_object_set_new(check, "status", json_string(status_names[status]));
    json_object_set_new(check, "detail", plain_json(detail));
    json_object_set_new(check, "fix", remedy && *remedy ? plain_json(remedy) : json_null());
    if (self->is_child) {
        json_dumpf(check, stdout, JSON_COMPACT);
        putchar('\n');
    } else {
        take_check(self, check);
    }
    json_decref(check);
    free(detail);
}

void
checks_pass(struct checks *self, const char *label, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    add(self, label, CHECK_PASS, NULL, format, arguments);
    va_end(arguments);
}

void
checks_warn(struct checks *self, const char *label, const char *remedy, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    add(self, label, CHECK_WARN, remedy, format, arguments);
    va_end(arguments);
}

void
checks_fail(struct checks *self, const char *label, const char *remedy, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    add(self, label, CHECK_FAIL, remedy, format, arguments);
    va_end(arguments);
}

/* ---- all results ------------------------------------------------------------------- */

void
checks_begin(struct checks *self, bool wants_json)
{
    *self = (struct checks){ .list = wants_json ? json_array() : NULL };
    if (!wants_json && strcmp(program_invocation_short_name, "openviking-server") == 0)
        puts("\nOpenViking Doctor\n"); /* for the scripts that know this name */
}

bool
checks_end(struct checks *self)
{
    if (self->list) {
        json_t *all = json_pack("{s:o, s:I, s:I}", "checks", self->list, "failed",
            (json_int_t) self->failed, "warnings", (json_int_t) self->warnings);

        json_dumpf(all, stdout, JSON_INDENT(1));
        putchar('\n');
        json_decref(all);
    } else if (self->failed > 0) {
        printf("\n%zu check(s) failed. See above for fix suggestions.\n", self->failed);
    } else if (self->warnings > 0) {
        printf("\n%zu warning(s). Review the suggestions above.\n", self->warnings);
    } else {
        puts("\nAll checks passed.");
    }
    return self->failed == 0;
}

const char *
remedy_of(enum cause cause)
{
    switch (cause) {
    case CAUSE_PERMISSION_DENIED:
        return "run the command above; otherwise check the permissions there (chown, chmod) and "
               "whether the file system is read-only";
    case CAUSE_NO_SPACE:
    case CAUSE_TOO_LARGE: return "free some space there, or move the directory to a larger disk";
    case CAUSE_NOT_A_DIRECTORY:
    case CAUSE_NOT_FOUND:
        return "correct the path in the configuration, or mount the disk it is on";
    case CAUSE_NETWORK:
    case CAUSE_TIMEOUT: return "check that the disk or the service is up and reachable";
    case CAUSE_BUSY: return "try again; another program is changing these files";
    default: return "check the disk and the kernel's log (dmesg)";
    }
}
