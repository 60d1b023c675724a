/*
 * report - prints the events of a restore. Every file that is replaced, taken away or left gets a line,
 * on stdout or in the list of summary.c. Most remarks are only counted, for advice.c.
 */
#include "cli/commands/restore/restore.h"

#include "base/health/remedy.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/text.h"
#include "client/result.h"
#include "client/tree/local.h"

#include <errno.h>
#include <inttypes.h>

enum { NAMES_MAX = 50 };

/* What has become of a path. A line is the verb, the name, `after`, and the event's detail. */
struct line {
    const char *result;          /* for JSON; or NULL */
    const char *verb, *dry_verb; /* or NULL */
    const char *after;
    bool is_only_listed;  /* without a list, people get no line */
    bool has_bare_sample; /* the heading in the summary says all but the name */
};

static const struct line lines[SUMMARY_KINDS] = {
    [RESTORE_CREATED] = { "created", "restored ", "would restore ", "", .is_only_listed = true },
    [RESTORE_REPLACED] = { "replaced", "replaced ", "would replace ",
        "; what it held is now a version", .has_bare_sample = true },
    [SUMMARY_SET_ASIDE] = { "replaced", "replaced ", .after = "; what it held is now in " },
    [RESTORE_DELETED] = { "deleted", "deleted ", "would delete ", "; it stays as a version",
        .has_bare_sample = true },
    [SUMMARY_MOVED_AWAY] = { "deleted", "moved ", .after = " to " },
    [RESTORE_DIRECTORY_DELETED] = { nullptr, "deleted the directory ",
        "would delete the directory ", "", .is_only_listed = true },
    [RESTORE_MODE_SET] = { "mode", "gave ", "would give ", " its earlier mode, instead of ",
        .has_bare_sample = true },
    [RESTORE_OWNERS_SET] = { "owner", "gave ", "would give ",
        " its earlier owner and group, instead of ", .has_bare_sample = true },
    [RESTORE_ATTRIBUTES_SET] = { "owner", "gave ", "would give ", " its earlier ACL and attributes",
        .has_bare_sample = true },
    [RESTORE_NEWER] = { .after = " is new since that time, and stays", .has_bare_sample = true },
    [RESTORE_CHANGED] = { "skipped", .after = " has changed, and stays" },
    [RESTORE_BLOCKED] = { "skipped",
        .after = " is a directory now, and stays. Rename it, if you want the file back" },
    [RESTORE_IN_USE] = { "skipped", .after = " is in use by a program, and stays" },
    [RESTORE_UNKNOWN] = { "skipped",
        .after = " stays, because the backups cannot tell whether it came later. If it did, remove "
                 "it yourself" },
    [RESTORE_UNSEEN] = { "skipped",
        .after = " stays, because it seems to have been there at that time, before knarr saw it" },
    [RESTORE_FAILED] = { "failed", .after = " is not restored: ", .is_only_listed = true,
        .has_bare_sample = true },
    [RESTORE_OLDER] = { .after = " is the version of ",
        .is_only_listed = true,
        .has_bare_sample = true },
    [RESTORE_DOUBTED] = { .after = " may have had a version at that time that no backup has",
        .is_only_listed = true,
        .has_bare_sample = true },
    [RESTORE_SHARED] = { .after = " is replaced, but ",
        .is_only_listed = true,
        .has_bare_sample = true },
};

/* ---- lines ----------------------------------------------------------------------------------- */

static void
print_json(struct restore_command *self, const struct restore_event *event, const char *result)
{
    AUTO_FREE char *name = restore_name(self, event->path);
    char uri[URI_BYTES_MAX + 1];

    json_open(&self->json, NULL, '{');
    json_text(&self->json, "uri", path_to_uri_or_path(event->path, uri));
    if (self->options.folder)
        json_text(&self->json, "path", name);
    json_text(&self->json, "result", result);
    if (event->detail && (event->kind == RESTORE_REPLACED || event->kind == RESTORE_DELETED))
        json_text(&self->json, "set_aside_as", event->detail);
    json_close(&self->json, '}');
}

