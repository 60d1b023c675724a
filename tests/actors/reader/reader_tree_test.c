/* The reader's results for trees, page by page. */

#include "base/memory.h"
#include "tests/actors/support/reader_fixture.h"
#include "tests/check.h"

static void
a_directory_is_listed_in_byte_order(void)
{
    struct message_read_request hidden = list("/default/resources", 1);

    begin_reader();
    check(gives(list("/default/resources", 1), ".dot/ a/ a-b.md a.txt z.bin "));
    hidden.hidden = true;
    check(gives(hidden, ".dot/ .dotfile a/ a-b.md a.txt z.bin "));
    check(gives(list("/default/resources/a/b", 1), "a/b/c.txt "));
    end_reader();
}

static void
a_tree_is_listed_to_its_depth(void)
{
    begin_reader();
    check(gives(list("/default/resources", 2),
        ".dot/ .dot/in.txt a/ a/b/ a/b.txt a-b.md a.txt z.bin "));
    check(gives(list("/default/resources", 0),
        ".dot/ .dot/in.txt a/ a/b/ a/b/c.txt a/b.txt a-b.md a.txt z.bin "));
    end_reader();
}

static void
an_account_has_its_scopes_and_nothing_else(void)
{
    begin_reader();
    check(gives(list("/default", 1), "viking://resources/ viking://user/ "));
    end_reader();
}

static void
an_entry_describes_its_file(void)
{
    struct message message;
    struct view rest;

    begin_reader();
    check(ask_reader(list("/default/resources/a/b", 1))->count == 1);
    rest = body_view(envelope_body(received));
    check(message_next(&rest, &message) && message.tag == ENTRY);
    check(view_is(message.entry.uri, "viking://resources/a/b/c.txt"));
    check(message.entry.size == 6 && (message.entry.mode & 0777) == 0640);
    check(!message.entry.is_directory && message.entry.mtime_ns != 0);
    end_reader();
}

static void
a_listing_resumes_after_a_removed_entry(void)
{
    struct message_read_request what = list("/default/resources", 0);
    char *next;

    begin_reader();
    what.limit = 5; /* up to a/b/c.txt */
    check(ask_reader(what)->more);
    next = view_dup(envelope_message(received)->read_response.next);
    run_in_place("rm -r '%s/default/resources/a/b'%s", "");
    what.after = view_of(next);
    what.limit = 0;
    gathered[0] = '\0';
    ask_reader(what);
    gather_body();
    check(strcmp(gathered, "a/b.txt a-b.md a.txt z.bin ") == 0);
    free(next);
    end_reader();
}

static void
an_invented_page_position_is_refused(void)
{
    static const char *const foreign[] = { "a", ">..", ">../../etc", ">a//b", ">/a", "1 2 3 a",
        "x 0 0 a", "0 0 0", "0 0 0 ../../user/u.txt", "\xff" };

    begin_reader();
    for (size_t i = 0; i < sizeof foreign / sizeof *foreign; i++) {
        struct message_read_request what = list("/default/resources", 0);

        what.after = view_of(foreign[i]);
        check(is_refused(what, CAUSE_INVALID_ARGUMENT));
        what = grep("/default/resources", "x");
        what.after = view_of(foreign[i]);
        if (strcmp(foreign[i], "1 2 3 a") !=
            0) /* possibly valid: the file may be a directory now */
            check(is_refused(what, CAUSE_INVALID_ARGUMENT));
        else
            check(ask_reader(what)->outcome == DONE);
    }
    end_reader();
}

static void
paths_are_found_by_pattern(void)
{
    begin_reader();
    check(gives(glob("/default/resources", "*.txt"), "a.txt "));
    check(gives(glob("/default/resources", "**/*.txt"), ".dot/in.txt a/b/c.txt a/b.txt a.txt "));
    check(gives(glob("/default/resources", "a/**"), "a/b/ a/b/c.txt a/b.txt "));
    check(gives(glob("/default/resources", "a{,-b}*"), "a/ a-b.md a.txt "));
    check(gives(glob("/default/resources/a", "*/c.txt"), "a/b/c.txt "));
    check(gives(glob("/default/resources", "**/.sync_log.json"), ""));
    check(gives(glob("/default", "*/*.txt"), "a.txt viking://user/u.txt "));
    check(is_refused(glob("/default/resources", "a[b"), CAUSE_INVALID_ARGUMENT));
    end_reader();
}

static void
lines_are_found_by_expression(void)
{
    struct message_read_request what = grep("/default/resources", "two");

    begin_reader();
    check(gives(what, ".dot/in.txt:1 .dotfile:1 a/b.txt:1 a.txt:2 "));
    what.depth = 1;
    check(gives(what, ".dotfile:1 a.txt:2 "));
    what.ignore_case = true;
    check(gives(what, ".dotfile:1 a-b.md:1 a.txt:2 "));
    check(gives(grep("/default/resources", "^t.*e$"), "a/b/c.txt:1 a/b.txt:2 "));
    check(gives(grep("/default/resources/a.txt", "o"), "a.txt:1 a.txt:2 "));
    check(gives(grep("/default/resources", "nowhere"), ""));
    check(is_refused(grep("/default/resources", "a(b"), CAUSE_INVALID_ARGUMENT));
    check(view_is(envelope_message(received)->read_response.reason,
        "the pattern is not valid at byte 3: missing closing parenthesis"));
    end_reader();
}

static void
matches_of_one_large_file_come_in_pages(void)
{
    enum { LINES = 30000 };
    char *content = malloc(LINES * 16), expected[32];
    size_t length = 0, count = 0;

    check(content);
    for (int i = 0; i < LINES; i++)
        length += (size_t) sprintf(content + length, "%s %d\n", i % 10 ? "no" : "yes", i);
    begin_reader();
    make_file("/default/resources/a/lines", content, length);
    all_pages(grep("/default/resources", "yes"), 700);
    for (int i = 0; i < LINES; i += 10, count++) {
        snprintf(expected, sizeof expected, "a/lines:%d ", i + 1);
        check(strstr(gathered, expected));
    }
    check(count == LINES / 10);
    check(strlen(gathered) < count * strlen("a/lines:30000 ") + 1);
    all_pages(grep("/default/resources", "yes"), 0); /* pages also have a byte limit */
    check(strstr(gathered, "a/lines:29991 "));
    end_reader();
    free(content);
}

static const struct test tests[] = {
    { "a directory is listed in byte order", a_directory_is_listed_in_byte_order },
    { "a tree is listed to its depth", a_tree_is_listed_to_its_depth },
    { "an account has its scopes and nothing else", an_account_has_its_scopes_and_nothing_else },
    { "an entry describes its file", an_entry_describes_its_file },
    { "a listing resumes after a removed entry", a_listing_resumes_after_a_removed_entry },
    { "an invented page position is refused", an_invented_page_position_is_refused },
    { "paths are found by pattern", paths_are_found_by_pattern },
    { "lines are found by expression", lines_are_found_by_expression },
    { "matches of one large file come in pages", matches_of_one_large_file_come_in_pages },
};

TEST_MAIN(tests)
