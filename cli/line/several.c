#include "cli/line/several.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/line/pending.h"
#include "cli/table.h"
#include "client/tree/local.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* Return the last name of a path: "b" for "a/b/". */
static struct view
name_of(const char *path)
{
    size_t end = strlen(path), start;

    while (end > 0 && path[end - 1] == '/')
        end--;
    for (start = end; start > 0 && path[start - 1] != '/';)
        start--;
    return (struct view){ path + start, end - start };
}

static bool
ends_with_slash(const char *path)
{
    return *path && path[strlen(path) - 1] == '/';
}

char *
several_join(const char *directory, const char *source)
{
    const struct view name = name_of(source);

    return memory_print("%s%s%.*s", directory, ends_with_slash(directory) ? "" : "/", VIEW(name));
}

/* ---- the target ---------------------------------------------------------------------------- */

static bool
note_directory(void *is_directory, const struct knarr_entry *entry)
{
    *(bool *) is_directory = entry->is_directory;
    return false;
}

bool
several_is_directory(struct call *call, const char *uri)
{
    struct knarr_result result;
    bool is_directory = false;

    past_stat(call->knarr, uri, note_directory, &is_directory, &result);
    knarr_result_clear(&result);
    return is_directory;
}

/* Return "s3://photos" for "s3://photos/a". */
static struct view
bucket_of(const char *uri)
{
    return (struct view){ uri, strlen(URI_S3) + strcspn(uri + strlen(URI_S3), "/") };
}

bool
several_lacks_bucket(struct call *call, const char *uri)
{
    struct knarr_result result;
    struct knarr_entry entry;
    char *bucket;

    if (!view_begins(view_of(uri), URI_S3))
        return false;
    bucket = view_dup(bucket_of(uri));
    knarr_stat(call->knarr, bucket, call_copy_entry, &entry, &result);
    knarr_result_clear(&result);
    free(bucket);
    return strcmp(result.cause, "not_found") == 0;
}

enum exit_code
several_refuse_bucket(const char *uri)
{
    return call_failed("there is no bucket %.*s. To create it: " CMD "knarr mkdir %.*s" CMD_END,
        VIEW(bucket_of(uri)), VIEW(bucket_of(uri)));
}

void
several_announce_bucket(struct call *call, const char *uri)
{
    if (several_lacks_bucket(call, uri))
        call_notice("%.*s is a new bucket", VIEW(bucket_of(uri)));
}

/* Remove the last name of the URI.  False: the URI has no parent. */
static bool
go_up(char *uri)
{
    const size_t start = (size_t) (name_of(uri).at - uri);

    if (start < 2 || uri[start - 2] == '/')
        return false;
    uri[start - 1] = '\0';
    return true;
}

/*
 * Return true if the server forbids this name for a directory.  The server itself reports an
 * invalid URI.
 */
static bool
is_forbidden(const char *uri, struct report *report)
{
    char path[PATH_BYTES_MAX + 1];

    return call_path(uri, path, report) == DONE &&
        uri_permits(URI_DIRECTORY, view_of(uri), view_of(path), report) != DONE;
}

/*
 * Fail unless the target is a directory on the server.  For a new directory, the nearest existing
 * parent must be a directory.
 */
static enum exit_code
check_remote_target(struct call *call, const char *target, bool may_be_new)
{
    enum exit_code code = EXIT_DONE;
    struct knarr_result result = { .outcome = KNARR_DONE };
    bool is_directory = false, is_new;
    struct report report;
    char *uri;

    if (!call_connect(call))
        return call->status;
    if (is_forbidden(target, &report))
        return call_failed("%s (%s)", report.text, cause_code(report.cause));
    uri = memory_print("%s", target);
    do {
        knarr_result_clear(&result);
        knarr_stat(call->knarr, uri, note_directory, &is_directory, &result);
        is_new = strcmp(result.cause, "not_found") == 0;
    } while (is_new && may_be_new && go_up(uri));
    if (result.outcome == KNARR_DONE && !is_directory)
        code = call_failed("%s is a file, but the target must be a directory", uri);
    else if (result.outcome == KNARR_REFUSED && !is_new)
        code = call_refused(&result);
    else if (is_new && !may_be_new)
        code = call_failed("there is no directory %s; to create the directory, end the target "
                           "with a slash",
            uri);
    knarr_result_clear(&result);
    free(uri);
    return code;
}

/*
 * Fail if this user cannot write to the directory.  The owner of a directory can change the mode,
 * so a read-only directory is no mistake yet.
 */
static enum exit_code
check_writable(const char *directory)
{
    struct stat about;

    if (stat(directory, &about) != 0 || access(directory, W_OK | X_OK) == 0 ||
        (errno == EACCES && about.st_uid == geteuid()))
        return EXIT_DONE;
    return call_failed("%s cannot be written: %s", directory, strerror(errno));
}

/*
 * Check the target of a recursive put or get in advance.  A wrong target would fail once for each
 * file.
 */
