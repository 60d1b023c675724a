#include "conf/sections/kinds.h"

#include "conf/text/guess.h"

static const struct key local_keys[] = {
    { ROW_TEXT("local_dir", parameters, local_dir, NULL) }, /* the name in OpenViking's guide */
    /* the name in newer versions of OpenViking */
    { ROW_TEXT("workspace", parameters, workspace, NULL), .may_be_null = true },
};
static const struct object local = OBJECT("a local backup", local_keys);

static const char *const refill_words[] = { "background", "lazy", NULL };

static const struct key memory_keys[] = {
    { ROW_NUMBER("max_bytes", parameters, max_bytes, 0, 0, INT64_MAX, "bytes") }, /* 0: no limit */
    { ROW_WORD("refill", parameters, refill, refill_words) },
};
static const struct object memory = OBJECT("a memory backup", memory_keys);

static const struct object nothing = { "a null backup", NULL, 0, NULL };
static const struct object worker = { "a backup at a worker", NULL, 0, NULL };

#ifdef KNARR_FAULT_POINTS
static const struct key flaky_keys[] = {
    { ROW_TEXT("place", parameters, place, NULL) },
};
static const struct object flaky = OBJECT("a flaky backup", flaky_keys);
#endif

const struct kind kinds[] = {
    { "local", "local", &local },
    { "localfs", "local", &local },
    { "local_to_nas", "local", &local },
    { "memory", "memory", &memory },
    { "memfs", "memory", &memory },
    { "null", "null", &nothing },
#ifdef KNARR_FAULT_POINTS
    { "flaky", "flaky", &flaky },
#endif
    { "s3", "s3", &store_object },
    { "s3fs", "s3", &store_object },
    { "remote", "remote", &worker },
    { "kvfs", NULL, NULL },
    { "sqlfs", NULL, NULL },
};
const size_t kind_count = sizeof kinds / sizeof *kinds;

const struct kind *
kind_find(struct conf_reader *reader, const struct json_path *where, const char *name)
{
    struct guess guess = guess_begin(name);
    struct shown shown;

    for (size_t i = 0; i < kind_count; i++) {
        if (kinds[i].kind)
            guess_try(&guess, kinds[i].name);
        if (strcmp(kinds[i].name, name) != 0)
            continue;
        if (kinds[i].kind)
            return &kinds[i];
        complain(reader, where,
            "%s is not supported yet in this version; 'local', 's3', 'memory' and 'remote' are",
            name);
        return NULL;
    }
    complain(reader, where, "%s is not a backend; 'local', 's3', 'memory' and 'remote' are%s",
        show_text(name, &shown), guess_phrase(&guess));
    return NULL;
}
