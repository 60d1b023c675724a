#ifndef ACTORS_PLACE_H
#define ACTORS_PLACE_H

/*
 * place - what marks a place as ours, and as this one and no other.
 *
 *     /.knarr-place        the marker: whose place this is (actors/marker.h)
 *     /backend_meta.json   OpenViking's storage shape guard: empty for plaintext
 *
 * Kinds that keep nothing over a restart have no marker.  But a worker may have such a place while the
 * server sees it from afar: then the worker puts a new id there whenever it starts, which says what it is.
 * Another one of these is the same place, and empty.
 */

#include "actors/marker.h"

/* How its files are stored: as the guard says, or where there is none, all that there are. */
enum shape { SHAPE_UNKNOWN, SHAPE_PLAIN, SHAPE_SEALED, SHAPE_MIXED };

struct place {
    struct marker marker;
    bool is_empty; /* nothing but our own files, and what systems put on each disk */
    enum shape shape;
    bool has_other_key; /* sealed, and with none of the keys that we have */
    bool has_old_guard; /* sealed with a root key that is retired */
};

/* Look, and change nothing. */
enum outcome place_look(const struct backend_kind *, const struct backend_args *, struct place *,
    struct report *);
/* One question, however far the place is. */
enum outcome place_read_marker(const struct backend_kind *, const struct backend_args *,
    struct marker *, struct report *);
/*
 * Is it the one with this id?  If not, RETRY: it may not be mounted.  One question, however far it is.
 * `began_anew`: it is, but what was there is gone.
 */
enum outcome place_identify(const struct backend_kind *, const struct backend_args *,
    const char *id, bool *began_anew, struct report *);

/* Of a kind that keeps nothing over a restart: a new id, each time. */
enum outcome place_mark_fleeting(const struct backend_kind *, struct backend *, struct report *);
bool place_is_fleeting(const char *id);
/* The place had this id, and was found with that one. */
bool place_began_anew(const char *id, const char *found);

/*
 * Write the marker, with all that `wanted` says; without an id there, the place keeps its own or gets
 * one.  NULL: the place only needs an id.  RETRY if another process uses the directory.  What cannot be
 * marked has no id.
 * Where there is no guard, or another one than is wanted, all files are looked at: then there
 * is one if they are, or are to be, as is wanted, and else none.
 */
enum outcome place_mark(const struct backend_kind *, const struct backend_args *,
    const struct marker *wanted, struct place *, struct report *);

/* Is this a name that systems, or knarr, put at the top of each place? */
bool place_is_own_name(const char *name);

/* Is it as the configuration has it?  If not, REFUSED says what is the matter, and what to do. */
enum outcome place_check_shape(const struct place *, const struct backend_args *, struct report *);

/* place_shape.c: what all files of a place say, where there is no guard. */
enum outcome place_find_shape(const struct backend_kind *, struct backend *,
    const struct backend_args *, struct place *, struct report *);

#endif
