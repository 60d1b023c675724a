#include "cli/commands/recover/bare.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "conf/conf.h"
#include "conf/text/comments.h"

#include <ctype.h>
#include <stdio.h>

/* Replace each variable outside of a string by 0, so that the text is JSON. */
static void
blank_variables(char *text)
{
    bool is_in_string = false;

    for (char *at = text; *at; at++) {
        if (is_in_string && *at == '\\' && at[1]) {
            at++;
        } else if (*at == '"') {
            is_in_string = !is_in_string;
        } else if (!is_in_string && *at == '$') {
            const bool has_braces = at[1] == '{';

            *at = '0';
            while (
                has_braces ? at[1] && at[1] != '}' : isalnum((unsigned char) at[1]) || at[1] == '_')
                *++at = ' ';
            if (has_braces && at[1])
                *++at = ' ';
        }
    }
}

/* A byte order mark may precede the object. */
json_t *
bare_parse(const char *text)
{
    struct conf_problems problems = { 0 };
    size_t length = 0;
    char *plain = comments_blank(&(struct conf_reader){ .problems = &problems },
        view_of(view_begins(view_of(text), "\xef\xbb\xbf") ? text + 3 : text), &length);
    json_t *json = NULL;

    if (plain) {
        blank_variables(plain);
        json = json_loadb(plain, length, 0, NULL);
    }
    conf_problems_free(&problems);
    free(plain);
    return json;
}

json_t *
bare_folders(const char *text)
{
    json_t *json = text ? bare_parse(text) : NULL, *folders = NULL;

    json_unpack(json, "{s:{s:{s:{s:O}}}}", "storage", "agfs", "knarr", "folders", &folders);
    json_decref(json);
    return folders;
}

const char *
bare_text(const json_t *folder, const char *key)
{
    const char *text = json_string_value(json_object_get(folder, key));

    return text ? text : "";
}

/* Return the text that suspect_save() has left beside these settings, or NULL. */
static char *
read_saved(const struct conf *conf)
{
    AUTO_FREE char *path = memory_print("%s" SAVED_ENDING, conf->file);
    FILE *file = fopen(path, "re");
    char *text = nullptr;

    if (file && getdelim(&text, &(size_t){ 0 }, '\0', file) <= 0) {
        free(text);
        text = nullptr;
    }
    if (file)
        fclose(file);
    return text;
}

bool
bare_had_own_watcher(const struct conf *conf, const struct conf_folder *folder)
{
    AUTO_FREE char *text = read_saved(conf);
    json_t *folders = bare_folders(text), *old;
    bool had = false;
    size_t index;

    json_array_foreach(folders, index, old)
    {
        had |= strcmp(bare_text(old, "uri"), folder->uri) == 0 &&
            !json_is_true(json_object_get(old, "external"));
    }
    json_decref(folders);
    return had;
}
