#include "cli/commands/verify.h"

#include "base/clock.h"
#include "base/health/health.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/shell.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/progress.h"
#include "cli/output/text.h"
#include "client/folder.h"
#include "client/pages.h"

#include <inttypes.h>
#include <time.h>

enum { POLL_MS = 20 };

struct verify {
    struct call *call;
    struct message_verify asked;
    struct bytes answer; /* the messages of the last page */
    bool is_busy;
    uint64_t files, bytes;

    char tree[PATH_BYTES_MAX + 1]; /* only these paths count; or "" */
    struct json json;
    const char *place, *prefix; /* of the faults that are being printed */
    uint64_t faults;
    struct bytes lost; /* the URI of each file that the primary cannot deliver, with its NUL */
    bool reads_files;  /* so archived files are named */
};

static int reads_content, repairs, adopts;

/* ---- the server's work --------------------------------------------------------------------- */

static enum page_step
collect_message(void *context, const struct message *message, struct texts *texts)
{
    struct verify *self = context;

    (void) texts;
    if (message->tag == VERIFIED) {
        self->is_busy |= message->verified.is_busy;
        self->files += message->verified.files;
        self->bytes += message->verified.bytes;
    }
    message_append(message, &self->answer);
    return message->tag == VERIFIED || message->tag == COUNTER ? READ_ON : READ_MALFORMED;
}

static bool
ask(struct verify *self, enum verify_work work, struct knarr_result *result)
{
    self->asked.work = work;
    self->answer.length = self->files = self->bytes = 0;
    self->is_busy = false;
    return pages_read(&(struct pages){ self->call->knarr, { .tag = VERIFY, .verify = self->asked },
                          .each = collect_message, .context = self },
               result) == KNARR_DONE;
}

/*
 * Start the work on the server and wait for its end, also for the run of a second client.  False:
 * the failure is printed.
 */
