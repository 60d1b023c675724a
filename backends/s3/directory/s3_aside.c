/*
 * Background requests: useful but not required, so no caller waits for the result.
 */
#include "backends/s3/s3_internal.h"

#include <utlist.h>

struct aside {
    struct ask ask; /* must be first */
    struct aside *prev, *next;
    struct bytes body;
};

static void
aside_free(struct backend *self, struct aside *aside)
{
    DL_DELETE(self->asides, aside);
    ask_end(&aside->ask);
    bytes_free(&aside->body);
    free(aside);
}

void
asides_free(struct backend *self)
{
    while (self->asides)
        aside_free(self, self->asides);
}

static void
on_heard(struct ask *ask, enum outcome outcome, const struct report *report)
{
    (void) outcome;
    (void) report;
    aside_free(ask->place, (struct aside *) ask);
}

static void
begin(struct backend *self, struct aside *aside, enum http_method method, const char *key)
{
    DL_APPEND(self->asides, aside);
    aside->ask.method = method;
    aside->ask.key = memory_copy(key, strlen(key));
    aside->ask.heard = on_heard;
    ask_begin(self, &aside->ask);
}

void
ask_aside(struct backend *self, enum http_method method, const char *key, char *take_query)
{
    struct aside *aside = memory_new(sizeof *aside);

    aside->ask.query = take_query;
    begin(self, aside, method, key);
}

void
put_aside(struct backend *self, const char *key, struct bytes *take)
{
    struct aside *aside = memory_new(sizeof *aside);

    aside->body = *take;
    *take = (struct bytes){ NULL, 0, 0 };
    aside->ask.body = (struct view){ aside->body.at, aside->body.length };
    begin(self, aside, HTTP_PUT, key);
}
