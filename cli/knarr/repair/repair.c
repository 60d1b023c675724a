#include "cli/knarr/repair/repair.h"

#include "base/clock.h"
#include "base/names/uri.h"
#include "cli/knarr/call.h"
#include "cli/knarr/options.h"
#include "cli/knarr/output/progress.h"
#include "cli/knarr/output/text.h"
#include "cli/knarr/repair/file.h"
#include "conf/text/plain_json.h"

#include <jansson.h>
#include <signal.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

enum {
    LOOK_MS = 20,
    OPENING_MS = 30000, /* after a start or a reload, the server opens the places one by one */
    ORDERS_MAX = 1024,  /* that are not confirmed yet */
};

struct backup {
    char *name;
    bool is_cache, is_checked, is_stuck;
    uint64_t failures, failures_before;
};

/* A remedy that was ordered. */
struct order {
    char *path;
    uint64_t size;
    uint64_t seq; /* of the file after the order */
    int backup;
    const char *problem, *right;
    enum remedy remedy;
    bool sets_aside;
};

struct repair {
    struct call *call, writer;
    struct backup backups[COPIES_MAX];
    size_t backup_count;
    json_t *suspects; /* path -> set of backups */
    struct order orders[ORDERS_MAX + 1 + 2 * COPIES_MAX];
    size_t order_count;
    struct file file; /* the last inspected file */
    json_t *findings; /* with --json; else NULL */
    uint64_t mended, held, left, skipped;
    bool is_over; /* the server does not answer any more */
    struct progress progress;
};

static const char *
name_of(const struct repair *self, int backup)
{
    return backup == ON_PRIMARY ? "primary" : self->backups[backup].name;
}

/* Clears the result. */
static bool
is_answered(struct repair *self, struct knarr_result *result)
{
    if (result->outcome != KNARR_DONE && !self->is_over) {
        progress_end(&self->progress);
        call_refused(result);
        self->is_over = true;
    }
    knarr_result_clear(result);
    return !self->is_over;
}

/* ---- output ------------------------------------------------------------------------------ */

/* `count` is the counter of the result.  `detail` may be NULL. */
static void
print_finding(struct repair *self, const struct order *order, uint64_t *count, const char *detail)
{
    const char *result = count == &self->mended ? "mended"
        : count == &self->held                  ? "held"
                                                : "not mended";

    ++*count;
    if (self->findings) {
        json_array_append_new(self->findings,
            json_pack("{s:s, s:s, s:o, s:s?, s:s, s:o}", "problem", order->problem, "place",
                name_of(self, order->backup), "path", plain_json(order->path), "right",
                order->right, "result", result, "detail", plain_json(detail ? detail : "")));
        return;
    }
    progress_end(&self->progress);
    text_line(stdout, "%-9s  %s  %s  %s%s%s%s%s%s", order->problem, name_of(self, order->backup),
        order->path, order->right ? "right: " : "", order->right ? order->right : "",
        order->right ? "; " : "", result, detail ? ": " : "", detail ? detail : "");
}

static void
print_result(const struct repair *self, json_t *unchecked)
{
    char mended[TEXT_SIZE_BYTES], held[TEXT_SIZE_BYTES], left[TEXT_SIZE_BYTES];
    const char *name;
    json_t *value;

    if (self->findings) {
        value =
            json_pack("{s:O, s:O, s:I, s:I, s:I, s:I}", "findings", self->findings, "not_compared",
                unchecked, "mended", (json_int_t) self->mended, "held", (json_int_t) self->held,
                "not_mended", (json_int_t) self->left, "skipped", (json_int_t) self->skipped);
        json_dumpf(value, stdout, JSON_COMPACT);
        putchar('\n');
        json_decref(value);
        return;
    }
    json_object_foreach(unchecked, name, value)
    {
        text_line(stdout, "%s: not compared: %s", name, json_string_value(value));
    }
    printf("%s mended, %s held, %s not mended", text_count(self->mended, mended),
        text_count(self->held, held), text_count(self->left, left));
    if (self->skipped > 0)
        printf(", %s skipped because of a pending change", text_count(self->skipped, left));
    putchar('\n');
}

