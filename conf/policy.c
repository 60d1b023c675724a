#include "conf/policy.h"

#include "base/memory.h"
#include "base/names/path.h"

#include <ctype.h>
#include <sys/param.h>
#include <uthash.h>
#include <xxhash.h>

struct row { /* an extension or a path, and the first rule with this key */
    UT_hash_handle hh;
    size_t rule;
    char key[];
};

struct limit {
    uint64_t max_bytes;
    size_t rule;
};

struct policies {
    struct policy *rules;
    size_t count;
    struct row *extensions, *paths;
    struct limit *limits; /* in the order of the rules, with decreasing sizes */
    size_t limit_count;
};

void
policies_begin(struct policies **self, size_t index, char *take_text)
{
    struct policies *p = *self ? *self : memory_new(sizeof *p);

    p->rules = memory_resize(p->rules, (p->count + 1) * sizeof *p->rules);
    p->rules[p->count++] = (struct policy){ index, take_text };
    *self = p;
}

static void
add_row(struct row **rows, const char *key, size_t rule)
{
    struct row *row;

    HASH_FIND_STR(*rows, key, row);
    if (row)
        return;
    row = memory_new(sizeof *row + strlen(key) + 1);
    row->rule = rule;
    strcpy(row->key, key);
    HASH_ADD_KEYPTR(hh, *rows, row->key, strlen(key), row);
}

void
policies_add_extensions(struct policies *self, const struct extensions *list)
{
    for (size_t i = 0; i < list->count; i++)
        add_row(&self->extensions, list->at[i], self->count - 1);
}

void
policies_add_path(struct policies *self, const char *path)
{
    add_row(&self->paths, path, self->count - 1);
}

/*
 * Add the limit, unless an earlier rule has an equal or smaller limit, and so always matches first.
 */
void
policies_add_limit(struct policies *self, uint64_t max_bytes)
{
    if (self->limit_count > 0 && self->limits[self->limit_count - 1].max_bytes <= max_bytes)
        return;
    self->limits = memory_resize(self->limits, (self->limit_count + 1) * sizeof *self->limits);
    self->limits[self->limit_count++] = (struct limit){ max_bytes, self->count - 1 };
}

static void
free_rows(struct row *rows)
{
    struct row *row, *next;

    HASH_ITER(hh, rows, row, next)
    {
        HASH_DEL(rows, row);
        free(row);
    }
}

void
policies_free(struct policies **self)
{
    struct policies *p = *self;

    if (!p)
        return;
    free_rows(p->extensions);
    free_rows(p->paths);
    for (size_t i = 0; i < p->count; i++)
        free(p->rules[i].text);
    free(p->rules);
    free(p->limits);
    free(p);
    *self = NULL;
}

/* ---- matching ------------------------------------------------------------------------- */

static size_t
first_by_extension(const struct policies *self, struct view path)
{
    struct view extension = extension_of(path);
    char folded[NAME_BYTES_MAX];
    const struct row *row;

    if (!self->extensions || extension.length == 0 || extension.length > sizeof folded)
        return self->count;
    for (size_t i = 0; i < extension.length; i++)
        folded[i] = (char) tolower((unsigned char) extension.at[i]);
    HASH_FIND(hh, self->extensions, folded, extension.length, row);
    return row ? row->rule : self->count;
}

static size_t
first_by_size(const struct policies *self, uint64_t size)
{
    for (size_t i = 0; i < self->limit_count; i++)
        if (size > self->limits[i].max_bytes)
            return self->limits[i].rule;
    return self->count;
}

static size_t
first_by_path(const struct policies *self, struct view path)
{
    size_t first = self->count;
    const struct row *row;

    for (; self->paths && path.length > 1; path = path_parent(path)) {
        HASH_FIND(hh, self->paths, path.at, path.length, row);
        if (row && row->rule < first)
            first = row->rule;
    }
    return first;
}

