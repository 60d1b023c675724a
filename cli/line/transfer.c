#include "cli/line/transfer.h"

#include "cli/line/exclude_options.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/receipt.h"
#include "cli/output/terminal.h"
#include "cli/output/text.h"
#include "client/mirror/local_target.h"
#include "client/mirror/tree_copy.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* ---- single files ---------------------------------------------------------------------------- */

void
transfer_put_file(struct knarr *knarr, struct local_source *source, const char *uri,
    const struct knarr_write_options *write_options, struct knarr_result *result)
{
    struct progress progress = { .label = NULL };
    const struct frontend frontend = terminal_frontend(&progress);

    progress_begin(&progress, local_name(source->name), source->size);
    source->frontend = &frontend;
    source_put(source, knarr, uri, write_options, result);
    source->frontend = NULL;
    progress_end(&progress);
}

char
transfer_print(struct knarr *knarr, const char *uri, uint64_t offset, uint64_t length,
    const struct knarr_read_options *read_options, struct knarr_result *result)
{
    struct progress progress = { .label = NULL };
    const struct frontend frontend = terminal_frontend(&progress);
    struct stream_target output = { STDOUT_FILENO, "standard output", offset, length,
        &progress.total, '\n' };

    fflush(stdout);
    /* On a terminal, the progress line would overwrite the content. */
    progress_begin(&progress, isatty(STDOUT_FILENO) ? NULL : local_name(uri), PROGRESS_UNKNOWN);
    target_stream(knarr, uri, &output, read_options, &frontend, result);
    progress_end(&progress);
    return output.last_byte;
}

/* ---- trees ----------------------------------------------------------------------------------- */

static int is_dry_run, ignores_existing;

const struct poptOption transfer_tree_options[] = {
    INCLUDE_OPTIONS(exclude_options),
    { "ignore-existing", 0, POPT_ARG_NONE, &ignores_existing, 0,
        "don't replace files that the target already has", NULL },
    { "dry-run", 'n', POPT_ARG_NONE, &is_dry_run, 0, "only list the files that would be copied",
        NULL },
    POPT_TABLEEND,
};

bool
transfer_has_tree_options(void)
{
    return exclude_options_are_given() || is_dry_run || ignores_existing;
}

struct tree_transfer {
    struct copy_plan plan;
    struct progress progress;
    const struct knarr_write_options *write_options; /* of an upload */
    const struct knarr_read_options *read_options;   /* of a download */
};

/* With --json, a tree is one object: the receipts or the planned files, and then the counts. */
static struct json json;

static void
begin_json(const struct copy_plan *plan)
{
    json = (struct json){ stdout, false };
    json_open(&json, NULL, '{');
    json_text(&json, "uri", plan->uri);
    if (is_dry_run || plan->is_upload)
        json_open(&json, is_dry_run ? "planned" : "receipts", '[');
}

static void
add_receipt(void *context, const char *uri, const struct knarr_result *result)
{
    (void) context;
    receipt_json(&json, uri, result);
}

static void
add_planned(const struct copy_plan *plan, const struct copy_item *item)
{
    char *path = copy_path(plan, item), *uri = copy_uri(plan, item);

    json_open(&json, NULL, '{');
    json_text(&json, "uri", uri);
    json_text(&json, "path", path);
    json_number(&json, "size", item->size);
    json_close(&json, '}');
    free(path);
    free(uri);
}

static void
end_json(const struct copy_plan *plan)
{
    const char *done = plan->is_upload ? "sent" : "fetched";

    if (is_dry_run || plan->is_upload)
        json_close(&json, ']');
    json_number(&json, "files", plan->files);
    json_number(&json, done, is_dry_run ? 0 : plan->copied);
    json_number(&json, "skipped", plan->skipped);
    json_number(&json, "failed", plan->files - plan->files_there - plan->copied);
    json_close(&json, '}');
    json_end(&json);
}