static bool
await_work(struct verify *self, enum verify_work work)
{
    struct knarr_result result;
    struct progress progress;

    progress_begin_files(&progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    while (ask(self, work, &result) ? self->is_busy
                                    : strcmp(result.cause, cause_name(CAUSE_BUSY)) == 0) {
        work = result.outcome == KNARR_DONE ? VERIFY_REPORT : work;
        knarr_result_clear(&result);
        progress_set(&progress, self->files, self->bytes);
        nanosleep(&(struct timespec){ .tv_nsec = POLL_MS * 1000000 }, NULL);
    }
    progress_end(&progress);
    return call_end(&result) == EXIT_DONE;
}

/* ---- output -------------------------------------------------------------------------------- */

static void
json_view(struct json *json, const char *key, struct view view)
{
    char *text = view_dup(view);

    json_sentence(json, key, text);
    free(text);
}

/*
 * Return true if the finding is below the command's URI.  Redirected content has an internal path,
 * but the URI of its file.
 */
static bool
is_in_tree(const struct verify *self, const struct knarr_finding *finding)
{
    const bool is_internal = path_is_internal(view_of(finding->path));
    char path[PATH_BYTES_MAX + 1];
    struct report ignored;

    return !self->tree[0] ||
        ((!is_internal || call_path(finding->uri, path, &ignored) == DONE) &&
            path_overlaps(view_of(is_internal ? path : finding->path), view_of(self->tree)));
}

static bool
print_fault(void *context, const struct knarr_finding *finding)
{
    struct verify *self = context;
    const bool is_redirected =
        path_is_internal(view_of(path_origin(finding->path))) && *finding->uri != '/';
    const bool is_unread =
        self->reads_files && !*self->prefix && strcmp(finding->kind, "archived") == 0;

    if (!(finding->is_fault || is_unread) || !is_in_tree(self, finding))
        return true;
    self->faults += finding->is_fault;
    if (*self->prefix && (is_redirected || strcmp(self->place, "primary") == 0) &&
        *finding->uri != '/' &&
        (strcmp(finding->kind, "missing") == 0 || strcmp(finding->kind, "damaged") == 0))
        bytes_add(&self->lost, (struct view){ finding->uri, strlen(finding->uri) + 1 });
    if (!options.json) {
        text_listing("%s%-9s  %s  %s%s", self->prefix, finding->kind, self->place, finding->uri,
            is_redirected ? "  (its redirected content)" : "");
        return true;
    }
    json_open(&self->json, NULL, '{');
    json_text(&self->json, "kind", finding->kind);
    json_text(&self->json, "storage", self->place);
    json_text(&self->json, "path", finding->path);
    json_text(&self->json, "uri", finding->uri);
    json_number(&self->json, "since_ns", finding->since_ns);
    json_close(&self->json, '}');
    return true;
}

static void
open_list(struct verify *self, const char *key)
{
    if (options.json)
        json_open(&self->json, key, '[');
}

static void
close_list(struct verify *self)
{
    if (options.json)
        json_close(&self->json, ']');
}

static bool
print_faults(struct verify *self, const char *key, const char *prefix)
{
    struct knarr_result result;
    struct message message;
    bool is_listed = true;

    self->prefix = prefix;
    self->faults = 0;
    open_list(self, key);
    for (struct view rest = bytes_view(&self->answer);
         is_listed && message_next(&rest, &message);) {
        char *place = message.tag == VERIFIED ? view_dup(message.verified.place) : NULL;

        if (!place)
            continue;
        self->place = place;
        knarr_findings(self->call->knarr, place, print_fault, self, &result);
        is_listed = call_end(&result) == EXIT_DONE;
        free(place);
    }
    close_list(self);
    return is_listed;
}

static void
print_key(struct verify *self, struct view place, const struct message_counter *m)
{
    if (!options.json) {
        text_line(stdout, "%-20.*s %10" PRIu64 " files  key %.*s%s", VIEW(place), m->value,
            VIEW(m->subject),
            view_is(m->name, "current")       ? " (current)"
                : view_is(m->name, "retired") ? " (retired)"
                                              : "");
        return;
    }
    json_open(&self->json, NULL, '{');
    json_view(&self->json, "storage", place);
    json_view(&self->json, "key", m->subject);
    json_flag(&self->json, "current", view_is(m->name, "current"));
    json_number(&self->json, "files", m->value);
    json_close(&self->json, '}');
}

static void
print_keys(struct verify *self)
{
    struct view place = view_of("");
    struct message message;

    open_list(self, "keys");
    for (struct view rest = bytes_view(&self->answer); message_next(&rest, &message);)
        if (message.tag == VERIFIED)
            place = message.verified.place;
        else
            print_key(self, place, &message.counter);
    close_list(self);
}

static void
print_place(struct verify *self, const struct message_verified *m)
{
    if (options.json) {
        json_open(&self->json, NULL, '{');
        json_view(&self->json, "name", m->place);
        json_number(&self->json, "files", m->files);
        json_view(&self->json, "skipped", m->skipped);
        json_view(&self->json, "not_seen", m->unseen);
        json_view(&self->json, "findings", m->findings);
        json_view(&self->json, "advice", m->advice);
        json_flag(&self->json, "has_old_kit", m->has_old_kit);
        json_number(&self->json, "old_history", m->old_history);
        json_close(&self->json, '}');
        return;
    }
    if (m->findings.length > 0)
        text_advice(stdout, "%.*s", VIEW(m->findings));
    if (m->advice.length > 0)
        text_advice(stdout, "%.*s: %.*s", VIEW(m->place), VIEW(m->advice));
    if (m->old_history > 0)
        text_advice(stdout, "%.*s: " OLD_HISTORY_ADVICE, VIEW(m->place), m->old_history,
            m->old_history == 1 ? "" : "s");
    if (m->skipped.length > 0)
        text_advice(stdout, "%.*s: not scanned: %.*s", VIEW(m->place), VIEW(m->skipped));
    if (m->unseen.length > 0)
        text_advice(stdout, "%.*s: not seen: %.*s", VIEW(m->place), VIEW(m->unseen));
    else if (m->findings.length == 0 && (m->files > 0 || m->skipped.length == 0))
        text_line(stdout, "%.*s: %" PRIu64 " file%s, no findings", VIEW(m->place), m->files,
            m->files == 1 ? "" : "s");
}

/* Print the result of each place.  True: all places were seen, and are healthy. */
static bool
print_places(struct verify *self)
{
    struct message message;
    bool is_healthy = self->faults == 0;

    open_list(self, "scanned");
    for (struct view rest = bytes_view(&self->answer); message_next(&rest, &message);)
        if (message.tag == VERIFIED) {
            print_place(self, &message.verified);
            is_healthy &= message.verified.unseen.length == 0 &&
                message.verified.old_history == 0 &&
                (self->tree[0] || message.verified.findings.length == 0);
        }
    close_list(self);
    return is_healthy;
}

/* ---- the commands -------------------------------------------------------------------------- */

static bool
is_in_watched_folder(struct knarr *knarr, const char *uri)
{
    struct folders folders = { NULL, 0 };
    struct knarr_result result;
    bool is_found;

    folders_ask(knarr, uri, FOLDER_LIST, &folders, &result);
    is_found = folders.count > 0;
    folders_fini(&folders);
    knarr_result_clear(&result);
    return is_found;
}

/* The server refuses to remove the copy of a watched file, and asks its watcher for it instead. */
static void
advise_on_lost_files(const struct verify *self)
{
    struct bytes removals = { NULL, 0, 0 };

    for (size_t at = 0; at < self->lost.length; at += strlen(self->lost.at + at) + 1) {
        const char *uri = self->lost.at + at;

        if (is_in_watched_folder(self->call->knarr, uri))
            call_notice("%s comes back from its watched folder, if the watcher runs", uri);
        else
            bytes_add(&removals, (struct view){ uri, strlen(uri) + 1 });
    }
    if (removals.length > 0)
        call_notice("if no backup has a good copy of a file, write the file again, or give the "
                    "file up:");
    for (size_t at = 0; at < removals.length; at += strlen(removals.at + at) + 1)
        text_advice(stderr, "    " CMD "knarr rm %s" CMD_END, shell_word(removals.at + at).text);
    bytes_free(&removals);
}

static bool
await_remedy(struct verify *self, enum verify_work remedy)
{
    const uint64_t found = self->faults;

    if ((found > 0 && !await_work(self, remedy)) || !print_faults(self, "left", "left: "))
        return false;
    if (!options.json)
        printf("%" PRIu64 " %s, %" PRIu64 " left\n",
            found > self->faults ? found - self->faults : 0,
            remedy == VERIFY_REPAIR ? "repaired" : "adopted", self->faults);
    if (!options.json && remedy == VERIFY_REPAIR)
        advise_on_lost_files(self);
    bytes_free(&self->lost);
    return true;
}

static void
warn_of_old_kits(const struct verify *self)
{
    struct message message;
    bool has_any = false;

    for (struct view rest = bytes_view(&self->answer); message_next(&rest, &message);)
        if (message.tag == VERIFIED && message.verified.has_old_kit) {
            text_line(stdout, "%.*s: has the recovery kit of an earlier key",
                VIEW(message.verified.place));
            has_any = true;
        }
    if (has_any)
        puts(OLD_KIT_WARNING);
}

static bool
report_and_remedy(struct verify *self, enum verify_work scan, enum verify_work remedy)
{
    if (scan == VERIFY_KEYS)
        print_keys(self);
    return print_faults(self, "found", "") &&
        (remedy == VERIFY_REPORT || await_remedy(self, remedy)) && print_places(self);
}

/* Fail if a URI was given, and no file is there. */
static enum exit_code
check_exists(const struct verify *self, const char *uri)
{
    struct knarr_result result;
    struct knarr_entry entry;

    if (!*uri)
        return EXIT_DONE;
    if (knarr_stat(self->call->knarr, uri, call_copy_entry, &entry, &result) == KNARR_REFUSED &&
        repairs)
        call_notice(
            "to bring back a file that was deleted, see " CMD "knarr restore --help" CMD_END);
    return call_end(&result);
}

static enum exit_code
verify_places(struct call *call, enum verify_work scan, enum verify_work remedy, const char *uri)
{
    const char *only = remedy == VERIFY_ADOPT ? "primary" : options.on;
    struct verify self = { call,
        { .run = clock_wall_ns(),
            .uri = view_of(uri),
            .only = view_of(only ? only : ""),
            .skips_primary = only && strcmp(only, "primary") != 0,
            .spares_buckets = repairs && !reads_content },
        .reads_files = scan != VERIFY_ENTRIES, .json = { stdout, false } };
    struct knarr_result result;
    struct report report;
    bool is_healthy = false;

    if (!call_connect(call))
        return call->status;
    if (*uri && call_path(uri, self.tree, &report) != DONE)
        return call_failed("%s", report.text);
    if (await_work(&self, scan)) {
        if (options.json)
            json_open(&self.json, NULL, '{');
        is_healthy = report_and_remedy(&self, scan, remedy);
        if (options.json)
            puts("}");
        else if (scan == VERIFY_KEYS)
            warn_of_old_kits(&self);
        ask(&self, VERIFY_END, &result);
        knarr_result_clear(&result);
    }
    bytes_free(&self.answer);
    return is_healthy ? check_exists(&self, uri) : EXIT_FAILED;
}

static bool
scan_silently(struct call *call, enum verify_work scan, struct bytes *answer)
{
    struct verify self = { call, .asked = { .run = clock_wall_ns() } };
    struct knarr_result result;
    const bool is_done = await_work(&self, scan);

    if (is_done) {
        if (answer)
            bytes_add(answer, bytes_view(&self.answer));
        ask(&self, VERIFY_END, &result);
        knarr_result_clear(&result);
    }
    bytes_free(&self.answer);
    return is_done;
}

bool
verify_keys(struct call *call, struct bytes *answer)
{
    return scan_silently(call, VERIFY_KEYS, answer);
}

void
verify_silently(struct call *call)
{
    scan_silently(call, VERIFY_ENTRIES, NULL);
}

bool
verify_and_repair(struct call *call, const char *backup)
{
    struct verify self = { call, .asked = { .run = clock_wall_ns(), .only = view_of(backup) } };
    bool is_done = await_work(&self, VERIFY_CONTENT);
    struct knarr_result result;
    struct message m;

    for (struct view rest = bytes_view(&self.answer); is_done && message_next(&rest, &m);)
        if (m.tag == VERIFIED && view_is(m.verified.place, backup) &&
            m.verified.unseen.length > 0) {
            call_failed("cannot verify '%s': %.*s", backup, VIEW(m.verified.unseen));
            is_done = false;
        }
    is_done = is_done && await_work(&self, VERIFY_REPAIR);
    ask(&self, VERIFY_END, &result);
    knarr_result_clear(&result);
    bytes_free(&self.answer);
    return is_done;
}

enum exit_code
run_key_audit(struct call *call)
{
    return verify_places(call, VERIFY_KEYS, VERIFY_REPORT, "");
}

enum exit_code
run_verify(struct call *call)
{
    const enum verify_work remedy = repairs ? VERIFY_REPAIR : adopts ? VERIFY_ADOPT : VERIFY_REPORT;

    if (!options_account_has_path(call, call->count > 0))
        return EXIT_USAGE;
    if (adopts && (repairs || reads_content))
        return call_usage(call, "--adopt cannot be combined with --repair or --content");
    if (adopts && options.on && strcmp(options.on, "primary") != 0)
        return call_usage(call, "--adopt takes only files on the primary");
    return verify_places(call, reads_content || repairs ? VERIFY_CONTENT : VERIFY_ENTRIES, remedy,
        call->count > 0 ? call->arguments[0] : "");
}

const struct poptOption verify_options[] = {
    { "content", 0, POPT_ARG_NONE, &reads_content, 0,
        "read every byte, instead of comparing only names, sizes and times", NULL },
    { "repair", 0, POPT_ARG_NONE, &repairs, 0,
        "read every byte on disks, list buckets, and replace missing or damaged files with good "
        "copies",
        NULL },
    { "on", 0, POPT_ARG_STRING, &options.on, OPTION_ON, "check only this backup, or 'primary'",
        "NAME" },
    { "adopt", 0, POPT_ARG_NONE, &adopts, 0,
        "keep what another program added or changed on the primary, and back it up", NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
