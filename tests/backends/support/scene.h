#ifndef TESTS_BACKENDS_SCENE_H
#define TESTS_BACKENDS_SCENE_H

/*
 * scene - a backend at an empty place, and short functions for the requests of tests.
 *
 * The scene keeps the last report.
 */

#include "backends/backend.h"
#include "tests/check.h"

struct scene;

/* The backend under test. */
struct subject {
    const char *kind;
    char *(*place_new)(void); /* an empty place; the name is on the heap */
    void (*place_remove)(const char *place);
    const struct backend_kind *wrapper;      /* NULL, or the wrapper around the kind */
    void (*begun)(struct scene *);           /* NULL, or creates the initial state */
    const struct encrypted_args *encrypted;  /* of the wrapper, or NULL */
    void (*complete)(struct backend_args *); /* NULL, or adds further arguments for open */
    int steps;         /* of the random sequence; 0: a default that is quick without a network */
    size_t path_bytes; /* the longest supported path; 0: PATH_BYTES_MAX */
};

static inline size_t
longest_path(const struct subject *subject)
{
    return subject->path_bytes ? subject->path_bytes : PATH_BYTES_MAX;
}

struct scene {
    const struct subject *subject;
    const struct backend_kind *kind;
    struct backend *backend;
    char *place;
    uint64_t seq;
    struct report report;
    struct entry entry;            /* of the last lookup or read */
    size_t got;                    /* by the last read */
    struct attributes *attributes; /* for the next lookups and reads; or NULL */
};

/* Does the place store modes? Uses the entry of the last lookup. */
static inline bool
keeps_mode(const struct scene *scene)
{
    return scene->kind->traits & STORES_MODES && !scene->entry.has_no_mode;
}

static inline struct blocking
scene_place(const struct scene *scene)
{
    return (struct blocking){ scene->kind, scene->backend, NULL };
}

void scene_begin(struct scene *, const struct subject *);
void scene_end(struct scene *);
struct backend *scene_open(struct scene *, bool is_reader); /* another handle */

/* A change in progress, and its result. A PUT ends with its last byte, or with a failure. */
struct act {
    struct upload upload;
    struct scene *scene;
    int endings;
    enum outcome outcome;
    struct report report;
};

void act_begin(struct act *, struct scene *, struct change);
void act_write(struct act *, const void *bytes, size_t length);
void act_finish(struct act *);
void act_cancel(struct act *);
enum outcome act_wait(struct act *);

enum outcome change(struct scene *, struct change); /* not PUT */
enum outcome put(struct scene *, const char *path, const char *text);
enum outcome put_bytes(struct scene *, const char *path, const void *bytes, size_t size,
    uint32_t mode);
enum outcome make(struct scene *, const char *path);
enum outcome drop(struct scene *, const char *path); /* REMOVE */
enum outcome drop_tree(struct scene *, const char *path);
enum outcome move(struct scene *, const char *path, const char *to);
enum outcome link_file(struct scene *, const char *path, const char *to);
enum outcome set_mode(struct scene *, const char *path, uint32_t mode);
enum outcome flush(struct scene *);

enum outcome lookup(struct scene *, const char *path);
enum outcome read_at(struct scene *, const char *path, uint64_t offset, void *into, size_t length,
    uint64_t if_version);

bool is_nothing(struct scene *, const char *path);
bool is_directory(struct scene *, const char *path);
bool is_file(struct scene *, const char *path, const char *text);

/*
 * List the names after `after`, page by page. Each name ends with '|'. The caller frees the result.
 */
char *names_after(struct scene *, const char *path, const char *after, size_t limit);
bool names_are(struct scene *, const char *path, const char *expected);
enum outcome list_page(struct scene *, const char *path, const char *after, size_t limit,
    size_t *count, bool *has_more, char last[NAME_BYTES_MAX + 1]);

#endif