/* Return the line for an event. Nobody knows yet where a dry run would keep a file, and --give-up keeps none. */
static struct line
line_for(const struct restore_command *self, unsigned kind)
{
    struct line line = lines[kind];

    if (self->options.is_dry) {
        line.verb = line.dry_verb;
        line.is_only_listed &= !line.dry_verb;
    }
    if ((self->options.is_dry || self->options.gives_up) &&
        (kind == RESTORE_REPLACED || kind == RESTORE_DELETED))
        line.after = "";
    if (!self->options.folder && (kind == SUMMARY_SET_ASIDE || kind == SUMMARY_MOVED_AWAY))
        line.after = "; no backup keeps what it held, so the primary has set it aside as ";
    if (!self->options.folder && kind == SUMMARY_MOVED_AWAY)
        line.verb = "deleted ";
    return line;
}

static void
print_line(struct restore_command *self, const struct restore_event *event, unsigned kind,
    const char *detail)
{
    const struct line line = line_for(self, kind);
    const char *verb = line.verb ? line.verb : "";
    AUTO_FREE char *name = restore_name(self, event->path);
    AUTO_FREE char *text = memory_print("%s%s%s%s", verb, name, line.after, detail ? detail : "");

    if (options.json && line.result) {
        print_json(self, event, line.result);
    } else if (self->summary) {
        summary_add(self->summary, kind, event->path, text,
            line.has_bare_sample ? name : text + strlen(verb));
    } else if (!options.json && !line.is_only_listed) {
        progress_end(&self->progress);
        text_line(stdout, "%s", text);
        fflush(stdout); /* so that a log has the line after a kill */
    }
}

/* Print a line that is also an error, unless the summary has had enough of them. */
static void
print_error(struct restore_command *self, const struct restore_event *event, const char *detail)
{
    AUTO_FREE char *name = restore_name(self, event->path);

    progress_end(&self->progress);
    if (!summary_has_enough(self->summary, event->kind))
        call_failed("%s%s%s", name, lines[event->kind].after, detail);
    print_line(self, event, event->kind, detail);
}

static void
print_change(struct restore_command *self, const struct restore_event *event)
{
    const unsigned aside = event->kind == RESTORE_REPLACED ? SUMMARY_SET_ASIDE : SUMMARY_MOVED_AWAY;

    self->has_made_room |= event->kind == RESTORE_DELETED && !event->detail;
    if (event->detail)
        bytes_add(&self->only_copies, (struct view){ event->detail, strlen(event->detail) + 1 });
    print_line(self, event, event->detail ? aside : (unsigned) event->kind, event->detail);
}

static void
print_older(struct restore_command *self, const struct restore_event *event)
{
    const char *away = event->detail;
    char time[TEXT_FIELD_BYTES];
    AUTO_FREE char *detail =
        memory_print("%s, because its last edit had not reached any backup%s%s%s",
            text_time(event->time_ns, time), away ? ". The backup '" : "", away ? away : "",
            away ? "' does not answer, and may have a version in between" : "");

    print_error(self, event, detail);
}

static void
print_shared(struct restore_command *self, const struct restore_event *event)
{
    AUTO_FREE char *detail = event->detail
        ? memory_print("its mount at %s still shows the old content. Restart the container, or "
                       "mount the file again",
              event->detail)
        : memory_print("it had a second name, which still has the old content. If you need that "
                       "link, make it again");

    print_error(self, event, detail);
}

/* ---- failures -------------------------------------------------------------------------------- */

/* The server knows a file only by its own path. A command in the reason stays as it is. */
static void
use_name_in_reason(struct knarr_result *failure, const char *path, const char *name)
{
    AUTO_FREE char *word = memory_print(" %s", path);
    const char *found = strstr(failure->reason, word), *mark = strstr(failure->reason, REMEDY_MARK);
    AUTO_FREE char *reason = !found || (mark && mark < found)
        ? nullptr
        : memory_print("%.*s %s%s", (int) (found - failure->reason), failure->reason, name,
              found + strlen(word));

    if (reason)
        result_set_reason(failure, view_of(reason));
}

