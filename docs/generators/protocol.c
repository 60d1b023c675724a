/*
 * protocol - prints docs/reference/protocol.md: an introduction, then the message table.
 *
 *     protocol docs/generators/protocol-intro.md > docs/reference/protocol.md
 *
 * Messages between CLIENT and ROUTER are printed with their fields.  Clients never see
 * the internal messages, so a list without fields is enough.
 */

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

struct field {
    const char *type, *name, *doc;
};

enum { FIELDS = 64 };

struct row {
    const char *tag, *from, *to, *doc;
    struct field fields[FIELDS];
};

/* clang-format off */
static const struct row rows[] = {
#define MESSAGE(TAG, name, from, to, doc) { #TAG, #from, #to, doc, {
#define FIELD(TYPE, name, doc)                { #TYPE, #name, doc },
#define OPTIONAL(TYPE, name, doc)             { #TYPE, #name, "optional: " doc },
#define END                                  { NULL, NULL, NULL } } },
#include "transport/messages.def"
};

static const struct field causes[] = {
#define CAUSE(NAME, name, code, status) { #name, #code, #status },
#include "base/causes.def"
};
/* clang-format on */

enum { ROWS = sizeof rows / sizeof *rows, CAUSES = sizeof causes / sizeof *causes };

static bool
is_public(const struct row *row)
{
    return strcmp(row->from, "CLIENT") == 0 || strcmp(row->to, "CLIENT") == 0;
}

static void
print_row(const struct row *row)
{
    printf("### %s\n\n", row->tag);
    printf("%s → %s. %s\n\n", row->from, row->to, row->doc);
    printf("| # | field | type | content |\n|---|---|---|---|\n");
    for (int i = 0; row->fields[i].type; i++)
        printf("| %d | `%s` | %s | %s |\n", i + 1, row->fields[i].name, row->fields[i].type,
            row->fields[i].doc);
    printf("\n");
}

static void
print_internal(void)
{
    printf("## Internal messages\n\n");
    printf("Messages within the server, and between the server and workers. Clients may not send "
           "these messages, and any release may change them.\n\n");
    printf("| message | from | to | meaning |\n|---|---|---|---|\n");
    for (int i = 0; i < ROWS; i++)
        if (!is_public(&rows[i]))
            printf("| %s | %s | %s | %s |\n", rows[i].tag, rows[i].from, rows[i].to, rows[i].doc);
}

static bool
print_intro(const char *path)
{
    FILE *file = fopen(path, "r");
    if (!file) {
        perror(path);
        return false;
    }
    char line[4096];
    while (fgets(line, sizeof line, file))
        fputs(line, stdout);
    fclose(file);
    return true;
}

int
main(int argc, char **argv)
{
    if (argc != 2 || !print_intro(argv[1]))
        return 1;
    printf("\n## Messages\n\n");
    for (int i = 0; i < ROWS; i++)
        if (is_public(&rows[i]))
            print_row(&rows[i]);
    printf("## Causes\n\nThe values of a CAUSE field, with the error code and the HTTP status in "
           "OpenViking's API.\n\n");
    printf("| cause | code | status |\n|---|---|---|\n");
    for (int i = 0; i < CAUSES; i++)
        printf("| `%s` | %s | %s |\n", causes[i].type, causes[i].name, causes[i].doc);
    printf("\n");
    print_internal();
    return 0;
}
