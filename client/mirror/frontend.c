#include "client/mirror/frontend.h"

#include "base/system/nofollow.h"

#include "base/health/remedy.h"

#include <stdarg.h>

bool
frontend_allows(const struct frontend *self, struct knarr *knarr, const char *uri,
    struct tree_file target, struct knarr_result *result)
{
    return !self->past || !nofollow_stat(target.top_fd, target.below, &(struct stat){ 0 }) ||
        self->past->may_replace(knarr, uri, target.path, result);
}

void
frontend_count(const struct frontend *self, uint64_t more_files, uint64_t more_bytes)
{
    self->on_progress(self->context, more_files, more_bytes);
}

void
frontend_notice(const struct frontend *self, const char *format, ...)
{
    char sentence[FRONTEND_SENTENCE_BYTES];
    va_list values;

    va_start(values, format);
    remedy_vformat(sentence, sizeof sentence, format, values);
    va_end(values);
    self->on_notice(self->context, sentence);
}
