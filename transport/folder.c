#include "transport/folder.h"

#include "base/content_hash.h"
#include "base/memory.h"

#include <limits.h>
#include <stdio.h>
#include <unistd.h>

/* A container may lack the id, and several machines may have the installer's default name. */
uint64_t
folder_this_machine(void)
{
    char id[64] = "", name[HOST_NAME_MAX + 1] = "", *both;
    FILE *file = fopen("/etc/machine-id", "re");
    uint8_t hash[CONTENT_HASH_BYTES];
    uint64_t digest;

    if (file) {
        (void) !fgets(id, sizeof id, file);
        fclose(file);
    }
    gethostname(name, sizeof name - 1);
    both = memory_print("knarr %s %s", id, name);
    content_hash_of(view_of(both), hash);
    free(both);
    memcpy(&digest, hash, sizeof digest);
    return digest >> 1 | 1;
}
