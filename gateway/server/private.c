#include "gateway/server/private.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/names/object.h"
#include "gateway/core/context.h"

#include <fcntl.h>
#include <pthread.h>
#include <strings.h>

/* The list, as of one version of its file. */
static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static struct bytes marks;
static struct stat version;

static bool
is_same(const struct stat *a, const struct stat *b)
{
    return a->st_ino == b->st_ino && a->st_size == b->st_size &&
        memcmp(&a->st_ctim, &b->st_ctim, sizeof a->st_ctim) == 0;
}

/* Lock the list, and bring it up to date. Returns false, without the lock, if it cannot be read. */
static bool
lock_marks(const struct conf *conf)
{
    AUTO_FREE char *file = memory_print("%s" PRIVACY_FILE, conf->workspace);
    struct stat now;

    if (disk->statat(AT_FDCWD, file, &now) != 0)
        return false;
    pthread_mutex_lock(&mutex);
    if (is_same(&now, &version))
        return true;
    marks.length = 0;
    version = (struct stat){};
    if (!privacy_read(conf->workspace, &marks)) {
        pthread_mutex_unlock(&mutex);
        return false;
    }
    version = now;
    return true;
}

/* The primary's disk may ignore case. A bucket holds no folder's copy. */
bool
private_may_cover(const struct conf *conf, const char *path)
{
    struct privacy_mark mark;
    bool is_covered = false;

    if (path_is_in_buckets(view_of(path)))
        return false;
    if (!lock_marks(conf))
        return true;
    for (struct view rest = bytes_view(&marks); !is_covered && privacy_next(&rest, &mark);) {
        const size_t length = strlen(mark.path);

        is_covered = strncasecmp(path, mark.path, length) == 0 && path[length] == '/';
    }
    pthread_mutex_unlock(&mutex);
    return is_covered;
}

bool
private_is_closed(const struct request *request, const char *path)
{
    const struct identity *who = &request->identity;
    [[gnu::cleanup(bytes_free)]] struct bytes all = {}, closed = {};

    if (privacy_reaches_all(who->visitor))
        return false;
    if (!privacy_read(request->gateway->conf->workspace, &all))
        return true;
    closed = privacy_closed(bytes_view(&all), who->visitor, who->account, who->user);
    return path ? privacy_top_of(bytes_view(&closed), view_of(path)) != nullptr : closed.length > 0;
}

bool
private_shows_all(const struct request *request)
{
    return request->identity.role == ROLE_ROOT && !private_is_closed(request, nullptr);
}
