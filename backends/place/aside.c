#include "backends/place/aside.h"

#include "backends/request.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/mtime.h"

#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <xxhash.h>

enum { PAGE_NAMES = 256 };

/* A path that is too long keeps its name, and its account, on which the file's key depends. */
static char *
name_with_id(const char *prefix, const char *path, uint64_t version)
{
    const bool fits = strlen(prefix) + strlen(path) + sizeof "0123456789abcdef" <= PATH_BYTES_MAX;
    const uint64_t id = XXH3_64bits_withSeed(path, strlen(path), version);
    const int account_bytes = fits ? 0 : 1 + (int) path_account(path).length;

    return memory_print("%s%016" PRIx64 "%.*s%s", prefix, id, account_bytes, path,
        fits ? path : strrchr(path, '/'));
}

char *
aside_name(const char *path, uint64_t version)
{
    return name_with_id(ASIDE_DIRECTORY "/", path_origin(path), version);
}

char *
aside_name_of_unreplicated(const char *path, uint64_t version)
{
    return name_with_id(UNREPLICATED_PREFIX, path, version);
}

/* Name the copy by its version and bytes. Without hard links, two files may get one version. */
char *
aside_name_of(const struct verification *wrong)
{
    uint8_t hash[CONTENT_HASH_BYTES] = { 0 };

    if (wrong->hash)
        content_hash_result(wrong->hash, hash);
    return aside_name(wrong->owner ? wrong->owner : wrong->path,
        XXH3_64bits_withSeed(hash, sizeof hash, wrong->entry.version));
}

/* Return a copy of the path. If its name leaves no room for a suffix, a hash replaces its end. */
static char *
shorten(const char *path)
{
    enum { ROOM_BYTES = NAME_MAX + 1 - sizeof ASIDE_INFIX "20261224-180000-123456789" };
    const char *name = strrchr(path, '/') + 1, *end;

    if (strlen(name) <= ROOM_BYTES)
        return memory_print("%s", path);
    for (end = name + ROOM_BYTES - strlen("_01234567"); end > name && (*end & 0xc0) == 0x80; end--)
        ; /* inside a UTF-8 character */
    return memory_print("%.*s_%08" PRIx32, (int) (end - path), path,
        (uint32_t) XXH3_64bits(name, strlen(name)));
}

/* Append the time. The file stays in its directory, so an encrypted file stays in its account. */
char *
aside_name_of_newer(const struct verification *newer)
{
    const struct timespec time = mtime_timespec(newer->entry.mtime_ns);
    struct tm date;
    char text[32], *path = shorten(newer->path), *name;

    strftime(text, sizeof text, "%Y%m%d-%H%M%S", gmtime_r(&time.tv_sec, &date));
    name = memory_print("%s" ASIDE_INFIX "%s-%09ld", path, text, time.tv_nsec);
    free(path);
    return name;
}

enum outcome
aside_link(struct blocking place, const char *owner, uint64_t seq, const struct verification *copy,
    const char *name, struct report *report)
{
    const struct change directory = { .kind = MKDIR,
        .path = ASIDE_DIRECTORY,
        .seq = seq,
        .mode = ASIDE_MODE };
    const struct change link = { .kind = LINK,
        .path = copy->path,
        .to = name,
        .seq = seq,
        .mode = copy->entry.mode };
    const bool is_hidden = view_begins(view_of(name), ASIDE_DIRECTORY);
    struct report why;
    enum outcome outcome = is_hidden ? blocking_change(place, &directory, NULL, &why) : DONE;

    if (path_flaw(view_of(name)))
        outcome =
            report_set(&why, REFUSED, CAUSE_INVALID_PATH, "the name is too long for a suffix");
    if (outcome == DONE)
        outcome = blocking_change(place, &link, NULL, &why);
    if (outcome == DONE) {
        LOG(WARN, "version_set_aside", "place=%s as=%s", owner, log_quote(name));
        return DONE;
    }
    return report_set(report, outcome,
        why.cause == CAUSE_CONFLICT || why.cause == CAUSE_DAMAGED ? CAUSE_BUSY : why.cause,
        "%s: %s is %s, and stays until it can be set aside: %s", owner,
        path_excerpt(copy->path).text,
        is_hidden ? "not the recorded version" : "newer than on the primary", why.text);
}

/* Visit the file below an ID. Each directory below an ID has one name. */
static void
visit_file(struct blocking place, const struct name *id, aside_visit *each, void *context)
{
    char *path = memory_print(ASIDE_DIRECTORY "/%s", id->name);
    struct entry entry = id->entry;
    struct names names = { 0 };
    struct report ignored;

    while (entry.is_directory &&
        blocking_list(place, &(struct listing){ .path = path, .after = "", .limit = 1 }, &names,
            &ignored) == DONE &&
        names.count > 0 && !path_flaw(view_of(path))) {
        char *below = memory_print("%s/%s", path, names.at->name);

        free(path);
        path = below;
        entry = names.at->entry;
    }
    if (!entry.is_directory && !path_flaw(view_of(path)))
        each(context, path, entry.size);
    names_free(&names);
    free(path);
}

void
asides_list(struct blocking place, aside_visit *each, void *context)
{
    const struct listing listing = { .path = ASIDE_DIRECTORY, .limit = PAGE_NAMES };
    struct names ids = { .has_more = true };
    struct report ignored;

    while (ids.has_more && blocking_list(place, &listing, &ids, &ignored) == DONE)
        for (size_t i = 0; i < ids.count && !fiber_is_cancelled(place.fiber); i++)
            visit_file(place, &ids.at[i], each, context);
    names_free(&ids);
}
