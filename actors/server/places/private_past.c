#include "actors/server/places/private_past.h"

#include "actors/manifest/folder_record.h"
#include "actors/server/places/identity.h"
#include "actors/server/places/timed_place.h"
#include "actors/verifier/proxy.h"
#include "backends/request.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/names/uri.h"

static bool
would_change_hands(const struct conf *conf, const struct message_folder_owner *copy)
{
    for (size_t i = 0; i < conf->folder_count; i++) {
        const struct conf_folder *folder = &conf->folders[i];

        if (path_overlaps(copy->path, view_of(folder->target)) &&
            (folder->is_shared || !folder->owner || !view_is(copy->owner, folder->owner)))
            return true;
    }
    return false;
}

enum outcome
private_past_check(const struct conf *conf, const struct conf_backend *backend,
    struct report *report)
{
    [[gnu::cleanup(bytes_free)]] struct bytes file = {};
    struct message_folder_owner copy;
    struct backend_args args;
    char uri[URI_BYTES_MAX + 1];

    backend_args_of(conf, backend, &args);
    const enum outcome outcome = timed_place_read(place_kind(backend->kind), &args, FOLDER_FILE,
        FOLDER_FILE_BYTES_MAX, &file, report);

    for (struct view rest = folder_record_parse_file(bytes_view(&file)).homes;
         packed_owners_next(&rest, &copy);) {
        if (!would_change_hands(conf, &copy))
            continue;
        AUTO_FREE char *path = view_dup(copy.path);

        return report_set(report, REFUSED, CAUSE_CONFLICT,
            "'%s' has a private copy at %s, whose past would go to the users of a folder that is "
            "watched now. " ADVICE
            "Remove that folder, accept the backup, and add the folder under "
            "another URI. To hand the past over: " CMD "knarr backup accept %s --yes" CMD_END,
            backend->name, path_excerpt(path_to_uri_or_path(path, uri)).text, backend->name);
    }
    return outcome;
}
