#ifndef TESTS_BACKENDS_BUCKET_H
#define TESTS_BACKENDS_BUCKET_H

#include "base/bucket/bucket.h"

/* A bucket at `server`, "http://...", with the settings that all tests share. */
struct bucket *bucket_at(const char *server, const char *prefix, const char *access_key,
    const char *secret_key);

#endif
