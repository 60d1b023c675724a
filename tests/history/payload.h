#ifndef TESTS_HISTORY_PAYLOAD_H
#define TESTS_HISTORY_PAYLOAD_H

/*
 * payload - the bytes of an operation, generated from the operation's number.
 *
 * The workload writes the bytes, and the checker generates the bytes again. So a history holds no
 * content, but explains every byte of every file. Two operations share no run of eight bytes,
 * except by accident.
 */

#include <stddef.h>
#include <stdint.h>

/* Generate bytes [offset, offset + length) of the payload of operation `id`. */
void payload_fill(uint64_t id, uint64_t offset, void *into, size_t length);

#endif
