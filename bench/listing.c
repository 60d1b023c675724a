/*
 * listing - the file system calls of `ls -l`: readdir, and stat of each name.
 *
 *     list   one step is the whole directory
 *     stat   one step is one of the files "0", "1", ... up to --files, by full path
 */

#include "bench/baseline.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

static void
list_all(void *context, unsigned thread, uint64_t nth)
{
    const struct options *options = context;
    DIR *directory = opendir(options->place);
    uint64_t files = 0;
    struct stat about;
    (void) thread;
    (void) nth;
    if (!directory)
        exit_with_error(options->place);
    for (struct dirent *entry = readdir(directory); entry; entry = readdir(directory)) {
        if (entry->d_name[0] == '.')
            continue;
        if (fstatat(dirfd(directory), entry->d_name, &about, AT_SYMLINK_NOFOLLOW) != 0)
            exit_with_error(entry->d_name);
        files++;
    }
    closedir(directory);
    if (files != options->files)
        exit_with_error("not as many files as there should be");
}

static void
stat_one(void *context, unsigned thread, uint64_t nth)
{
    const struct options *options = context;
    char path[4096];
    struct stat about;
    snprintf(path, sizeof path, "%s/%lu", options->place,
        (unsigned long) ((nth * 7919 + thread * 104729) % options->files));
    if (lstat(path, &about) != 0)
        exit_with_error(path);
}

static void
run(const struct options *options, measured_step *step)
{
    struct options own = *options;
    struct measured measured;
    measure(&options->plan, step, &own, &measured);
    printf("{");
    measured_print(&measured);
    printf("}\n");
}

void
baseline_list(const struct options *options)
{
    run(options, list_all);
}

void
baseline_stat(const struct options *options)
{
    run(options, stat_one);
}
