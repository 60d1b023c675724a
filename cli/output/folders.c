#include "cli/output/folders.h"

#include "cli/output/text.h"

void
folders_print(const struct folders *folders)
{
    if (folders->count > 0)
        puts("STATE      LAST IN SYNC         FOLDER");
    for (const struct folder *folder = folders->at; folder < folders->at + folders->count;
         folder++) {
        char time[TEXT_FIELD_BYTES];

        colour_print(stdout, folder_state_name(folder), 11);
        text_line(stdout, "%-20s %s -> %s%s",
            folder->state.current_ns ? text_time(folder->state.current_ns, time) : "not yet",
            folder->directory, folder->uri, folder->state.has_no_copy ? " (no second copy)" : "");
    }
}

void
folders_print_json(const struct folders *folders, struct json *json, const char *key)
{
    json_open(json, key, '[');
    for (const struct folder *folder = folders->at; folder < folders->at + folders->count;
         folder++) {
        json_open(json, NULL, '{');
        json_text(json, "path", folder->directory);
        json_text(json, "uri", folder->uri);
        json_flag(json, "external", folder->state.is_external);
        json_flag(json, "copy", !folder->state.has_no_copy);
        json_text(json, "state", folder_state_name(folder));
        json_number(json, "complete_ns", folder->state.current_ns);
        json_number(json, "waiting", folder->state.held);
        json_number(json, "lost", folder->state.lost);
        json_close(json, '}');
    }
    json_close(json, ']');
}
