#include "cli/output/recovered.h"

#include "base/health/remedy.h"
#include "cli/output/text.h"

#include <jansson.h>

#include <string.h>

static uint64_t
number(const json_t *object, const char *name)
{
    return (uint64_t) json_integer_value(json_object_get(object, name));
}

static const char *
string(const json_t *value)
{
    return json_is_string(value) ? json_string_value(value) : "";
}

static void
print_amount(const char *before, const json_t *amount)
{
    char files[TEXT_FIELD_BYTES], size[TEXT_FIELD_BYTES];

    printf("%s %s file%s, %s, ", before, text_count(number(amount, "files"), files),
        number(amount, "files") == 1 ? "" : "s", size_text(number(amount, "bytes"), size));
}

static void
print_note(const struct recovered *self, const char *kind, const json_t *note)
{
    const json_t *names = json_object_get(note, "first");
    const uint64_t more = number(note, "count") - json_array_size(names);
    char count[TEXT_FIELD_BYTES];

    text_advice(stdout, "%s (%s): %s", kind, text_count(number(note, "count"), count),
        string(json_object_get(note, "meaning")));
    for (size_t i = 0; i < json_array_size(names); i++)
        text_advice(stdout, "    %s", string(json_array_get(names, i)));
    if (more > 0 && self->workspace)
        text_line(stdout, "    and %s more: see %s/.knarr%srecovery.log", text_count(more, count),
            self->workspace, self->is_only_files ? "-" : "/");
    else if (more > 0)
        printf("    and %s more\n", text_count(more, count));
}

static void
print_fetched(const struct recovered *self, const json_t *result)
{
    const json_t *backups = json_object_get(result, "backups");
    const json_t *fetched = json_object_get(result, "fetched");
    char text[TEXT_FIELD_BYTES];

    if (self->is_in_place && number(fetched, "files") == 0)
        return;
    print_amount(self->workspace ? "recovered" : "verified", fetched);
    for (size_t i = 0; i < json_array_size(backups); i++)
        printf("%s '%s'", i == 0 ? "from" : ",", string(json_array_get(backups, i)));
    printf("%sin %s\n", json_array_size(backups) > 0 ? " " : "",
        text_duration(number(result, "spent_ms"), text));
}

static void
print_result(const struct recovered *self, const json_t *result)
{
    const uint64_t moment_ns = number(result, "moment_ns"),
                   recovery_ns = number(result, "recovery_point_ns");
    char text[TEXT_FIELD_BYTES];
    const char *kind;
    json_t *notes = json_object_get(result, "notes"), *note;
    const bool may_differ_from_point = json_object_get(notes, "returned") ||
        json_object_get(notes, "unknown") || json_object_get(notes, "unproved");

    print_fetched(self, result);
    print_amount(self->is_only_files ? "the directory has"
            : self->workspace        ? "the primary has"
                                     : "a recovery would bring",
        json_object_get(result, "found"));
    printf("as of %s",
        moment_ns ? text_time(recovery_ns ? recovery_ns : moment_ns, text) : "an unknown time");
    if (recovery_ns > 0 && recovery_ns < moment_ns)
        printf(", with some later writes up to %s", text_time(moment_ns, text));
    else if (recovery_ns > 0 && self->is_ok && !may_differ_from_point)
        printf(", a recovery point");
    putchar('\n');
    if (number(result, "next_month_ns") > 0)
        printf("only the ends of the months are kept from that time; the next one is from %s\n",
            text_time(number(result, "next_month_ns"), text));
    if (!self->workspace)
        printf("expected time: about %s, plus the time to write the new primary\n",
            text_duration(number(result, "expected_ms") + 999, text));
    if (json_is_true(json_object_get(result, "key_copy")))
        puts("your copy of the root key is right");
    json_object_foreach(notes, kind, note)
    {
        print_note(self, kind, note);
    }
}

static void
print_json(const json_t *result)
{
    char *text = json_dumps(result, JSON_COMPACT);

    puts(text ? remedy_plain(text) : "");
    free(text);
}

static bool
names_lost_files(const json_t *notes)
{
    static const char *const kinds[] = { "backups", "forged", "key", "missing", "older", NULL };

    for (const char *const *kind = kinds; *kind; kind++)
        if (json_object_get(notes, *kind))
            return true;
    return false;
}

const char *
recovered_failure(const struct recovered *self)
{
    return self->has_all_files ? "a recovery on a new machine would fail"
                               : "a recovery could miss files";
}

bool
recovered_show(void *recovered, const char *text)
{
    struct recovered *self = recovered;
    json_t *json = json_loads(text, 0, NULL);
    const json_t *planned = json_object_get(json, "planned"), *done = json_object_get(json, "done");
    const json_t *notes = json_object_get(json, "notes");
    const uint64_t files = number(planned, "files") ? number(planned, "files") : PROGRESS_UNKNOWN;

    if (self->lacks_changes)
        json_object_set_new(json, "ok", json_false());
    self->is_ok = json_is_true(json_object_get(json, "ok"));
    self->has_all_files = !self->lacks_changes && !names_lost_files(notes);
    self->has_seen_damage = json_object_get(notes, "damaged") ||
        json_object_get(notes, "backups") || json_object_get(notes, "kit");
    if (planned && self->progress.total_files != files) {
        progress_end(&self->progress);
        progress_begin_files(&self->progress, files, number(planned, "bytes"));
    }
    if (planned)
        progress_set(&self->progress, number(done, "files"), number(done, "bytes"));
    else
        progress_end(&self->progress);
    if (!planned && self->wants_json)
        print_json(json);
    else if (!planned)
        print_result(self, json);
    fflush(stdout);
    json_decref(json);
    return true;
}

bool
recovered_show_losses(void *unused, const char *text)
{
    json_t *json = json_loads(text, 0, NULL);
    const json_t *notes = json_object_get(json, "notes");
    const json_t *missing = json_object_get(notes, "missing"),
                 *older = json_object_get(notes, "older");
    const struct recovered without_log = { .workspace = NULL };

    (void) unused;
    if (missing || older)
        puts("These files will be missing or old afterwards:");
    if (missing)
        print_note(&without_log, "missing", missing);
    if (older)
        print_note(&without_log, "older", older);
    if (json_object_get(notes, "alarms"))
        print_note(&without_log, "alarms", json_object_get(notes, "alarms"));
    json_decref(json);
    return true;
}

void
recovered_warn(const char *text)
{
    text_advice(stderr, "knarr: warning: %s", text);
}