/* Where sudo helps, we do not advise the user to change the directory's owner. */
static void
explain_denial(struct restore_command *self, const struct restore_event *event,
    struct knarr_result *failure)
{
    AUTO_FREE char *reason =
        memory_print("%s cannot be %s: %s", event->detail, event->act, strerror(event->error));

    local_refuse(failure, event->detail, event->act, event->error);
    if (!restore_add_sudo_for(event->detail))
        return;
    result_set_reason(failure, view_of(reason));
    self->needs_sudo = true;
}

/* One error is enough for a server that is gone, however many requests were in flight. */
static void
print_cause(struct restore_command *self, const struct knarr_result *failure, bool ends_all)
{
    progress_end(&self->progress);
    if (!ends_all || !self->has_named_abort)
        call_refused(failure);
    self->has_named_abort |= ends_all;
}

static void
print_failure(struct restore_command *self, const struct restore_event *event)
{
    struct knarr_result failure = *event->failure;
    AUTO_FREE char *name = restore_name(self, event->path);
    AUTO_FREE char *reason = nullptr;

    if (event->error == EACCES || event->error == EPERM)
        explain_denial(self, event, &failure);
    else if (self->options.folder && !event->error)
        use_name_in_reason(&failure, event->path, name);
    if (event->ends_all || !summary_has_enough(self->summary, RESTORE_FAILED))
        print_cause(self, &failure, event->ends_all);
    if (!summary_has_enough(self->summary, RESTORE_FAILED))
        call_failed("%s is not restored", name);
    reason = remedy_adapt(failure.reason, REMEDY_ONE_LINE);
    print_line(self, event, RESTORE_FAILED, reason);
}

/* ---- notices --------------------------------------------------------------------------------- */

static void
print_principal(const struct restore_command *self, const struct restore_event *event)
{
    const char *kind = event->principal_kind == PRINCIPAL_USER ? "user" : "group";
    const struct principal *stored = event->stored, *here = event->here;

    if (self->result.counts[event->kind] > NAMES_MAX)
        return;
    if (event->kind == RESTORE_STANDS_IN)
        call_notice("this machine has no %s %s, so %s its place", kind, stored->name,
            event->principal_kind == PRINCIPAL_USER ? "you take" : "your own group takes");
    else if (event->kind == RESTORE_NUMBER_IS_TAKEN)
        call_notice("%s %" PRIu32 " %s%s, and is %s on this machine", kind, stored->id,
            *stored->name ? "was " : "had no name", stored->name, here->name);
    else
        call_notice("the %s %s had the number %" PRIu32 ", and has %" PRIu32 " here%s", kind,
            stored->name, stored->id, here->id,
            event->kind == RESTORE_RENUMBERED ? ". The files get the new one" : "");
}

static void
print_notice(struct restore_command *self, const struct restore_event *event)
{
    AUTO_FREE char *name = event->path ? restore_name(self, event->path) : nullptr;
    char time[TEXT_FIELD_BYTES], exact[MOMENT_BYTES];
    AUTO_FREE char *words = restore_same_words(self, moment_print(event->time_ns, exact), "");

    progress_end(&self->progress);
    if (event->kind == RESTORE_RESUMED)
        call_notice("this restore was not finished, so it goes on with its time, %s",
            text_time(event->time_ns, time));
    else if (event->kind == RESTORE_UNNOTED)
        call_notice("if this restore is interrupted, go on with " CMD "knarr restore %s" CMD_END,
            words);
    else if (event->kind == RESTORE_FROM_POINT)
        call_notice("the database %s and its log are from the recovery point of %s", name,
            text_time(event->time_ns, time));
    else if (event->kind == RESTORE_DATABASE_MIXED)
        call_failed("the database %s is only partly restored. Let no program open it until you "
                    "have fixed the cause, and repeated the command",
            name);
    else if (event->kind == RESTORE_DATABASE_STAYS)
        call_notice("the database %s and its logs belong together, so they are left as they are",
            name);
    else
        call_notice("the files that this restore had set aside are deleted");
}

static void
begin(struct restore_command *self)
{
    const struct restore_options *own = &self->options;

    if (options.json && !self->has_begun) {
        json_open(&self->json, NULL, '{');
        json_open(&self->json, "files", '[');
    }
    if (own->folder && own->has_time && !self->result.is_file && !options.json && !own->is_dry)
        self->summary = summary_new(self);
    self->has_begun = true;
}

