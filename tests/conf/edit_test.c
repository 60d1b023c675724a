/*
 * edit_test - changes of single values in the text.
 */
#include "conf/text/edit.h"

#include "base/bytes.h"
#include "conf/text/comments.h"
#include "tests/check.h"

enum { ROUNDS = 20000 };

static void
the_layout_stays(void)
{
    static const char *const rows[][4] = {
        /* text, key, value, result or NULL */
        { "{}", "a.b[]", "1", "{\"a\": {\"b\": [1]}}" },
        { "{\n}", "a.b", "1", "{\n  \"a\": {\n    \"b\": 1\n  }\n}" },
        { "{\r\n\t\"a\": 1 // }\r\n}", "b", "2", "{\r\n\t\"a\": 1, // }\r\n\t\"b\": 2\r\n}" },
        { "{\n \"a\": 1,\n}", "b", "2", "{\n \"a\": 1,\n \"b\": 2,\n}" },
        { "{\n \"a\": 1, // x\n \"b\": 2\n}", "b", NULL, "{\n \"a\": 1 // x\n}" },
        { "\xef\xbb\xbf{ \"a\": ${A} }", "b", "2", "\xef\xbb\xbf{ \"a\": ${A}, \"b\": 2 }" },
        { "{\"\\u0061\": null}", "a['b.c']", "2", "{\"\\u0061\": {\"b.c\": 2}}" },
        { "[$A, {\"name\": \"0\"}]", "['0']", NULL, "[$A]" },
        { "{\"a\": $A}", "a.b", "1", NULL },
        { "[1]", "[1]", "1", NULL },
        { "[1]", "[]", NULL, NULL },
        { "{}", "a.", "1", NULL },
        { "{}", "", "1", NULL },
    };
    struct report report;

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        char *text = memory_print("%s", rows[i][0]);

        check((edit_text(&text, rows[i][1], rows[i][2], &report) == DONE) == (rows[i][3] != NULL));
        check(!rows[i][3] || strcmp(text, rows[i][3]) == 0);
        free(text);
    }
}

static size_t
below(size_t limit)
{
    static unsigned seed = 1;

    return (size_t) rand_r(&seed) % limit;
}

#define ANY(list) (list)[below(sizeof(list) / sizeof *(list))]

static const char *const names[] = { "a", "b", "c", "d" };

/* Add a token, and random blanks and comments.  Each comment has one '#'. */
static void
add_token(struct bytes *text, const char *token)
{
    static const char *const gaps[] = { "", " ", "\n", "\r\n\t", "\n  ", "// #ä \"a\": [, /*\n",
        "/*/ #},\n\" */" };

    bytes_add_text(text, token);
    for (size_t count = below(3); count > 0; count--)
        bytes_add_text(text, ANY(gaps));
}

static void
add_container(struct bytes *text, int depth)
{
    static const char *const leaves[] = { "-1.5", "true", "\"//\"", "\"\\\\\"",
        "\"\\\"],/*${A}\"" };
    const bool is_object = below(2);

    add_token(text, is_object ? "{" : "[");
    for (size_t left = below(4); left > 0; left--) {
        if (is_object) {
            add_token(text, (char[]){ '"', *names[left], '"', '\0' });
            add_token(text, ":");
        }
        if (depth > 0 && below(2))
            add_container(text, depth - 1);
        else
            add_token(text, ANY(leaves));
        add_token(text, left > 1 || below(2) ? "," : "");
    }
    add_token(text, is_object ? "}" : "]");
}

static json_t *
parsed(const char *text)
{
    size_t length;
    char *plain = comments_blank(&(struct conf_reader){ .problems = &(struct conf_problems){ 0 } },
        view_of(text), &length);
    json_t *json = json_loadb(plain, length, JSON_REJECT_DUPLICATES, NULL);

    check(json);
    free(plain);
    return json;
}

static size_t
count_comments(const char *text)
{
    return strchr(text, '#') ? 1 + count_comments(strchr(text, '#') + 1) : 0;
}

enum edit_kind { ADDED, REPLACED, REMOVED };

/* Change a random value of the tree, and write its key. */
static enum edit_kind
change_tree(json_t *parent, char *key)
{
    const bool is_object = json_is_object(parent);
    const size_t index = below(4);
    json_t *child =
        is_object ? json_object_get(parent, names[index]) : json_array_get(parent, index);

    key += is_object ? snprintf(key, 8, "['%s']", names[index])
        : child      ? snprintf(key, 8, "[%c]", '0' + (int) index)
                     : snprintf(key, 8, "[]");
    if ((json_is_object(child) || json_is_array(child)) && below(4))
        return change_tree(child, key);
    if (child && below(2)) {
        check((is_object ? json_object_del(parent, names[index])
                         : json_array_remove(parent, index)) == 0);
        return REMOVED;
    }
    if (is_object)
        json_object_set_new(parent, names[index], json_object());
    else if (json_array_set_new(parent, index, json_object()) != 0)
        json_array_append_new(parent, json_object());
    return child ? REPLACED : ADDED;
}

static void
edit_and_compare(char **text, json_t *tree, bool is_plain)
{
    const size_t comments = count_comments(*text);
    struct report report;
    char key[128];
    const enum edit_kind kind = change_tree(tree, key);
    json_t *found;

    check(edit_text(text, key, kind == REMOVED ? NULL : "{}", &report) == DONE);
    found = is_plain ? json_loads(*text, JSON_REJECT_DUPLICATES, NULL) : parsed(*text);
    check(json_equal(found, tree));
    check(kind != ADDED || count_comments(*text) == comments);
    json_decref(found);
}

static void
a_text_changes_like_its_tree(void)
{
    for (int round = 0; round < ROUNDS; round++) {
        const bool is_plain = below(4) == 0;
        struct bytes random = { NULL, 0, 0 };
        json_t *tree;
        char *text;

        add_container(&random, 3);
        tree = parsed(bytes_text(&random));
        text = is_plain ? json_dumps(tree, JSON_INDENT(below(3))) : view_dup(bytes_view(&random));
        for (int i = 0; i < 5; i++)
            edit_and_compare(&text, tree, is_plain);
        json_decref(tree);
        bytes_free(&random);
        free(text);
    }
}

static char *
nonsense(const char *start, size_t most)
{
    static const char *const parts[] = { "{", "}", "[", "]", "[]", "[0]", ",", ":", "\"",
        "\"a\":", "a", ".", "'", "\\", "/", "*", "${", " ", "\n", "null" };
    struct bytes text = { NULL, 0, 0 };

    bytes_add_text(&text, start);
    for (size_t count = below(most); count > 0; count--)
        bytes_add_text(&text, ANY(parts));
    bytes_text(&text);
    return memory_resize(text.at, text.length + 1); /* for the sanitizer */
}

static void
nonsense_is_edited_or_refused(void)
{
    for (int round = 0; round < 10 * ROUNDS; round++) {
        char *text = nonsense(round % 2 ? "{" : "[", 12), *key = nonsense(round % 2 ? "a" : "", 4);
        struct report report = { .text = "" };

        check(edit_text(&text, key, below(2) ? "1" : NULL, &report) == DONE || *report.text);
        free(text);
        free(key);
    }
}

static const struct test tests[] = {
    { "the layout stays", the_layout_stays },
    { "a text changes like its tree", a_text_changes_like_its_tree },
    { "nonsense is edited or refused", nonsense_is_edited_or_refused },
};

TEST_MAIN(tests)
