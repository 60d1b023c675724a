#ifndef BASE_LIMITS_H
#define BASE_LIMITS_H

/*
 * limits - numbers that the configuration and the places must agree on.
 */

enum { BACKUPS_MAX = 64 }; /* a set of backups is a 64-bit mask */

#endif
