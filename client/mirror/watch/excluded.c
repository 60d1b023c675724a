/*
 * excluded - deals with the entries of the copy that the folder's excludes match.
 *
 * A typo in ov.conf must not empty the copy, so these entries are held until the excludes are
 * *confirmed*. That happens in one of three ways:
 *
 *     `folder add` or `config set` has listed the files, and got --yes
 *     `accept` has done the same
 *     a whole comparison has found no such entry
 *
 * The server remembers the confirmation until the excludes change, or the primary is recovered.
 * Meanwhile such entries simply go, for example if a rename has moved files under a pattern.
 */

#include "base/names/patterns.h"
#include "client/mirror/watch/watcher.h"

#include <stdlib.h>

bool
excluded_take(struct watcher *self, const struct copy_item *stored)
{
    if (!patterns_match(self->plan.excludes, stored->path, stored->is_directory))
        return false;
    job_add(&self->excluded, stored->path);
    if (self->are_excludes_confirmed)
        job_add(&self->paths[BACKGROUND], stored->path);
    return true;
}

void
excluded_forget(struct watcher *self, const char *path)
{
    job_drop(&self->excluded, job_find(self->excluded, path));
}

void
excluded_look_again(struct watcher *self, const char *directory)
{
    for (const struct watch_job *job = self->excluded; job; job = job->hh.next)
        if (watch_is_within(job->path, directory))
            job_add(&self->paths[BACKGROUND], job->path);
}

void
excluded_confirm(struct watcher *self)
{
    if (self->are_excludes_confirmed)
        return;
    self->are_excludes_confirmed = true;
    self->report_ms = 0;
    excluded_look_again(self, "");
}

const struct watch_job *
excluded_held(const struct watcher *self)
{
    return self->are_excludes_confirmed || !self->has_compared ? NULL : self->excluded;
}

bool
excluded_clear_path(struct watcher *self, char *path)
{
    struct copy_item stored = { .path = path };
    bool is_there;

    if (!job_find(self->excluded, path))
        return true;
    is_there = copy_stat_remote(&self->plan, &stored) &&
        patterns_match(self->plan.excludes, path, stored.is_directory);
    free(stored.hash);
    if (self->plan.has_failed || (is_there && !self->are_excludes_confirmed))
        return false;
    if (is_there)
        watch_remove(self, &stored);
    else
        excluded_forget(self, path);
    return true;
}
