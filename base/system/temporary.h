#ifndef BASE_SYSTEM_TEMPORARY_H
#define BASE_SYSTEM_TEMPORARY_H

/* temporary - files without a name, for content that is too large for memory. */

const char *temporary_directory(void); /* $TMPDIR, or /var/tmp */
int temporary_open(void);              /* for disk->close(); or -1, with errno */

#endif
