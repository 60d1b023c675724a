#ifndef CLI_COMMANDS_FOLDER_UNKEPT_H
#define CLI_COMMANDS_FOLDER_UNKEPT_H

/*
 * unkept - counts the files of a new folder that a restore cannot bring back as they are, and warns
 * of them. The struct has no pointers, so that a child process can fill it in.
 */

#include <limits.h>
#include <stdint.h>

enum unkept_kind { UNKEPT_HARD_LINK, UNKEPT_SET_ID, UNKEPT_CAPABILITY, UNKEPT_KINDS };

struct unkept {
    uint64_t files[UNKEPT_KINDS];
    char first[UNKEPT_KINDS][PATH_MAX];
};

void unkept_examine(struct unkept *, const char *regular_file);
void unkept_print(const struct unkept *);

#endif
