#ifndef TESTS_TRANSPORT_SUPPORT_EVERY_H
#define TESTS_TRANSPORT_SUPPORT_EVERY_H

/*
 * every - a message for each row of the table, with fields generated from a number.
 *
 * Equal numbers give equal fields: small, large and extreme values, and texts of every length that
 * a header encodes differently.
 */

#include "transport/message.h"

struct message every_message(enum message_tag, uint64_t number);
bool every_equal(const struct message *, const struct message *);
size_t every_fields(enum message_tag);

#endif