const struct policy *
policies_match(const struct policies *self, struct view path, uint64_t size)
{
    size_t by_extension, by_size, by_path, first;

    if (!self)
        return NULL;
    by_extension = first_by_extension(self, path);
    by_size = first_by_size(self, size);
    by_path = first_by_path(self, path);
    first = MIN(by_path, MIN(by_extension, by_size));
    return first < self->count ? &self->rules[first] : NULL;
}

bool
policies_distinguish(const struct policies *self, const char *directory, const char *to)
{
    for (const struct row *row = self ? self->paths : NULL; row; row = row->hh.next)
        if (path_is_under(view_of(row->key), view_of(directory)) ||
            path_is_under(view_of(row->key), view_of(to)))
            return true;
    return self && first_by_path(self, view_of(directory)) != first_by_path(self, view_of(to));
}

void
policies_each_rule(const struct policies *self, void (*each)(void *context, const struct policy *),
    void *context)
{
    for (size_t i = 0; self && i < self->count; i++)
        each(context, &self->rules[i]);
}

static bool
rows_equal(const struct row *a, const struct row *b)
{
    for (const struct row *row = a; row; row = row->hh.next) {
        const struct row *other;

        HASH_FIND_STR(b, row->key, other);
        if (!other || other->rule != row->rule)
            return false;
    }
    return HASH_COUNT(a) == HASH_COUNT(b);
}

bool
policies_equal(const struct policies *a, const struct policies *b)
{
    if (!a || !b)
        return a == b;
    if (a->count != b->count || a->limit_count != b->limit_count)
        return false;
    for (size_t i = 0; i < a->limit_count; i++)
        if (a->limits[i].max_bytes != b->limits[i].max_bytes ||
            a->limits[i].rule != b->limits[i].rule)
            return false;
    return rows_equal(a->extensions, b->extensions) && rows_equal(a->paths, b->paths);
}

static uint64_t
rows_digest(const struct row *row)
{
    uint64_t sum = 0;

    for (; row; row = row->hh.next)
        sum += XXH3_64bits(row->key, strlen(row->key));
    return sum;
}

uint64_t
policies_digest(const struct policies *self)
{
    if (!self)
        return 0;
    return rows_digest(self->extensions) + rows_digest(self->paths) +
        (self->limit_count > 0 ? self->limits[self->limit_count - 1].max_bytes + 1 : 0);
}

static uint64_t
key_digest(const struct policy *rule, size_t end, const char *key)
{
    return rule->index < end ? XXH3_64bits_withSeed(key, strlen(key), rule->index) : 0;
}

uint64_t
policies_ordered_digest(const struct policies *self, size_t end)
{
    uint64_t sum = 0;

    if (!self)
        return 0;
    for (const struct row *row = self->extensions; row; row = row->hh.next)
        sum += key_digest(&self->rules[row->rule], end, row->key);
    for (const struct row *row = self->paths; row; row = row->hh.next)
        sum += key_digest(&self->rules[row->rule], end, row->key);
    for (const struct limit *at = self->limits; at && at < self->limits + self->limit_count; at++)
        sum += key_digest(&self->rules[at->rule], end, "") * (at->max_bytes + 1);
    return sum;
}

/* ---- paths, extensions and limits ------------------------------------------------------- */

size_t
policies_path_count(const struct policies *self)
{
    return self ? HASH_COUNT(self->paths) : 0;
}

void
policies_each_path(const struct policies *self, void (*each)(void *context, const char *path),
    void *context)
{
    for (const struct row *row = self ? self->paths : NULL; row; row = row->hh.next)
        each(context, row->key);
}

size_t
policies_extension_count(const struct policies *self)
{
    return self ? HASH_COUNT(self->extensions) : 0;
}

void
policies_each_extension(const struct policies *self,
    void (*each)(void *context, const char *extension), void *context)
{
    for (const struct row *row = self ? self->extensions : NULL; row; row = row->hh.next)
        each(context, row->key);
}

void
policies_each_limit(const struct policies *self, void (*each)(void *context, uint64_t max_bytes),
    void *context)
{
    for (size_t i = 0; self && i < self->limit_count; i++)
        each(context, self->limits[i].max_bytes);
}
