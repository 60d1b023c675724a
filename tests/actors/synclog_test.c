/* Valid and invalid texts of OpenViking's logs. */

#include "actors/openviking/synclog.h"
#include "tests/check.h"

#include "base/memory.h"

static const char as_openviking_writes_it[] =
    "{\"entries\":{\"a.txt\":{\"latest_seq\":7,\"primary_committed\":true,"
    "\"op\":{\"type\":\"SyncFile\",\"size\":12},"
    "\"backends\":{\"local-backup\":{\"acked_seq\":7,\"retry_failures\":0,\"quarantined\":false}}}}"
    "}";

/* ---- reading ------------------------------------------------------------------------- */

static char told[512];
static uint64_t told_count;

static void
note(void *context, const struct synclog_entry *entry)
{
    struct synclog_copy copy = synclog_copy(entry, "local-backup");
    size_t used = strlen(told);

    (void) context;
    told_count++;
    snprintf(told + used, sizeof told - used, "%s@%ju%s op=%d size=%ju to=%s acked=%ju/%ju%s;",
        entry->name, (uintmax_t) entry->latest_seq, entry->is_committed ? "" : "?", (int) entry->op,
        (uintmax_t) entry->size, entry->to ? entry->to : "-", (uintmax_t) copy.acked_seq,
        (uintmax_t) copy.retry_failures, copy.is_quarantined ? "q" : "");
}

static bool
reads(const char *text, const char **flaw)
{
    /* No spare byte, so a sanitizer finds a read past the end. */
    char *copy = memory_resize(NULL, strlen(text) ? strlen(text) : 1);
    bool is_log;

    memcpy(copy, text, strlen(text));
    told[0] = '\0';
    told_count = 0;
    *flaw = NULL;
    is_log = synclog_read((struct view){ copy, strlen(text) }, note, NULL, flaw);
    check(is_log == !*flaw);
    free(copy);
    return is_log;
}

static void
what_openviking_writes_is_read(void)
{
    const char *flaw;

    check(reads(as_openviking_writes_it, &flaw));
    check(strcmp(told, "a.txt@7 op=1 size=12 to=- acked=7/0;") == 0);
}

#define ENTRY(rest) "{\"entries\":{\"a\":{" rest "}}}"
#define OP "\"op\":{\"type\":\"Remove\"}"

static void
other_forms_of_it_are_read(void)
{
    static const struct {
        const char *why, *text, *told;
    } rows[] = {
        { "no entries", "{\"entries\":{}}", "" },
        { "entries default to none", "{}", "" },
        { "white space", " {\n\"entries\" : { } }\r\n", "" },
        { "what is not known is passed over", "{\"version\":1,\"x\":[{}],\"entries\":{}}", "" },
        { "older ones do not say committed", ENTRY("\"latest_seq\":3," OP ",\"backends\":{}"),
            "a@3 op=4 size=0 to=- acked=0/0;" },
        { "not committed",
            ENTRY("\"latest_seq\":3,\"primary_committed\":false," OP ",\"backends\":{}"),
            "a@3? op=4 size=0 to=- acked=0/0;" },
        { "only what must be there of a copy",
            ENTRY("\"latest_seq\":3," OP ",\"backends\":{\"local-backup\":{\"acked_seq\":2}}"),
            "a@3 op=4 size=0 to=- acked=2/0;" },
        { "quarantined",
            ENTRY("\"latest_seq\":3," OP ",\"backends\":{\"local-backup\":{\"acked_seq\":2,"
                  "\"retry_failures\":9,\"quarantined\":true}}"),
            "a@3 op=4 size=0 to=- acked=2/9q;" },
        { "renamed",
            ENTRY("\"latest_seq\":3,\"op\":{\"type\":\"Rename\",\"to\":\"/default/b\"},"
                  "\"backends\":{}"),
            "a@3 op=6 size=0 to=/default/b acked=0/0;" },
    };
    const char *flaw;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (!reads(rows[i].text, &flaw) || strcmp(told, rows[i].told) != 0) {
            fprintf(stderr, "%s: %s: %s\n", rows[i].why, flaw ? flaw : "", told);
            check(false);
        }
}

static void
what_is_torn_anywhere_is_no_log(void)
{
    const size_t length = strlen(as_openviking_writes_it);
    const char *flaw;

    for (size_t kept = 0; kept < length; kept++) {
        char *text = memory_copy(as_openviking_writes_it, kept);

        check(!reads(text, &flaw));
        free(text);
    }
}

