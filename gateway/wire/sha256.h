#ifndef GATEWAY_WIRE_SHA256_H
#define GATEWAY_WIRE_SHA256_H

/*
 * sha256 - computes a SHA-256 in hex, as OpenViking's packages list it for each file, and as a
 * client gives it in `expected_sha256` of a batch write.
 */

#include <openssl/evp.h>
#include <stdbool.h>

enum { SHA256_TEXT = 65 /* in hex, and a NUL */ };

EVP_MD_CTX *sha256_new(void);
void sha256_finish(EVP_MD_CTX *take_context, char text[SHA256_TEXT]);
bool sha256_is_text(const char *); /* as sha256_finish() writes a hash */

#endif
