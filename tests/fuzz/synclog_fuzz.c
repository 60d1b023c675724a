/*
 * Parse any text as a log or as the global state of OpenViking. An accepted entry can be written
 * and read again.
 */

#include "actors/openviking/synclog.h"
#include "base/memory.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
must(bool so)
{
    if (!so)
        abort();
}

static void
compare(void *context, const struct synclog_entry *again)
{
    const struct synclog_entry *entry = context;

    must(strcmp(again->name, entry->name) == 0 && again->latest_seq == entry->latest_seq);
    must(again->op == entry->op && again->is_committed);
    must(entry->op != OP_SYNC_FILE || again->size == entry->size);
    must(synclog_copy(again, "b").acked_seq == synclog_copy(entry, "b").acked_seq);
}

static void
write_again(void *context, const struct synclog_entry *entry)
{
    struct synclog_copy copy = synclog_copy(entry, "b");
    char *name = synclog_print_name(entry->name), *op = synclog_print_op(entry);
    char *backend = synclog_print_copy("b", &copy), *text;
    const char *flaw = NULL;

    (void) context;
    must(name && entry->latest_seq <= SYNCLOG_SEQ_MAX);
    text = memory_print("{\"entries\":{%s:{\"latest_seq\":%ju,\"op\":%s,\"backends\":{%s}}}}", name,
        (uintmax_t) entry->latest_seq, op, backend);
    /* A rename is never written. */
    must(synclog_read(view_of(text), compare, (void *) entry, &flaw) || entry->op == OP_RENAME);
    free(name);
    free(op);
    free(backend);
    free(text);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct view text = { (const char *) data, size };
    const char *flaw = NULL;
    uint64_t next_seq;

    must(synclog_read(text, write_again, NULL, &flaw) == !flaw);
    must(synclog_read_global(text, &next_seq, &flaw) == !flaw);
    must(flaw || (next_seq > 0 && next_seq <= SYNCLOG_SEQ_MAX));
    return 0;
}
