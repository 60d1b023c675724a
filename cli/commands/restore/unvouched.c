/*
 * unvouched - tells root which entries it has changed on a stranger's word alone.
 *
 * Without encryption, a worker or a bucket can invent a version, such as a file in cron.d. We cannot
 * tell that from a real one, so we restore it, and say so. A version is *vouched for* if it has the
 * server's MAC, or if one of the server's disks or the primary has it, too.
 *
 * The forger chooses the names and the order, and can stall the restore until the user interrupts it. So
 * we name each entry at once, without waiting for the task's turn, and no name may be left out:
 *
 *     with --json        the array `unvouched` has all
 *     in a dry run       each gets a line
 *     with a summary     its list has all
 *     otherwise          the first few get a line, and any more begin a list of our own
 */
#include "cli/commands/restore/restore.h"

#include "base/text_set.h"
#include "cli/line/options.h"
#include "cli/output/text.h"

#include <stdlib.h>
#include <string.h>

#define WARNING "%s may be forged by a worker or a bucket"

struct unvouched {
    struct text_set *paths;
    struct summary *list; /* if the restore has no summary; or NULL */
};

static void
add_to_list(struct restore_command *self, struct summary *list, const char *path)
{
    char *name = restore_name(self, path), *line = memory_print(WARNING, name);

    summary_add(list, RESTORE_UNVOUCHED, path, line, name);
    free(line);
    free(name);
}

static void
begin_list(struct restore_command *self)
{
    struct unvouched *all = self->unvouched;

    all->list = summary_new(self);
    for (const struct text_set *each = all->paths; each; each = each->hh.next)
        add_to_list(self, all->list, each->text);
}

static void
print_warning(struct restore_command *self, const char *path)
{
    char *name = restore_name(self, path);

    progress_end(&self->progress);
    call_notice(WARNING, name);
    free(name);
}

void
restore_note_unvouched(struct restore_command *self, const char *path)
{
    struct unvouched *all;

    if (!self->unvouched)
        self->unvouched = memory_new(sizeof *self->unvouched);
    all = self->unvouched;
    if (!text_set_add(&all->paths, path) || options.json)
        return;
    if (self->summary || all->list)
        add_to_list(self, self->summary ? self->summary : all->list, path);
    else if (self->options.is_dry || HASH_COUNT(all->paths) <= SAMPLES_MAX)
        print_warning(self, path);
    else
        begin_list(self);
}

static void
print_json(struct restore_command *self)
{
    const struct text_set *each = self->unvouched ? self->unvouched->paths : NULL;

    json_open(&self->json, "unvouched", '[');
    for (; each; each = each->hh.next) {
        char *name = restore_name(self, each->text);

        json_text(&self->json, NULL, name);
        free(name);
    }
    json_close(&self->json, ']');
}

static void
print_count(const struct restore_command *self)
{
    const unsigned count = HASH_COUNT(self->unvouched->paths);
    char number[TEXT_FIELD_BYTES];

    fflush(stdout);
    call_notice("warning: only a worker or a bucket without encryption vouches for %s file%s that "
                "root %s. If you do not trust that backup, check %s",
        text_count(count, number), count == 1 ? "" : "s",
        self->options.is_dry ? "would create or change" : "has created or changed",
        count == 1 ? "it" : "them");
}

void
restore_end_unvouched(struct restore_command *self)
{
    struct unvouched *all = self->unvouched;

    if (options.json && self->options.folder)
        print_json(self);
    if (!all)
        return;
    summary_end(&all->list);
    print_count(self);
    text_set_clear(&all->paths);
    free(all);
    self->unvouched = NULL;
}
