#include "actors/openviking/global.h"

#include "actors/openviking/synclog.h"

static struct metafile
state_in(const struct metafile_home *home)
{
    return (struct metafile){ home, "/_system", GLOBAL_NAME };
}

enum outcome
global_read(const struct metafile_home *home, struct global *found, struct report *report)
{
    const struct metafile state = state_in(home);
    const char *flaw = NULL;
    enum outcome outcome;
    size_t length;
    char *text;

    *found = (struct global){ .is_there = false };
    report_set(report, REFUSED, CAUSE_DAMAGED, "it makes no sense");
    outcome = metafile_read(&state, GLOBAL_BYTES_MAX, &text, &length, report);
    if (outcome == RETRY && home->root < 0)
        return RETRY;
    if (outcome != DONE)
        flaw = report->text;
    else if (length > 0) /* an empty file counts as missing */
        found->is_there =
            synclog_read_global((struct view){ text, length }, &found->next_seq, &flaw);
    if (flaw)
        metafile_give_up(&state, report->cause, flaw);
    free(text);
    return DONE;
}

enum outcome
global_write(const struct metafile_home *home, uint64_t next_seq, struct report *report)
{
    const struct metafile state = state_in(home);
    enum outcome outcome = metafile_make_directory(&state, report);
    char *text;

    if (outcome != DONE)
        return outcome;
    text = synclog_print_global(next_seq);
    outcome = metafile_put(&state, view_of(text), report);
    free(text);
    return outcome;
}
