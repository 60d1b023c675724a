#ifndef BASE_VIEW_H
#define BASE_VIEW_H

/*
 * view - a reference to bytes of another owner, without a NUL at the end. A view is valid until the
 * called function or handler returns. Copy the bytes to keep them.
 */

#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

struct view {
    const char *at;
    size_t length;
};

static inline struct view
view_of(const char *text)
{
    return (struct view){ text, strlen(text) };
}

static inline bool
view_equal(struct view a, struct view b)
{
    return a.length == b.length && (a.length == 0 || memcmp(a.at, b.at, a.length) == 0);
}

static inline bool
view_is(struct view view, const char *text)
{
    return view_equal(view, view_of(text));
}

/* The order of the bytes, as in strcmp(). */
static inline int
view_compare(struct view a, struct view b)
{
    const size_t common = a.length < b.length ? a.length : b.length;
    const int order = common > 0 ? memcmp(a.at, b.at, common) : 0;

    return order != 0 ? order : (a.length > b.length) - (a.length < b.length);
}

static inline bool
view_begins(struct view view, const char *prefix)
{
    const size_t length = strlen(prefix);

    return view.length >= length && (length == 0 || memcmp(view.at, prefix, length) == 0);
}

/* The view without its first `count` bytes. */
static inline struct view
view_after(struct view view, size_t count)
{
    return (struct view){ view.at + count, view.length - count };
}

/* A copy on the heap with a NUL at the end. The caller frees the copy. */
char *view_dup(struct view);

/* printf("%.*s", VIEW(v)) */
#define VIEW(view) (int) (view).length, (view).at

#endif
