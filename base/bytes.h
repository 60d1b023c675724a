#ifndef BASE_BYTES_H
#define BASE_BYTES_H

/*
 * bytes - a buffer that grows. A zeroed struct is an empty buffer.
 */

#include "base/memory.h"
#include "base/view.h"

struct bytes {
    char *at;
    size_t length, capacity;
};

/* Reserve `count` more bytes and return their address. The caller writes and counts the bytes. */
static inline char *
bytes_more(struct bytes *bytes, size_t count)
{
    if (bytes->capacity - bytes->length < count) {
        bytes->capacity = bytes->length + count > 2 * bytes->capacity ? bytes->length + count
                                                                      : 2 * bytes->capacity;
        bytes->at = memory_resize(bytes->at, bytes->capacity);
    }
    return bytes->at + bytes->length;
}

static inline void
bytes_add(struct bytes *bytes, struct view more)
{
    if (more.length > 0)
        memcpy(bytes_more(bytes, more.length), more.at, more.length);
    bytes->length += more.length;
}

static inline void
bytes_add_text(struct bytes *bytes, const char *text)
{
    bytes_add(bytes, view_of(text));
}

/* The content with a NUL after it. Valid until the next change. */
static inline char *
bytes_text(struct bytes *bytes)
{
    *bytes_more(bytes, 1) = '\0';
    return bytes->at;
}

static inline struct view
bytes_view(const struct bytes *bytes)
{
    return (struct view){ bytes->at ? bytes->at : "", bytes->length };
}

/* For a buffer that holds a list of texts, each with its NUL: true if this text is among them. */
static inline bool
bytes_has_text(const struct bytes *list, const char *text)
{
    for (size_t at = 0; at < list->length; at += strlen(list->at + at) + 1)
        if (strcmp(list->at + at, text) == 0)
            return true;
    return false;
}

static inline void
bytes_free(struct bytes *bytes)
{
    free(bytes->at);
    *bytes = (struct bytes){ NULL, 0, 0 };
}

#endif
