#ifndef TESTS_BACKENDS_FOLDER_H
#define TESTS_BACKENDS_FOLDER_H

/*
 * folder - private directories for tests, under $TMPDIR or /tmp.
 */

char *folder_new(void);               /* an empty directory; the name is on the heap */
char *folder_new_quick(void);         /* in memory if possible */
void folder_remove(const char *path); /* with its contents */

int folder_count(const char *path);       /* the number of names */
int folder_temporaries(const char *path); /* files of unfinished changes, at any depth */
int folder_open_files(void);              /* open descriptors of this process */

/* Mount a file system of size `bytes` on `path`. Returns false without the permission. */
int folder_mount(const char *path, const char *bytes);
void folder_unmount(const char *path);

#endif