/* ---- one path ---------------------------------------------------------------------------- */

static bool
ask_record(struct repair *self, const char *path, uint64_t size, struct record *record)
{
    struct knarr_result result;

    *record = (struct record){ .is_changing = true };
    inspect_records(self->call->knarr, path, size, false, inspect_keep_record, record, &result);
    return is_answered(self, &result);
}

static const struct copy *
add_copy(struct repair *self, int backup, bool is_kept)
{
    struct file *file = &self->file;
    struct copy *copy = &file->copies[file->count++];

    *copy = (struct copy){ .backup = backup, .is_kept = is_kept };
    inspect_copy(self->call->knarr, file->path, backup == ON_PRIMARY ? "" : name_of(self, backup),
        is_kept ? file->record.content_id : 0, copy);
    progress_add(&self->progress, copy->size);
    return copy;
}

static void
add_backups(struct repair *self)
{
    struct file *file = &self->file;

    for (int b = 0; b < (int) self->backup_count; b++) {
        const uint64_t bit = UINT64_C(1) << b;
        const struct backup *backup = &self->backups[b];

        if (backup->is_cache ||
            !((file->record.wanted | file->record.keepers | file->suspected) & bit))
            continue;
        if (backup->is_checked && (file->record.keepers & bit))
            add_copy(self, b, true);
        if (backup->is_checked && !(file->record.pending & bit))
            add_copy(self, b, false);
    }
}