static enum exit_code
check_folder_target(struct call *call, const struct usage *usage)
{
    const enum role from = usage_role(usage->slots[0]), to = usage_role(usage->slots[1]);

    if (call->count != 2 || (!options.recursive && strcmp(usage->slots[0], "DIR") != 0))
        return EXIT_DONE;
    if (!options.recursive && !call_has_server()) /* `folder add` needs none */
        return EXIT_DONE;
    if (from == ROLE_LOCAL && to == ROLE_URI && local_is_directory(call->arguments[0]))
        return check_remote_target(call, call->arguments[1], true);
    if (from == ROLE_URI && to == ROLE_LOCAL && local_is_directory(call->arguments[1]))
        return check_writable(call->arguments[1]);
    return EXIT_DONE;
}

static int
compare_names(const void *a, const void *b)
{
    const struct view one = name_of(*(const char *const *) a);
    const struct view two = name_of(*(const char *const *) b);

    if (one.length != two.length)
        return one.length < two.length ? -1 : 1;
    return memcmp(one.at, two.at, one.length);
}

/*
 * Fail if a source has no name, or if two sources have the same name and so would replace each
 * other.
 */
static enum exit_code
check_names(const struct call *call, const char **sources, size_t count)
{
    const char **sorted = memory_copy(sources, count * sizeof *sources);
    enum exit_code code = EXIT_DONE;

    qsort(sorted, count, sizeof *sorted, compare_names);
    for (size_t i = 0; i < count && code == EXIT_DONE; i++)
        if (strcmp(sorted[i], "-") == 0)
            code = call_usage(call, "standard input has no name, so '-' must be the only source");
        else if (i > 0 && compare_names(&sorted[i - 1], &sorted[i]) == 0)
            code = call_usage(call, "%s and %s would get the same name", sorted[i - 1], sorted[i]);
    free(sorted);
    return code;
}

static enum exit_code
check_target(struct call *call, const struct usage *usage)
{
    const char *target = call->arguments[call->count - 1];
    const enum exit_code code = check_names(call, call->arguments + usage->repeated,
        (size_t) (call->count - usage->repeated - 1));

    if (code != EXIT_DONE)
        return code;
    if (usage_role(usage->slots[usage->slot_count - 1]) == ROLE_URI)
        return check_remote_target(call, target, ends_with_slash(target));
    if (!local_is_directory(target))
        return call_failed("%s is not a directory, but there are several sources", target);
    return call_connect(call) ? check_writable(target) : call->status;
}

/* ---- the sources --------------------------------------------------------------------------- */

/* Return true if the next source would fail for the same reason. */
static bool
affects_all_sources(struct call *call, enum exit_code code)
{
    if (code != EXIT_FAILED)
        return code == EXIT_USAGE || pending_has_lost_server();
    return call->knarr ? !pending_check_server(call) : call->status != EXIT_DONE;
}

/*
 * Return the target for a single source.  put and get turn a local name into a URI and back, so
 * they get the directory where possible.
 */
static char *
target_for(struct call *call, const struct usage *usage, const char *source, const char *target)
{
    const bool is_put = usage_role(usage->slots[usage->repeated]) == ROLE_LOCAL;
    const bool is_get = usage_role(usage->slots[usage->repeated + 1]) == ROLE_LOCAL;
    const bool gets_directory = is_get && options.recursive && past_connect(call, source) &&
        several_is_directory(call, source);

    return several_join(target, is_put || (is_get && !gets_directory) ? "" : source);
}

static enum exit_code
run_each(struct call *call, const struct usage *usage, const char *target)
{
    const int first = usage->repeated;
    const char **all = call->arguments, *words[USAGE_SLOTS_MAX + 2] = { NULL };
    const int count = call->count;
    enum exit_code worst = EXIT_DONE, code = EXIT_DONE;

    memcpy(words, all, (size_t) first * sizeof *words);
    call->arguments = words;
    call->count = first + (target ? 2 : 1);
    for (int i = first; i < count - (target ? 1 : 0) && !affects_all_sources(call, code); i++) {
        char *joined = target ? target_for(call, usage, all[i], target) : NULL;

        words[first] = all[i];
        words[first + 1] = joined;
        code = call->command->run(call);
        worst = code > worst ? code : worst;
        free(joined);
    }
    call->arguments = all;
    call->count = count;
    return worst;
}

static enum exit_code
run_sources(struct call *call, const struct usage *usage)
{
    const bool has_target = usage->repeated + 1 < usage->slot_count;
    enum exit_code code = EXIT_DONE;

    options.has_several = usage->repeated >= 0 && call->count > usage->slot_count;
    if (!options.has_several) {
        code = check_folder_target(call, usage);
        return code == EXIT_DONE ? call->command->run(call) : code;
    }
    if (has_target)
        code = check_target(call, usage);
    if (code != EXIT_DONE)
        return code;
    return run_each(call, usage, has_target ? call->arguments[call->count - 1] : NULL);
}

enum exit_code
several_run(struct call *call, const struct usage *usage)
{
    const enum exit_code code = run_sources(call, usage), later = pending_end(call);

    return later > code ? later : code;
}
