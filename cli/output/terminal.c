#include "cli/output/terminal.h"

#include "cli/line/options.h"
#include "cli/line/past.h"
#include "cli/output/receipt.h"

static void
clear(struct progress *line)
{
    if (line)
        progress_end(line);
}

static void
on_progress(void *context, uint64_t more_files, uint64_t more_bytes)
{
    struct progress *line = context;

    if (line)
        progress_set(line, line->files + more_files, line->done + more_bytes);
}

static void
on_notice(void *line, const char *sentence)
{
    clear(line);
    call_notice("%s", sentence);
}

static void
on_error(void *line, const char *sentence)
{
    clear(line);
    call_failed("%s", sentence);
}

static void
on_refusal(void *line, const struct knarr_result *result)
{
    clear(line);
    call_refused(result);
}

static void
on_receipt(void *line, const char *uri, const struct knarr_result *result)
{
    if (options.json || options.receipt)
        clear(line);
    receipt_print(uri, result, true);
}

struct frontend
terminal_frontend(struct progress *line)
{
    static const struct past_reader past = { past_stat_for_download, past_ls_for_download, past_get,
        past_may_replace };

    return (struct frontend){
        .conf_file = options.config,
        .past = options.at ? &past : NULL,
        .find_path = call_path,
        .context = line,
        .on_progress = on_progress,
        .on_notice = on_notice,
        .on_error = on_error,
        .on_refusal = on_refusal,
        .on_receipt = on_receipt,
    };
}
