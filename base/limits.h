#ifndef BASE_LIMITS_H
#define BASE_LIMITS_H

/*
 * limits - limits that both conf/ and backends/ need, and that are here because neither includes
 * the other.
 */

enum { BACKUPS_MAX = 64 }; /* a set of backups is a 64-bit mask */

#endif
