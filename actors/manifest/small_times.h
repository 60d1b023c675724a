#ifndef ACTORS_MANIFEST_SMALL_TIMES_H
#define ACTORS_MANIFEST_SMALL_TIMES_H
/*
 * small_times - tells from a hash which modification time a small copy with that content has.
 *
 * The index finds a small copy only by its hash and its time together, because that makes writing
 * cheap (index.c). A reader who knows the content under another name may know another time, as after
 * `cp`. That is rare, so this table lives only in memory, and the first such reader fills it in one
 * pass over the index. From then on, it follows the index. When it is full, we drop it, and the next
 * reader makes a larger one.
 *
 * An answer is only a hint: the copy may be gone, and the key is just the start of the hash.
 */
#include <stddef.h>
#include <stdint.h>

struct manifest;

struct small_time {
    uint64_t key; /* a manifest_key(); 0: the slot is free */
    uint64_t mtime_ns;
};

/* A hash table with linear probing. Zeros: nobody has needed it yet. */
struct small_times {
    struct small_time *slots;
    size_t capacity;
    size_t count;
};

/* Note a new copy, if the table exists. Of several copies with one content, the last one counts. */
void small_times_put(struct small_times *, struct small_time);
/* Return the slot of this key, which is free if no small copy has it. */
struct small_time small_times_get(struct manifest *, uint64_t key);
void small_times_fini(struct small_times *);

#endif
