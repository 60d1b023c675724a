/* Pages that end early. tests/actors/reader/reader_test.c cannot control this timing. */

#include "actors/reader/search.h"
#include "base/memory.h"
#include "conf/conf.h"
#include "tests/actors/support/scanned.h"
#include "tests/check.h"

#include <inttypes.h>

static char place[64];
static const struct backend_kind *kind;
static struct backend *backend;
static struct catalog *catalog;
static struct sources sources;
static struct report report;
static char gathered[1 << 16];

static void
run(const char *format)
{
    char command[512];

    snprintf(command, sizeof command, format, place);
    check(system(command) == 0);
}

static void
begin(void)
{
    struct backend_args args = { .name = "primary", .place = place };
    struct conf_problems problems = { 0 };
    struct conf *conf;

    strcpy(place, "/tmp/knarr-search-XXXXXX");
    check(mkdtemp(place));
    run("mkdir -p %s/default/resources/a/b/c %1$s/default/resources/d &&"
        "cd %1$s/default/resources && seq 1 300 > a/1.txt && seq 300 > a/b/2.txt &&"
        "echo 17 > a/b/c/3.txt && seq 10 20 > d/4.txt && seq 17 17 > z");
    scan_into(&catalog, "local", place);
    kind = backend_kind_find("local");
    check(kind->open(&backend, &args, &report) == DONE);
    check(conf_parse(&conf, "{}", 2, "ov.conf", &problems) == DONE);
    sources = (struct sources){ .catalog = catalog, .kind = kind, .primary = backend };
    sources_init(&sources, conf);
    conf_problems_free(&problems);
    conf_free(&conf);
}

static void
end(void)
{
    sources_fini(&sources);
    kind->close(&backend);
    catalog_close(&catalog);
    run("rm -r %s");
}

static void
gather(struct page *page)
{
    struct view rest = { page->bytes, page->length };
    struct message message;

    while (message_next(&rest, &message)) {
        size_t used = strlen(gathered);

        if (message.tag == MATCH)
            snprintf(gathered + used, sizeof gathered - used, "%.*s:%" PRIu64 " ",
                VIEW(message.match.uri), message.match.line);
        else
            snprintf(gathered + used, sizeof gathered - used, "%.*s ", VIEW(message.entry.uri));
    }
}

static bool
has_steps(void *left)
{
    return --*(int *) left > 0;
}

static enum outcome
one_page(struct search_args args, int steps, struct page *page)
{
    args.has_time = has_steps;
    args.context = &steps;
    return search_run(&sources, NULL, &args, page, &report);
}

/* Read all pages, and cut each page after `steps` steps. Returns the number of pages. */
static int
all(struct search_args args, int steps)
{
    char *after = memory_print("%s", "");
    int pages = 0;

    gathered[0] = '\0';
    for (; after; pages++) {
        struct page page;

        args.after = view_of(after);
        check(one_page(args, steps, &page) == DONE);
        gather(&page);
        free(page.bytes);
        free(after);
        after = page.next;
        check(!after || after[0] != '\0');
    }
    return pages;
}

static void
pages_cut_anywhere_give_the_same_result(void)
{
    static const struct {
        enum search_kind kind;
        const char *pattern;
        const char *has;
    } rows[] = {
        { SEARCH_LIST, "", "viking://resources/a/b/c/3.txt viking://resources/d " },
        { SEARCH_GLOB, "**/*.txt", "viking://resources/a/b/c/3.txt viking://resources/d/4.txt " },
        { SEARCH_GREP, "17$", "a/1.txt:217 viking://resources/a/b/2.txt:17 " },
    };

    begin();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct search_args args = { .kind = rows[i].kind,
            .path = view_of("/default/resources"),
            .pattern = view_of(rows[i].pattern) };
        char *whole;

        check(all(args, 1000000) == 1);
        check(strstr(gathered, rows[i].has));
        whole = view_dup(view_of(gathered));
        for (int steps = 1; steps < 8; steps++) {
            check(all(args, steps) > 1);
            if (strcmp(gathered, whole) != 0)
                fprintf(stderr, "cut after %d: %s\n", steps, gathered);
            check(strcmp(gathered, whole) == 0);
        }
        free(whole);
    }
    end();
}

static void
one_file_is_searched_in_pages_too(void)
{
    struct search_args args = { .kind = SEARCH_GREP,
        .path = view_of("/default/resources/a/1.txt"),
        .pattern = view_of("^17") };

    begin();
    for (int steps = 1; steps < 12; steps++) {
        all(args, steps);
        check(strncmp(gathered, "viking://resources/a/1.txt:17 viking://resources/a/1.txt:170 ",
                  61) == 0);
        check(strstr(gathered, ":179 ") && !strstr(gathered, ":180 "));
    }
    end();
}

static void
scopes_without_files_are_empty(void)
{
    static const enum search_kind kinds[] = { SEARCH_LIST, SEARCH_GLOB, SEARCH_GREP };
    struct page page;

    begin();
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        struct search_args args = { .kind = kinds[i], .pattern = view_of("a") };

        args.path = view_of("/new");
        check(all(args, 1000000) == 1 && !*gathered);
        args.path = view_of("/default/agent");
        check(all(args, 1000000) == 1 && !*gathered);
        args.path = view_of("/default/resources/none");
        check(one_page(args, 1000000, &page) == REFUSED && report.cause == CAUSE_NOT_FOUND);
    }
    end();
}

static void
a_search_that_takes_too_long_is_refused(void)
{
    struct search_args args = { .kind = SEARCH_GREP,
        .path = view_of("/default/resources"),
        .pattern = view_of("^(a+)+$") };
    struct page page;

    begin();
    run("printf '%%060d!' 0 | tr 0 a > %s/default/resources/hard");
    scan_into(&catalog, "local", place);
    check(one_page(args, 1000000, &page) == REFUSED && report.cause == CAUSE_INVALID_ARGUMENT);
    check(strstr(report.text, "takes too long") && !page.bytes);
    end();
}

static const struct test tests[] = {
    { "pages cut anywhere give the same result", pages_cut_anywhere_give_the_same_result },
    { "one file is searched in pages, too", one_file_is_searched_in_pages_too },
    { "scopes without files are empty", scopes_without_files_are_empty },
    { "a search that takes too long is refused", a_search_that_takes_too_long_is_refused },
};

TEST_MAIN(tests)
