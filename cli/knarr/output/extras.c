#include "cli/knarr/output/extras.h"

#include "cli/knarr/output/text.h"

#include <inttypes.h>
#include <string.h>

void
extras_begin(struct extras *self, const char *backup, bool is_json)
{
    *self = (struct extras){ .backup = backup, .is_json = is_json, .json = { stdout, false } };
    if (is_json)
        json_open(&self->json, NULL, '[');
}

bool
extras_print(void *extras, const struct knarr_target *target)
{
    struct extras *self = extras;
    char bytes[TEXT_SIZE_BYTES];

    self->held += strcmp(target->op, "held") == 0;
    self->missing += strcmp(target->op, "missing") == 0;
    self->set_aside += strcmp(target->op, "aside") == 0;
    if (self->is_json) {
        json_open(&self->json, NULL, '{');
        json_text(&self->json, "uri", target->uri);
        json_text(&self->json, "path", target->path);
        json_text(&self->json, "state", target->op);
        json_number(&self->json, "size", target->size);
        json_close(&self->json, '}');
        return true;
    }
    text_line(stdout, "%-7s %12s  %s", target->op, text_size(target->size, bytes), target->uri);
    return true;
}

static void
print_sum(const struct extras *self)
{
    const bool is_primary = strcmp(self->backup, "primary") == 0;

    if (self->set_aside > 0)
        printf("%" PRIu64 " set aside by a repair: damaged, or edited by another program. To "
               "remove them: knarr prune %s --yes\n",
            self->set_aside, self->backup);
    else if (is_primary)
        puts("No file is set aside on the primary.");
    if (is_primary)
        return;
    if (self->held + self->missing + self->set_aside == 0)
        printf("'%s' has no file that the primary does not have, as far as the server knows.\n",
            self->backup);
    if (self->held > 0)
        printf("%" PRIu64
               " held: the primary never had them. To remove them: knarr prune %s --yes\n",
            self->held, self->backup);
    if (self->missing > 0)
        printf("%" PRIu64 " missing on the primary, and no removal is recorded. To get them back: "
               "knarr restore %s --missing\n",
            self->missing, self->backup);
    puts("This list is from the last comparison. To look at the backup now: knarr verify");
}

void
extras_end(struct extras *self, bool is_whole)
{
    if (self->is_json) {
        json_close(&self->json, ']');
        json_end(&self->json);
    } else if (is_whole) {
        print_sum(self);
    }
}

void
extras_print_removed(const char *backup, uint64_t files)
{
    printf("%" PRIu64 " %s removed from '%s'\n", files, files == 1 ? "file is" : "files are",
        backup);
}
