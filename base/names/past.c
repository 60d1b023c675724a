#include "base/names/past.h"

#include "base/hex.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define PAST "/" INTERNAL_PREFIX "-at/"

enum { DIGITS_FROM = sizeof PAST - 1, DIGITS_TO = DIGITS_FROM + 19 };

char *
past_path(uint64_t at_ns, const char *path)
{
    return memory_print(PAST "%019" PRIu64 "%s", at_ns, path[1] ? path : "");
}

uint64_t
past_time(struct view path)
{
    uint64_t at_ns = 0;

    if (path.length < DIGITS_TO || memcmp(path.at, PAST, DIGITS_FROM) != 0 ||
        (path.length > DIGITS_TO && path.at[DIGITS_TO] != '/'))
        return 0;
    for (size_t i = DIGITS_FROM; i < DIGITS_TO; i++) {
        if (path.at[i] < '0' || path.at[i] > '9')
            return 0;
        at_ns = 10 * at_ns + (uint64_t) (path.at[i] - '0');
    }
    return at_ns;
}

struct view
past_plain(struct view path)
{
    if (past_time(path) == 0)
        return path;
    if (path.length == DIGITS_TO)
        return view_of("/");
    return (struct view){ path.at + DIGITS_TO, path.length - DIGITS_TO };
}

/* ---- records --------------------------------------------------------------------------------- */

#define UNTIL "until-%Y-%m-%dT%H.%M.%S."

static const char *const kind_names[RECORD_KINDS] = { "file", "head", "absent", "lost" };

void
past_record_name(const struct past_record *record, char name[RECORD_NAME_BYTES])
{
    const time_t seconds = (time_t) (record->until_ns / MTIME_SECOND);
    char until[32], hash[2 * CONTENT_HASH_BYTES + 1];
    struct tm parts;

    strftime(until, sizeof until, UNTIL, gmtime_r(&seconds, &parts));
    hex_write(hash, record->stored.hash, CONTENT_HASH_BYTES);
    snprintf(name, RECORD_NAME_BYTES, "%s%09" PRIu64 "_%" PRIu64 "_%" PRIu64 "_%s%s.%s", until,
        record->until_ns % MTIME_SECOND, record->made_ns, record->stored.size, hash,
        record->has_gap ? ".gap" : "", kind_names[record->kind]);
}

static int
digit_value(char digit)
{
    return digit >= 'a' ? digit - 'a' + 10 : digit - '0';
}

bool
past_record_parse(const char *name, struct past_record *record)
{
    char hash[2 * CONTENT_HASH_BYTES + 1];
    struct tm parts = { 0 };
    const char *rest = strptime(name, UNTIL, &parts);

    *record = (struct past_record){ .has_gap = strstr(name, ".gap.") };
    if (!rest ||
        sscanf(rest, "%" SCNu64 "_%" SCNu64 "_%" SCNu64 "_%64[0-9a-f]", &record->until_ns,
            &record->made_ns, &record->stored.size, hash) != 4 ||
        strlen(hash) != sizeof hash - 1)
        return false;
    record->until_ns += (uint64_t) timegm(&parts) * MTIME_SECOND;
    for (size_t i = 0; i < CONTENT_HASH_BYTES; i++)
        record->stored.hash[i] =
            (uint8_t) (16 * digit_value(hash[2 * i]) + digit_value(hash[2 * i + 1]));
    while (record->kind < RECORD_KINDS &&
        strcmp(strrchr(name, '.') + 1, kind_names[record->kind]) != 0)
        record->kind++;
    return record->kind < RECORD_KINDS;
}
