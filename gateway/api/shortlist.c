#include "gateway/api/shortlist.h"

#include "base/memory.h"
#include "gateway/request/answer.h"
#include "gateway/wire/text.h"

#include <stdlib.h>
#include <string.h>

struct shortlist_item {
    uint64_t rank;
    const char *uri;
    json_t *entry;
};

static int
compare_items(const void *a, const void *b)
{
    const struct shortlist_item *one = a, *other = b;

    if (one->rank == other->rank)
        return strcmp(one->uri, other->uri);
    return one->rank < other->rank ? -1 : 1;
}

static void
cut(struct shortlist *self)
{
    if (self->count > 0)
        qsort(self->at, self->count, sizeof *self->at, compare_items);
    self->has_more |= self->count > self->limit;
    while (self->count > self->limit)
        json_decref(self->at[--self->count].entry);
}

void
shortlist_add(struct shortlist *self, uint64_t rank, json_t *take_entry)
{
    if (!self->at)
        self->at = memory_new(2 * self->limit * sizeof *self->at);
    if (self->count == 2 * self->limit)
        cut(self);
    self->at[self->count++] =
        (struct shortlist_item){ rank, text_in(json_object_get(take_entry, "uri")), take_entry };
}

json_t *
shortlist_finish(struct shortlist *self, struct request *request)
{
    json_t *list = json_array();

    cut(self);
    for (size_t i = 0; i < self->count; i++) {
        if (!list) {
            json_decref(self->at[i].entry);
        } else if (!answer_add_item(request, list, self->at[i].entry)) {
            json_decref(list);
            list = nullptr;
        }
    }
    free(self->at);
    return list;
}
