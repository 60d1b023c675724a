/*
 * page - GET / and /page/...: the web page.
 *
 * The files of the page are part of the program.  CMakeLists.txt lists the files, so any change
 * builds page.c again.
 */

#include "gateway/page/page.h"
#include "base/system/embed.h"
#include "gateway/request/answer.h"

#include <string.h>

EMBED_FILE(page_index, "gateway/page/index.html");
EMBED_FILE(page_icon, "gateway/page/icon.svg");
EMBED_FILE(page_style, "gateway/page/page.css");
EMBED_FILE(page_page, "gateway/page/page.js");
EMBED_FILE(page_backups, "gateway/page/backups.js");
EMBED_FILE(page_files, "gateway/page/files.js");
EMBED_FILE(page_hour, "gateway/page/hour.js");
EMBED_FILE(page_server, "gateway/page/server.js");
EMBED_FILE(page_actions, "gateway/page/actions.js");
EMBED_FILE(page_dialog, "gateway/page/dialog.js");
EMBED_FILE(page_uris, "gateway/page/uris.js");
EMBED_FILE(page_words, "gateway/page/words.js");

static const char script[] = "text/javascript; charset=utf-8";

static const struct {
    const char *name, *type, *begin, *end;
} files[] = {
    { "", "text/html; charset=utf-8", page_index_begin, page_index_end },
    { "icon.svg", "image/svg+xml", page_icon_begin, page_icon_end },
    { "page.css", "text/css; charset=utf-8", page_style_begin, page_style_end },
    { "page.js", script, page_page_begin, page_page_end },
    { "backups.js", script, page_backups_begin, page_backups_end },
    { "files.js", script, page_files_begin, page_files_end },
    { "hour.js", script, page_hour_begin, page_hour_end },
    { "server.js", script, page_server_begin, page_server_end },
    { "actions.js", script, page_actions_begin, page_actions_end },
    { "dialog.js", script, page_dialog_begin, page_dialog_end },
    { "uris.js", script, page_uris_begin, page_uris_end },
    { "words.js", script, page_words_begin, page_words_end },
};

/*
 * The page loads scripts, styles and data only from the server, and no foreign site may show the
 * page in a frame.
 */
static const char policy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

void
page(struct request *request)
{
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (strcmp(files[i].name, request->rest) != 0)
            continue;
        answer_static(request, 200, files[i].type,
            (struct view){ files[i].begin, (size_t) (files[i].end - files[i].begin) });
        answer_header(request, "Content-Security-Policy", "%s", policy);
        answer_header(request, "Referrer-Policy", "no-referrer");
        answer_header(request, "Cache-Control", "no-cache");
        return;
    }
    answer_error(request, CAUSE_NOT_FOUND, NULL, "Not Found: there is no %s", request->path);
}
