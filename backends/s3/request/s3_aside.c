/*
 * Background requests: useful but not required, so no caller waits for the result.
 */
#include "backends/s3/s3_internal.h"

struct aside {
    struct job job; /* must be first */
    char *query;    /* of a DELETE; or NULL */
    char *text;     /* the body of a PUT; NULL: a DELETE */
    char key[];
};

static enum outcome
run(struct job *job)
{
    struct aside *aside = (struct aside *) job;
    char *query = aside->query;

    aside->query = NULL;
    return aside->text ? ask_put(job, aside->key, view_of(aside->text))
                       : ask_plain(job, HTTP_DELETE, aside->key, query);
}

static void
aside_free(struct job *job)
{
    struct aside *aside = (struct aside *) job;

    free(aside->query);
    free(aside->text);
    free(aside);
}

static void
start(struct backend *self, const char *key, char *take_query, char *take_text)
{
    struct aside *aside = memory_new(sizeof *aside + strlen(key) + 1);

    memcpy(aside->key, key, strlen(key));
    aside->query = take_query;
    aside->text = take_text;
    aside->job.is_detached = true;
    job_start(self, &aside->job, run, aside_free);
}

void
delete_aside(struct backend *self, const char *key, char *take_query)
{
    start(self, key, take_query, NULL);
}

void
put_aside(struct backend *self, const char *key, char *take_text)
{
    start(self, key, NULL, take_text);
}
