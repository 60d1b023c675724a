#ifndef BASE_WAL_WAL_INTERNAL_H
#define BASE_WAL_WAL_INTERNAL_H

/*
 * wal_internal - what the files behind wal.h share: the formats, the segment files and the reader.
 * The top of base/wal/wal.c describes the layout.
 *
 * A *group* is the records of one commit. A *spare* is a file that is ready to become the next
 * segment. The *arena* is the buffer in which records wait for their commit.
 */

#include "base/wal/wal.h"

#include <stddef.h>

enum {
    WAL_VERSION = 1,
    WAL_PAGE_BYTES = 4096, /* the header page of a segment, before the records */
    /* a disk writes a whole block or nothing; commits start at a block boundary */
    WAL_BLOCK_BYTES = 512,
    WAL_RECORD_HEADER_BYTES = 40,
    WAL_FILLER = 0, /* the type of records that complete a block */
    WAL_FILLER_BYTES_MAX = WAL_BLOCK_BYTES + WAL_RECORD_HEADER_BYTES,
    WAL_SPARES_MAX = 2,
    WAL_NAME_BYTES = 24,
};

/* The fields of a header page. */
struct wal_page {
    uint32_t version;
    uint32_t epoch;
    uint32_t salt;
    uint64_t segment;
    uint64_t bytes;
    uint64_t previous;     /* the number of the previous segment, or 0 */
    uint64_t previous_end; /* the end of the last trusted commit in the previous segment */
    uint64_t last_seq;     /* the highest seq in all earlier segments */
};

enum wal_page_state {
    WAL_PAGE_BEGUN, /* the page has the number of this segment */
    WAL_PAGE_BLANK, /* zeros, or the old page of a recycled segment */
    WAL_PAGE_BAD,
};

struct wal_file {
    uint64_t number;
    uint64_t bytes;
};

struct wal_files {
    struct wal_file *at;
    size_t count, capacity;
};

/* A record that waits for the commit. Its first bytes are in the arena. */
struct wal_pending {
    uint64_t seq;
    /* start of the record header, the caller's header, a small body, and padding */
    size_t arena_at;
    size_t arena_length; /* the length of these parts */
    struct view body;    /* a large body outside the arena, or empty */
    uint32_t length;     /* of the data */
    uint8_t type;
};

struct wal {
    struct wal_args args;
    bool is_read_only; /* for wal_check */

    struct wal_files chain;   /* begun segments, oldest first; the last is the current segment */
    struct wal_files spares;  /* zeroed or recycled, synced, with higher numbers */
    struct wal_files garbage; /* files that failed before their segment began, oldest first */
    int preparing_fd;         /* the spare that is being zeroed, or -1 */
    uint64_t prepared_bytes;
    bool is_preparing_off; /* after a failure, until the next segment */

    uint64_t number;       /* of the current segment */
    uint64_t first_number; /* of this run */
    int fd;                /* -1: the segment has not begun */
    uint32_t salt;
    uint64_t offset;                 /* the position of the next commit */
    uint64_t good_segment, good_end; /* the last synced position */
    uint64_t last_seq;

    char *arena;
    size_t arena_length, arena_capacity;
    struct wal_pending *pending;
    size_t pending_count, pending_capacity;
    uint64_t pending_bytes;
    size_t written_count; /* pending records that are already durable */
    struct iovec *pieces;
    size_t piece_count, piece_capacity;
    char filler[WAL_FILLER_BYTES_MAX];

    unsigned failures; /* failed writes and syncs */
    bool is_broken;
    struct report broken;
};

/* wal_open.c */
enum outcome wal_check_size(uint64_t segment_bytes, struct report *);

/* wal_format.c: conversion between bytes and structs. */

static inline size_t
wal_padding(size_t length)
{
    return (8 - length % 8) % 8;
}

static inline size_t
wal_record_bytes(size_t length)
{
    return WAL_RECORD_HEADER_BYTES + length + wal_padding(length);
}

/* The size of the filler that completes the last block of a group: 0, or a whole record. */
size_t wal_filler_bytes(uint64_t bytes);

void wal_name(char into[WAL_NAME_BYTES], uint64_t number);
bool wal_name_read(const char *name, uint64_t *number);

void wal_page_put(char into[WAL_PAGE_BYTES], const struct wal_page *);
enum wal_page_state wal_page_get(const char from[WAL_PAGE_BYTES], uint64_t number,
    struct wal_page *);

/* Write all fields except the checksum, which also covers the data. */
void wal_record_put(char into[WAL_RECORD_HEADER_BYTES], const struct wal_record *,
    uint64_t group_offset);
void wal_record_seal(char record[WAL_RECORD_HEADER_BYTES], uint32_t crc);
/* The checksum of the header, and the start value for the checksum of the data. */
uint32_t wal_record_crc(const char record[WAL_RECORD_HEADER_BYTES], uint32_t salt);
bool wal_record_is_sealed(const char *record, size_t bytes, uint32_t salt);
/* Parse a header. False without the marks of a record. The checksum is not tested here. */
bool wal_record_get(const char from[WAL_RECORD_HEADER_BYTES], struct wal_record *, size_t *length,
    uint64_t *group_offset);

/* wal_group.c: layout and writing of groups. */

uint64_t wal_group_bytes(uint64_t record_bytes); /* including the filler */
void wal_forget_pending(struct wal *);
/* Write and sync the records from..from+count-1. Count 0 writes only a filler. */
enum outcome wal_write_group(struct wal *, size_t from, size_t count, struct report *);
/* After a failed `act`, leave the file; the next file gets a new number. Returns RETRY. */
enum outcome wal_abandon(struct wal *, int error, const char *act, struct report *);

/* wal_segment.c: segment files, their numbers, their directory. */

void wal_files_add(struct wal_files *, struct wal_file);
void wal_files_drop_first(struct wal_files *);
int wal_file_open(const struct wal *, uint64_t number); /* -1 with errno */

/* Zero more of the next spare, as the current segment fills. */
void wal_prepare_more(struct wal *);
/* Complete a spare now. */
enum outcome wal_prepare_all(struct wal *, struct report *);
void wal_prepare_stop(struct wal *);
/* Open a spare, zeroed or recycled and synced, under the current number. */
enum outcome wal_spare_take(struct wal *, int *fd, struct report *);
/* Turn an unused file into a spare, or remove the file. */
enum outcome wal_file_recycle(struct wal *, struct wal_file, struct report *);
enum outcome wal_file_remove(struct wal *, uint64_t number, struct report *);

/* wal_scan.c: reading a segment. */

struct wal_scan {
    uint64_t number;
    struct wal_page page;
    int fd;
    uint64_t file_bytes;
    uint64_t until;      /* the end according to the next segment; 0: this segment is the last */
    uint64_t end;        /* result: the end of the last whole record */
    uint64_t last_group; /* result: the start of the last record's commit; 0 without records */
    uint64_t torn_bytes; /* result */
    uint64_t records;    /* result */
    uint64_t last_seq;   /* result */
};

typedef enum outcome wal_each(void *context, const struct wal_record *, struct report *);

enum outcome wal_scan_run(struct wal_scan *, wal_each *, void *context, struct report *);

/* True if a block after the header page may begin a group of this segment, or is unreadable. */
bool wal_has_marks(int fd, uint64_t number);

/* wal_open.c */

enum outcome wal_damaged(struct report *, uint64_t number, uint64_t offset, const char *what);

#endif