static void
add_attributes(struct repair *self)
{
    struct file *file = &self->file;
    char uri[URI_BYTES_MAX + 1];

    file->attributes = (struct attributes_seen){ .is_known = false };
    if ((file->record.content_id || file->copies[0].state == COPY_FILE) &&
        call_connect_for(&self->writer, file->path, uri))
        file->attributes = inspect_attributes(self->writer.knarr, file->path, "");
    for (struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (copy->backup == ON_PRIMARY)
            copy->attributes = file->attributes;
        else if (copy->state == COPY_FILE && !copy->is_kept)
            copy->attributes =
                inspect_attributes(self->call->knarr, file->path, name_of(self, copy->backup));
}

/* The creation and the removal of a path may leave no record. */
static bool
is_primary_unchanged(struct repair *self)
{
    const struct copy *before = &self->file.copies[0];
    struct copy now = { .backup = ON_PRIMARY };

    inspect_copy(self->call->knarr, self->file.path, "", 0, &now);
    return now.state == before->state && now.mtime_ns == before->mtime_ns;
}

/* Fills self->file.  False: the path has changed meanwhile, so the copies say nothing. */
static bool
inspect(struct repair *self, const char *path, uint64_t suspected)
{
    struct file *file = &self->file;
    struct record after;
    uint64_t size = 0;

    file->path = path;
    file->suspected = suspected;
    file->count = 0;
    file->right = NULL;
    if (!ask_record(self, path, 0, &file->record) || file->record.is_changing)
        return false;
    if (!file->record.content_id)
        size = add_copy(self, ON_PRIMARY, false)->size;
    if (!ask_record(self, path, size, &after)) /* without a record, policies need the size */
        return false;
    file->record.wanted = after.wanted;
    file->record.excluded = after.excluded;
    add_backups(self);
    add_attributes(self);
    if (!ask_record(self, path, size, &after) || after.is_changing ||
        after.seq != file->record.seq || after.content_id != file->record.content_id ||
        (after.pending & ~file->record.pending))
        return false;
    judge_file(file);
    return file->record.is_recorded || file->record.content_id != 0 || is_primary_unchanged(self);
}

static enum knarr_outcome
write_again(struct repair *self, struct knarr_result *result)
{
    const struct file *file = &self->file;
    char uri[URI_BYTES_MAX + 1];

    *result = (struct knarr_result){ .reason = "no client can write this path" };
    if (!call_connect_for(&self->writer, file->path, uri))
        return KNARR_REFUSED;
    return order_write(self->call->knarr, self->writer.knarr, file, uri,
        name_of(self, file->right->backup), result);
}

static void
mend_copy(struct repair *self, const struct copy *copy, const struct knarr_result *written)
{
    const struct file *file = &self->file;
    char *path = memory_copy(file->path, strlen(file->path));
    const struct order order = { .path = path,
        .size = file->right ? file->right->size : 0,
        .seq = written->seq ? written->seq : file->record.seq,
        .backup = copy->backup,
        .problem = copy->problem,
        .right = file->right ? name_of(self, file->right->backup) : NULL,
        .remedy = copy->remedy,
        .sets_aside =
            !copy->is_right && !copy->has_wrong_attributes && copy->state != COPY_ABSENT };
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (written->outcome == KNARR_DONE && copy->remedy != REMEDY_NONE &&
        copy->remedy != REMEDY_WRITE && copy->backup != ON_PRIMARY)
        order_copy(self->call->knarr, file, name_of(self, copy->backup), &result);
    if (copy->remedy == REMEDY_NONE) {
        print_finding(self, &order, &self->left, copy->advice);
    } else if (written->outcome != KNARR_DONE || result.outcome != KNARR_DONE) {
        print_finding(self, &order, &self->left,
            (written->outcome != KNARR_DONE ? written : &result)->reason);
    } else {
        self->orders[self->order_count++] = order;
        path = NULL;
    }
    knarr_result_clear(&result);
    free(path);
}

/* A backup may have two names for the content of a redirected file.  One line is enough. */
static bool
repeats(const struct file *file, const struct copy *copy)
{
    return copy > file->copies && copy[-1].backup == copy->backup && copy[-1].problem;
}

static bool
needs(const struct file *file, enum remedy remedy)
{
    for (size_t i = 0; i < file->count; i++)
        if (file->copies[i].remedy == remedy)
            return true;
    return false;
}

static void
mend(struct repair *self, const char *path, uint64_t suspected)
{
    const struct file *file = &self->file;
    struct knarr_result written = { .outcome = KNARR_DONE };

    if (!inspect(self, path, suspected)) {
        self->skipped++;
        return;
    }
    self->skipped += (file->record.pending & suspected) != 0;
    if (needs(file, REMEDY_MEND))
        order_copy(self->call->knarr, file, "", &written);
    else if (needs(file, REMEDY_WRITE))
        written.outcome = write_again(self, &written);
    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (copy->problem && !repeats(file, copy))
            mend_copy(self, copy, &written);
    knarr_result_clear(&written);
}

/* ---- the results of the orders ------------------------------------------------------------ */

static bool
note_backup(void *context, const struct knarr_lag *lag)
{
    struct repair *self = context;
    struct backup *backup = self->backups;

    while (backup < self->backups + self->backup_count && strcmp(backup->name, lag->backup) != 0)
        backup++;
    if (backup == self->backups + COPIES_MAX)
        return true;
    if (!backup->name) {
        self->backup_count++;
        *backup = (struct backup){ .name = memory_copy(lag->backup, strlen(lag->backup)),
            .is_cache = strcmp(lag->kind, "memory") == 0 || strcmp(lag->kind, "null") == 0,
            .failures_before = lag->failures };
    }
    backup->failures = lag->failures;
    backup->is_stuck = strcmp(lag->state, "down") == 0 || strcmp(lag->state, "stalled") == 0 ||
        strcmp(lag->state, "paused") == 0 || lag->failures > backup->failures_before;
    return true;
}

static bool
ask_backups(struct repair *self)
{
    struct knarr_result result;

    knarr_status(self->call->knarr, NULL, NULL, note_backup, NULL, self, &result);
    return is_answered(self, &result);
}

/* False: the backup is paused or fails, and the path is still pending there. */
static bool
await(struct repair *self, const struct order *order)
{
    const struct timespec pause = { .tv_nsec = LOOK_MS * 1000000 };
    struct record record;

    while (order->backup != ON_PRIMARY && ask_record(self, order->path, order->size, &record) &&
        (record.pending >> order->backup & 1) && record.seq == order->seq) {
        if (self->backups[order->backup].is_stuck)
            return false;
        nanosleep(&pause, NULL);
        ask_backups(self);
    }
    return !self->is_over;
}

/* If a client has changed the file meanwhile, that change replaces every copy. */
static bool
is_still_wrong(struct repair *self, const struct order *order)
{
    const struct file *file = &self->file;
    const uint64_t suspected = order->backup == ON_PRIMARY ? 0 : UINT64_C(1) << order->backup;

    if (!inspect(self, order->path, suspected))
        return self->is_over;
    for (const struct copy *copy = file->copies; copy < file->copies + file->count; copy++)
        if (copy->backup == order->backup && copy->problem && !copy->is_right)
            return true;
    return false;
}

static void
confirm(struct repair *self, const struct order *order)
{
    if (!await(self, order))
        print_finding(self, order, &self->left, "the copy is still pending: knarr sync status");
    else if (order->remedy == REMEDY_HOLD)
        print_finding(self, order, &self->held, "knarr prune lists and removes such files");
    else if (is_still_wrong(self, order))
        print_finding(self, order, &self->left, "the new copy is wrong, too");
    else
        print_finding(self, order, &self->mended,
            order->sets_aside ? "the old bytes are set aside; see knarr prune" : NULL);
}

static void
confirm_all(struct repair *self)
{
    for (size_t i = 0; i < self->order_count; i++) {
        confirm(self, &self->orders[i]);
        free(self->orders[i].path);
    }
    self->order_count = 0;
    for (size_t b = 0; b < self->backup_count; b++)
        self->backups[b].failures_before = self->backups[b].failures;
}

/* ---- suspects ---------------------------------------------------------------------------- */

/*
 * Runs `knarrd verify --content --json`.  Call before any connection exists, because of the fork.
 */
static json_t *
compare_backups(const struct call *call)
{
    const char *words[] = { "--content", "--json" };
    json_t *backups;
    int ends[2];
    FILE *output;
    pid_t child;

    if (pipe(ends) != 0)
        return NULL;
    child = fork();
    if (child == 0) {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        dup2(ends[1], STDOUT_FILENO);
        close(ends[0]);
        _exit((int) become_server(
            &(struct call){ .command = call->command, .arguments = words, .count = 2 }));
    }
    close(ends[1]);
    output = fdopen(ends[0], "r");
    backups = output ? json_loadf(output, 0, NULL) : NULL;
    if (output)
        fclose(output);
    if (child > 0)
        waitpid(child, NULL, 0);
    return backups;
}

/* A comparison prints a name that is not UTF-8 in quotes.  note_record() finds such files. */
static void
note_suspects(struct repair *self, unsigned backup, const json_t *paths)
{
    const char *path, *problem;
    json_t *found;
    size_t i;

    json_array_foreach(paths, i, found)
    {
        if (json_unpack(found, "{s:s, s:s}", "path", &path, "problem", &problem) == 0 &&
            *path == '/' && strcmp(problem, "unknown") != 0)
            json_object_set_new(self->suspects, path,
                json_integer(json_integer_value(json_object_get(self->suspects, path)) |
                    (json_int_t) (UINT64_C(1) << backup)));
    }
}

static bool
await_open(struct repair *self, const char *name)
{
    const struct timespec pause = { .tv_nsec = LOOK_MS * 1000000 };
    const uint64_t until_ms = clock_ms() + OPENING_MS;

    while (!inspect_is_open(self->call->knarr, name)) {
        if (clock_ms() >= until_ms)
            return false;
        nanosleep(&pause, NULL);
    }
    return true;
}

static void
note_comparisons(struct repair *self, const json_t *comparisons, json_t *unchecked)
{
    json_t *comparison;
    size_t i;

    json_array_foreach(comparisons, i, comparison)
    {
        const char *name = json_string_value(json_object_get(comparison, "name"));
        const char *failure = json_string_value(json_object_get(comparison, "not_compared"));

        for (unsigned b = 0; name && b < self->backup_count; b++) {
            if (strcmp(name, self->backups[b].name) != 0 || self->backups[b].is_cache)
                continue;
            if (!failure && !await_open(self, name))
                failure = "the server cannot open the place";
            self->backups[b].is_checked = !failure;
            if (!failure)
                note_suspects(self, b, json_object_get(comparison, "paths"));
            else if (strcmp(failure, "it receives nothing") != 0)
                json_object_set_new(unchecked, name, json_string(failure));
        }
    }
}

/* A path below a pending directory counts as pending, so a directory is confirmed at once. */
static void
mend_in_turn(struct repair *self, const char *path, uint64_t suspected)
{
    mend(self, path, suspected);
    if (self->order_count >= ORDERS_MAX ||
        (self->file.count > 0 && self->file.copies[0].state == COPY_DIRECTORY))
        confirm_all(self);
}

static bool
is_primary_right(struct repair *self, const char *path, const struct record *record)
{
    struct copy copy = { .backup = ON_PRIMARY };

    inspect_copy(self->call->knarr, path, "", 0, &copy);
    progress_add(&self->progress, copy.size);
    return copy.state == COPY_FILE &&
        (!fingerprint_is_known(&record->version) ||
            (memcmp(copy.hash, record->version.hash, sizeof copy.hash) == 0 &&
                fingerprint_fits(&record->version, copy.size, copy.mtime_ns)));
}

static bool
note_record(void *context, const char *path, const struct record *record)
{
    struct repair *self = context;
    json_t *text = json_string(path);

    if (!text ||
        (!json_object_get(self->suspects, path) &&
            (record->content_id || !is_primary_right(self, path, record))))
        mend_in_turn(self, path, 0);
    json_decref(text);
    return !self->is_over;
}

/* ---- the command ------------------------------------------------------------------------- */

static void
mend_all(struct repair *self)
{
    struct knarr_result result;
    const char *path;
    json_t *backups;

    progress_begin(&self->progress, "checking", UINT64_MAX);
    json_object_foreach(self->suspects, path, backups)
    {
        if (!self->is_over)
            mend_in_turn(self, path, (uint64_t) json_integer_value(backups));
    }
    for (int redirected = 0; redirected < 2 && !self->is_over; redirected++) {
        inspect_records(self->call->knarr, NULL, 0, redirected, note_record, self, &result);
        is_answered(self, &result);
    }
    confirm_all(self);
    progress_end(&self->progress);
}

static enum exit_code
repair(struct call *call, const json_t *comparisons)
{
    struct repair *self = memory_new(sizeof *self);
    json_t *unchecked = json_object();
    bool is_whole;

    self->call = call;
    self->writer.command = call->command;
    self->suspects = json_object();
    self->findings = options.json ? json_array() : NULL;
    if (ask_backups(self)) {
        note_comparisons(self, comparisons, unchecked);
        mend_all(self);
        print_result(self, unchecked);
    }
    is_whole = !self->is_over && self->left == 0 && json_object_size(unchecked) == 0;
    for (size_t b = 0; b < self->backup_count; b++)
        free(self->backups[b].name);
    knarr_close(&self->writer.knarr);
    json_decref(self->suspects);
    json_decref(self->findings);
    json_decref(unchecked);
    free(self);
    return is_whole ? EXIT_DONE : EXIT_FAILED;
}

static enum exit_code
run_repair(struct call *call)
{
    enum exit_code code;
    json_t *comparisons;

    for (const char **word = call->arguments; word < call->arguments + call->count; word++)
        if (strcmp(*word, "--json") == 0)
            options.json = 1;
        else if (strcmp(*word, "--repair") != 0 && strcmp(*word, "--content") != 0)
            return call_usage(call, "unexpected argument '%s'", *word);
    if (!call_is_served())
        return call_failed("--repair needs the running server; start knarrd first");
    comparisons = compare_backups(call);
    if (!comparisons)
        return call_failed("the backups were not compared, so nothing was repaired");
    code = call_connect(call) ? repair(call, comparisons) : call->status;
    json_decref(comparisons);
    return code;
}

enum exit_code
run_verify(struct call *call)
{
    for (int i = 0; i < call->count; i++)
        if (strcmp(call->arguments[i], "--repair") == 0)
            return run_repair(call);
    return become_server(call);
}
