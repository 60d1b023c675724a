#ifndef CLIENT_MIRROR_SQLITE_LOGS_H
#define CLIENT_MIRROR_SQLITE_LOGS_H

/*
 * logs - makes the main file of a SQLite database *self-contained*: a state that the database had, even
 * without its logs. It follows "Database File Format" and "WAL-mode File Format" of SQLite's manual.
 *
 * A main file is nearly always self-contained. It is not while a transaction has written some of its
 * pages, whose old content is then in a hot journal. Nor is it after a checkpoint that has copied only
 * some pages of the WAL, because a reader or a kill has stopped it. We then do to a copy what SQLite
 * would do, and the same log still fits the result. A checkpoint that has begun is taken to the last
 * commit, so that the result is no older than any earlier reading.
 *
 * The files may hold anything: a log ends before its first invalid record. Time is linear in the size
 * of the log, and memory is a bit for each page of the database.
 */

#include <stddef.h>
#include <stdint.h>

enum { SQLITE_LOG_HEADER_BYTES = 32 };

/* What is missing or cannot be read counts as zeros. The file may be -1. */
void sqlite_read_header(int log, unsigned char header[static SQLITE_LOG_HEADER_BYTES]);
/* Return true if SQLite would roll back a journal that begins like this, once its writer is gone. */
bool sqlite_journal_is_hot(const unsigned char header[static SQLITE_LOG_HEADER_BYTES]);

struct sqlite_files {
    int main, wal, journal, shm; /* all but the first may be -1 */
};

enum sqlite_finding {
    SQLITE_SELF_CONTAINED,
    SQLITE_NEEDS_LOG,
    SQLITE_FAILED, /* see errno */
};

enum sqlite_finding sqlite_examine(struct sqlite_files);
/* Change the main file, which must be a copy. False: see errno. */
bool sqlite_complete(struct sqlite_files);

/* Return the size of the pages of a main file, or 0 if it is no database. */
uint32_t sqlite_page_bytes(int main, uint64_t size);

/* Some pages of a main file. */
struct sqlite_pages {
    int main;
    uint32_t page_bytes, count; /* of the whole file */
    const bool *is_skipped;     /* for each page, but never for the last */
    uint64_t salt;              /* any number */
};

uint64_t sqlite_wal_size(const struct sqlite_pages *);
/* Write a WAL that has the pages as one commit. False: see errno. */
bool sqlite_write_wal(const struct sqlite_pages *, int wal);

enum { SQLITE_SALTS_AT = 16, SQLITE_SALTS_BYTES = 8 }; /* a frame counts only with its header's */

/* Return the offset of the salts of the frame that has this byte of a WAL, which is past the header. */
uint64_t sqlite_find_salts(const unsigned char header[static SQLITE_LOG_HEADER_BYTES],
    uint64_t offset);

#endif
