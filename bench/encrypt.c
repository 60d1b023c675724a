/*
 * encrypt [--option value]... - repeatedly encrypts a file of --size bytes in memory, as fast as
 * possible. Prints one JSON object.
 */

#include "bench/baseline.h"

#include "base/crypto/cipher.h"

#include <stdio.h>
#include <stdlib.h>

struct work {
    struct keys *keys;
    struct view plain;
    struct bytes encrypted; /* keeps its capacity */
};

static void
encrypt_one(void *context, unsigned thread, uint64_t nth)
{
    struct work *self = context;
    (void) thread;
    (void) nth;
    self->encrypted.length = 0;
    struct encryptor *encryptor =
        encryptor_new(self->keys, "/default/resources/x", LAYOUT_SEGMENTS, &self->encrypted);
    encryptor_add(encryptor, self->plain, &self->encrypted);
    encryptor_end(&encryptor, &self->encrypted);
}

int
main(int argc, char **argv)
{
    const uint8_t root[KEY_BYTES] = { 1 };
    struct options options;
    struct measured measured;
    options_parse(&options, argc - 1, argv + 1);
    char *plain = noise_new(options.size);
    struct work self = { keys_new(root, KEY_LOCAL), { plain, options.size }, { NULL, 0, 0 } };
    measure(&options.plan, encrypt_one, &self, &measured);
    printf("{\"bytes_rate\": %.0f, ", measured.rate * (double) options.size);
    measured_print(&measured);
    printf("}\n");
    bytes_free(&self.encrypted);
    keys_free(&self.keys);
    free(plain);
    return 0;
}