static void
take_note(struct restore_command *self, const struct restore_event *event)
{
    if (event->path && self->result.counts[event->kind] <= SAMPLES_MAX)
        bytes_add(&self->samples[event->kind],
            (struct view){ event->path, strlen(event->path) + 1 });
    if (event->kind <= RESTORE_REPLACED ||
        (event->kind >= RESTORE_CHANGED && event->kind <= RESTORE_IN_USE))
        progress_add_file(&self->progress);
    if (event->kind == RESTORE_EXPOSED && event->error)
        remedy_reader.rights = RIGHTS_NONE;
    if (event->kind == RESTORE_ONLY_COPY) {
        AUTO_FREE char *name = restore_name(self, event->path);

        bytes_add(&self->only_copies, (struct view){ name, strlen(name) + 1 });
    }
}

void
restore_report_event(void *command, const struct restore_event *event)
{
    struct restore_command *self = command;

    take_note(self, event);
    switch (event->kind) {
    case RESTORE_BEGUN: begin(self); break;
    case RESTORE_REPLACED:
    case RESTORE_DELETED: print_change(self, event); break;
    case RESTORE_FAILED: print_failure(self, event); break;
    case RESTORE_ERROR: print_cause(self, event->failure, event->ends_all); break;
    case RESTORE_OLDER: print_older(self, event); break;
    case RESTORE_DOUBTED: print_error(self, event, ""); break;
    case RESTORE_SHARED: print_shared(self, event); break;
    case RESTORE_UNVOUCHED: restore_note_unvouched(self, event->path); break;
    case RESTORE_RESUMED:
    case RESTORE_UNNOTED:
    case RESTORE_FROM_POINT:
    case RESTORE_DATABASE_MIXED:
    case RESTORE_DATABASE_STAYS:
    case RESTORE_GIVEN_UP: print_notice(self, event); break;
    default:
        if (event->stored)
            print_principal(self, event);
        else if (lines[event->kind].after)
            print_line(self, event, event->kind, event->detail);
    }
}

/* ---- the end --------------------------------------------------------------------------------- */

static void
end_json(struct restore_command *self)
{
    const uint64_t *counts = self->result.counts;
    uint64_t skipped = 0;

    for (enum restore_event_kind kind = RESTORE_CHANGED; kind < RESTORE_FAILED; kind++)
        skipped += counts[kind];
    json_number(&self->json, "at_ns", self->result.at_ns);
    json_flag(&self->json, "dry_run", self->options.is_dry);
    json_number(&self->json, "restored", restore_count_written(&self->result));
    json_number(&self->json, "deleted", counts[RESTORE_DELETED]);
    json_number(&self->json, "unchanged", counts[RESTORE_UNCHANGED]);
    json_number(&self->json, "skipped", skipped);
    json_number(&self->json, "failed", counts[RESTORE_FAILED] + counts[RESTORE_ERROR]);
    if (self->options.folder)
        json_number(&self->json, "newer", counts[RESTORE_NEWER]);
    json_close(&self->json, '}');
    json_end(&self->json);
}

void
restore_end_report(struct restore_command *self)
{
    const bool is_refused = self->result.refusal != RESTORE_NOT_REFUSED;

    if (!self->has_begun && !is_refused && !self->result.is_aborted)
        begin(self); /* --all has found no account */
    progress_end(&self->progress);
    summary_end(&self->summary);
    if (self->options.folder)
        restore_add_sudo_for(self->options.folder->directory);
    if (self->result.is_uncertain)
        past_note_uncertainty();
    if (options.json && self->has_begun)
        json_close(&self->json, ']');
    if (self->has_begun) {
        restore_end_unvouched(self);
        if (!options.json && !is_refused)
            restore_print_counts(self);
        restore_print_hints(self);
    }
    if (options.json && self->has_begun)
        end_json(self);
    fflush(stdout);
    if (is_refused)
        restore_explain_refusal(self);
    else if (self->has_begun)
        restore_advise(self);
}