/* List the files of a dry run, and count them as copied. */
static void
print_plan(struct copy_plan *plan)
{
    for (size_t i = 0; i < plan->items.count; i++) {
        const struct copy_item *item = &plan->items.at[i];

        if (item->is_directory || !item->needs_copy)
            continue;
        plan->copied++;
        if (options.json)
            add_planned(plan, item);
        else
            text_listing("%s", item->path);
    }
}

static void
copy_all(struct tree_transfer *self)
{
    struct copy_plan *plan = &self->plan;
    const bool is_quiet = options.json && text_is_terminal(stdout); /* progress would erase JSON */

    progress_begin_files(&self->progress, is_quiet ? 0 : plan->files - plan->files_there,
        plan->bytes_missing);
    if (plan->is_upload)
        tree_send(plan, self->write_options);
    else
        tree_fetch(plan, self->read_options);
    progress_end(&self->progress);
    hash_cache_save(&plan->hashes, plan->frontend);
    if (plan->is_upload && plan->files_there > 0 && !plan->is_aborted)
        tree_await_backups(plan, self->write_options);
}

static void
print_counts(const struct copy_plan *plan)
{
    const uint64_t failed = plan->files - plan->files_there - plan->copied;
    const char *done = plan->is_upload ? "sent" : "fetched";
    const char *planned = plan->is_upload ? "to send" : "to fetch";
    char files[TEXT_FIELD_BYTES], copied[TEXT_FIELD_BYTES], there[TEXT_FIELD_BYTES];

    printf("%s %s: %s %s, %s %s there", text_count(plan->files, files),
        plan->files == 1 ? "file" : "files", text_count(plan->copied, copied),
        is_dry_run ? planned : done, text_count(plan->files_there, there),
        plan->files_there == 1 ? "was" : "were");
    if (plan->skipped > 0)
        printf(", %s skipped", text_count(plan->skipped, there));
    if (failed > 0)
        printf(", %s failed", text_count(failed, files));
    putchar('\n');
}

static void
carry_out(struct tree_transfer *self)
{
    if (options.json)
        begin_json(&self->plan);
    if (is_dry_run)
        print_plan(&self->plan);
    else
        copy_all(self);
    if (options.json)
        end_json(&self->plan);
    else
        print_counts(&self->plan);
}

static enum exit_code
run(struct tree_transfer self)
{
    struct frontend frontend = terminal_frontend(&self.progress);
    struct copy_plan *plan = &self.plan;

    if (!exclude_options_read(plan->is_upload ? plan->directory : NULL))
        return EXIT_USAGE;
    if (options.json)
        frontend.on_receipt = add_receipt;
    plan->frontend = &frontend;
    plan->excludes = exclude_options_patterns();
    plan->ignores_existing = ignores_existing;
    if (!is_dry_run)
        interrupt_print("\nInterrupted: the same command goes on from here.\n");
    progress_begin_files(&self.progress, PROGRESS_UNKNOWN, PROGRESS_UNKNOWN);
    copy_plan_make(plan);
    progress_end(&self.progress);
    if (!plan->is_aborted)
        carry_out(&self);
    copy_plan_fini(plan);
    return plan->has_failed ? EXIT_FAILED : EXIT_DONE;
}

enum exit_code
transfer_put_tree(struct knarr *knarr, const char *directory, const char *uri,
    const struct knarr_write_options *write_options)
{
    return run((struct tree_transfer){
        .plan = { .knarr = knarr, .directory = directory, .uri = uri, .is_upload = true },
        .write_options = write_options,
    });
}

enum exit_code
transfer_get_tree(struct knarr *knarr, const char *uri, const char *directory,
    const struct knarr_read_options *read_options)
{
    if (strcmp(directory, "-") == 0)
        return call_failed("a directory cannot be printed; name a local directory");
    return run((struct tree_transfer){
        .plan = { .knarr = knarr, .directory = directory, .uri = uri },
        .read_options = read_options,
    });
}