static void
what_is_alien_is_no_log(void)
{
    static const char *const texts[] = {
        "",
        "[]",
        "null",
        "{\"entries\":[]}",
        "{\"entries\":{}}}",
        "{\"entries\":{},}",
        "{\"entries\":{\"a\":1}}",
        "{\"entries\":{\"a\\u0000\":{}}}",
        ENTRY("" OP ",\"backends\":{}"),
        ENTRY("\"latest_seq\":-1," OP ",\"backends\":{}"),
        ENTRY("\"latest_seq\":1.5," OP ",\"backends\":{}"),
        ENTRY("\"latest_seq\":18446744073709551615," OP ",\"backends\":{}"),
        ENTRY("\"latest_seq\":9007199254740993," OP ",\"backends\":{}"),
        ENTRY("\"latest_seq\":3,\"backends\":{}"),
        ENTRY("\"latest_seq\":3,\"op\":{\"type\":\"Explode\"},\"backends\":{}"),
        ENTRY("\"latest_seq\":3,\"op\":{\"type\":\"Rename\"},\"backends\":{}"),
        ENTRY("\"latest_seq\":3," OP),
        ENTRY("\"latest_seq\":3," OP ",\"backends\":{\"b\":7}"),
        ENTRY("\"latest_seq\":3," OP ",\"backends\":{\"b\":{\"acked_seq\":\"7\"}}"),
    };
    const char *flaw;

    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        if (reads(texts[i], &flaw)) {
            fprintf(stderr, "taken for a log: %s\n", texts[i]);
            check(false);
        }
}

static void
nesting_without_end_is_refused(void)
{
    const char *flaw;
    char *text = memory_new(2000000);

    memcpy(text, "{\"x\":", 5);
    memset(text + 5, '[', 1999994);
    check(!reads(text, &flaw));
    free(text);
}

/* ---- the global state, and printing ------------------------------------------------------ */

static void
the_global_state_is_read(void)
{
    static const struct {
        const char *text;
        uint64_t next_seq; /* 0: invalid text */
    } rows[] = {
        { "{\"version\":1,\"next_seq\":8}", 8 },
        { "{\"next_seq\":8,\"version\":1}", 8 },
        { "{\"version\":2,\"next_seq\":8}", 0 },
        { "{\"version\":1}", 0 },
        { "{\"version\":1,\"next_seq\":0}", 0 },
        { "{\"version\":1,\"next_seq\":\"8\"}", 0 },
        { "{\"version\":1,\"next_seq\":9007199254740993}", 0 },
        { "{\"version\":1,\"next_se", 0 },
        { "8", 0 },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        const char *flaw;
        uint64_t next_seq;
        bool is_state = synclog_read_global(view_of(rows[i].text), &next_seq, &flaw);

        check(is_state == (rows[i].next_seq > 0) && is_state == !flaw);
        check(!is_state || next_seq == rows[i].next_seq);
    }
}

static void
what_is_written_is_what_openviking_writes(void)
{
    struct synclog_entry entry = { .op = OP_SYNC_FILE, .size = 12 };
    struct synclog_copy copy = { .acked_seq = 7 };
    char *name = synclog_print_name("a.txt"), *op = synclog_print_op(&entry);
    char *backend = synclog_print_copy("local-backup", &copy);
    char *whole = memory_print("{\"entries\":{%s:{\"latest_seq\":7,\"primary_committed\":true,"
                               "\"op\":%s,\"backends\":{%s}}}}",
        name, op, backend);
    char *global = synclog_print_global(8);

    check(strcmp(whole, as_openviking_writes_it) == 0);
    check(strcmp(global, "{\"version\":1,\"next_seq\":8}") == 0);
    free(name);
    free(op);
    free(backend);
    free(whole);
    free(global);
}

static void
names_are_quoted_and_those_that_are_no_text_left_out(void)
{
    char *quoted = synclog_print_name("a\"\\\n\xc3\xa9/");

    check(strcmp(quoted, "\"a\\\"\\\\\\n\xc3\xa9/\"") == 0);
    check(!synclog_print_name("a\xff"));
    free(quoted);
}

static const struct test tests[] = {
    { "what OpenViking writes is read", what_openviking_writes_is_read },
    { "other forms of it are read", other_forms_of_it_are_read },
    { "what is torn anywhere is no log", what_is_torn_anywhere_is_no_log },
    { "what is alien is no log", what_is_alien_is_no_log },
    { "nesting without end is refused", nesting_without_end_is_refused },
    { "the global state is read", the_global_state_is_read },
    { "what is written is what OpenViking writes", what_is_written_is_what_openviking_writes },
    { "names are quoted, and those that are no text left out",
        names_are_quoted_and_those_that_are_no_text_left_out },
};

TEST_MAIN(tests)
