#include "gateway/server/sessions.h"

#include "base/memory.h"
#include "client/confine.h"
#include "gateway/request/request.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

enum { IDLE_MAX = 64 };

struct idle {
    struct knarr *knarr;
    char *account, *user;
};

struct sessions {
    const char *endpoint;
    struct knarr_identity identity;
    pthread_mutex_t mutex;
    struct idle idle[IDLE_MAX]; /* sorted by last use, the oldest first */
    size_t count;
};

struct sessions *
sessions_new(const char *endpoint, const struct knarr_identity *identity)
{
    struct sessions *self = memory_new(sizeof *self);

    self->endpoint = endpoint;
    self->identity = *identity;
    pthread_mutex_init(&self->mutex, NULL);
    return self;
}

static struct idle
take_at(struct sessions *self, size_t i)
{
    const struct idle found = self->idle[i];

    self->count--;
    memmove(&self->idle[i], &self->idle[i + 1], (self->count - i) * sizeof found);
    return found;
}

static void
idle_fini(struct idle *idle)
{
    knarr_close(&idle->knarr);
    free(idle->account);
    free(idle->user);
}

/* Take the session with the latest use, because the server may have closed older sessions. */
static struct knarr *
take_idle(struct sessions *self, const char *account, const char *user, struct visitor visitor)
{
    struct idle found = { NULL, NULL, NULL };

    pthread_mutex_lock(&self->mutex);
    for (size_t i = self->count; i-- > 0 && !found.knarr;)
        if (strcmp(self->idle[i].account, account) == 0 && strcmp(self->idle[i].user, user) == 0 &&
            session_is_for(self->idle[i].knarr, visitor))
            found = take_at(self, i);
    pthread_mutex_unlock(&self->mutex);
    free(found.account);
    free(found.user);
    return found.knarr;
}

static struct knarr *
take(struct sessions *self, const char *account, const char *user, struct visitor visitor,
    struct knarr_result *result)
{
    struct knarr_identity identity = self->identity;
    struct knarr *found = take_idle(self, account, user, visitor);

    identity.account = account;
    identity.user = user;
    return found ? found : session_open_for(self->endpoint, &identity, visitor, result);
}

struct knarr *
session_take_idle(struct sessions *self, const struct identity *who)
{
    return take_idle(self, who->account, who->user, who->visitor);
}

struct knarr *
session_take_for(struct sessions *self, const struct identity *who, struct knarr_result *result)
{
    return take(self, who->account, who->user, who->visitor, result);
}

struct knarr *
session_take(struct sessions *self, const char *account, const char *user,
    struct knarr_result *result)
{
    return take(self, account, user, (struct visitor){ .kind = VISITOR_NOBODY }, result);
}

void
session_return(struct sessions *self, struct knarr **knarr, const char *account, const char *user)
{
    struct idle oldest = { NULL, NULL, NULL };

    if (!*knarr)
        return;
    session_confine(*knarr, false);
    pthread_mutex_lock(&self->mutex);
    if (self->count == IDLE_MAX)
        oldest = take_at(self, 0);
    self->idle[self->count++] = (struct idle){ *knarr, memory_copy(account, strlen(account)),
        memory_copy(user, strlen(user)) };
    pthread_mutex_unlock(&self->mutex);
    *knarr = NULL;
    idle_fini(&oldest);
}
