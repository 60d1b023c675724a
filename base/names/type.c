#include "base/names/type.h"

#include <string.h>
#include <strings.h>

const char *
name_type(const char *name)
{
    static const char *const types[][2] = {
        { ".css", "text/css" },
        { ".csv", "text/csv" },
        { ".gif", "image/gif" },
        { ".gz", "application/gzip" },
        { ".html", "text/html" },
        { ".jpeg", "image/jpeg" },
        { ".jpg", "image/jpeg" },
        { ".js", "text/javascript" },
        { ".json", "application/json" },
        { ".md", "text/markdown" },
        { ".mp3", "audio/mpeg" },
        { ".mp4", "video/mp4" },
        { ".pdf", "application/pdf" },
        { ".png", "image/png" },
        { ".svg", "image/svg+xml" },
        { ".txt", "text/plain" },
        { ".webp", "image/webp" },
        { ".xml", "application/xml" },
        { ".zip", "application/zip" },
    };
    const char *dot = strrchr(name, '.');

    for (size_t i = 0; dot && i < sizeof types / sizeof *types; i++)
        if (strcasecmp(dot, types[i][0]) == 0)
            return types[i][1];
    return "application/octet-stream";
}
