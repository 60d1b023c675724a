#include "base/system/temporary.h"

#include "base/disk.h"

#include <fcntl.h>
#include <stdlib.h>

const char *
temporary_directory(void)
{
    const char *directory = getenv("TMPDIR");

    return directory && *directory ? directory : "/var/tmp";
}

int
temporary_open(void)
{
    return disk->openat(AT_FDCWD, temporary_directory(), O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
}
