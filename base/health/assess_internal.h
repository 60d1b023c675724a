#ifndef BASE_HEALTH_ASSESS_INTERNAL_H
#define BASE_HEALTH_ASSESS_INTERNAL_H

/* How assess.c and assess_folders.c add an item to the verdict. */

#include "base/health/assess.h"
#include "base/health/remedy.h"
#include "base/memory.h"

#include <stdarg.h>

enum { TEXT_BYTES = 2048 };

void assess_folders(const struct health_facts *, struct health *);

/* Return true if the text may bring its own advice. */
static inline bool
has_many_causes(enum health_code code)
{
    return code == HEALTH_NO_ANSWER || code == HEALTH_START_REFUSED || code == HEALTH_NO_LEADER ||
        code == HEALTH_BACKUP_DOWN || code == HEALTH_COPIES_FAILING ||
        code == HEALTH_FOLDER_UNREADABLE || code == HEALTH_FOLDER_FILE_ALTERED ||
        code == HEALTH_API_DOWN || code == HEALTH_PRIMARY_FULL ||
        code == HEALTH_PRIMARY_UNWRITABLE || code == HEALTH_UPLOADS_UNFINISHED;
}

/* Advice at the end of the text knows the cause better than the table does, so it is the remedy. */
static inline void
add_item(struct health *health, enum health_code code, struct health_item item)
{
    const char *advice = has_many_causes(code) ? remedy_advice(item.text) : NULL;
    char *cause = advice ? view_dup(remedy_cause(item.text)) : NULL;

    if (advice) {
        item.text = cause;
        item.remedy = advice;
    }
    health_add(health, &item);
    free(cause);
}

/* Add an item, with the remedy of its code. `example` may be NULL. */
__attribute__((format(printf, 5, 6))) static inline void
add(struct health *health, enum health_code code, const char *subject, const char *example,
    const char *format, ...)
{
    const struct health_kind *kind = &health_kinds[code];
    char text[TEXT_BYTES], *remedy = health_remedy(code, subject, example);
    const struct health_item item = { kind->is_problem, kind->code, subject, text,
        example ? example : "", remedy, NULL };
    va_list arguments;

    va_start(arguments, format);
    remedy_vformat(text, sizeof text, format, arguments);
    va_end(arguments);
    add_item(health, code, item);
    free(remedy);
}

#endif
