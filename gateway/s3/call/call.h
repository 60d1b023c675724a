#ifndef GATEWAY_S3_CALL_CALL_H
#define GATEWAY_S3_CALL_CALL_H

/*
 * call - one S3 request, as an operation sees it.
 *
 * An operation, such as PutObject, reads the call, uses the connection `knarr` to the server, and
 * writes its reply or its refusal into the call. A refusal is an S3 error
 * (gateway/s3/wire/document.h), and the functions that can fail set one and return false.  The
 * operation never touches the client's connection, so it may go on after the client has left.
 */

#include "conf/served.h"
#include "gateway/core/upload.h"
#include "gateway/s3/call/service.h"
#include "gateway/s3/wire/payload.h"
#include "gateway/server/reader.h"
#include "gateway/server/relay.h"

#include <jansson.h>

enum level { SERVICE, BUCKET, OBJECT };

enum {               /* flags of an operation */
    WRITES = 1,      /* not for read-only keys */
    ADDS = 1024,     /* with WRITES: for add-only keys, too */
    HAS_CONTENT = 2, /* the body is an object or a part, of any size */
    COPIES = 4,      /* fits only with the header x-amz-copy-source */
    JOINS = 8,       /* x-amz-checksum-... describes the object, not the body */
    TAKES_LONG = 16, /* the client gets blanks until the XML is ready, against timeouts */
    IS_QUICK = 32,   /* the HTTP thread tries first, without asking the server */
    IN_REGIONS = 64, /* a region may answer by itself (gateway/region/region.h) */
    ONLY_PARTS = 128 /* with WRITES: no object changes yet */
};

/*
 * A region adds REGION_HEADER, with the position of its rows, to what it passes on. The answer to a
 * read then tells which state it shows: an object by its object_stamp(), and a bucket by a cursor
 * (transport/cursor.h) and a filter of the keys that have changed since that position.
 */
#define STAMP_HEADER "x-knarr-stamp"
#define CURSOR_HEADER "x-knarr-cursor"
#define CHANGED_HEADER "x-knarr-changed"

/* For a change that the client has not asked for. */
extern const struct knarr_write_options without_waiting;

/* A bucket and its directory. */
struct bucket_root {
    char *name, *uri;
    bool is_mapped; /* the directory belongs to OpenViking, and names are not escaped */
};

struct reply {
    int status;
    struct bytes headers; /* "Name\0value\0..." */
    struct bytes body;    /* XML, or content */
    char *type;           /* of content; NULL: the body is XML */
    char *uri;            /* not NULL: the content is in this file, not in `body` */
    int fd;               /* the open file, or -1 */
    struct reader part;   /* the bytes of the file */
    /* The receipt: the seq of the change that the fewest backups have, and its state on each. */
    uint64_t seq, acked;
    struct bytes copies;
};

struct call {
    struct request *request;
    struct s3_service *service;
    const struct operation *requested; /* known before the signature is checked; or NULL */
    const struct operation *operation; /* the same, from dispatch() on */
    struct head head;
    struct signature signature;
    struct payload payload;
    const struct conf_s3_key *access; /* the verified key */
    struct bucket_root bucket;        /* .name is NULL at the level SERVICE */
    struct view address;              /* the bucket's name as requested, unchecked; or NULL */
    const char *key;                  /* "" above the level OBJECT */
    struct upload *body;
    struct object_source *source;       /* of PutObject, on the heap */
    struct knarr_write_options options; /* the backups to wait for */
    uint64_t began_ns;                  /* since the epoch */
    /* gateway/s3/objects/settings.h, gateway/s3/public.h */
    json_t *settings;          /* of the bucket; NULL: not loaded */
    uint64_t settings_version; /* 0: no file */
    struct conf_s3_key anyone; /* the `access` of a call without a signature */
    int rights;                /* of such a call: MAY_READ, ... */
    struct bytes cors;         /* headers for every answer */
    struct form *form;         /* or NULL */

    struct knarr *knarr;
    struct reply reply;
    struct refusal refusal;
    bool is_checked, is_received;
    bool is_probe;   /* a health check, and no S3 request */
    bool is_waiting; /* after wait_begin() */
    uint64_t stamp;  /* of the object that was read; or 0 */

    /* In a region. */
    struct passage *passage;     /* gateway/region/passage.h; or NULL */
    bool is_local, is_passed_on; /* who has answered */
    uint64_t rights_version;     /* `keys` on the board, before the call was admitted */
    uint64_t stale_ms;           /* of our rows, during an outage; else 0 */
};

struct operation {
    const char *names; /* the valid values of the parameter x-id, with blanks between */
    const char *method;
    enum level level;
    const char *resource; /* the parameter that selects the operation, or NULL */
    bool (*run)(struct call *);
    int flags;
};

/* ---- call.c: the request ------------------------------------------------------------------- */

static inline const char *
call_header(const struct call *call, const char *name)
{
    return head_header(&call->head, name);
}

/*
 * Return true if the change is conditional.  An add-only key has the condition that the object does
 * not exist.
 */
static inline bool
call_has_condition(const struct call *call)
{
    return call->access->is_add_only || call_header(call, "if-match") ||
        call_header(call, "if-none-match") || call_header(call, "if-unmodified-since");
}

bool call_refuse_add_only(struct call *); /* returns false */
/* The same for a call without a key.  All reasons have one text, so the client learns no names. */
bool call_refuse_anonymous(struct call *);

/* Return a parameter of the query, or "". */
const char *call_query(const struct call *, const char *name);
/* Read a number from the query, and cap it at `max`.  Without the parameter, *number stays. */
bool call_number(struct call *, const char *name, uint64_t max, uint64_t *number);
/* Call `element` as xml_read() does, for the body. */
bool call_read_xml(struct call *, void (*element)(void *context, const char *path, char *text),
    void *context);

/*
 * Check the name and the right of the key, but not the existence.  Call bucket_root_fini() in any
 * case.
 */
bool bucket_root_init(struct call *, struct bucket_root *, struct view name);
void bucket_root_fini(struct bucket_root *);
bool bucket_exists(struct call *, const struct bucket_root *); /* false: a refusal */

/* ---- call.c: the reply --------------------------------------------------------------------- */

void replace_controls(char *text); /* with spaces */
void reply_header(struct call *, const char *name, struct view value);
void reply_number(struct call *, const char *name, uint64_t);
void reply_etag(struct call *, const char *etag);
void reply_clear(struct reply *); /* also removes the content and the receipt */

static inline bool
result_is(const struct knarr_result *result, enum cause cause)
{
    return strcmp(result->cause, cause_name(cause)) == 0;
}

/*
 * Return true if the client has only a link or a form, or no signature.  Such a client learns
 * nothing about the backups.
 */
bool call_is_guest(const struct call *);
/* Refuse the call with the server's message, or for a guest only with the cause. */
void call_fail(struct call *, enum cause, const char *message);
/* Return true after KNARR_DONE, else set a refusal.  Clear the result. */
bool call_succeeded(struct call *, struct knarr_result *);
/* The same for the change that the client asked for.  The reply gets the receipt. */
bool call_changed(struct call *, struct knarr_result *);

/* ---- reply.c ------------------------------------------------------------------------------- */

/* Turn the reply or the refusal into the answer of the request. */
void call_answer(struct call *);
/* Run an operation with TAKES_LONG in another job, and answer. */
void call_run_long(struct call *);

#endif
