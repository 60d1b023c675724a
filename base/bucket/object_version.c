#include "base/bucket/object_version.h"

#include "base/memory.h"
#include "base/names/percent.h"

#include <ctype.h>

struct version_id
version_id_encode(const char *header)
{
    struct bytes encoded = { NULL, 0, 0 };
    struct version_id id;

    if (header && strcmp(header, "null") != 0)
        percent_encode(&encoded, view_of(header), "");
    id = version_id_parse(bytes_view(&encoded));
    bytes_free(&encoded);
    return id;
}

struct version_id
version_id_parse(struct view encoded)
{
    struct version_id id = { "" };

    if (encoded.length == 0 || encoded.length >= sizeof id.text || view_is(encoded, ".") ||
        view_is(encoded, ".."))
        return id;
    for (size_t i = 0; i < encoded.length; i++)
        if (!isgraph((unsigned char) encoded.at[i]) || encoded.at[i] == '/')
            return id;
    memcpy(id.text, encoded.at, encoded.length);
    return id;
}

char *
object_version_path(const struct version_id *id, const char *path)
{
    if (!id->text[0] || sizeof OBJECT_VERSIONS + strlen(id->text) + strlen(path) > PATH_BYTES_MAX)
        return NULL;
    return memory_print(OBJECT_VERSIONS "/%s%s", id->text, path);
}

const char *
object_version_split(const char *path, struct version_id *id)
{
    const char *name = path_is_object_version(path) ? path + sizeof OBJECT_VERSIONS : "";
    const char *rest = strchr(name, '/');

    *id = version_id_parse((struct view){ name, rest ? (size_t) (rest - name) : 0 });
    return id->text[0] ? rest : path;
}

bool
path_is_object_version(const char *path)
{
    return view_begins(view_of(path), OBJECT_VERSIONS "/");
}
