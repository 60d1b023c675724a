/*
 * new_excludes - applies a revision of ov.conf that may change the excludes of folders.
 *
 *     list the files that would leave ──▶ --yes? ──▶ apply ──▶ confirm the excludes (excluded.c)
 *
 * The watcher removes the files. If this command dies before its last step, they are held, just as
 * after an edit by hand.
 */

#include "cli/commands/folder/folder.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/patterns.h"
#include "base/names/shell.h"
#include "cli/line/options.h"
#include "cli/output/terminal.h"
#include "cli/output/text.h"
#include "cli/setup/revision.h"
#include "cli/setup/risks.h"
#include "client/mirror/copy_plan.h"

#include <stdlib.h>

struct leaving {
    struct copy_plan plan;
    const struct conf_folder *folder;
    bool is_in_excluded; /* the walk is below an excluded directory */
    uint64_t files;
};

static void
list_leaving(void *context, const struct copy_item *stored)
{
    struct leaving *self = context;
    const bool was_in_excluded = self->is_in_excluded;
    const bool leaves = was_in_excluded ||
        patterns_match(self->folder->excludes, stored->path, stored->is_directory);

    if (stored->is_directory && !self->plan.has_failed) {
        self->is_in_excluded = leaves;
        copy_list_stored(&self->plan, stored->path, list_leaving, self);
        self->is_in_excluded = was_in_excluded;
    } else if (!stored->is_directory && leaves) {
        if (self->files++ == 0)
            text_line(stdout, "These files are excluded, and %s the copy of %s:",
                options.yes ? "leave" : "would leave", self->folder->path);
        text_line(stdout, "    %s", stored->path);
    }
}

/* List the files that would leave the copy. If there are any, fail without --yes. */
static enum exit_code
ask(struct call *server, const struct conf_folder *folder)
{
    const struct frontend frontend = terminal_frontend(NULL);
    struct leaving leaving = { .folder = folder };
    char top[] = "", count[TEXT_FIELD_BYTES];
    enum exit_code code;

    if (!call_connect(server))
        return server->status;
    leaving.plan = (struct copy_plan){ .knarr = server->knarr,
        .frontend = &frontend,
        .uri = folder->uri,
        .top_fd = -1 };
    copy_list_stored(&leaving.plan, top, list_leaving, &leaving);
    code = leaving.plan.has_failed ? EXIT_FAILED : EXIT_DONE;
    copy_plan_fini(&leaving.plan);
    fflush(stdout);
    if (code != EXIT_DONE || leaving.files == 0 || options.yes)
        return code;
    return call_failed("nothing was changed. To let %s file%s leave the copy, repeat the command "
                       "with --yes. No file in %s is deleted",
        text_count(leaving.files, count), leaving.files == 1 ? "" : "s", folder->path);
}

/* In a cluster, the leader has the new excludes only once the command has run on its node. */
static enum exit_code
confirm(struct knarr *knarr, const struct conf_folder *folder)
{
    struct folders found = { NULL, 0 };
    struct knarr_result result;

    folders_ask(knarr, folder->uri, FOLDER_LIST, &found, &result);
    if (found.count == 1 &&
        patterns_digest(found.at->excludes) == patterns_digest(folder->excludes))
        folders_ask(knarr, folder->uri, FOLDER_CONFIRM_EXCLUDES, &found, &result);
    folders_fini(&found);
    return call_end(&result);
}

/* An external watcher does not trust a server that tells it to read more. Its unit restarts it. */
static void
report_dropped(const struct conf *conf, const struct conf_folder *before,
    const struct conf_folder *folder)
{
    for (char **pattern = before->excludes; pattern && *pattern; pattern++)
        if (!patterns_have(folder->excludes, *pattern))
            text_line(stdout, "No longer excluded: %s", *pattern);
    if (folder->is_external && patterns_find_missing(before->excludes, folder->excludes) &&
        !(unit_is_available(conf) && unit_exists(folder->path)))
        text_advice(stdout,
            "So the folder's watcher stops. Start it again: " CMD "knarr folder watch %s" CMD_END,
            shell_word(folder->path).text);
}

static bool
excludes_more(const struct conf *old, const struct conf_folder *folder, const char *named)
{
    const struct conf_folder *before = watch_find_same(old, folder);
    const bool is_named = named && strcmp(named, folder->path) == 0;

    return patterns_find_missing(folder->excludes, before && !is_named ? before->excludes : NULL);
}

bool
watch_apply(struct revision *revision, const struct conf *old, const char *named)
{
    const bool has_server = revision->server.knarr;
    const bool is_valid = revision_check(revision);
    struct call leader = { .command = NULL };
    bool is_applied;

    /* One --yes confirms the risks and all excludes, so no refusal may hide another. */
    risks_check_revision(revision);
    for (size_t i = 0; is_valid && has_server && i < revision->conf->folder_count; i++) {
        const struct conf_folder *folder = &revision->conf->folders[i];
        const enum exit_code code =
            excludes_more(old, folder, named) ? ask(&leader, folder) : EXIT_DONE;

        if (code != EXIT_DONE)
            revision->code = code;
    }
    is_applied = revision_apply(revision);
    for (size_t i = 0; is_applied && i < revision->conf->folder_count; i++) {
        const struct conf_folder *folder = &revision->conf->folders[i];
        const struct conf_folder *before = watch_find_same(old, folder);
        const bool needs_confirmation = excludes_more(old, folder, named);

        if (needs_confirmation && has_server && confirm(leader.knarr, folder) != EXIT_DONE)
            revision->code = EXIT_FAILED;
        if (needs_confirmation && !has_server && before)
            call_notice("excluded files stay in the copy until you run: " CMD
                        "knarr folder accept %s" CMD_END,
                shell_word(folder->path).text);
        if (before)
            report_dropped(revision->conf, before, folder);
    }
    knarr_close(&leader.knarr);
    return is_applied;
}
