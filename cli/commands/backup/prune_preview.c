#include "cli/commands/backup/prune_preview.h"

#include "base/clock.h"
#include "base/health/remedy.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "cli/output/text.h"

#include <string.h>

#define ALL_VERSIONS "0s"
#define HALF_YEAR "6mo" /* has a row only if the history is older */

static void
print_row(const struct prune_preview *self, const char *time, const struct prune_row *row,
    bool has_command)
{
    const bool is_all = strcmp(time, ALL_VERSIONS) == 0;
    char size[TEXT_FIELD_BYTES];

    text_line(stdout, "  %s%s: up to %s%s%s", is_all ? "all versions" : "versions older than ",
        is_all ? "" : time, size_text(row->bytes, size), *row->losses ? "; " : "", row->losses);
    if (has_command)
        text_advice(stdout, "    To give them up: " CMD "%s --versions-before %s --yes" CMD_END,
            self->command, shell_word(time).text);
    fflush(stdout);
}

/* The user's own row always has its command, which may shorten keep_days even if it frees nothing. */
bool
prune_preview_print(const struct prune_preview *self)
{
    static const char *const ages[] = { HALF_YEAR, "30d", "7d", "1d", "1h", ALL_VERSIONS };
    struct prune_row own, row;
    uint64_t bytes_above = 0, before_ns;
    bool has_own = false;

    if (!self->measure(self->context, self->before_ns, &own))
        return false;
    text_line(stdout, "What a prune would free on '%s':", self->backup);
    for (size_t i = 0; i < sizeof ages / sizeof *ages; i++) {
        moment_parse(ages[i], clock_wall_ns(), &before_ns);
        if (!has_own && self->before_ns <= before_ns) {
            print_row(self, self->time, &own, true);
            bytes_above = own.bytes;
            has_own = true;
        }
        if (strcmp(ages[i], self->time) == 0)
            continue;
        if (!self->measure(self->context, before_ns, &row))
            break;
        if (row.bytes > 0 || strcmp(ages[i], HALF_YEAR) != 0)
            print_row(self, ages[i], &row, row.bytes > bytes_above);
        bytes_above = row.bytes;
    }
    if (!has_own)
        print_row(self, self->time, &own, true);
    return true;
}
