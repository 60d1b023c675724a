/* changes - prints what has changed below a directory, and the cursor to go on from. */

#include "base/clock.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/json.h"
#include "cli/output/text.h"
#include "client/list.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

enum {
    WAIT_MS = 60000,
    RETRY_S = 1,
    REFRESH_MS = 3600000, /* a saved cursor would expire while only other directories change */
};

struct follower {
    struct call *call;
    const char *uri;
    struct knarr_cursor cursor;
    bool has_changes;    /* since the last cursor that we have printed */
    uint64_t printed_ms; /* that cursor; 0: there is none yet */
};

static void
print_json(const struct knarr_change *change)
{
    struct json json = { stdout, false };

    json_open(&json, NULL, '{');
    json_text(&json, "kind", change_kind_name(change->kind));
    json_text(&json, "name", change->name);
    json_text(&json, "uri", change->uri);
    if (change->kind == KNARR_FILE) {
        json_number(&json, "size", change->size);
        json_mtime(&json, "mtime_ns", change->mtime_ns);
        json_text(&json, "hash", change->hash);
    }
    json_close(&json, '}');
    json_end(&json);
}

static bool
print_change(void *follower, const struct knarr_change *change)
{
    ((struct follower *) follower)->has_changes = true;
    if (options.json)
        print_json(change);
    else
        text_listing("%-9s %s", change_kind_name(change->kind), change->name);
    return true;
}

static void
print_cursor(struct follower *self)
{
    struct json json = { stdout, false };

    self->has_changes = false;
    self->printed_ms = clock_ms();
    if (!options.json) {
        text_listing("%-9s %s", "cursor", self->cursor.text);
        return;
    }
    json_open(&json, NULL, '{');
    json_text(&json, "kind", "cursor");
    json_text(&json, "cursor", self->cursor.text);
    json_close(&json, '}');
    json_end(&json);
}

/* Print the changes up to now, and then the cursor. With `wait_ms`, first wait for a change. */
static void
catch_up(struct follower *self, uint64_t wait_ms, struct knarr_result *result)
{
    if (self->printed_ms == 0)
        call_notice_if_missing(self->call, self->uri);
    do {
        if (knarr_changes(self->call->knarr, self->uri, &self->cursor, wait_ms, print_change, self,
                result) != KNARR_DONE)
            return;
        wait_ms = 0;
        fflush(stdout); /* the next page may have to wait for a hash */
    } while (self->cursor.has_more);
    if (self->has_changes || self->printed_ms == 0 || clock_ms() >= self->printed_ms + REFRESH_MS)
        print_cursor(self);
}

/* Go on until the server refuses us, also while it is down or has not started yet. */
static enum exit_code
follow(struct follower *self)
{
    struct call *call = self->call;
    struct knarr_result result;
    bool is_down = false;

    while (fflush(stdout) == 0 && !ferror(stdout)) {
        if (!call->knarr && !call_open(call, &result))
            return call->status;
        if (call->knarr)
            catch_up(self, is_down || self->printed_ms == 0 ? 0 : WAIT_MS, &result);
        if (result.outcome == KNARR_REFUSED)
            return call_end(&result);
        if (result.outcome == KNARR_RETRY && !is_down)
            call_notice("waiting for the server: %s", result.reason);
        is_down = result.outcome == KNARR_RETRY;
        knarr_result_clear(&result);
        if (is_down)
            sleep(RETRY_S);
    }
    return call_failed("cannot write the changes: %s", strerror(errno));
}

enum exit_code
run_changes(struct call *call)
{
    struct follower self = { call, .uri = call->count > 0 ? call->arguments[0] : URI_TOP };
    struct knarr_result result;

    /* A text that is cut off here is no cursor either, and the server says so. */
    snprintf(self.cursor.text, sizeof self.cursor.text, "%s", options.cursor ? options.cursor : "");
    if (options.follow)
        return follow(&self);
    if (!call_connect(call))
        return call->status;
    catch_up(&self, 0, &result);
    return call_end(&result);
}

const struct poptOption changes_options[] = {
    { "cursor", 0, POPT_ARG_STRING, &options.cursor, 0,
        "go on after this cursor, or from 'now' (default: begin with all files)", "CURSOR" },
    { "follow", 'f', POPT_ARG_NONE, &options.follow, 0, "keep printing changes as they happen",
        NULL },
    INCLUDE_OPTIONS(json_option),
    POPT_TABLEEND,
};
