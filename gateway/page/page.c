/* page - GET / and /page/...: the web page, whose files are part of the program. */

#include "gateway/page/page.h"
#include "gateway/request/answer.h"

#include <string.h>

static const unsigned char index_html[] = {
#embed "index.html"
};
static const unsigned char icon_svg[] = {
#embed "icon.svg"
};
static const unsigned char page_css[] = {
#embed "page.css"
};
static const unsigned char page_js[] = {
#embed "page.js"
};
static const unsigned char backups_js[] = {
#embed "backups.js"
};
static const unsigned char files_js[] = {
#embed "files.js"
};
static const unsigned char server_js[] = {
#embed "server.js"
};
static const unsigned char actions_js[] = {
#embed "actions.js"
};
static const unsigned char dialog_js[] = {
#embed "dialog.js"
};
static const unsigned char uploads_js[] = {
#embed "uploads.js"
};
static const unsigned char uris_js[] = {
#embed "uris.js"
};
static const unsigned char words_js[] = {
#embed "words.js"
};
static const unsigned char listing_js[] = {
#embed "listing.js"
};
static const unsigned char preview_js[] = {
#embed "preview.js"
};
static const unsigned char restore_js[] = {
#embed "restore.js"
};
static const unsigned char rows_js[] = {
#embed "rows.js"
};
static const unsigned char timeline_js[] = {
#embed "timeline.js"
};
static const unsigned char undo_js[] = {
#embed "undo.js"
};
static const unsigned char versions_js[] = {
#embed "versions.js"
};
static const unsigned char viewer_js[] = {
#embed "viewer.js"
};

static const char script[] = "text/javascript; charset=utf-8";

static const struct {
    const char *name, *type;
    const void *bytes;
    size_t size;
} files[] = {
    { "", "text/html; charset=utf-8", index_html, sizeof index_html },
    { "icon.svg", "image/svg+xml", icon_svg, sizeof icon_svg },
    { "page.css", "text/css; charset=utf-8", page_css, sizeof page_css },
    { "page.js", script, page_js, sizeof page_js },
    { "backups.js", script, backups_js, sizeof backups_js },
    { "files.js", script, files_js, sizeof files_js },
    { "server.js", script, server_js, sizeof server_js },
    { "actions.js", script, actions_js, sizeof actions_js },
    { "dialog.js", script, dialog_js, sizeof dialog_js },
    { "uploads.js", script, uploads_js, sizeof uploads_js },
    { "uris.js", script, uris_js, sizeof uris_js },
    { "words.js", script, words_js, sizeof words_js },
    { "listing.js", script, listing_js, sizeof listing_js },
    { "preview.js", script, preview_js, sizeof preview_js },
    { "restore.js", script, restore_js, sizeof restore_js },
    { "rows.js", script, rows_js, sizeof rows_js },
    { "timeline.js", script, timeline_js, sizeof timeline_js },
    { "undo.js", script, undo_js, sizeof undo_js },
    { "versions.js", script, versions_js, sizeof versions_js },
    { "viewer.js", script, viewer_js, sizeof viewer_js },
};

/*
 * The page loads scripts, styles and data only from the server, and no foreign site may show the
 * page in a frame. Blobs are the pictures of preview.js.
 */
static const char policy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; "
    "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

void
page(struct request *request)
{
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        if (strcmp(files[i].name, request->rest) != 0)
            continue;
        answer_static(request, 200, files[i].type, (struct view){ files[i].bytes, files[i].size });
        answer_header(request, "Content-Security-Policy", "%s", policy);
        answer_header(request, "Referrer-Policy", "no-referrer");
        answer_header(request, "Cache-Control", "no-cache");
        return;
    }
    answer_error(request, CAUSE_NOT_FOUND, NULL, "Not Found: there is no %s", request->path);
}
