#include "cli/output/receipt.h"

#include "cli/line/options.h"
#include "cli/output/text.h"

#include <inttypes.h>

static const char *
outcome_text(enum knarr_outcome outcome)
{
    switch (outcome) {
    case KNARR_DONE: return "done";
    case KNARR_RETRY: return "retry";
    case KNARR_REFUSED: return "refused";
    }
    return "?";
}

static void
print_copies_json(struct json *json, const struct knarr_result *result)
{
    json_open(json, "backups", '[');
    for (size_t i = 0; i < result->copy_count; i++) {
        const struct knarr_copy *copy = &result->copies[i];

        json_open(json, NULL, '{');
        json_text(json, "name", copy->backup);
        json_text(json, "state", copy->state);
        if (*copy->reason) {
            json_text(json, "cause", copy->cause);
            json_sentence(json, "reason", copy->reason);
        }
        json_close(json, '}');
    }
    json_close(json, ']');
}

/* Print the first fields of every receipt. */
static void
begin_json(struct json *json, const char *uri, const struct knarr_result *result)
{
    json_open(json, NULL, '{');
    json_text(json, "uri", uri);
    json_text(json, "outcome", outcome_text(result->outcome));
    if (result->outcome != KNARR_DONE) {
        json_text(json, "code", result->code);
        json_sentence(json, "reason", result->reason);
    }
}

void
receipt_json(struct json *json, const char *uri, const struct knarr_result *result)
{
    begin_json(json, uri, result);
    json_number(json, "seq", result->seq);
    json_number(json, "size", result->size);
    json_text(json, "hash", result->hash);
    json_number(json, "required", result->required);
    json_number(json, "acked", result->acked);
    print_copies_json(json, result);
    json_close(json, '}');
}

static void
print_plain(const struct knarr_result *result)
{
    printf("seq       %" PRIu64 "\n", result->seq);
    if (*result->hash) /* only a file has a hash */
        printf("size      %" PRIu64 "\nhash      %s\n", result->size, result->hash);
    if (result->required > 0)
        printf("required  %" PRIu64 "\n", result->required);
    for (size_t i = 0; i < result->copy_count; i++) {
        printf("backup    ");
        text_print(stdout, result->copies[i].backup);
        printf("  ");
        colour_print(stdout, result->copies[i].state, 0);
        text_advice(stdout, "%s%s", *result->copies[i].reason ? ", " : "",
            result->copies[i].reason);
    }
}

/* Return true if the primary has the change, even if backups lack the change. */
static bool
has_receipt(const struct knarr_result *result)
{
    return result->outcome == KNARR_DONE || result->seq > 0;
}

void
receipt_print(const char *uri, const struct knarr_result *result, bool is_one_of_many)
{
    struct json json = { stdout, false };

    if (options.json) {
        receipt_json(&json, uri, result);
        json_end(&json);
    } else if (options.receipt && has_receipt(result)) {
        if (is_one_of_many || options.has_several)
            text_listing("uri       %s", uri);
        print_plain(result);
    }
}

enum exit_code
receipt_end(const char *uri, struct knarr_result *result)
{
    receipt_print(uri, result, false);
    return call_end(result);
}

/* ---- reads ------------------------------------------------------------------------ */

static void
print_read_json(FILE *file, const char *uri, const struct knarr_result *result)
{
    struct json json = { file, false };

    begin_json(&json, uri, result);
    if (result->outcome == KNARR_DONE) {
        json_text(&json, "source", result->source);
        if (result->stale_ms == KNARR_STALE_UNKNOWN)
            json_nothing(&json, "stale_ms");
        else
            json_number(&json, "stale_ms", result->stale_ms);
        json_number(&json, "seq", result->seq);
        json_number(&json, "size", result->size);
    }
    json_close(&json, '}');
    json_end(&json);
}

static void
print_read(FILE *file, const struct knarr_result *result)
{
    fprintf(file, "source    ");
    text_print(file, result->source);
    if (result->stale_ms == KNARR_STALE_UNKNOWN)
        fprintf(file, ", of unknown age");
    else if (result->stale_ms > 0)
        fprintf(file, ", may lack changes of the last %" PRIu64 " ms", result->stale_ms);
    fprintf(file, "\nsize      %" PRIu64 "\n", result->size);
    if (result->seq > 0)
        fprintf(file, "seq       %" PRIu64 "\n", result->seq);
}

enum exit_code
receipt_end_read(const char *uri, bool is_printed, struct knarr_result *result)
{
    FILE *file = is_printed ? stderr : stdout;

    fflush(stdout);
    if (options.json)
        print_read_json(file, uri, result);
    else if (options.receipt && result->outcome == KNARR_DONE)
        print_read(file, result);
    return call_end(result);
}
